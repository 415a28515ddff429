import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import {
  type ConnectorDefinition,
  ConnectorFailure,
  defineSink,
  defineSource,
  RetriableError,
  RewindError,
} from '../api/connector.ts';
import type { PartitionWriter } from '../api/writer-api.ts';
import { startConnectors } from '../process/start-connectors.ts';

const OWN = { name: 'own', doc: 'for the test', configDef: {} };
const SINK = { topics: 'clicks', 'value.converter': 'json', 'errors.retry.delay.max.ms': 5000 };
const TRANSIENT = [
  new RetriableError('busy'),
  new RewindError('busy'),
  new KafkaError('TIMED_OUT', { message: 'busy' }),
];

async function start(simulation: SimulatedConnect, plugin: ConnectorDefinition, config: object) {
  const connectors = { shop: { 'connector.class': 'own', ...config } };
  const { logger } = simulation;
  const running = await startConnectors({
    kafka: simulation.connect('worker'),
    logger,
    plugins: [plugin],
    connectors,
  });
  running.stopped.catch(() => {});
  return () => running.status.connectors[0]!;
}

/** A sink that calls `hook` at each step. It keeps its records buffered while the hook returns false. */
function hookedSink(stored: Set<unknown>, hook: (step: string) => Promise<boolean>) {
  const createWriter = (): PartitionWriter => {
    const buffer: unknown[] = [];
    let next = 0;
    return {
      position: 0,
      async put(records, end) {
        await hook('put');
        buffer.push(...records.map(({ value }) => value));
        next = end;
      },
      async flush(force) {
        if (!(await hook(force ? 'revoke' : 'flush'))) return 0;
        for (const value of buffer) stored.add(value);
        return next;
      },
      discard: async () => {},
    };
  };
  return defineSink({
    ...OWN,
    async open() {
      await hook('open');
      return { openPartition: () => hook('openPartition').then(createWriter) };
    },
  });
}

for (const failing of ['open', 'openPartition', 'put', 'flush'])
  void test(`a sink delivers its records after every kind of transient error in ${failing}`, () =>
    SimulatedConnect.run(async (simulation) => {
      await simulation.produce('clicks', 1, 2);
      const errors = [...TRANSIENT];
      const stored = new Set();
      const sink = hookedSink(stored, async (step) => {
        if (step === failing && errors.length > 0) throw errors.pop()!;
        return true;
      });
      const status = await start(simulation, sink, SINK);
      await simulation.sleep(MINUTE);
      assert.deepEqual([status().state, errors, [...stored]], ['running', [], [1, 2]]);
    }));

void test('a sink keeps running if one flush fails during a rebalance, while another one is slow', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka } = simulation;
    await kafka.admin.topics.create({ topic: 'clicks', partitions: 4 });
    await kafka.producer().sendMany(
      'clicks',
      [0, 1, 2, 3].map((partition) => ({ partition, value: `${partition}` })),
    );
    const stored = new Set();
    let revocations = 0;
    let isAvailable = false;
    const sink = hookedSink(stored, async (step) => {
      if (step !== 'revoke' || isAvailable) return isAvailable;
      if (revocations++ > 0) await simulation.sleep(5 * SECOND);
      throw new RetriableError('503');
    });
    const status = await start(simulation, sink, SINK);
    await simulation.sleep(20 * SECOND);
    const member = kafka.consumer({
      group: 'connect-shop',
      topics: ['clicks'],
      from: 'earliest',
      autoCommit: false,
      protocol: 'classic',
    });
    member.start();
    await simulation.sleep(30 * SECOND);
    isAvailable = true;
    await member.close();
    await simulation.sleep(30 * SECOND);
    assert.ok(revocations > 1);
    assert.deepEqual([status().state, stored.size], ['running', 4]);
    assert.ok(!simulation.logged.some(({ event }) => event === 'connector.interrupted'));
  }));

void test('a source is stalled after a transient error, is opened again, and fails at a permanent one', () =>
  SimulatedConnect.run(async (simulation) => {
    const errors = [new ConnectorFailure('wrong password'), ...TRANSIENT];
    let isReachable = false;
    const source = defineSource({
      ...OWN,
      async open() {
        if (!isReachable) throw new RetriableError('unreachable');
        const ended = simulation.sleep(SECOND).then(() => Promise.reject(errors.pop()!));
        return { ended, close: () => ended };
      },
    });
    const status = await start(simulation, source, { topic: 'clicks' });
    assert.partialDeepStrictEqual(status(), { state: 'stalled', reason: 'unreachable' });
    isReachable = true;
    await simulation.sleep(MINUTE);
    assert.partialDeepStrictEqual(status(), { state: 'failed', reason: 'wrong password' });
  }));

void test('errors.retry.timeout limits how long a sink is opened again', () =>
  SimulatedConnect.run(async (simulation) => {
    const sink = hookedSink(new Set(), () => Promise.reject(new RetriableError('busy')));
    const status = await start(simulation, sink, { ...SINK, 'errors.retry.timeout': 10 * SECOND });
    await simulation.sleep(20 * SECOND);
    assert.equal(status().state, 'failed');
    assert.match(status().reason!, /busy.*errors\.retry\.timeout/);
  }));
