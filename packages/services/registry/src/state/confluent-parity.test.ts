// The behavior that a team relies on when it moves from Confluent's registry.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { avroRecord, MemoryRegistry } from '../../test-support/memory-registry.ts';

const REGISTER = 'POST /subjects/a/versions';
const proto = (text: string) => ({ schemaType: 'PROTOBUF', schema: `syntax = "proto3"; ${text}` });
const json = (schema: object) => ({ schemaType: 'JSON', schema: JSON.stringify(schema) });

describe("Confluent's Protobuf options", () => {
  const field =
    'int32 qty = 1 [(confluent.field_meta) = { params: [{ key: "connect.type", value: "int16" }] }];';
  const row = proto(`message Row { ${field} }`);

  it('are visible without an import, which the stored text gets', async () => {
    const registry = new MemoryRegistry();
    const { id, schema } = await registry.ok(REGISTER, row);
    assert.match(schema, /import "confluent\/meta.proto";[^]*int16/);
    assert.equal(
      await registry.register('a', proto(`import "confluent/meta.proto"; message Row { ${field} }`)),
      id,
    );
  });

  it('work in an imported schema, which can be read as a descriptor, found and evolved', async () => {
    const registry = new MemoryRegistry();
    await registry.ok('PUT /mode', { mode: 'IMPORT' });
    await registry.ok(REGISTER, { ...row, id: 7, version: 1 });
    await registry.ok('DELETE /mode');
    const { schema } = await registry.ok('GET /schemas/ids/7?format=serialized');
    assert.match(Buffer.from(schema, 'base64').toString(), /int16/);
    assert.equal(await registry.register('a', row), 7);
    assert.equal(await registry.register('a', proto(`message Row { ${field} string note = 2; }`)), 8);
  });
});

describe('GUIDs', () => {
  const stored = (value: object) => ({
    records: [
      {
        key: '{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}',
        value: JSON.stringify({ id: 1, schema: '"string"', ...value }),
      },
    ],
  });

  it('are taken from the md5 of a stored record, also after a soft delete rewrites it', async () => {
    const guid = '00010203-0405-0607-0809-0a0b0c0d0e0f';
    const registry = new MemoryRegistry(stored({ md5: 'AAECAwQFBgcICQoLDA0ODw==' }));
    await registry.ok('DELETE /subjects/a/versions/1');
    for (const each of [registry, registry.restartAfterCompaction()])
      assert.partialDeepStrictEqual(await each.ok(`GET /schemas/guids/${guid}`), {
        guid,
        schema: '"string"',
      });
  });

  // The expected values come from Schema.getGuid() of Confluent's Java client.
  it("equal those of Confluent's client", async () => {
    const plain = '095d71cf-1255-6b9d-5e33-0ad575b3df5d';
    assert.equal((await new MemoryRegistry(stored({})).ok('GET /schemas/ids/1')).guid, plain);
    const registry = new MemoryRegistry();
    assert.equal((await registry.ok('POST /subjects/s/versions', { schema: '"string"' })).guid, plain);
    await registry.register('order', avroRecord('x'));
    const { guid } = await registry.ok(REGISTER, {
      schema: '{"type":"array","items":"Order"}',
      references: [{ name: 'Order', subject: 'order', version: 1 }],
      metadata: { tags: { 'Order.x': ['b', 'a'] }, properties: { 9: 'x', 10: 'é' }, sensitive: ['9'] },
      ruleSet: {
        domainRules: [
          { name: 'd', type: 'CEL', tags: ['z', 'y'], params: { k: 'v' }, expr: 'true', disabled: true },
        ],
        migrationRules: [{ name: 'm', doc: 'up', kind: 'TRANSFORM', mode: 'UPGRADE', onFailure: 'ERROR' }],
      },
    });
    assert.equal(guid, 'aa515f24-dca4-1f63-eddb-a007e467de71');
  });

  it('differ for two schemas whose hash is the same', async () => {
    const registry = new MemoryRegistry();
    const guids: string[] = [];
    for (const properties of [{ ab: 'c' }, { a: 'bc' }]) {
      const { guid } = await registry.ok(REGISTER, { schema: '"string"', metadata: { properties } });
      assert.deepEqual((await registry.ok(`GET /schemas/guids/${guid}`)).metadata, { properties });
      guids.push(guid);
    }
    assert.notEqual(guids[0], guids[1]);
  });

  it('cannot be imported for the same text with other rules', async () => {
    const registry = new MemoryRegistry();
    const body = { schema: '"string"', ruleSet: { domainRules: [{ name: 'encrypt', type: 'ENCRYPT' }] } };
    const { guid } = await registry.ok(REGISTER, body);
    await registry.ok('PUT /mode/:.other:', { mode: 'IMPORT' });
    const target = 'POST /subjects/:.other:a/versions';
    assert.equal(await registry.errorCode(target, { schema: body.schema, id: 1, guid }), 42205);
    await registry.ok(target, { ...body, id: 1, guid });
  });

  it('skip every value that imports have taken in advance', async () => {
    const registry = new MemoryRegistry();
    await registry.ok('PUT /mode/:.other:', { mode: 'IMPORT' });
    for (let id = 1; id <= 3; id++) {
      const { guid } = await registry.ok(REGISTER, { schema: '"string"' });
      assert.equal((await registry.ok(`GET /schemas/guids/${guid}`)).schema, '"string"');
      for (const query of ['', '?permanent=true']) await registry.ok(`DELETE /subjects/a${query}`);
      await registry.ok('POST /subjects/:.other:a/versions', { ...avroRecord(`f${id}`), id, guid });
    }
  });
});

