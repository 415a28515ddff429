// Tests the REST client and the options of the serdes against the registry's real API.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { z } from 'zod';
import { waitUntil } from '@moldau/runtime/test-support';
import { writePrefix } from '@moldau/schemas/client/wire-format';
import { avroRecord, MemoryRegistry } from '../../test-support/memory-registry.ts';
import type { Authorizer } from '../api/access.ts';
import { SchemaRegistry } from './schema-registry.ts';

function open(path = '', server = new MemoryRegistry()) {
  const requests: string[] = [];
  const registry = new SchemaRegistry({
    url: `http://registry${path}`,
    clock: server.clock,
    async transport(url, { method, body, headers: sent }) {
      requests.push(`${method} ${url.slice('http://registry'.length)}`);
      const { status, text, isRetriable } = await server.request(
        requests.at(-1)!,
        Buffer.from((body as string | undefined) ?? ''),
        sent as Record<string, string>,
      );
      const headers = isRetriable === true ? { 'retry-after': '1' } : {};
      return new Response(status === 204 ? null : text, { status, headers });
    },
  });
  return { registry, requests, server };
}

const V1 = avroRecord('id');
const V2 = avroRecord('id', 'count?');

test('registers, looks up, checks, lists and deletes schemas', async () => {
  const { registry } = open();
  const subject = 'a/b c?';
  const { id, guid } = await registry.register(subject, V1);
  await registry.register(subject, V2, { normalize: true });
  assert.deepEqual(await registry.listSubjects(), [subject]);
  assert.deepEqual(await registry.listVersions(subject), [1, 2]);
  assert.equal((await registry.lookup(subject, V1)).version, 1);
  assert.partialDeepStrictEqual(await registry.getVersion(subject), {
    version: 2,
    schemaType: 'AVRO',
    references: [],
  });
  assert.equal((await registry.getSchema(guid!)).schema, V1.schema);
  assert.deepEqual(await registry.listUsages(id), [{ subject, version: 1 }]);
  assert.deepEqual(
    (await registry.listSchemas({ latestOnly: true })).map(({ version }) => version),
    [2],
  );
  const { isCompatible, messages } = await registry.checkCompatibility(subject, avroRecord('other'));
  assert.ok(!isCompatible && messages.join().includes('other'));
  assert.ok((await registry.checkCompatibility(subject, V2, { version: 1 })).isCompatible);
  await assert.rejects(registry.register(subject, avroRecord('other')), { code: 'INCOMPATIBLE' });
  await assert.rejects(registry.register(subject, { schema: '{' }), { code: 'REJECTED', errorCode: 42_201 });
  assert.equal(await registry.deleteVersion(subject, 'latest'), 2);
  assert.deepEqual(await registry.deleteSubject(subject), [1]);
  assert.deepEqual(await registry.listSubjects({ deleted: true }), [subject]);
  await registry.deleteSubject(subject, { permanent: true });
  await assert.rejects(registry.listVersions(subject), { code: 'NOT_FOUND', errorCode: 40_401 });
});

test('reads, changes and deletes configs and modes', async () => {
  const { registry } = open();
  await registry.setConfig(undefined, { compatibilityLevel: 'FULL' });
  await registry.setConfig('s', { compatibilityLevel: 'NONE' });
  assert.equal((await registry.getConfig('s')).compatibilityLevel, 'NONE');
  await registry.deleteConfig('s');
  assert.equal((await registry.getConfig('s', { defaultToGlobal: true })).compatibilityLevel, 'FULL');
  assert.equal(await registry.isMoldau(), true);
  await registry.setMode('s', 'IMPORT');
  assert.deepEqual([await registry.getMode('s'), await registry.getMode()], ['IMPORT', 'READWRITE']);
  assert.equal((await registry.register('s', { ...V1, id: 70, version: 3 })).id, 70);
  await registry.deleteMode('s');
  await assert.rejects(registry.getMode('s'), { code: 'NOT_FOUND' });
});

