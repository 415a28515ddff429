import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink, RetriableError } from '../api/connector.ts';
import type { RawConfig } from '../config/parse-config.ts';
import { startConnectors } from '../process/start-connectors.ts';
import { ConnectorChanges } from '../rest/connector-changes.ts';
import { ConnectorPlugins } from '../rest/connector-plugins.ts';
import { ConnectorViews } from '../rest/connector-views.ts';
import { SinkListTopic } from '../runtime/sink-list-topic.ts';

const CONFIG = { 'connector.class': 'own', topics: 'orders' };

class Shop {
  readonly received: unknown[] = [];
  isAway = false;
  readonly #simulation: SimulatedConnect;
  readonly plugin = defineSink({
    name: 'own',
    doc: '',
    configDef: {},
    open: () => ({
      write: async (records) => {
        if (this.isAway) throw new RetriableError('The destination is away.');
        this.received.push(...records.map(({ value }) => value));
      },
    }),
  });

  constructor(simulation: SimulatedConnect) {
    this.#simulation = simulation;
  }

  get sinks(): SinkListTopic {
    return new SinkListTopic(this.#simulation.kafka, new AbortController().signal);
  }

  async startWorker(config: RawConfig = CONFIG) {
    const worker = await this.#simulation.startWorker([this.plugin]);
    const changes = new ConnectorChanges(worker, new ConnectorPlugins(worker), new ConnectorViews(worker));
    await changes.put('hook', config, { replace: true });
    await this.#simulation.sleep(20 * SECOND);
    return { worker, changes };
  }

  /** Skips days, and returns the topic's first offset after a retention check. */
  async startAfter(days: number, topic = 'orders'): Promise<number> {
    await this.#simulation.skip(days * DAY);
    return (await this.#simulation.kafka.admin.offsets.list({ topic, partition: 0, at: 'earliest' })).offset;
  }

  async problems(): Promise<string[]> {
    await this.#simulation.sleep(3 * SECOND);
    const { problems } = await this.#simulation.cluster.running.health.completeReport();
    return problems.map(({ id, values }) => [id, ...values].join(' '));
  }
}

function run(
  body: (simulation: SimulatedConnect, shop: Shop) => Promise<void>,
  configs: Record<string, string> = {},
): Promise<void> {
  return SimulatedConnect.run(
    async (simulation) => {
      await simulation.kafka.admin.topics.create({ topic: 'orders', partitions: 1, configs });
      await body(simulation, new Shop(simulation));
    },
    [`log.retention.check.interval.ms=${MINUTE}`],
  );
}

test('keeps only the undelivered records of a stopped sink beyond the default retention', () =>
  run(async (simulation, shop) => {
    const { changes } = await shop.startWorker();
    await simulation.produce('orders', 1);
    await simulation.sleep(10 * SECOND);
    await changes.setTargetState('hook', 'STOPPED');
    await simulation.sleep(5 * SECOND);
    await simulation.produce('orders', 2);
    assert.equal(await shop.startAfter(30), 1);
    await changes.setTargetState('hook', 'STARTED');
    await simulation.sleep(30 * SECOND);
    assert.deepEqual(shop.received, [1, 2]);
    assert.equal(await shop.startAfter(0), 2);
    assert.deepEqual(await shop.problems(), []);
  }));

for (const [name, configs] of [
  ['default', {}],
  ['chosen', { 'retention.ms': String(DAY) }],
] as const)
  for (const values of [[], [1]])
    test(`the ${name} retention takes an aborted transaction after ${values.length} records for delivered`, () =>
      run(async (simulation, shop) => {
        const { changes } = await shop.startWorker();
        for (const value of values) await simulation.produce('orders', value);
        await simulation.sleep(10 * SECOND);
        const aborted = simulation.kafka.producer({ transactionalId: 'shop' }).transaction(async (open) => {
          await open.send('orders', { value: '2' });
          throw new Error('declined');
        });
        await assert.rejects(aborted, /declined/);
        await simulation.sleep(10 * SECOND);
        await changes.setTargetState('hook', 'STOPPED');
        await simulation.sleep(5 * SECOND);
        assert.equal(await shop.startAfter(8), values.length + 2);
        await changes.setTargetState('hook', 'STARTED');
        await simulation.sleep(30 * SECOND);
        assert.deepEqual([shop.received, await shop.problems()], [values, []]);
      }, configs));

test('waits for a sink that has delivered nothing while its worker is down, until it is deleted', () =>
  run(async (simulation, shop) => {
    shop.isAway = true;
    const config = { 'connector.class': 'own', 'topics.regex': 'orders.*' };
    await (await shop.startWorker(config)).worker.close();
    for (const topic of ['orders', 'orders-new', 'other']) await simulation.produce(topic, 1);
    assert.equal(await shop.startAfter(30), 0);
    assert.equal(await shop.startAfter(0, 'orders-new'), 0);
    assert.equal(await shop.startAfter(0, 'other'), 1);
    await simulation.sleep(10 * MINUTE);
    assert.deepEqual(await shop.problems(), ['retention_waits hook orders']);
    await (await shop.startWorker(config)).changes.remove('hook', false);
    assert.equal(await shop.startAfter(0), 1);
    assert.deepEqual(await shop.problems(), []);
  }));

test('reports what a chosen retention deletes before the first delivery, until that is accepted', () =>
  run(
    async (simulation, shop) => {
      const { changes, worker } = await shop.startWorker();
      await changes.setTargetState('hook', 'PAUSED');
      await simulation.sleep(5 * SECOND);
      await simulation.produce('orders', 1, 2);
      assert.equal(await shop.startAfter(8), 2);
      await simulation.sleep(MINUTE);
      assert.deepEqual(await shop.problems(), ['sink_gap hook orders-0 0 1 1']);
      assert.equal(worker.sinkWatcher.gaps.length, 1);
      assert.equal((await shop.sinks.acceptGaps('hook'))?.length, 1);
      await changes.setTargetState('hook', 'STARTED');
      await simulation.sleep(2 * MINUTE);
      assert.deepEqual(await shop.problems(), []);
    },
    { 'retention.ms': String(7 * DAY) },
  ));

test('keeps the gap of a sink of startConnectors() across restarts, until the sink is released', () =>
  run(async (simulation, shop) => {
    const runOnce = async (): Promise<string | undefined> => {
      const kafka = simulation.connect('app');
      await using running = await startConnectors({
        kafka,
        connectors: { hook: CONFIG },
        plugins: [shop.plugin],
      });
      await simulation.sleep(20 * SECOND);
      return running.status.connectors[0]!.warning;
    };
    await simulation.produce('orders', 1);
    assert.equal(await runOnce(), undefined);
    await simulation.produce('orders', 2, 3, 4);
    await simulation.kafka.admin.topics.deleteRecords({ topic: 'orders', partition: 0, before: 3 });
    for (let round = 0; round < 2; round++) assert.match((await runOnce())!, /offsets 1 to 2 of orders-0/);
    assert.deepEqual(shop.received, [1, 4]);
    assert.deepEqual(await shop.problems(), ['sink_gap hook orders-0 1 2 1']);
    await simulation.produce('orders', 5);
    assert.equal(await shop.startAfter(8), 4);
    assert.equal(await shop.sinks.release('hook'), true);
    assert.equal(await shop.startAfter(0), 5);
    assert.deepEqual(await shop.problems(), []);
    assert.equal(await shop.sinks.acceptGaps('hook'), undefined);
  }));

test('stores the gap that a running task finds', () =>
  run(async (simulation, shop) => {
    await shop.startWorker({ ...CONFIG, 'buffer.memory': '1024' });
    shop.isAway = true;
    await using producer = simulation.kafka.producer();
    for (let index = 0; index < 20; index++)
      await producer.send('orders', { value: `"${'x'.repeat(2000)}"` });
    await simulation.kafka.admin.topics.deleteRecords({ topic: 'orders', partition: 0, before: 20 });
    shop.isAway = false;
    await simulation.sleep(30 * SECOND);
    assert.deepEqual(await shop.problems(), [`sink_gap hook orders-0 ${shop.received.length} 19 1`]);
  }));

const TOLERANT = { ...CONFIG, 'errors.tolerance': 'all' };

async function produceInvalid(simulation: SimulatedConnect): Promise<void> {
  await using producer = simulation.kafka.producer();
  await producer.send('orders', { value: '{' });
  await simulation.sleep(MINUTE + 10 * SECOND);
}

test('keeps a dead letter in an existing topic until a group has handled it', () =>
  run(async (simulation, shop) => {
    await simulation.kafka.admin.topics.create({ topic: 'errors', partitions: 1 });
    await shop.startWorker({ ...TOLERANT, 'errors.deadletterqueue.topic.name': 'errors' });
    await produceInvalid(simulation);
    assert.deepEqual(await shop.problems(), []);
    assert.equal(await shop.startAfter(30, 'errors'), 0);
    assert.deepEqual(await shop.problems(), ['dead_letters hook errors 1']);
    await simulation.kafka.admin.groups.alterOffsets('redrive', [
      { topic: 'errors', partition: 0, offset: 1 },
    ]);
    await simulation.sleep(MINUTE);
    assert.equal(await shop.startAfter(0, 'errors'), 1);
    await simulation.skip(30 * DAY);
    assert.deepEqual(await shop.problems(), []);
  }));

test('reports a dead letter that has expired as a gap', () =>
  run(async (simulation, shop) => {
    const topic = 'dlq.connect-hook';
    await shop.startWorker({ ...TOLERANT, 'errors.deadletterqueue.topic.name': topic });
    await produceInvalid(simulation);
    assert.equal(await shop.startAfter(16, topic), 1);
    await simulation.sleep(MINUTE);
    assert.deepEqual(await shop.problems(), [`sink_gap hook ${topic}-0 0 0 1`]);
    await shop.sinks.acceptGaps('hook');
    await simulation.sleep(MINUTE);
    assert.deepEqual(await shop.problems(), []);
  }));