describe('the default policy', () => {
  const event = (name: string) => ({
    type: 'object',
    properties: { [name]: { type: 'string' } },
    required: [name],
  });
  const order = 'package shop; message Order { Address to = 1; }';
  const moved = (type: string) => ({
    ...proto('package shop; import "common.proto"; message Order { common.Address to = 1; }'),
    references: [{ name: 'common.proto', subject: type, version: 1 }],
  });
  const setUp = async (): Promise<MemoryRegistry> => {
    const registry = new MemoryRegistry();
    for (const type of ['string', 'double'])
      await registry.register(type, proto(`package common; message Address { ${type} city = 1; }`));
    return registry;
  };
  const local = proto(`${order} message Address { string city = 1; }`);

  for (const [name, previous, next] of [
    ['int32 to uint32', proto('message A { int32 n = 1; }'), proto('message A { uint32 n = 1; }')],
    ['a message that moves to another file', local, moved('string')],
    [
      'a new oneOf alternative',
      json({ oneOf: ['a', 'b'].map(event) }),
      json({ oneOf: ['a', 'b', 'c'].map(event) }),
    ],
  ] as const)
    it(`accepts ${name}, and LOSSLESS rejects it`, async () => {
      const registry = await setUp();
      await registry.ok('PUT /config/b', { compatibilityPolicy: 'LOSSLESS' });
      for (const subject of ['a', 'b']) await registry.register(subject, previous);
      await registry.register('a', next);
      assert.equal(await registry.errorCode('POST /subjects/b/versions', next), 409);
    });

  it('compares the fields of a message that has moved', async () => {
    const registry = await setUp();
    await registry.register('a', local);
    assert.match(
      (await registry.request(REGISTER, moved('double'))).text,
      /Address.city.*FIELD_SCALAR_KIND_CHANGED/,
    );
  });
});

describe('a JSON Schema', () => {
  for (const pattern of ['^(.+/)+[a-z]+$', '(?i)^eur$'])
    it(`can have the pattern ${pattern}, which is matched in linear time`, async () => {
      assert.equal(await new MemoryRegistry().register('a', json({ type: 'string', pattern })), 1);
    });
});

describe('validateNewSchemas=false', () => {
  const record = { type: 'record', name: 'R', fields: [] };
  for (const [name, body] of [
    [
      'an Avro default of another type',
      { schema: JSON.stringify({ ...record, fields: [{ name: 'x', type: 'string', default: null }] }) },
    ],
    [
      'an Avro namespace with a hyphen',
      { schema: JSON.stringify({ ...record, namespace: 'shop-db.public' }) },
    ],
    [
      'Protobuf fields with the same JSON name',
      proto('message Row { string line_1 = 1; string line1 = 2; }'),
    ],
  ] as const)
    it(`allows ${name}, and the error says so`, async () => {
      const registry = new MemoryRegistry();
      assert.match((await registry.request(REGISTER, body)).text, /42201.*validateNewSchemas/);
      await registry.ok('PUT /config/a', { validateNewSchemas: false });
      assert.equal(await registry.register('a', body), 1);
    });
});