test('registers local references, and a reader without a schema resolves them, also in a context', async () => {
  for (const path of ['', '/contexts/.staging']) {
    const { registry } = open(path);
    const money = { name: 'money.proto', schema: 'syntax = "proto3"; message Money { int64 cents = 1; }' };
    const line = {
      name: 'line.proto',
      subject: 'lines',
      references: [money],
      schema: 'syntax = "proto3"; import "money.proto"; message Line { Money sum = 1; }',
    };
    const schema = 'syntax = "proto3"; import "line.proto"; message Order { Line line = 1; }';
    const value = { line: { sum: { cents: 5n } } };
    const bytes = await registry.protobuf({ schema, references: [line] }).encode(value, 'orders');
    assert.deepEqual(await registry.protobuf().decode(bytes), value);
    assert.deepEqual(await registry.referencedBy('lines', 1), [bytes.readInt32BE(1)]);
    const references = [{ name: 'line.proto', subject: 'lines', version: 1 }];
    assert.deepEqual(
      await registry.protobuf({ schema, references, autoRegister: false }).encode(value, 'orders'),
      bytes,
    );
  }
});

test('names the subject by the part and the strategy, and registers once', async () => {
  const { registry, requests } = open();
  const serde = registry.avro(V1);
  await Promise.all([serde.encode({ id: 1 }, 't'), serde.encode({ id: 2 }, 't'), serde.prepare('t', 'key')]);
  assert.equal(requests.length, 2);
  for (const subject of ['record', 'topic-record', (topic: string) => `${topic}!`] as const)
    await registry.avro({ ...V1, subject }).prepare('t');
  await registry.jsonSchema({ schema: { title: 'Click' }, subject: 'record' }).prepare('t');
  assert.deepEqual((await registry.listSubjects()).toSorted(), [
    'Click',
    'Order',
    't!',
    't-Order',
    't-key',
    't-value',
  ]);
  await assert.rejects(registry.avro({ ...V1, subject: () => ':.other:s' }).prepare('t'), /names a context/);
});

test('writes with a registered schema, a fixed id or the latest version, and registers nothing', async () => {
  const { registry, server } = open();
  await assert.rejects(registry.avro({ ...V1, autoRegister: false }).prepare('t'), { code: 'NOT_FOUND' });
  await assert.rejects(registry.avro().prepare('t'), /no schema to write with/);
  await registry.register('t-value', V1);
  const latest = registry.avro({ useLatest: true });
  const written = async (serde = latest): Promise<number[]> => [...(await serde.encode({ id: 1 }, 't'))];
  assert.deepEqual(await written(), [0, 0, 0, 0, 1, 2]);
  await registry.register('t-value', V2);
  assert.deepEqual(await written(registry.avro({ ...V2, schemaId: 1 })), [0, 0, 0, 0, 1, 2]);
  server.clock.advance(60_000);
  assert.deepEqual(await written(), [0, 0, 0, 0, 1, 2]);
  while ((await latest.prepare('t')) === 1) await setImmediate();
  assert.deepEqual(await written(), [0, 0, 0, 0, 2, 2, 0]);
});

/** Returns a client whose server can be replaced. Without a server, the registry is unavailable. */
function openReplaceable(first = new MemoryRegistry()) {
  const { clock } = first;
  const current: { server: MemoryRegistry | undefined } = { server: first };
  const request: MemoryRegistry['request'] = (...args) =>
    current.server?.request(...args) ?? Promise.reject(new Error('down'));
  const advanceUntil = (condition: () => boolean | Promise<boolean>) =>
    waitUntil(() => {
      clock.advance(1000);
      return condition();
    });
  return { ...open('', { clock, request } as MemoryRegistry), current, clock, advanceUntil };
}

for (const options of [V1, { ...V1, autoRegister: false }, { useLatest: true }, { schemaId: 2 }])
  test(`an idle producer restores the lost id of its records (${Object.keys(options).join()})`, async () => {
    const { registry, current, requests, advanceUntil } = openReplaceable();
    await registry.register('other', V2);
    await registry.register('t-value', V1);
    const writer = registry.avro(options);
    await writer.prepare('t');
    current.server = undefined;
    requests.length = 0;
    const bytes = await writer.encode({ id: 1 }, 't');
    await advanceUntil(() => requests.length >= 2);
    current.server = new MemoryRegistry();
    await advanceUntil(async () => (await registry.listSubjects()).length === 1);
    assert.deepEqual(await registry.avro().decode(bytes), { id: 1 });
    assert.equal(await writer.prepare('t'), 2);
  });

