import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import { connect, type ConsumerRecord, days } from '@moldau/client';
import { redrive } from '@moldau/client/service';
import { eventually, TcpProxy } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { startBroker } from '@moldau/testing';
import { trustedAccess } from '../../plan/connector-access.ts';
import { planConnectors } from '../../plan/connector-plan.ts';
import { startConnectors } from '../../process/start-connectors.ts';
import { compileTopicsRegex } from '../../sink/sink-config.ts';

const CONFIG = { 'connector.class': 'http', topic: 'clicks', 'key.field': 'visitor' };
const MIB = 2 ** 20;
const DEAD_LETTERS = 'dlq.connect-collect';
const BROWSER = 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0';

const text = (bytes: unknown) => (bytes === null ? null : Buffer.from(bytes as Uint8Array).toString());
const values = (records: readonly ConsumerRecord[]) => records.map(({ value }) => text(value));
const headersOf = ({ headers }: ConsumerRecord) =>
  Object.fromEntries(Array.from(headers, ([name, value]) => [name, text(value)]));

async function setUp(t: TestContext, overrides: object = {}, configs: Record<string, string> = {}) {
  const broker = await startBroker();
  const kafka = connect({ brokers: broker.brokers });
  await kafka.admin.topics.create({ topic: 'clicks', partitions: 1, configs });
  const start = (collectorTrustedProxies: readonly string[] = [], added: object = {}) =>
    startConnectors({
      kafka,
      connectors: { collect: { ...CONFIG, ...overrides, ...added } },
      collector: { host: '127.0.0.1', port: 0 },
      collectorTrustedProxies,
    });
  let running = await start();
  t.after(async () => {
    for (const resource of [running, kafka, broker]) await resource[Symbol.asyncDispose]();
  });
  const status = () => running.status.connectors[0]!;
  return {
    kafka,
    status,
    rejections: () =>
      Object.fromEntries(Object.entries(status().rejections!).filter(([, events]) => events > 0)),
    restart: async (trustedProxies?: readonly string[]) => {
      await running.close();
      running = await start(trustedProxies);
    },
    /** Restarts the collector with a blocked proxy between it and the schema registry. */
    proxyRegistry: async (): Promise<TcpProxy> => {
      const url = new URL(broker.schemaRegistryUrl);
      const proxy = await TcpProxy.start({ host: url.hostname, port: Number(url.port) });
      t.after(() => proxy.close());
      url.host = `127.0.0.1:${proxy.port}`;
      await running.close();
      proxy.block();
      running = await start([], { 'value.converter.schema.registry.url': url.href });
      return proxy;
    },
    /** Returns the status, and the reasons in the response. */
    post: async (body: string, headers = {}): Promise<string> => {
      const response = await fetch(status().address!, { method: 'POST', body, headers });
      if (response.status === 204) return '204';
      const { reason, accepted, rejected } = (await response.json()) as {
        reason?: string;
        accepted: number;
        rejected: { index: number; reason: string }[];
      };
      const details =
        reason ?? `accepted ${accepted}, ${rejected.map((each) => `${each.index}:${each.reason}`).join(' ')}`;
      return `${response.status} ${details}`;
    },
    read: async (topic: string, count: number): Promise<ConsumerRecord[]> => {
      await using consumer = kafka.consumer({ assign: [{ topic, partition: 0 }], from: 'earliest' });
      const records: ConsumerRecord[] = [];
      for await (const record of consumer) if (records.push(record) === count) break;
      return records;
    },
    declare: async (properties: object) => {
      const schema = JSON.stringify({ type: 'object', properties, additionalProperties: false });
      await new RegistryClient({ url: broker.schemaRegistryUrl }).register('clicks-value', {
        schemaType: 'JSON',
        schema,
      });
    },
  };
}

test('stores events exactly, with their key and facts, but without an address or extra topics', async (t) => {
  const { kafka, post, read, status } = await setUp(t);
  const event = '{"visitor":"a","id":9007199254740993123,"price":10.0}';
  assert.equal(await post(event, { 'user-agent': BROWSER, referer: 'https://shop.example/' }), '204');
  assert.equal(await post('[{"visitor":7},{"isBot":false}]', { 'user-agent': 'Googlebot/2.1' }), '204');
  assert.equal(await post('[]'), '204');
  const bot = { userAgent: 'Googlebot/2.1', isBot: 'true' };
  assert.deepEqual(
    (await read('clicks', 3)).map((record) => [text(record.key), text(record.value), headersOf(record)]),
    [
      ['a', event, { userAgent: BROWSER, httpReferrer: 'https://shop.example/', isBot: 'false' }],
      ['7', '{"visitor":7}', bot],
      [null, '{"isBot":false}', bot],
    ],
  );
  assert.equal(status().warning, undefined);
  assert.doesNotMatch(JSON.stringify(await kafka.admin.topics.list()), /connect-collect/);
});

