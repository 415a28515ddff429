import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { avroRecord, MemoryRegistry } from '../../test-support/memory-registry.ts';
import type { AuditEntry } from './access.ts';
import { ROUTES } from './registry-api.ts';

/** A request, its body, and the expected response or `error_code`. */
type Step = readonly [line: string, body: unknown, expected: unknown];

async function run(registry: MemoryRegistry, steps: readonly Step[]): Promise<void> {
  for (const [line, body, expected] of steps) {
    const { status, json } = await registry.request(line, body);
    if (typeof expected === 'number' && expected >= 400) {
      assert.deepEqual([json.error_code, status], [expected, Number(String(expected).slice(0, 3))], line);
    } else if (typeof expected !== 'object' || expected === null || Array.isArray(expected)) {
      assert.deepEqual(json, expected, line);
    } else assert.partialDeepStrictEqual(json, expected, `${line}: ${JSON.stringify(json)}`);
  }
}

const none = undefined;
const [V1, V2] = [avroRecord('x'), avroRecord('x', 'y?')];

/** Subject `a` has the ids 1 and 2, `b` has 1, and `:.eu:c` has the id 1 of its context, for V2. */
async function populated(options?: ConstructorParameters<typeof MemoryRegistry>[0]): Promise<MemoryRegistry> {
  const registry = new MemoryRegistry();
  for (const [subject, body] of [
    ['a', V1],
    ['a', V2],
    ['b', V1],
    [':.eu:c', V2],
  ] as const)
    await registry.register(subject, body);
  return new MemoryRegistry({ ...options, records: registry.records });
}