for (const options of [V1, { ...V1, autoRegister: false }, { useLatest: true }, { schemaId: 2 }])
  test(`a producer with access only to its topic restores its id (${Object.keys(options).join()})`, async () => {
    const authorizer: Authorizer = () => (_, subject) => subject === 't-value';
    const original = new MemoryRegistry({ authorizer });
    const { registry, current, advanceUntil } = openReplaceable(original);
    await original.register('t-value', V2);
    const restored = new MemoryRegistry({ authorizer, records: original.records });
    await original.register('t-value', V1);
    const writer = registry.avro(options);
    await writer.prepare('t');
    current.server = restored;
    const bytes = await writer.encode({ id: 1 }, 't');
    await advanceUntil(() => restored.state.versions('t-value').length === 2);
    assert.deepEqual(await registry.avro().decode(bytes), { id: 1 });
  });

test('a producer stops using an id that cannot be restored', async () => {
  const { registry, advanceUntil } = openReplaceable();
  await registry.register('t-value', V1);
  const writer = registry.avro({ ...V1, autoRegister: false });
  await writer.prepare('t');
  await registry.deleteSubject('t-value');
  await registry.deleteSubject('t-value', { permanent: true });
  await advanceUntil(() =>
    writer.encode({ id: 1 }, 't').then(
      () => false,
      () => true,
    ),
  );
  assert.deepEqual(await registry.listSubjects({ deleted: true }), []);
});

test('restoring an id changes no other id, and adds no duplicate or incompatible version', async () => {
  const { registry } = open();
  await registry.register('s', V1);
  for (const id of [1, 1000]) await assert.rejects(registry.restoreId('s', id, V2), { code: 'REJECTED' });
  await registry.restoreId('s', 7, V1);
  await registry.restoreId('s', 5, avroRecord('other'));
  assert.deepEqual(await registry.listVersions('s'), [1]);
  assert.equal((await registry.getSchema(7)).schema, V1.schema);
  assert.equal((await registry.register('s', V2)).id, 8);
});

test('follows a registry that has lost a schema, and has given its id to another', async () => {
  const { registry, current, clock } = openReplaceable();
  const [writer, reader] = [registry.avro(V1), registry.avro()];
  assert.deepEqual(await reader.decode(await writer.encode({ id: 1 }, 't')), { id: 1 });
  current.server = new MemoryRegistry();
  const other = await registry.avro(avroRecord('other')).encode({ other: 1 }, 'u');
  clock.advance(60_000);
  await waitUntil(async () => (await writer.prepare('t')) === 2);
  await waitUntil(async () => Object.hasOwn((await reader.decode(other)) as object, 'other'));
});

test('does not bring back a soft-deleted schema when it refreshes the id', async () => {
  const { registry, requests, server } = open();
  const serde = registry.avro(V1);
  await serde.prepare('t');
  await registry.deleteSubject('t-value');
  requests.length = 0;
  // A second request shows that the first refresh has ended.
  await waitUntil(async () => {
    server.clock.advance(60_000);
    await serde.prepare('t');
    return requests.length >= 2;
  });
  assert.deepEqual(await registry.listSubjects(), []);
});

test("reads a GUID from the header, and converts the record to the reader's schema", async () => {
  const { registry } = open();
  const { guid } = await registry.register('t-value', V1);
  const [serde, header] = [registry.avro(V2), writePrefix(guid!)];
  assert.deepEqual(await serde.decode(Uint8Array.of(2), header), { id: 1, count: 0 });
  const headers = new Map([['__key_schema_id', header]]);
  assert.deepEqual(serde.deserialize(Uint8Array.of(4), 't', 'key', headers), { id: 2, count: 0 });
  await assert.rejects(registry.protobuf().decode(Uint8Array.of(0), header), /type is AVRO/);
});