test('stores the good events of a batch, even if the broker rejects another one', async (t) => {
  const { post, read, rejections, status } = await setUp(
    t,
    { 'max.body.bytes': 4_000_000, 'budget.bytes': 2 ** 40 },
    { 'cleanup.policy': 'compact' },
  );
  const bad = ['{ "a":1, "a":2 }', '{"page":"/no-key"}', '{"op":"t"}'];
  assert.equal(
    await post(`[{"visitor":"a"},${bad.join()},{"visitor":"b"}]`),
    '200 accepted 2, 1:json 2:schema 3:reserved',
  );
  assert.equal(
    await post(JSON.stringify({ visitor: 'c', text: 'x'.repeat(3_000_000) })),
    '400 accepted 0, 0:limit',
  );
  assert.deepEqual(values(await read('clicks', 2)), ['{"visitor":"a"}', '{"visitor":"b"}']);
  assert.deepEqual(values(await read(DEAD_LETTERS, 3)), bad);
  assert.deepEqual([status().records, rejections()], [2, { json: 1, schema: 1, reserved: 1, limit: 1 }]);
  assert.doesNotMatch('redrive.connect-collect', compileTopicsRegex('.*'));
  assert.match(status().warning!, /refused events: json, schema, reserved, limit.*dlq.connect-collect/);
});

test('checks redriven events again, and stores a fixed one once with its time and facts', async (t) => {
  const { kafka, declare, post, read, restart, status } = await setUp(t);
  const declared = { page: { type: 'string' }, isBot: { type: 'boolean' }, httpReferrer: { type: 'string' } };
  await declare(declared);
  const bad = ['{"page":404}', '{"schema":null,"payload":{}}'];
  const body = `[{"isBot":false,"httpReferrer":"forged"},{"price":10.0},${bad.join()}]`;
  assert.equal(
    await post(body, { 'user-agent': 'Googlebot/2.1' }),
    '200 accepted 1, 1:schema 2:schema 3:reserved',
  );
  await restart();
  // The collector now has a recent lookup of the former version.
  await post('[]');
  await declare({ ...declared, price: { type: 'number' } });
  for (const { key, value, headers } of await read(DEAD_LETTERS, 3)) {
    const result = redrive({ key: key as null, value: value as Uint8Array, headers: [...headers] });
    assert.equal(result.state, 'complete');
    await kafka.producer().send(result.origin.topic, {
      ...result.record,
      headers: [...result.record.headers, ...result.address.headers],
    });
  }
  const [first, fixed] = await read('clicks', 2);
  assert.deepEqual(values([first!, fixed!]), ['{"isBot":true}', '{"price":10.0,"isBot":true}']);
  assert.deepEqual([fixed!.timestamp, headersOf(fixed!)], [first!.timestamp, headersOf(first!)]);
  assert.deepEqual(new Set(values(await read(DEAD_LETTERS, 5)).slice(3)), new Set(bad));
  await eventually(async () =>
    assert.equal((await kafka.admin.groups.committed('redrive.connect-collect'))[0]?.offset, 3),
  );
  assert.deepEqual([status().records, status().deadLetters], [1, 2]);
});

test('keeps a redriven event as a dead letter while the retention would delete it', async (t) => {
  const { kafka, post, read } = await setUp(t);
  await post('{"schema":null,"payload":{}}');
  await read(DEAD_LETTERS, 1);
  const receivedAt = Date.now() - days(30);
  const redriveOld = () =>
    kafka
      .producer()
      .send('redrive.connect-collect', { value: '{}', headers: { receivedAt: `${receivedAt}` } });
  await redriveOld();
  const [, letter] = await read(DEAD_LETTERS, 2);
  assert.match(headersOf(letter!)['__connect.errors.exception.message']!, /retention\.ms=7d of clicks/);
  await kafka.admin.configs.alter({ type: 'topic', name: 'clicks', set: { 'retention.ms': -1 } });
  await redriveOld();
  assert.equal((await read('clicks', 1))[0]!.timestamp, receivedAt);
});

