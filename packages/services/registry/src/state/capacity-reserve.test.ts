import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryRegistry } from '../../test-support/memory-registry.ts';

test('accepts the schema of another user after one user has registered all that it can', async () => {
  const registry = new MemoryRegistry({ maxStateBytes: 100_000 });
  const register = (user: string, n: number) =>
    registry.errorCode(
      `POST /subjects/${user}-${n}/versions`,
      { schema: JSON.stringify({ type: 'fixed', name: 'F', size: n }) },
      { user },
    );
  let count = 1;
  while ((await register('mallory', count)) === undefined) count++;
  assert.ok(registry.state.bytes > 75_000);
  assert.equal(await register('mallory', count), 42205);
  assert.equal(await register('mallory', 1), undefined, 'a known schema needs no memory');
  assert.equal(await register('alice', count), undefined);
  for (let n = 1; n < count / 2; n++)
    for (const query of ['', '?permanent=true']) await registry.ok(`DELETE /subjects/mallory-${n}${query}`);
  assert.equal(await register('mallory', count), undefined);
});

test('keeps the reserve from a user who fills the registry with configs or modes', async () => {
  for (const [path, body] of [
    ['config', { compatibilityGroup: 'x'.repeat(200) }],
    ['mode', { mode: 'READONLY' }],
  ] as const) {
    const registry = new MemoryRegistry({ maxStateBytes: 100_000 });
    const put = (n: number) => registry.errorCode(`PUT /${path}/mallory-${n}`, body, { user: 'mallory' });
    let count = 0;
    while ((await put(count)) === undefined) count++;
    assert.ok(registry.state.bytes < 80_000, path);
    await registry.register('alice', { schema: '"string"' });
    await registry.ok('PUT /config/alice', { compatibility: 'FULL' });
    if (path === 'mode')
      assert.equal(
        await registry.errorCode('PUT /mode/mallory-0', { mode: 'READWRITE' }, { user: 'mallory' }),
        undefined,
      );
  }
});