test('waits for each lost id that its producer restores', async () => {
  const { registry, server } = open();
  const serde = registry.avro();
  for (const id of [5, 6]) {
    const record = Uint8Array.of(0, 0, 0, 0, id, 2);
    for (let attempt = 0; attempt < 2; attempt++) {
      await assert.rejects(serde.decode(record), { retriable: true });
      server.clock.advance(10_000);
    }
    await registry.restoreId('t-value', id, V1);
    assert.deepEqual(await serde.decode(record), { id: 1 });
  }
});

test('waits only once for a stream of unknown ids, and never for an id that cannot be restored', async () => {
  const { registry, server } = open();
  const serde = registry.avro();
  const decode = (id: number) => serde.decode(writePrefix(id));
  await assert.rejects(decode(1000), { name: 'DataError' });
  await assert.rejects(decode(1), { retriable: true });
  for (let id = 1; id < 20; id++) {
    server.clock.advance(60_000);
    await assert.rejects(decode(id), { name: 'DataError' });
  }
  server.clock.advance(600_000);
  await assert.rejects(decode(20), { retriable: true });
});

test('rejects an unknown id, and asks for it again after five seconds', async () => {
  const { registry, requests, server } = open();
  const serde = registry.avro();
  const decode = (bytes: Uint8Array): Promise<unknown> => serde.decode(bytes);
  const record = Uint8Array.of(0, 0, 0, 0, 1, 2);
  await assert.rejects(decode(record), { retriable: true });
  server.clock.advance(15_000);
  for (let attempt = 0; attempt < 2; attempt++) await assert.rejects(decode(record), { name: 'DataError' });
  assert.equal(requests.length, 2);
  await registry.register('t-value', V1);
  server.clock.advance(5000);
  assert.deepEqual(await decode(record), { id: 1 });
});

test('rejects unknown and contradictory options', () => {
  const { registry } = open();
  for (const options of [
    { type: 'record' },
    { ...V1, autoRegister: true, useLatest: true },
    { schemaId: -1 },
    { subject: 'orders' },
    { message: 'A' },
    'text',
  ])
    assert.throws(() => registry.avro(options as never), { code: 'INVALID_ARGUMENT' });
});

test('rejects a Zod object or a Buffer as a schema, instead of registering its JSON', () => {
  const { registry } = open();
  const Click = z.object({ page: z.string() });
  for (const [options, message] of [
    [{ schema: Click }, /toJSONSchema/],
    [{ schema: { type: 'object', '~standard': {} } }, /toJSONSchema/],
    [{ schema: {}, references: [{ name: 'click', schema: Click }] }, /toJSONSchema/],
    [{ schema: Buffer.from('{}') }, /utf8/],
  ] as const)
    assert.throws(() => registry.jsonSchema(options), message);
  registry.jsonSchema({ schema: z.toJSONSchema(Click) });
});

test('reports that a schema must be registered first if the producer registers none', async () => {
  const { registry } = open();
  for (const options of [{ ...V1, autoRegister: false }, { useLatest: true }])
    await assert.rejects(registry.avro(options).prepare('t'), {
      code: 'NOT_FOUND',
      errorCode: 40401,
      message: /Register the schema first/,
    });
});

test('rejects unknown connection options, incomplete credentials and a path as the CA', () => {
  const url = 'https://registry';
  for (const [options, message] of [
    [url, /as an object/],
    [{ url, sasl: {} }, /no option `sasl`/],
    [{ url, auth: { username: 'ann', password: undefined } }, /"password"/],
    [{ url, auth: { token: undefined } }, /"token"/],
    [{ url, tls: { ca: 'ca.pem' } }, /read the file/],
  ] as const)
    assert.throws(() => new SchemaRegistry(options as never), message);
});

test('does not write a record that a rule of its schema must encrypt', async () => {
  const { registry } = open();
  const rule = { name: 'pii', kind: 'TRANSFORM', mode: 'WRITEREAD', type: 'ENCRYPT', tags: ['PII'] };
  const { id } = await registry.register('t-value', { ...V1, ruleSet: { domainRules: [rule] } });
  // The second schema is a new version, which inherits the rule.
  for (const options of [V1, V2, { ...V1, autoRegister: false }, { useLatest: true }, { schemaId: id }])
    await assert.rejects(registry.avro(options).encode({ id: 1 }, 't'), { message: /unencrypted/ });
});