describe('RegistryApi', () => {
  it('serves subjects, versions and schemas', async () => {
    const registry = await populated();
    const { guid } = await registry.ok('GET /schemas/ids/2');
    await run(registry, [
      ['GET /', none, {}],
      ['GET /subjects/', none, [':.eu:c', 'a', 'b']],
      ['GET /subjects?subjectPrefix=', none, ['a', 'b']],
      ['GET /subjects?subjectPrefix=:*:c', none, [':.eu:c']],
      ['GET /subjects?offset=1&limit=1', none, ['a']],
      ['GET /subjects/a/versions?offset=1&limit=-1', none, [2]],
      ['GET /subjects/a/versions/-1', none, { subject: 'a', version: 2, id: 2, guid, ...V2 }],
      ['GET /subjects/a/versions/1/schema', none, JSON.parse(V1.schema)],
      ['POST /subjects/a?normalize=False', V1, { subject: 'a', version: 1, id: 1 }],
      ['GET /schemas/types', none, ['JSON', 'PROTOBUF', 'AVRO']],
      ['GET /schemas/ids/1?fetchMaxId=true&subject=b', none, { subject: 'b', version: 1, maxId: 2, ...V1 }],
      ['GET /schemas/ids/2/schema', none, JSON.parse(V2.schema)],
      ['GET /schemas/ids/1/subjects', none, ['a', 'b']],
      ['GET /schemas/ids/1/versions?limit=1', none, [{ subject: 'a', version: 1 }]],
      [`GET /schemas/guids/${guid}`, none, V2],
      [
        `GET /schemas/guids/${guid}/ids`,
        none,
        [
          { context: '.eu', id: 1 },
          { context: '.', id: 2 },
        ],
      ],
      ['POST /subjects/a%2Fb%20c.proto/versions', V1, { subject: 'a/b c.proto' }],
      ['POST /compatibility/subjects/new/versions/latest', V1, { is_compatible: true }],
    ]);
    const listed = await registry.ok('GET /schemas?latestOnly=true&limit=1');
    assert.deepEqual(listed, [await registry.ok('GET /subjects/a/versions/2')]);
  });

  it("returns Confluent's error codes", async () => {
    await run(await populated(), [
      ['GET /unknown', none, 404],
      ['PUT /subjects', {}, 405],
      ['GET /subjects/z/versions', none, 40401],
      ['POST /subjects/z', V1, 40401],
      ['GET /subjects/a/versions/3', none, 40402],
      ['POST /compatibility/subjects/a/versions/3', V1, 40402],
      ['GET /subjects/a/versions/0', none, 42202],
      ['GET /schemas/ids/9', none, 40403],
      ['GET /schemas/ids/x/subjects', none, 40403],
      ['POST /subjects/b', V2, 40403],
      ['POST /subjects/a/versions', { schema: '{' }, 42201],
      ['POST /subjects/a/versions', {}, 42201],
      ['POST /subjects/a/versions', { ...V1, schemaType: 'XML' }, 42201],
      ['POST /subjects/a/versions', { schema: '{}', schemaType: 'JSON' }, 409],
      ['POST /subjects/a/versions', { ...V1, ruleSet: { domainRules: [{}] } }, 42210],
      ['POST /subjects/a%00/versions', V1, 42208],
      ['POST /subjects/:.eu:/versions', V1, 42208],
      ['PUT /config', { compatibility: 'SOMETIMES' }, 42203],
      ['PUT /mode', {}, 42204],
    ]);
  });

  it('rejects what it cannot apply, unless the client accepts unknown properties', async () => {
    const registry = await populated();
    await run(registry, [
      ['GET /subjects?delted=true', none, 400],
      ['GET /subjects?deleted=yes', none, 400],
      ['GET /subjects?offset=-1', none, 400],
      ['GET /subjects/%ff/versions', none, 400],
      ['POST /subjects/new/versions?format=yaml', V1, 400],
      ['POST /subjects/a', Buffer.from('{'), 400],
      ['POST /subjects/a', Buffer.from([0x22, 0xff, 0x22]), 400],
      ['POST /subjects/a', Buffer.from(`{"metadata":${'['.repeat(1e5)}${']'.repeat(1e5)}}`), 422],
      ['PUT /config', { compatibilty: 'NONE' }, 422],
      ['PUT /config', { validateRules: true }, 422],
      ['POST /subjects/a/versions', { ...V1, schemaTagsToAdd: [{}] }, 422],
      ['GET /subjects?normalize=true', none, [':.eu:c', 'a', 'b']],
    ]);
    const lenient = { 'confluent-accept-unknown-properties': 'true' };
    assert.equal(
      await registry.errorCode('POST /subjects/a?future=1', { ...V1, future: 1 }, lenient),
      undefined,
    );
    assert.equal(await registry.errorCode('GET /schemas/ids/1?findTags=PII', none, lenient), 400);
  });

  it('negotiates content types', async () => {
    const registry = await populated();
    const typeFor = async (accept: string): Promise<string> =>
      (await registry.request('GET /subjects', none, { accept })).contentType;
    assert.equal(await typeFor('text/html, */*;q=0.8'), 'application/vnd.schemaregistry.v1+json');
    assert.equal(await typeFor('application/json, text/plain'), 'application/json');
    assert.equal(await registry.errorCode('GET /subjects', none, { accept: 'text/xml' }), 406);
    assert.equal(await registry.errorCode('POST /subjects/a', V1, { 'content-type': 'text/plain' }), 415);
  });

  it('deletes in two steps', async () => {
    await run(await populated(), [
      ['DELETE /subjects/a/versions/2?permanent=true', none, 40407],
      ['DELETE /subjects/a/versions/latest', none, 2],
      ['DELETE /subjects/a/versions/2', none, 40406],
      ['GET /subjects/a/versions/2', none, 40402],
      ['GET /subjects/a/versions/2?deleted=true', none, { deleted: true }],
      ['GET /subjects/a/versions?deletedOnly=true', none, [2]],
      ['POST /subjects/a', V2, 40403],
      ['POST /subjects/a?deleted=true', V2, { version: 2 }],
      ['GET /schemas/ids/2', none, V2],
      ['GET /schemas/ids/2/subjects', none, []],
      ['PUT /config/a', { compatibility: 'none' }, { compatibility: 'NONE' }],
      ['DELETE /subjects/a?permanent=true', none, 40405],
      ['DELETE /subjects/a', none, [1]],
      ['DELETE /subjects/a', none, 40404],
      ['GET /config/a', none, { compatibilityLevel: 'NONE' }],
      ['GET /subjects', none, [':.eu:c', 'b']],
      ['GET /subjects?deletedOnly=true', none, ['a']],
      ['DELETE /subjects/a?permanent=true', none, [1, 2]],
      ['GET /config/a', none, 40408],
      ['GET /subjects?deleted=true', none, [':.eu:c', 'b']],
      ['GET /schemas/ids/2', none, 40403],
      ['GET /schemas/ids/1', none, V1],
    ]);
  });

  it('inherits configs and modes', async () => {
    await run(await populated(), [
      ['GET /config', none, { compatibilityLevel: 'BACKWARD' }],
      ['PUT /config/:.__GLOBAL:', { compatibility: 'FORWARD' }, {}],
      ['PUT /config', { compatibility: 'FULL' }, {}],
      ['GET /config/:.eu:c?defaultToGlobal=true', none, { compatibilityLevel: 'FORWARD' }],
      ['PUT /config/a', { normalize: true }, {}],
      ['PUT /config/a', { compatibilityGroup: 'major' }, {}],
      ['GET /config/a', none, { compatibilityLevel: 'FULL', normalize: true, compatibilityGroup: 'major' }],
      ['DELETE /config', none, { compatibilityLevel: 'FULL' }],
      ['DELETE /config/a', none, { compatibilityLevel: 'FORWARD', normalize: true }],
      ['DELETE /config/a', none, 40401],
      ['GET /mode/a', none, 40409],
      ['PUT /mode', { mode: 'READONLY' }, { mode: 'READONLY' }],
      ['POST /subjects/b/versions', V1, { id: 1 }],
      ['POST /subjects/b/versions', V2, 42205],
      ['DELETE /subjects/b', none, 42205],
      ['PUT /config/b', { compatibility: 'NONE' }, 42205],
      ['PUT /mode/b', { mode: 'READWRITE' }, {}],
      ['POST /subjects/b/versions', V2, { id: 2 }],
      ['PUT /mode', { mode: 'READONLY_OVERRIDE' }, {}],
      ['DELETE /subjects/b/versions/2', none, 42205],
      ['DELETE /mode', none, { mode: 'READONLY_OVERRIDE' }],
      ['GET /mode', none, { mode: 'READWRITE' }],
    ]);
  });

  it('serves contexts by qualified subject and by path prefix', async () => {
    await run(await populated(), [
      ['GET /contexts', none, ['.', '.eu']],
      ['GET /contexts?contextPrefix=.e', none, ['.eu']],
      ['GET /contexts/.eu/subjects', none, [':.eu:c']],
      ['GET /contexts/eu/subjects/c/versions/1', none, { subject: ':.eu:c', id: 1 }],
      ['GET /contexts/.eu/subjects/:.:a/versions', none, [1, 2]],
      ['GET /contexts/.eu/schemas/ids/1', none, V2],
      ['GET /contexts/.eu/schemas/ids/2', none, 40403],
      ['GET /schemas/ids/1?subject=:.eu:', none, V2],
      ['GET /schemas/ids/1?subject=c', none, V2],
      ['GET /schemas/ids/1?subject=other', none, V1],
      ['PUT /contexts/.eu/config', { compatibility: 'NONE' }, {}],
      ['GET /config/:.eu:', none, { compatibilityLevel: 'NONE' }],
      ['GET /config', none, { compatibilityLevel: 'BACKWARD' }],
      ['DELETE /subjects/:.eu:c', none, [1]],
      ['DELETE /contexts/.eu', none, 42211],
      ['DELETE /subjects/:.eu:c?permanent=true', none, [1]],
      ['DELETE /contexts/.eu', none, null],
      ['GET /contexts', none, ['.']],
    ]);
  });

  it('replaces an alias with its subject', async () => {
    const registry = await populated();
    await run(registry, [
      ['PUT /config/short', { alias: 'b' }, { alias: 'b' }],
      ['POST /subjects/short/versions', V2, { subject: 'b', version: 2 }],
      ['GET /config/short', none, { alias: 'b' }],
      ['PUT /config', { alias: 'b' }, 42208],
    ]);
    assert.deepEqual((await registry.ok('GET /schemas?aliases=true&subjectPrefix=b'))[0].aliases, ['short']);
    await run(registry, [
      ['PUT /config/short', { alias: '' }, {}],
      ['GET /subjects/short/versions', none, 40401],
    ]);
  });

  it('sends a long list in several chunks', async () => {
    const records = Array.from({ length: 1000 }, (_, id) => ({
      key: JSON.stringify({ keytype: 'SCHEMA', subject: `s${id}`, version: 1, magic: 1 }),
      value: JSON.stringify({ id, ...V1 }),
    }));
    const caller = { user: undefined, clientAddress: '' };
    const request = { method: 'GET', target: '/schemas', headers: {}, body: new Uint8Array(), caller };
    const chunks = Array.from((await new MemoryRegistry({ records }).api.handle(request)).body);
    assert.ok(chunks.length > 1 && chunks.length < 10);
    assert.equal(JSON.parse(chunks.join('')).length, 1000);
  });

  it('never fails with status 500 for arbitrary input', async () => {
    const registry = await populated();
    const segment = fc.oneof(
      fc.constantFrom('a', '1', 'latest', ':.eu:', '__proto__'),
      fc.string().map(encodeURIComponent),
    );
    const names = [
      'schema',
      'references',
      'metadata',
      'ruleSet',
      'id',
      'version',
      'mode',
      'alias',
      'defaultMetadata',
    ];
    const body = fc.dictionary(fc.constantFrom(...names), fc.jsonValue(), { maxKeys: 2 });
    await fc.assert(
      fc.asyncProperty(fc.constantFrom(...ROUTES), segment, body, async ({ method, path }, value, json) => {
        const { status } = await registry.request(
          `${method} ${path.replaceAll(/\{\w+\}/g, () => value)}`,
          json,
        );
        assert.ok(status < 500);
      }),
      { numRuns: 300 },
    );
  });
});

