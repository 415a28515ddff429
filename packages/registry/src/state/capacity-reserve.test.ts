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
