import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RetriableError } from '@moldau/connect/toolkit';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { OutboxSchemas } from './outbox-schemas.ts';

const CONVERTER_URL = 'http://registry:8081';
const CLUSTER_URL = 'http://localhost:9080/schema-registry';
const MINUTE_MS = 60_000;

test("an event cannot choose an address other than a converter's or the cluster's", async () => {
  const origins: string[] = [];
  const { send } = setUp((url) => {
    origins.push(new URL(url).origin);
    return found();
  });
  for (const registry of [
    'http://other:8081',
    'http://localhost:9080/',
    `${CLUSTER_URL}/contexts/a`,
    'file://localhost/schema-registry',
    'not a URL',
  ])
    assert.match(await send({ registry }), /does not know the registry.*outbox\.schema\.registry\.url/);
  for (const registry of [
    `${CONVERTER_URL}/`,
    'http://user:x@127.0.0.1:9080/schema-registry?a',
    'http://other:22/schema-registry',
  ])
    assert.equal(await send({ registry }), 'id 7');
  assert.deepEqual(origins, [CONVERTER_URL, 'http://localhost:9080', 'http://localhost:9080']);
});

test('a new schema is registered only if the brokers advertise the address of the event', async () => {
  const { send } = setUp((url) =>
    url.endsWith('/versions') ? found() : Response.json({ error_code: 40_403 }, { status: 404 }),
  );
  assert.match(await send({ registry: 'http://other:9080/schema-registry' }), /does not know the registry/);
  assert.equal(await send({ registry: CLUSTER_URL }), 'id 7');
});

test('a response that denies access or is unexpected rejects only the event', async () => {
  for (const status of [302, 400, 401, 403, 404])
    assert.match(await setUp(() => Response.json({}, { status })).send(), new RegExp(`returned ${status}`));
});

test('all events together wait five minutes for a registry', async () => {
  const { send, clock } = setUp(unavailable);
  for (; clock.nowMs < 5 * MINUTE_MS; clock.nowMs += 10_000)
    await assert.rejects(send({ schema: `${clock.nowMs}` }), RetriableError);
  assert.match(await send(), /returned 503/);
  assert.match(await send({ schema: '"int"' }), /returned 503/);
  clock.nowMs += 31 * MINUTE_MS;
  await assert.rejects(send(), RetriableError);
});

test('an event outlasts long and repeated outages of the brokers', async () => {
  let respond = unavailable;
  const { send, clock } = setUp(() => respond());
  for (let outage = 0; outage < 20; outage++) {
    respond = unavailable;
    await assert.rejects(send(), RetriableError);
    clock.nowMs += 20 * MINUTE_MS;
    await assert.rejects(send(), RetriableError);
    respond = found;
    assert.equal(await send(), 'id 7');
  }
});

test('the daily limit applies only to new schemas', async () => {
  let isRegistered = false;
  const { send, clock } = setUp((url) =>
    isRegistered || url.endsWith('/versions')
      ? found()
      : Response.json({ error_code: 40_403 }, { status: 404 }),
  );
  const schema = 'x'.repeat(700_000);
  assert.match(await send({ subject: 'other-value' }), /returned 404/);
  assert.deepEqual([await send({ schema }), await send({ schema })], ['id 7', 'id 7']);
  assert.match(await send({ schema }), /daily limit/);
  isRegistered = true;
  assert.equal(await send({ schema }), 'id 7');
  isRegistered = false;
  clock.nowMs += 24 * 60 * MINUTE_MS;
  assert.equal(await send({ schema }), 'id 7');
});

test('an event whose schema has an encryption rule gets no id', async () => {
  const withRule = (disabled: boolean) =>
    found({ ruleSet: { domainRules: [{ type: 'ENCRYPT', disabled }] } });
  const registering = (url: string) =>
    url.endsWith('/versions') ? withRule(false) : Response.json({ error_code: 40_403 }, { status: 404 });
  for (const respond of [() => withRule(false), registering])
    assert.match(await setUp(respond).send(), /^secret: .*7 of events-value.* ENCRYPT/);
  assert.equal(await setUp(() => withRule(true)).send(), 'id 7');
});

function found(fields: object = {}): Response {
  return Response.json({ ...fields, id: 7, subject: 'events-value', version: 1, schema: '"string"' });
}

function unavailable(): Response {
  return Response.json({}, { status: 503 });
}

/** `send` completes an event in a new session, and returns its id or the reason for its rejection. */
function setUp(respond: (url: string) => Response) {
  const clock = { nowMs: 0, monotonic: (): number => clock.nowMs };
  const schemas = new OutboxSchemas(undefined, clock);
  const open = (url: string) =>
    new RegistryClient({ url, transport: (target) => Promise.resolve(respond(target)) });
  const cluster = { urls: [CLUSTER_URL], connect: () => Promise.resolve(open(CLUSTER_URL)) };
  const send = async (fields: { registry?: string; subject?: string; schema?: string } = {}) => {
    schemas.startSession({
      findClusterRegistry: () => Promise.resolve(cluster),
      registries: [{ urls: [CONVERTER_URL], client: open(CONVERTER_URL) }],
    });
    const value = {
      registry: CONVERTER_URL,
      subject: 'events-value',
      schemaType: 'AVRO',
      schema: '"string"',
      autoRegister: true,
      normalize: false,
      body: new Uint8Array(),
      ...fields,
    } as const;
    const event = await schemas.complete({ topic: 'events', key: null, value, headers: [] });
    if (!event.ok && event.isSecret) return `secret: ${event.reason}`;
    return event.ok ? `id ${Buffer.from(event.record.value as Uint8Array).readInt32BE(1)}` : event.reason;
  };
  return { send, clock };
}
