// Tier: slow, because it takes many seconds.
// Runs the search sink on real workers and a real broker in simulated time, against a simulated engine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sleep } from '@moldau/primitives';
import { SeededRandom } from '@moldau/runtime/simulated';
import { openSink, sinkRecord, writeAndFlush } from '../../../test-support/open-sink.ts';
import { searchContract } from '../../../test-support/search-contract.ts';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../../test-support/simulated-connect.ts';
import { SimulatedSearchEngine } from '../../../test-support/simulated-search-engine.ts';
import { connectTo, withTransport } from '../../../test-support/simulated-search-sink.ts';
import type { RawConfig } from '../../config/parse-config.ts';
import { startConnectors } from '../../process/start-connectors.ts';
import { ConnectorOffsets } from '../../rest/connector-offsets.ts';
import { ConnectorViews } from '../../rest/connector-views.ts';
import { digestKey } from '../../toolkit/erased-keys.ts';
import { configRecord, targetRecord } from '../../worker/config-store.ts';

const CONFLUENT = 'io.confluent.connect.elasticsearch.ElasticsearchSinkConnector';
/** Indexes store it, so it must never change. */
const ADA_DIGEST = '5fefdac61b01ace67b66224f20631663';
const REFILL = /index clicks\S* has disappeared.*"moldau connect reset index"/;

/** The topic `clicks`, and the sink `index`. */
async function setUp(simulation: SimulatedConnect, policy: string, overrides: RawConfig = {}) {
  const { kafka, logger } = simulation;
  const { clock } = simulation.cluster.scheduler;
  const configs = { 'cleanup.policy': policy, 'retention.ms': '-1' };
  await kafka.admin.topics.create({ topic: 'clicks', partitions: 2, configs });
  const engine = new SimulatedSearchEngine();
  const network = { send: connectTo(engine) };
  const className = overrides['connector.class'] === CONFLUENT ? CONFLUENT : 'search';
  const plugins = [withTransport((url, init) => network.send(url, init), className)];
  const config = {
    topics: 'clicks',
    'connection.url': 'http://search',
    ...overrides,
    'connector.class': 'simulated',
  };
  const producer = kafka.producer();
  let hosts = 0;
  return {
    engine,
    network,
    clock,
    send: async (key: string, value: object | null) => {
      const timestamp = clock.now();
      await producer.send('clicks', { key, value: value && JSON.stringify(value), timestamp });
      return new Date(timestamp).toISOString();
    },
    start: async () => {
      const host = `sink-${hosts++}`;
      const connectors = { index: config };
      const running = await startConnectors({ kafka: simulation.connect(host), plugins, connectors, logger });
      running.stopped.catch(() => {});
      /** Polls the status for a minute, as a worker does. */
      const watch = async () => {
        for (let polls = 0; polls < 6; polls++) {
          void running.status;
          await simulation.sleep(10 * SECOND);
        }
        return running.status.connectors[0]!;
      };
      return { host, watch, close: () => running.close() };
    },
    /** Does what the command in the warning does. */
    reset: async () => {
      const worker = await simulation.startWorker(plugins);
      await worker.writeConfigs(configRecord('index', config), targetRecord('index', 'STOPPED'));
      await simulation.sleep(10 * SECOND);
      await new ConnectorOffsets(worker, new ConnectorViews(worker)).reset('index');
      await worker.close();
    },
  };
}

/** Returns the fields that an event with a key gets. */
function addedFields(time: string, digest = ADA_DIGEST): object {
  return { '@timestamp': time, '@record_key': digest, '@record_time': Date.parse(time) };
}

test('the simulated search engine passes the contract of the real ones', async () => {
  const engine = new SimulatedSearchEngine();
  await searchContract((method, path, body) => engine.handle(method, path, body));
});

for (const [policy, config, expected] of [
  ['delete', {}, [1, 2]],
  ['compact', {}, [2]],
  ['compact,delete', {}, [2]],
  ['compact', { 'key.ignore': true }, [1, 2]],
  ['delete', { 'key.ignore': false }, [2]],
  ['delete', { 'behavior.on.null.values': 'delete' }, [2]],
  ['delete', { 'connector.class': CONFLUENT }, [2]],
] as const)
  test(`stores ${expected.length} of a key's 2 records with cleanup.policy=${policy} and ${JSON.stringify(config)}`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { engine, send, start } = await setUp(simulation, policy, config);
      const times = [await send('ada', { n: 1 }), await send('ada', { n: 2 })];
      await start();
      await simulation.sleep(10 * SECOND);
      const hasTimes = expected.length === 2;
      assert.deepEqual(
        Object.values(engine.documents('clicks')),
        expected.map((n) => ({ n, ...(hasTimes && addedFields(times[n - 1]!)) })),
      );
    }));

