// Tier: slow, because it simulates outages of many minutes.
// Tests the webhook sink during outages and with single refused records, against a simulated broker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MINUTE, SimulatedConnect } from '../../../test-support/simulated-connect.ts';
import type { SinkDefinition } from '../../api/connector.ts';
import { startConnectors } from '../../process/start-connectors.ts';
import { webhook } from './webhook.ts';

const FIXED = 'http://crm/orders';
const TEMPLATE = 'http://crm/orders/${key}';

async function start(simulation: SimulatedConnect, url: string, config = {}) {
  await simulation.createTopic('orders');
  const receiver = { respond: (_request: string): number => 200, accepted: [] as string[] };
  const transport = async (target: string, { method, body }: RequestInit): Promise<Response> => {
    const text = body instanceof Buffer ? body.toString() : method!;
    const status = receiver.respond(`${target} ${text}`);
    if (status === 200 && method !== 'HEAD' && !target.endsWith('/token')) receiver.accepted.push(text);
    return new Response('{"access_token":"t"}', { status });
  };
  const real = webhook as unknown as SinkDefinition;
  const plugin: SinkDefinition = {
    ...real,
    name: 'simulated',
    aliases: [],
    defaults: () => ({}),
    open: (context) => real.open({ ...context, transport }),
  };
  const running = await startConnectors({
    kafka: simulation.connect('sink'),
    logger: simulation.logger,
    plugins: [plugin],
    connectors: { hook: { 'connector.class': 'simulated', topics: 'orders', 'http.url': url, ...config } },
  });
  const producer = simulation.kafka.producer();
  /** Sends records such as `a1`, whose key is `a`. Returns the status a while later. */
  const send = async (...records: readonly string[]) => {
    await producer.sendMany(
      'orders',
      records.map((text) => ({ key: text[0]!, value: text.slice(1) || null, partition: 0 })),
    );
    await simulation.sleep(4 * MINUTE);
    return running.status.connectors[0]!;
  };
  return { receiver, send };
}

for (const [url, status, earlier] of [
  [FIXED, 404, []],
  [FIXED, 302, ['0']],
  [FIXED, 401, ['0']],
  [FIXED, 403, ['0']],
  [TEMPLATE, 404, []],
  [TEMPLATE, 404, ['0']],
] as const)
  void test(`waits while ${url} responds with ${status} after ${earlier.length} deliveries`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { receiver, send } = await start(simulation, url);
      if (earlier.length > 0) await send('a0');
      receiver.respond = () => status;
      await send('a1', 'b2', 'a3');
      const waiting = await send('c4');
      assert.partialDeepStrictEqual(waiting, { state: 'stalled', deadLetters: 0 });
      assert.match(waiting.reason!, new RegExp(`responded with ${status}.* If that lasts, check`));
      receiver.respond = () => 200;
      assert.partialDeepStrictEqual(await send('a5'), { state: 'running', deadLetters: 0, lag: 0 });
      assert.deepEqual(receiver.accepted, [...earlier, '1', '2', '3', '4', '5']);
    }));

void test('waits while the token endpoint refuses the client', () =>
  SimulatedConnect.run(async (simulation) => {
    const client = { 'oauth2.client.id': 'a', 'oauth2.client.secret': 'b' };
    const oauth = { 'auth.type': 'oauth2', 'oauth2.token.url': 'http://login/token', ...client };
    const { receiver, send } = await start(simulation, FIXED, oauth);
    receiver.respond = (request) => (request.includes('/token') ? 404 : 200);
    assert.match((await send('a1')).reason!, /token endpoint .* responded with 404/);
    receiver.respond = () => 200;
    assert.equal((await send('a2')).state, 'running');
    assert.deepEqual(receiver.accepted, ['1', '2']);
  }));

void test('rejects a record that a firewall blocks, and repeats an earlier one to find that out', () =>
  SimulatedConnect.run(async (simulation) => {
    const { receiver, send } = await start(simulation, FIXED);
    receiver.respond = (request) => (request.endsWith('7') ? 403 : 200);
    const status = await send('a1', 'a7', 'b2', 'a7', 'a3');
    assert.partialDeepStrictEqual(status, { state: 'running', deadLetters: 2, lag: 0 });
    assert.deepEqual(receiver.accepted, ['1', '1', '2', '2', '3']);
  }));

for (const [url, config] of [
  [FIXED, {}],
  [FIXED, { 'batching.enabled': true }],
  [TEMPLATE, {}],
] as const)
  void test(`rejects a refused first record when another key arrives (${url} ${JSON.stringify(config)})`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { receiver, send } = await start(simulation, url, config);
      receiver.respond = (request) => (request.includes('7') ? 404 : 200);
      // The converter rejects the first of these, which must not become a second dead letter.
      assert.partialDeepStrictEqual(await send('z{', 'a7', 'a1'), { state: 'stalled', deadLetters: 1 });
      assert.deepEqual(receiver.accepted, []);
      assert.partialDeepStrictEqual(await send('b2'), { state: 'running', deadLetters: 2, lag: 0 });
      assert.deepEqual(receiver.accepted, ['2', '1']);
    }));

void test('takes a 404 for the success of a DELETE only if the receiver is there', () =>
  SimulatedConnect.run(async (simulation) => {
    const { receiver, send } = await start(simulation, TEMPLATE, { 'behavior.on.null.values': 'delete' });
    receiver.respond = () => 404;
    assert.equal((await send('a')).state, 'stalled');
    receiver.respond = (request) => (request.endsWith('b DELETE') ? 404 : 200);
    assert.partialDeepStrictEqual(await send('b', 'c1'), { state: 'running', deadLetters: 0, lag: 0 });
    assert.deepEqual([...new Set(receiver.accepted)], ['DELETE', '1']);
  }));