describe('authorization', () => {
  it('reveals and changes nothing on any route for a caller without permissions', async () => {
    const registry = await populated({ authorizer: () => () => false });
    const { guid } = registry.state.version('a', 1)!.schema;
    const values: Record<string, string> = { subject: 'a', version: '1', id: '1', guid, context: '.eu' };
    const count = registry.records.length;
    for (const { method, path } of ROUTES) {
      const line = `${method} ${path.replaceAll(/\{(\w+)\}/g, (_, name: string) => values[name]!)}`;
      const { text, json } = await registry.request(line, V1);
      const isPublic =
        path.startsWith('/v1/metadata/') ||
        ['{}', '[]', '["."]', '["JSON","PROTOBUF","AVRO"]'].includes(text);
      assert.ok(isPublic || json.error_code === 40301, `${line}: ${text}`);
    }
    assert.equal(registry.records.length, count);
  });

  it('filters lists, and checks aliases, references and import mode against their targets', async () => {
    const entries: AuditEntry[] = [];
    const registry = await populated({
      authorizer: () => (_, subject) => subject?.startsWith('b') === true,
      audit: (entry) => void entries.push(entry),
    });
    await registry.registry.updateConfig('b2', { alias: 'a' }, 'admin');
    await run(registry, [
      ['GET /subjects', none, ['b']],
      ['GET /schemas/ids/1/subjects', none, ['b']],
      ['GET /schemas/ids/1', none, V1],
      ['GET /schemas/ids/2', none, 40301],
      ['PUT /config/b2', { compatibility: 'NONE' }, {}],
      ['GET /subjects/b2/versions/1', none, 40301],
      [
        'POST /subjects/b3/versions',
        { schema: '"Order"', references: [{ name: 'Order', subject: 'a', version: 2 }] },
        40301,
      ],
      ['PUT /mode/b3', { mode: 'IMPORT' }, 40301],
      ['POST /subjects/b/versions', V1, { id: 1 }],
      ['POST /subjects/b/versions', V2, { id: 2 }],
    ]);
    assert.equal((await registry.ok('GET /schemas/ids/1?subject=a')).subject, undefined);
    assert.deepEqual(
      entries.map(
        ({ outcome, action, operation, subject }) => `${outcome} ${action} ${operation} ${subject}`,
      ),
      [
        'denied GetSchemaById READ undefined',
        'changed UpdateConfig ALTER_CONFIGS b2',
        'denied GetVersion READ a',
        'denied RegisterSchema READ a',
        'denied SetMode ALTER_CONFIGS undefined',
        'changed RegisterSchema WRITE b',
      ],
    );
    assert.deepEqual(entries.at(-1)?.details, { id: 2, version: 2 });
  });
});