test('serves its script at its path, and counts no rejection for that', async (t) => {
  const { rejections, status } = await setUp(t, { path: '/c' });
  const response = await fetch(`${status().address}?v=2`);
  assert.match(response.headers.get('content-type')!, /^text\/javascript/);
  const script = await response.text();
  assert.match(script, /pageview/);
  assert.ok(Number(response.headers.get('content-length')) < 2000);
  const plain = await fetch(status().address!, { headers: { 'accept-encoding': 'identity' } });
  assert.deepEqual([plain.headers.get('content-encoding'), await plain.text()], [null, script]);
  assert.deepEqual(rejections(), {});
});

test("corrects the visitor's clock, also for a redriven event, but only if the request has sentAt", async (t) => {
  const { kafka, declare, read, status } = await setUp(t, { enrich: 'none' });
  const post = (query: string, events: object[]) =>
    fetch(`${status().address}${query}`, { method: 'POST', body: JSON.stringify(events) });
  const sentAt = Date.UTC(1999, 0, 1);
  const hourMs = 3_600_000;
  const ages = [0, 40_000, hourMs, hourMs + 1, -1];
  await declare({ time: { type: 'integer' } });
  await post(`?sentAt=${sentAt}`, [
    {},
    ...ages.map((age) => ({ time: sentAt - age })),
    { time: sentAt - 7, isLate: true },
  ]);
  await declare({ time: { type: 'integer' }, isLate: { type: 'boolean' } });
  const [{ value, headers }] = (await read(DEAD_LETTERS, 1)) as [ConsumerRecord];
  await post('', [{ time: sentAt }]);
  const result = redrive({ key: null, value: value as Uint8Array, headers: [...headers] });
  assert.equal(result.state, 'complete');
  await kafka.producer().send(result.origin.topic, {
    ...result.record,
    headers: [...result.record.headers, ...result.address.headers],
  });

  const [timeless, ...records] = await read('clicks', 8);
  assert.deepEqual(values(records.splice(ages.length, 1)), [`{"time":${sentAt}}`]);
  assert.deepEqual(
    records.map(({ timestamp }) => timeless!.timestamp - timestamp),
    [0, 40_000, hourMs, 0, 0, 7],
  );
  for (const record of records)
    assert.deepEqual([JSON.parse(text(record.value)!).time, headersOf(record)], [record.timestamp, {}]);
});

test('refuses and counts events while their topic is deleted, and stores them after the undeletion', async (t) => {
  const { kafka, post, read, rejections } = await setUp(t);
  assert.equal(await post('{"n":1}'), '204');
  await kafka.admin.topics.delete('clicks');
  assert.equal(await post('{"n":2}'), '503 unavailable');
  assert.equal(await post('[{"n":3},{"n":4}]'), '503 unavailable');
  assert.deepEqual(rejections(), { unavailable: 3 });
  await kafka.admin.topics.undelete('clicks');
  assert.equal(await post('{"n":5}'), '204');
  // The producer already had the event that revealed the deletion.
  assert.deepEqual(values(await read('clicks', 3)), ['{"n":1}', '{"n":2}', '{"n":5}']);
});

test('is starting until it has the schema, and then stores its first event without the registry', async (t) => {
  const { declare, post, proxyRegistry, status } = await setUp(t);
  await declare({ page: { type: 'string' } });
  const proxy = await proxyRegistry();
  assert.equal(status().isStarting, true);
  proxy.open();
  await eventually(async () => assert.equal(status().isStarting, undefined));
  proxy.block();
  assert.equal(await post('[{"page":"/"},{"page":404}]'), '200 accepted 1, 1:schema');
});

test('ends its start if the registry stays unreachable, and reports that at the first event', async (t) => {
  const { post, proxyRegistry, status } = await setUp(t);
  await proxyRegistry();
  await eventually(async () => assert.equal(status().isStarting, undefined));
  assert.equal(await post('{}'), '503 unavailable');
  assert.match(status().warning!, /Cannot look up the schema of the topic clicks/);
});

test('refuses other origins, other methods and large requests, and counts their events', async (t) => {
  const { post, rejections, status } = await setUp(t, { 'cors.origins': 'https://shop.example' });
  const preflight = async (origin: string) =>
    (await fetch(status().address!, { method: 'OPTIONS', headers: { origin } })).headers.get(
      'access-control-allow-origin',
    );
  assert.equal(await preflight('https://shop.example'), 'https://shop.example');
  assert.equal(await preflight('https://other.example'), null);
  assert.equal(await post('{}', { origin: 'https://shop.example' }), '204');
  assert.equal(await post('[{},{}]', { origin: 'https://shop.example.org' }), '403 origin');
  assert.equal(await post('{}', { origin: 'null' }), '403 origin');
  assert.equal(await post(`[${'{},'.repeat(1000)}{}]`), '413 size');
  assert.equal(await post(' '.repeat(65_537)), '413 size');
  assert.equal((await fetch(status().address!, { method: 'PUT' })).status, 405);
  assert.deepEqual([status().records, rejections()], [1, { origin: 4, size: 2, method: 1 }]);
});