describe('validateFields', () => {
  const reserving = (names: string) => ({ metadata: { properties: { 'confluent:reserved': names } } });
  for (const [type, withField] of [
    ['Avro', (name: string) => avroRecord(`${name}?`)],
    ['Protobuf', (name: string) => proto(`message A { int32 ${name} = 1; }`)],
    ['JSON', (name: string) => json({ properties: { [name]: {} } })],
  ] as const)
    it(`keeps reserved names out of ${type} schemas`, async () => {
      const registry = new MemoryRegistry();
      await registry.register('unchecked', { ...withField('old'), ...reserving('old') });
      await registry.ok('PUT /config', { validateFields: true });
      await registry.register('a', { ...withField('x'), ...reserving('old, older') });
      assert.match((await registry.request(REGISTER, withField('older'))).text, /409.*RESERVED_FIELD_USED/);
      const { text } = await registry.request(REGISTER, { ...withField('x'), ...reserving('old') });
      assert.match(text, /409.*older: .*RESERVED_FIELD_REMOVED/);
      await registry.register('a', withField('y'));
    });
});

describe('propagateSchemaTags', () => {
  const tags = (isTagged: boolean) => (isTagged ? { 'confluent:tags': ['PII'] } : {});
  const avro = (isTagged: boolean, ...others: string[]) => ({
    schema: JSON.stringify({
      type: 'record',
      name: 'User',
      fields: [
        { name: 'ssn', type: 'int', ...tags(isTagged) },
        ...others.map((name) => ({ name, type: 'int', default: 0 })),
      ],
    }),
  });
  const protobuf = (isTagged: boolean, ...others: string[]) =>
    proto(
      `message User { int32 ssn = 1 ${isTagged ? '[(confluent.field_meta).tags = "PII"]' : ''}; ${others.map((name) => `int32 ${name} = 2;`).join('')} }`,
    );
  const jsonSchema = (isTagged: boolean, ...others: string[]) =>
    json({
      properties: {
        ssn: { type: 'integer', ...tags(isTagged) },
        ...Object.fromEntries(others.map((name) => [name, {}])),
      },
    });

  for (const [type, user] of Object.entries({ avro, protobuf, jsonSchema }))
    it(`copies the inline tags of the latest version for ${type}`, async () => {
      const registry = new MemoryRegistry();
      await registry.register('a', user(true));
      const untagged = { ...user(false, 'age'), propagateSchemaTags: true };
      assert.equal(await registry.register('a', untagged), 2);
      assert.equal((await registry.ok('POST /subjects/a', user(true, 'age'))).version, 2);
      assert.equal(await registry.register('a', untagged), 2);
      assert.equal(await registry.register('a', user(false, 'age')), 3);
    });
});

describe('confluent:version', () => {
  const named = (version: number) => ({ metadata: { properties: { 'confluent:version': `${version}` } } });

  it('is replaced if it was copied from another version, and the request can be repeated', async () => {
    const registry = new MemoryRegistry();
    await registry.register('a', { ...avroRecord('x'), ...named(7) });
    for (let attempt = 0; attempt < 2; attempt++) {
      const added = await registry.ok(REGISTER, { ...avroRecord('x', 'y?'), ...named(1) });
      assert.partialDeepStrictEqual(added, { version: 2, ...named(2) });
    }
  });

  it('finds a version without the property, and creates the next version if it names that one', async () => {
    const registry = new MemoryRegistry();
    await registry.register('a', avroRecord('x'));
    assert.equal((await registry.ok('POST /subjects/a', { ...avroRecord('x'), ...named(1) })).version, 1);
    assert.equal((await registry.ok(REGISTER, { ...avroRecord('x'), ...named(2) })).version, 2);
  });
});

it('returns the schema type, whole lists for limit=0, and the identity of the server', async () => {
  const registry = new MemoryRegistry();
  await registry.register('a', avroRecord('x'));
  assert.equal((await registry.ok('GET /schemas/ids/1')).schemaType, 'AVRO');
  assert.deepEqual(await registry.ok('GET /subjects?limit=0'), ['a']);
  assert.equal((await registry.ok('GET /v1/metadata/id')).scope.clusters['kafka-cluster'], 'cluster-1');
  assert.match((await registry.ok('GET /v1/metadata/version')).version, /^\d+\.\d+\.\d+$/);
  assert.deepEqual(await registry.ok('GET /v1/metadata/deployment'), { attributes: [] });
});
