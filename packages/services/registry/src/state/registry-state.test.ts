import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { avroRecord, compactRecords, MemoryRegistry } from '../../test-support/memory-registry.ts';
import type { LogRecord } from '../log/schema-log.ts';
import { RegistryState } from './registry-state.ts';

const record = (key: object, value: object | null): LogRecord => ({
  key: JSON.stringify(key),
  value: value && JSON.stringify(value),
});

function schemaRecord(
  subject: string,
  version: number,
  id: number,
  value: object = {},
  key: object = {},
): LogRecord {
  return record(
    { keytype: 'SCHEMA', subject, version, magic: 1, ...key },
    { subject, version, id, ...avroRecord(`f${id}?`), deleted: false, ...value },
  );
}

const subjectRecord = (
  keytype: string,
  subject: string | null,
  value: object | null,
  key: object = {},
): LogRecord => record({ keytype, subject, magic: 0, ...key }, value);

const versionsOf = ({ state }: MemoryRegistry, subject: string): string[] =>
  state
    .versions(subject)
    .map(({ version, id, deleted }) => `v${version} id ${id}${deleted ? ' deleted' : ''}`);

describe('RegistryState', () => {
  it('applies each record type without the analyzer', async () => {
    const registry = new MemoryRegistry({
      records: [
        record({ keytype: 'NOOP', magic: 0 }, null),
        schemaRecord('a', 1, 1, { md5: 'x', metadata: null }),
        schemaRecord('a', 2, 2),
        subjectRecord('DELETE_SUBJECT', 'a', { subject: 'a', version: 2 }),
        schemaRecord('a', 3, 7, { guid: '0A0B0C0D-0000-0000-0000-000000000001' }),
        record({ keytype: 'CONTEXT', tenant: 'default', context: '.eu', magic: 0 }, { context: '.eu' }),
        subjectRecord('CONFIG', null, { compatibilityLevel: 'FULL' }),
        subjectRecord('CONFIG', 'a', { compatibilityLevel: 'NONE' }),
        subjectRecord('CONFIG', 'a', null),
        subjectRecord('MODE', 'a', { mode: 'READONLY' }),
      ],
    });
    assert.deepEqual(versionsOf(registry, 'a'), ['v1 id 1 deleted', 'v2 id 2 deleted', 'v3 id 7']);
    assert.deepEqual(await registry.ok('GET /contexts'), ['.', '.eu']);
    assert.deepEqual(await registry.ok('GET /config/a?defaultToGlobal=true'), { compatibilityLevel: 'FULL' });
    assert.deepEqual(await registry.ok('GET /mode/a'), { mode: 'READONLY' });
    const byGuid = await registry.ok('GET /schemas/guids/0a0b0c0d-0000-0000-0000-000000000001');
    assert.equal(byGuid.schema, avroRecord('f7?').schema);
    assert.deepEqual([registry.analyzerCalls, registry.warnings], [0, []]);
  });

  it('counts, logs and skips unreadable records, and does not reuse their ids', async () => {
    const registry = new MemoryRegistry({
      records: [
        { key: 'not json', value: '{}' },
        record({ keytype: 'KEK', magic: 0 }, {}),
        record({ keytype: 'SCHEMA', magic: 1 }, {}),
        subjectRecord('CONFIG', 'a', { compatibilityLevel: 'SOMETIMES' }),
        schemaRecord('a', 1, 41, { schemaType: 'THRIFT' }),
      ],
    });
    assert.equal(registry.state.counts().skippedRecords, 5);
    assert.equal(registry.warnings.length, 5);
    assert.equal(await registry.register('b', avroRecord('x')), 42);
  });

  it('never throws for arbitrary values', () => {
    const state = new RegistryState({ warn() {} });
    const names = fc.constantFrom(
      'id',
      'schema',
      'references',
      'metadata',
      'ruleSet',
      'mode',
      'version',
      'alias',
    );
    const keytypes = fc.constantFrom(
      'SCHEMA',
      'CONFIG',
      'MODE',
      'CONTEXT',
      'DELETE_SUBJECT',
      'CLEAR_SUBJECT',
      'NOOP',
    );
    fc.assert(
      fc.property(keytypes, fc.string(), fc.dictionary(names, fc.jsonValue()), (keytype, subject, value) =>
        state.apply(record({ keytype, subject, version: 1 }, { id: 1, schema: '', ...value }), 0),
      ),
    );
  });

  it('ignores a Redpanda record that lost the race for its offset, also in a mirrored topic', () => {
    const records = [
      schemaRecord('a', 1, 1, {}, { seq: 0, node: 0 }),
      schemaRecord('b', 1, 1, {}, { seq: 0, node: 1 }),
      schemaRecord('c', 1, 2, {}, { seq: 1, node: 2 }),
      schemaRecord('b', 1, 2, {}, { seq: 3, node: 1 }),
    ];
    for (const firstOffset of [0, 100]) {
      const state = new RegistryState({ warn: () => assert.fail() });
      for (const [index, item] of records.entries()) state.apply(item, firstOffset + index);
      assert.deepEqual(state.subjects(), ['a', 'b']);
      assert.equal(state.version('b', 1)?.id, 2);
    }
  });

  it("deletes every spelling of Redpanda's and Karapace's keys permanently", async () => {
    const registry = new MemoryRegistry({
      records: [
        schemaRecord('a', 1, 1, {}, { seq: 0, node: 0 }),
        subjectRecord('CONFIG', 'a', { compatibilityLevel: 'NONE' }, { seq: 1, node: 0 }),
        subjectRecord('DELETE_SUBJECT', 'a', { subject: 'a' }, { seq: 2, node: 0 }),
        record(
          { subject: 'a', version: 2, magic: 1, keytype: 'SCHEMA' },
          { subject: 'a', version: 2, id: 2, schema: '"int"', deleted: true },
        ),
      ],
    });
    assert.deepEqual(await registry.ok('DELETE /subjects/a?permanent=true'), [1, 2]);
    assert.deepEqual(
      compactRecords(registry.records).map(({ value }) => value),
      ['{"maxId":2}'],
    );
    assert.equal(registry.state.counts().versions, 0);
  });

  it('does not revive a version that CLEAR_SUBJECT removed when the subject is deleted again', async () => {
    const registry = new MemoryRegistry({
      records: [
        schemaRecord('a', 5, 1),
        subjectRecord('DELETE_SUBJECT', 'a', { subject: 'a', version: 5 }),
        subjectRecord('CLEAR_SUBJECT', null, {}),
        schemaRecord('a', 1, 2),
      ],
    });
    await registry.ok('DELETE /subjects/a');
    assert.deepEqual(versionsOf(registry.restartAfterCompaction(), 'a'), ['v1 id 2 deleted']);
  });

  it('does not reuse an id after a permanent delete, compaction and a restart', async () => {
    const registry = new MemoryRegistry();
    for (const subject of ['a', ':.eu:a']) {
      assert.equal(await registry.register(subject, avroRecord('x')), 1);
      await registry.ok(`DELETE /subjects/${subject}/versions/1`);
      await registry.ok(`DELETE /subjects/${subject}/versions/1?permanent=true`);
    }
    await registry.ok('DELETE /contexts/.eu');
    const restarted = registry.restartAfterCompaction();
    for (const subject of ['a', ':.eu:a'])
      assert.equal(await restarted.register(subject, avroRecord('y')), 2);
  });

  it('has the same state after compaction, for any sequence of requests', async () => {
    const subject = fc.constantFrom('a', ':.eu:a');
    const small = fc.integer({ min: 1, max: 3 });
    const step = fc
      .tuple(subject, small, small, fc.nat(11))
      .map(([name, version, id, kind]): [string, object?] => {
        const schema = avroRecord(`f${id}?`);
        const steps: [string, object?][] = [
          [`POST /subjects/${name}/versions`, schema],
          [`POST /subjects/${name}/versions`, schema],
          [`POST /subjects/${name}/versions`, { ...schema, id, version }],
          [`DELETE /subjects/${name}`],
          [`DELETE /subjects/${name}`],
          [`DELETE /subjects/${name}?permanent=true`],
          [`DELETE /subjects/${name}/versions/${version}`],
          [`DELETE /subjects/${name}/versions/${version}?permanent=true`],
          [`PUT /mode/${name}?force=true`, { mode: 'IMPORT' }],
          [`DELETE /mode/${name}`],
          [`PUT /config/${name}`, { compatibility: 'NONE' }],
          ['DELETE /contexts/.eu'],
        ];
        return steps[kind]!;
      });
    const snapshot = ({ state }: MemoryRegistry): unknown => [
      state.counts().versions,
      state.contexts(),
      ['.', '.eu'].map((context) => state.maxId(context)),
      ['a', ':.eu:a'].map((name) => [state.versions(name), state.config(name), state.mode(name)]),
    ];
    const steps = fc.array(step, { minLength: 20, maxLength: 40 });
    await fc.assert(
      fc.asyncProperty(steps, fc.nat(), async (requests, cut) => {
        const registry = new MemoryRegistry();
        for (const [line, body] of requests) await registry.request(line, body);
        const { records } = registry;
        for (const end of [records.length, cut % (records.length + 1)])
          assert.deepEqual(
            snapshot(new MemoryRegistry({ records: compactRecords(records, end) })),
            snapshot(registry),
          );
      }),
      { numRuns: 60 },
    );
  });
});