test('stores the clicks of 400 visitors behind an undeclared proxy, and warns', async (t) => {
  const { post, status } = await setUp(t);
  const clicks = Array.from({ length: 400 }, (_, n) =>
    post('{}', { 'x-forwarded-for': `198.51.${n >> 8}.${n & 255}` }),
  );
  assert.deepEqual(new Set(await Promise.all(clicks)), new Set(['204']));
  assert.match(status().warning!, /127.0.0.1 have a forwarding header/);
});

test('limits the stored bytes of each client behind a trusted proxy, and stores its address on request', async (t) => {
  const { post, read, restart } = await setUp(t, {
    'budget.bytes': 140 * MIB,
    enrich: 'userAgent,ipAddress',
  });
  await restart(['private']);
  const headers = { 'x-forwarded-for': '1.1.1.1, 2001:db8::1', 'user-agent': 'x'.repeat(2000) };
  assert.equal(await post(`[${'{},'.repeat(999)}{}]`, headers), '204');
  const neighbor = { ...headers, 'x-forwarded-for': '2.2.2.2, 2001:db8::2' };
  assert.equal(await post(`[${'{},'.repeat(99)}{}]`, neighbor), '429 rate');
  assert.equal(await post(`[${'{},'.repeat(99)}{}]`, { ...headers, 'x-forwarded-for': '1.1.1.1' }), '204');
  assert.equal((await read('clicks', 1))[0]!.headers.text('ipAddress'), '2001:db8::1');
});

test('charges a client for what is stored, and not for the padding of a body', async (t) => {
  const { post } = await setUp(t, { 'budget.bytes': 64 * MIB, 'max.body.bytes': 1_000_000 });
  const [padded, large] = ['[{}]'.padEnd(600_000), JSON.stringify({ text: 'x'.repeat(600_000) })];
  assert.deepEqual(
    [await post(padded), await post(padded), await post(large), await post(large)],
    ['204', '204', '204', '429 rate'],
  );
});

test("stops keeping a client's rejected events at its allowance, and says so", async (t) => {
  const { post, rejections, status } = await setUp(t, { 'budget.bytes': 6 * MIB });
  // The second request fits the allowance of 96 KiB, but its dead letters do not.
  for (let request = 0; request < 2; request++) await post(`[${Array(100).fill(1).join()}]`);
  assert.match(status().warning!, /not kept in dlq.connect-collect: They exceed their client's part/);
  assert.deepEqual(rejections(), { json: 200 });
  await eventually(async () => assert.equal(status().deadLetters, 100));
  assert.equal(await post('{}'), '204');
});

test('counts the stored clicks and dead letters against the budget after a restart', async (t) => {
  const { kafka, post, restart, status } = await setUp(t, { 'budget.bytes': MIB });
  await kafka.admin.topics.create({ topic: DEAD_LETTERS, partitions: 1 });
  for (const topic of ['clicks', DEAD_LETTERS])
    await kafka.producer().send(topic, { value: randomBytes(300_000) });
  await restart();
  assert.equal(await post('{}'), '503 disk');
  assert.match(JSON.stringify(status()), /budget.bytes.* is used up/);
});

test('redrives a dead letter that is an array as one event', async (t) => {
  const { kafka, post, read, status } = await setUp(t);
  assert.equal(await post('[[{"n":1},{"n":2}]]'), '400 accepted 0, 0:json');
  const [letter] = await read(DEAD_LETTERS, 1);
  await kafka.producer().send('redrive.connect-collect', { value: letter!.value as Uint8Array });
  await eventually(async () =>
    assert.equal((await kafka.admin.groups.committed('redrive.connect-collect'))[0]?.offset, 1),
  );
  assert.deepEqual([status().records, status().deadLetters], [0, 2]);
});

test('rejects configs that could not work', async () => {
  const invalid = [
    ...['https://shop.example/', 'shop.example', 'https://*.example', 'https://shop.example:443'].map(
      (origin) => ({ 'cors.origins': origin }),
    ),
    { enrich: 'none,isBot' },
    { topic: undefined },
  ];
  for (const config of invalid)
    await assert.rejects(
      planConnectors({ collect: { ...CONFIG, ...config } }, { access: trustedAccess({}) }),
      new RegExp(`"${Object.keys(config)[0]}" (has|is required)`),
    );
});
