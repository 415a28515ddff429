// Tier: ci, because it needs PostgreSQL.
// Crosses the timers of Connect that the tests of their own modules do not cross.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { after, test, type TestContext } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { parseConnectionUrl, PostgresDatabase } from '@moldau/cdc/test-support/internals';
import { openSink, sinkRecord, writeAndFlush } from '../../test-support/open-sink.ts';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink, defineSource, RetriableError } from '../api/connector.ts';
import type { SinkWriter } from '../api/writer-api.ts';
import { Loggers } from '../rest/loggers.ts';
import { createRestApp } from '../rest/rest-app.ts';
import { createRoutes } from '../rest/routes.ts';
import { startConnectors } from './start-connectors.ts';
import { CompactedTopic } from '../runtime/compacted-topic.ts';
import { configRecord } from '../worker/config-store.ts';

const testDb = await testDatabase('sink_timers');
after(() => testDb.drop());

/** Starts a worker with one sink, whose topic has one record. */
async function startSink(
  simulation: SimulatedConnect,
  write: SinkWriter['write'],
  config = {},
  storesOffsets = false,
) {
  await simulation.createTopic('clicks');
  await simulation.produce('clicks', 1);
  const sink = defineSink({ name: 'own', doc: '', configDef: {}, storesOffsets, open: () => ({ write }) });
  const worker = await simulation.startWorker([sink]);
  await worker.writeConfigs(configRecord('shop', { 'connector.class': 'own', topics: 'clicks', ...config }));
  return worker;
}

const countLogged = ({ logged }: SimulatedConnect, name: string): number =>
  logged.filter(({ event }) => event === name).length;