test('names the permission and the alternative if it may not read the cleanup.policy', () =>
  SimulatedConnect.run(
    async (simulation) => {
      const { send, start } = await setUp(simulation, 'delete');
      await send('ada', { n: 1 });
      const acl = { principal: 'User:*', host: '*', resourceType: 'topic', resourceName: 'clicks' } as const;
      await simulation.kafka.admin.acls.create({ ...acl, operation: 'read', permission: 'allow' });
      assert.match((await (await start()).watch()).reason!, /DESCRIBE_CONFIGS.*"key.ignore"/);
    },
    [
      'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found=true',
    ],
  ));

for (const policy of ['delete', 'compact'])
  for (const situation of ['idle', 'writing', 'stopped'])
    for (const lost of [['clicks'], ['clicks', 'moldau-offsets']])
      test(`reports the loss of ${lost.join()} while the sink is ${situation}, until a reset (${policy})`, () =>
        SimulatedConnect.run(async (simulation) => {
          const { engine, send, start, reset } = await setUp(simulation, policy);
          const keys = ['ada', 'bob', 'cy', 'di'];
          for (const key of keys.slice(1)) await send(key, { key });
          let sink = await start();
          assert.equal((await sink.watch()).warning, undefined);
          if (situation === 'stopped') await sink.close();
          for (const index of lost) engine.handle('DELETE', `/${index}`);
          if (situation === 'idle') assert.match((await sink.watch()).warning!, REFILL);
          await send('ada', { key: 'ada' });
          if (situation === 'stopped') sink = await start();
          assert.match((await sink.watch()).warning!, REFILL);
          await sink.close();
          sink = await start();
          assert.match((await sink.watch()).warning!, REFILL);
          assert.equal(Object.keys(engine.documents('clicks')).length, 1);

          await sink.close();
          await reset();
          sink = await start();
          assert.equal((await sink.watch()).warning, undefined);
          assert.equal(Object.keys(engine.documents('clicks')).length, keys.length);
          engine.handle('DELETE', '/clicks');
          assert.match((await sink.watch()).warning!, REFILL);
        }));

test('keeps the keys as ids in the index of an earlier release, and reports no loss', () =>
  SimulatedConnect.run(async (simulation) => {
    const { engine, send, start, reset } = await setUp(simulation, 'delete');
    await send('ada', { n: 1 });
    let sink = await start();
    await sink.watch();
    await sink.close();
    // That release has the same commits, but no document for the whole connector.
    const { partition } = (await simulation.kafka.admin.groups.committed('connect-index')).find(
      ({ offset }) => offset === 1,
    )!;
    for (const index of ['clicks', 'moldau-offsets']) engine.handle('DELETE', `/${index}`);
    const history = '3/p1VeJWbzNCGt4drC2XiJPw/0.1.0.heylzg.my1ieu3s/1.1.0.1nzpv37.my1ieuvk epochs=0/0';
    engine.handle('PUT', '/moldau-offsets', '{}');
    engine.handle('PUT', `/moldau-offsets/_doc/index%2Bclicks%2B${partition}`, JSON.stringify({ history }));
    for (const n of [2, 3, 4]) {
      if (n === 4) await reset();
      await send('ada', { n });
      sink = await start();
      assert.doesNotMatch((await sink.watch()).warning ?? '', /disappeared/);
      await sink.close();
      assert.deepEqual(engine.documents('clicks'), { ada: { n } });
    }
  }));

test("reports the deletion of today's index for a week, but not that of an earlier day", () =>
  SimulatedConnect.run(async (simulation) => {
    const { engine, send, start } = await setUp(simulation, 'delete', { index: '{topic}-{day}' });
    const sink = await start();
    const writeAndDelete = async (days: number) => {
      const day = (await send('ada', {})).slice(0, 10);
      await sink.watch();
      await simulation.skip(days * DAY);
      assert.equal(engine.handle('DELETE', `/clicks-${day}`).status, 200);
      return (await sink.watch()).warning;
    };
    assert.equal(await writeAndDelete(1), undefined);
    assert.match((await writeAndDelete(0))!, REFILL);
    await simulation.skip(7 * DAY);
    assert.equal((await sink.watch()).warning, undefined);
  }));

test('resets the offsets while the search engine is unavailable', () =>
  SimulatedConnect.run(async (simulation) => {
    const { network, reset } = await setUp(simulation, 'delete');
    network.send = () => Promise.reject(new Error('refused'));
    await reset();
  }));

