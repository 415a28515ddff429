import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { avroRecord, MemoryRegistry } from '../../test-support/memory-registry.ts';
import { LogUnavailableError } from '../log/schema-log.ts';

describe('Registry', () => {
  it('sees the writes and deletes of another process', async () => {
    const [writer, reader] = [new MemoryRegistry(), new MemoryRegistry()];
    const replicate = (): unknown => reader.records.push(...writer.records.slice(reader.records.length));
    await writer.register('a', avroRecord('x'));
    replicate();
    await reader.ok('GET /schemas/ids/1');
    await writer.ok('DELETE /subjects/a');
    await writer.ok('DELETE /subjects/a?permanent=true');
    replicate();
    assert.equal(await reader.errorCode('GET /schemas/ids/1'), 40403);
  });

  it('serves only known ids while the log is unavailable', async () => {
    const registry = new MemoryRegistry();
    await registry.register('a', avroRecord('x'));
    registry.beforeSync = () => Promise.reject(new LogUnavailableError('down'));
    await registry.ok('GET /schemas/ids/1');
    for (const path of ['/schemas/ids/2', '/subjects', '/subjects/a/versions/latest'])
      assert.equal(await registry.errorCode(`GET ${path}`), 50001);
  });

  it('waits only once for a log that does not respond, and synchronizes again after it has', async () => {
    const registry = new MemoryRegistry();
    await registry.register('a', avroRecord('x'));
    const { promise, resolve } = Promise.withResolvers<void>();
    let syncs = 0;
    registry.beforeSync = () => {
      syncs++;
      return promise;
    };
    const first = registry.ok('GET /schemas/ids/1');
    await setImmediate();
    registry.clock.advance(250);
    await first;
    await registry.ok('GET /schemas/ids/1');
    assert.equal(syncs, 1);
    resolve();
    await setImmediate();
    await registry.ok('GET /schemas/ids/1');
    assert.equal(syncs, 2);
  });

  it('rejects additions at the memory limit until a permanent delete frees memory', async () => {
    const registry = new MemoryRegistry({ maxStateBytes: 1500 });
    await registry.register('a', avroRecord('x'));
    assert.equal(await registry.errorCode('POST /subjects/b/versions', avroRecord('y')), 42205);
    assert.equal(await registry.register('a', avroRecord('x')), 1);
    await registry.ok('DELETE /subjects/a');
    await registry.ok('DELETE /subjects/a?permanent=true');
    await registry.register('b', avroRecord('y'));
  });

  it('limits the memory of one subject, and counts each value of its metadata', async () => {
    const registry = new MemoryRegistry({ maxStateBytes: 32 * 1024 * 1024 });
    const tags = Object.fromEntries(Array.from({ length: 4000 }, (_, index) => [index, ['a']]));
    const register = (subject: string, n: number) =>
      registry.errorCode(`POST /subjects/${subject}/versions`, {
        schema: '"int"',
        metadata: { tags, properties: { n } },
      });
    for (let n = 0; n < 7; n++) assert.equal(await register('a', n), undefined);
    assert.equal(await register('a', 7), 42205);
    assert.equal(await register('a', 0), undefined);
    assert.equal(await register('b', 7), undefined);
  });

  it('rejects a schema that does not fit into a record', async () => {
    const schema = JSON.stringify({ type: 'fixed', name: 'F', size: 1, doc: 'x'.repeat(1_000_000) });
    assert.equal(await new MemoryRegistry().errorCode('POST /subjects/a/versions', { schema }), 42209);
  });
});