/** Starts a server that accepts connections and never responds. Returns its address. */
async function silentServer(t: TestContext): Promise<string> {
  const server = createServer((socket) => t.after(() => socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('a sink retries at most a minute apart, logs once a minute, and fails after errors.retry.timeout', () =>
  SimulatedConnect.run(async (simulation) => {
    const attempts: number[] = [];
    const write = async (): Promise<void> => {
      attempts.push(simulation.cluster.now());
      throw new RetriableError('unavailable');
    };
    const worker = await startSink(simulation, write, { 'errors.retry.timeout': String(4 * MINUTE) });
    await simulation.sleep(2 * MINUTE);
    assert.equal(worker.taskState('shop', 0)?.condition, 'stalled');
    await simulation.sleep(2 * MINUTE + 10 * SECOND);
    assert.match(worker.taskState('shop', 0)!.trace!, /Retrying timed out/);
    assert(attempts.slice(1).every((at, index) => at - attempts[index]! <= 1.2 * MINUTE));
    assert([2, 3, 4].includes(countLogged(simulation, 'sink.retrying')));
  }));

test('a worker reports a failed task although it cannot write to the status topic', () =>
  SimulatedConnect.run(async (simulation) => {
    let isBroken = false;
    const worker = await startSink(simulation, async () => assert.ok(!isBroken, 'the destination is gone'));
    await simulation.sleep(10 * SECOND);
    const set = { 'max.message.bytes': '100' };
    await simulation.kafka.admin.configs.alter({ type: 'topic', name: 'connect-status', set });
    isBroken = true;
    await simulation.produce('clicks', 2);
    await simulation.sleep(10 * SECOND);
    assert.equal(worker.states.task('shop', 0)?.state, 'RUNNING');
    assert.equal(worker.taskState('shop', 0)?.state, 'FAILED');
  }));

test('opening an internal topic fails if its reader stalls before the end', () =>
  SimulatedConnect.run(async (simulation) => {
    const spec = { topic: 'configs', partitions: 1 };
    const producer = simulation.kafka.producer();
    const written = await CompactedTopic.open(simulation.kafka, producer, spec, () => {});
    // One fetch returns only the first of them.
    for (const key of 'abcdef') await written.write([key, key.repeat(900_000)]);
    const { cluster } = simulation;
    const disconnect = (): void => cluster.network.partition('worker', cluster.address().host);
    const kafka = simulation.connect('worker');
    await assert.rejects(CompactedTopic.open(kafka, kafka.producer(), spec, disconnect), {
      message: /cannot read the topic configs to its end: ./,
    });
  }));

test('a write to an internal topic times out if its reader stalls before reading it back', () =>
  SimulatedConnect.run(async (simulation) => {
    const spec = { topic: 'configs', partitions: 1 };
    const producer = simulation.kafka.producer();
    const topic = await CompactedTopic.open(simulation.connect('worker'), producer, spec, () => {});
    simulation.cluster.network.partition('worker', simulation.cluster.address().host);
    const outcome = Promise.race([topic.write(['a', 1]), simulation.sleep(5 * MINUTE)]);
    await assert.rejects(outcome, { code: 'TIMED_OUT', message: /was stored, but cannot be read back: ./ });
  }));

test('a sink commits periodically, and is stalled when its commits have failed for a minute', async () => {
  await SimulatedConnect.run(async (simulation) => {
    await startSink(simulation, async () => {});
    await simulation.sleep(10 * SECOND);
    assert.equal((await simulation.kafka.admin.groups.committed('connect-shop'))[0]?.offset, 1);
  });
  // The broker rejects the metadata that such a sink commits with its offsets.
  await SimulatedConnect.run(
    async (simulation) => {
      const worker = await startSink(simulation, async () => {}, {}, true);
      await simulation.sleep(75 * SECOND);
      const { condition, trace } = worker.taskState('shop', 0)!;
      assert.equal(condition, 'stalled');
      assert.match(trace!, /commits are failing.*OFFSET_METADATA_TOO_LARGE/);
    },
    ['offset.metadata.max.bytes=1'],
  );
});

test('a worker closes although a write hangs, and does not commit its record', () =>
  SimulatedConnect.run(async (simulation) => {
    const worker = await startSink(simulation, () => new Promise(() => {}));
    await simulation.sleep(10 * SECOND);
    await worker.close();
    assert.deepEqual(await simulation.kafka.admin.groups.committed('connect-shop'), []);
  }));

test('a worker and its client close within ten seconds while the broker is silent', () =>
  SimulatedConnect.run(async (simulation) => {
    const worker = await startSink(simulation, async () => {});
    await simulation.sleep(10 * SECOND);
    await simulation.produce('clicks', 2);
    await simulation.sleep(100);
    simulation.isolate('worker');
    const closed = Promise.allSettled([worker.close()]).then(() => worker.options.kafka.close());
    assert.ok(await Promise.race([Promise.allSettled([closed]), simulation.sleep(9.5 * SECOND)]));
  }));

test('a renewal of offsets that fails is logged and retried', () =>
  SimulatedConnect.run(async (simulation) => {
    const { cluster } = simulation;
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    let written = 0;
    const write = async (): Promise<void> => {
      if (++written > 1) throw new Error('a bug');
    };
    const running = await startConnectors({
      kafka: simulation.connect('standalone'),
      plugins: [defineSink({ name: 'own', doc: '', configDef: {}, open: () => ({ write }) })],
      connectors: { shop: { 'connector.class': 'own', topics: 'clicks' } },
      logger: simulation.logger,
    });
    await simulation.sleep(SECOND);
    await simulation.produce('clicks', 2);
    await assert.rejects(running.stopped);
    await cluster.stop();
    await simulation.skip(4 * DAY);
    await simulation.sleep(MINUTE);
    assert.equal(countLogged(simulation, 'sink.offset_renewal_failed'), 1);
    await cluster.start();
    await simulation.sleep(70 * SECOND);
    await simulation.skip(4 * DAY);
    assert.equal((await simulation.kafka.admin.groups.committed('connect-shop'))[0]?.offset, 1);
  }));

test('a source moves when its worker is cut off, and that worker stops waiting for a leader', () =>
  SimulatedConnect.run(async (simulation) => {
    let running = 0;
    const open = async () => (running++, { close: async () => void running-- });
    const plugins = [defineSource({ name: 'own', doc: '', configDef: {}, open })];
    const first = await simulation.startWorker(plugins, { worker: 'first' });
    await first.writeConfigs(configRecord('shop', { 'connector.class': 'own' }));
    await simulation.sleep(2 * SECOND);
    const second = await simulation.startWorker(plugins, { worker: 'second' });
    await simulation.sleep(2 * SECOND);
    assert.equal(second.taskState('shop', 0)?.worker_id, 'first');
    simulation.cluster.network.partition('first', simulation.cluster.address(0).host);
    await simulation.sleep(20 * SECOND);
    assert.deepEqual([running, second.taskState('shop', 0)?.worker_id], [1, 'second']);
    assert.equal(await first.isLeader(), false);
  }));

test('a request that is forwarded to an unresponsive leader fails', async (t) => {
  const leader = await silentServer(t);
  await SimulatedConnect.run(async (simulation) => {
    await simulation.startWorker([], { worker: leader });
    const follower = await simulation.startWorker([], { worker: 'follower' });
    await simulation.sleep(2 * SECOND);
    const app = createRestApp(follower, createRoutes(follower, new Loggers(), 'id'), {
      scheme: 'http',
      credentials: undefined,
    });
    const response = app.fetch(new Request('http://follower/connectors/shop', { method: 'DELETE' }), {});
    await simulation.sleep(91 * SECOND);
    assert.match(await (await response).text(), /forward.*did not respond within 90000 ms/);
  });
});

test('a destination that does not respond in time causes a retry', async (t) => {
  const address = await silentServer(t);
  const configs = [
    { 'connector.class': 'webhook', 'http.url': `http://${address}`, 'http.request.timeout.ms': 20 },
    { 'connector.class': 'search', 'connection.url': `http://${address}`, 'read.timeout.ms': 20 },
    { 'connector.class': 'hdfs', 'hdfs.url': `http://${address}`, 'read.timeout.ms': 20 },
    {
      'connector.class': 'postgres',
      'connection.url': `postgres://u:p@${address}/db?connectTimeout=1&sslmode=disable`,
    },
  ];
  for (const config of configs) {
    const sink = await openSink(config);
    const write = async (): Promise<unknown> => {
      const writer = await sink.openPartition(
        { topic: 'clicks', partition: 0 },
        new AbortController().signal,
      );
      return writeAndFlush(writer, [sinkRecord(0, null, { n: 1 })]);
    };
    await assert.rejects(write, { name: 'RetriableError', message: /no response within|timeout/ });
    await sink.close?.();
  }
});

test(
  'a slow PostgreSQL statement causes a retry, and an idle connection is replaced',
  { skip: testDb.missing },
  async (t) => {
    const url = { ...parseConnectionUrl(testDb.url), socketTimeoutMs: 0 };
    const [impatient, idle] = await Promise.all([
      PostgresDatabase.open({ url: { ...url, socketTimeoutMs: 50 } }),
      PostgresDatabase.open({ url, idleTimeoutMs: 1 }),
    ]);
    t.after(() => Promise.all([impatient.close(), idle.close()]));
    const backend = async (): Promise<unknown> =>
      (await idle.use((query) => query('select pg_backend_pid()'))).rows;
    const before = await backend();
    await assert.rejects(
      impatient.use((query) => query('select pg_sleep(60)')),
      RetriableError,
    );
    assert.notDeepEqual(await backend(), before);
  },
);