test('maps long strings as keywords, and reports those that are too long', async (t) => {
  const engine = new SimulatedSearchEngine();
  t.mock.method(globalThis, 'fetch', connectTo(engine));
  const valueSchema = { type: 'struct', fields: [{ field: 'page', type: 'string' }] } as const;
  for (const [className, maxLength] of [
    ['search', 10_922],
    [CONFLUENT, 256],
  ] as const) {
    const index = `length-${maxLength}`;
    const sink = await openSink({ 'connector.class': className, 'connection.url': 'http://search', index });
    const record = (length: number) => ({
      ...sinkRecord(length, 'a', { page: 'x'.repeat(length) }),
      valueSchema,
    });
    const writer = await sink.openPartition(record(0), new AbortController().signal);
    await writeAndFlush(writer, [record(maxLength)]);
    assert.partialDeepStrictEqual(engine.handle('GET', `/${index}/_mapping`).body, {
      [index]: { mappings: { properties: { page: { fields: { keyword: { ignore_above: maxLength } } } } } },
    });
    if (className !== 'search') continue;
    assert.equal(sink.findWarning!(), undefined);
    await writeAndFlush(writer, [record(maxLength + 1)]);
    assert.match(sink.findWarning!()!, /omit values of "page" that have more than 10922 characters/);
  }
});

for (const [status, body] of [
  [302, ''],
  [401, ''],
  [403, 'Forbidden'],
  [404, '{"message":"no Route matched"}'],
  [200, '<p>Down for maintenance</p>'],
] as const)
  test(`waits while a proxy responds with ${status}, also at startup`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { engine, network, send, start } = await setUp(simulation, 'delete');
      const deliver = network.send;
      let sink: Awaited<ReturnType<typeof start>> | undefined;
      for (const n of [1, 2]) {
        network.send = async () => new Response(body, { status });
        sink ??= await start();
        await send('ada', { n });
        assert.match((await sink.watch()).reason!, new RegExp(String(status)));
        network.send = deliver;
        await sink.watch();
        assert.partialDeepStrictEqual(await sink.watch(), { state: 'running', deadLetters: 0, lag: 0 });
      }
      assert.equal(Object.keys(engine.documents('clicks')).length, 2);
      assert.equal((await sink!.watch()).warning, undefined);
    }));

test('rejects only the document that a firewall blocks', () =>
  SimulatedConnect.run(async (simulation) => {
    const { engine, network, send, start } = await setUp(simulation, 'delete');
    const deliver = network.send;
    network.send = async (url, init) => {
      if (init.body === '\n') return Response.json({ error: { type: 'parse_exception' } }, { status: 400 });
      const isBlocked = typeof init.body === 'string' && init.body.includes('<script>');
      return isBlocked ? new Response('Blocked', { status: 403 }) : await deliver(url, init);
    };
    for (const page of ['/a', '<script>', '/b']) await send('ada', { page });
    assert.partialDeepStrictEqual(await (await start()).watch(), { state: 'running', deadLetters: 1 });
    assert.equal(Object.keys(engine.documents('clicks')).length, 2);
  }));

for (const policy of ['delete', 'compact'])
  for (const seed of [1, 2])
    test(`the index equals the topic after lost and late requests and lost workers (${policy}, seed ${seed})`, () =>
      SimulatedConnect.run(async (simulation) => {
        const { engine, network, clock, send, start } = await setUp(simulation, policy);
        const random = new SeededRandom(seed);
        const deliver = network.send;
        network.send = async (url, init) => {
          await sleep(clock, random.integer(50));
          const fault = random.integer(url.includes('_bulk') ? 10 : 100);
          if (fault > 3) return await deliver(url, init);
          if (fault === 0) return Response.json({}, { status: 429 });
          // The request takes effect at once, or after later ones, but its response is lost.
          if (fault > 1) clock.setTimer(fault === 2 ? 0 : MINUTE, () => void deliver(url, init));
          throw new Error('connection reset');
        };
        const events: object[] = [];
        const latest: Record<string, object> = {};
        let sink = await start();
        for (let n = 0; n < 100; n++) {
          const key = `visitor-${random.integer(8)}`;
          const isDelete = policy === 'compact' && random.integer(4) === 0;
          events.push({
            n,
            ...addedFields(await send(key, isDelete ? null : { n }), digestKey('clicks', Buffer.from(key))),
          });
          if (isDelete) delete latest[key];
          else latest[key] = { n };
          await simulation.sleep(random.integer(2 * SECOND));
          if (n % 40 !== 20) continue;
          // The former worker can still reach the search engine.
          simulation.isolate(sink.host);
          sink = await start();
        }
        await simulation.sleep(3 * MINUTE);
        network.send = deliver;
        assert.partialDeepStrictEqual(await sink.watch(), { state: 'running', deadLetters: 0, lag: 0 });
        assert.equal((await sink.watch()).warning, undefined);
        const documents = engine.documents('clicks') as Record<string, { n: number }>;
        if (policy === 'compact') assert.deepEqual(documents, latest);
        else
          assert.deepEqual(
            Object.values(documents).sort((a, b) => a.n - b.n),
            events,
          );
      }));
