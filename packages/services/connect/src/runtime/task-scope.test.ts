// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { sleep } from '@moldau/primitives';
import { MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import {
  defineSink,
  defineSource,
  RetriableError,
  type SinkDefinition,
  type SourceDefinition,
} from '../api/connector.ts';
import { ConnectorViews } from '../rest/connector-views.ts';
import { OverloadError } from '../toolkit/request-limit.ts';
import { configRecord, restartRecord, targetRecord } from '../worker/config-store.ts';
import type { ConnectWorker } from '../worker/worker.ts';

const sink = (open: SinkDefinition['open']) => defineSink({ name: 'own', doc: '', configDef: {}, open });
const source = (open: SourceDefinition['open']) =>
  defineSource({ name: 'own', doc: '', configDef: {}, open });
const SINK = configRecord('shop', { 'connector.class': 'own', topics: 'clicks' });
const SOURCE = configRecord('shop', { 'connector.class': 'own', topic: 'clicks' });
const RESTART = restartRecord({ connector: 'shop', includeTasks: true, onlyFailed: false });
const never = (): Promise<never> => new Promise(() => {});

/** Returns the task's state, condition and trace, as the REST API reports them. */
function status(worker: ConnectWorker): string {
  const { state, condition, trace } = new ConnectorViews(worker).task('shop', 0) as Record<string, string>;
  return [state, condition, trace].filter((part) => part !== undefined).join(' ');
}

// node:test fails a test on any unhandled error, so these connectors need a process of their own.
test('an unhandled error fails only its task, and one outside every task ends the process', async () => {
  const program = join(import.meta.dirname, '../../test-support/unhandled-errors.ts');
  const exit = await promisify(execFile)(process.execPath, [program]).catch((error: unknown) => error);
  const { stdout, stderr, code } = exit as { stdout: string; stderr: string; code: number };
  const failures = {
    send: 'Unhandled rejection in the connector',
    timer: 'Unhandled exception in the connector',
    socket: 'Unhandled exception in the connector',
    sink: 'Unhandled rejection in the connector',
    healthy: 'running',
  };
  assert.deepEqual(JSON.parse(stdout), { worker: failures, standalone: failures, closed: 8 });
  assert.match(stderr, /Error: a bug of the application/);
  assert.equal(code, 1);
});

test('a sink is stalled while a write does not return, and runs again afterwards', () =>
  SimulatedConnect.run(async (simulation) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const worker = await simulation.startWorker([sink(() => ({ write: () => promise }))]);
    await worker.writeConfigs(SINK);
    await simulation.sleep(50 * SECOND);
    assert.equal(status(worker), 'RUNNING');
    await simulation.sleep(20 * SECOND);
    assert.equal(
      status(worker),
      'RUNNING stalled Writing clicks-0 to the destination has not finished within 60 s.',
    );
    assert.equal(worker.states.task('shop', 0)?.condition, 'stalled');
    assert(simulation.logged.some(({ event }) => event === 'connector.stalled'));
    resolve();
    await simulation.sleep(2 * SECOND);
    assert.equal(status(worker), 'RUNNING');
  }));

test('a sink runs while it stores the parts of a split batch, and each part renews its retries', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2, 3, 4);
    let requests = 0;
    const slow = sink(({ clock }) => ({
      async write(records) {
        if (records.length > 1) throw new OverloadError('The request has timed out.');
        if (++requests === 4) throw new RetriableError('The connection was reset.');
        await (requests === 5 ? never() : sleep(clock, 25 * SECOND));
      },
    }));
    const worker = await simulation.startWorker([slow]);
    const config = { 'connector.class': 'own', topics: 'clicks', 'errors.retry.timeout': '30000' };
    await worker.writeConfigs(configRecord('shop', config));
    await simulation.sleep(72 * SECOND);
    assert.equal(status(worker), 'RUNNING');
    assert(!simulation.logged.some(({ event }) => event === 'connector.stalled'));
    await simulation.sleep(20 * SECOND);
    assert.equal(status(worker), 'RUNNING stalled The connection was reset.');
  }));

test('a sink stays stalled while its retries only repeat the parts of a failed transaction', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2);
    const failing = sink(({ clock }) => ({
      openPartition: async () => ({
        position: 0,
        put: async () => {},
        discard: async () => {},
        async flush(_, onProgress) {
          onProgress?.(1);
          await sleep(clock, 20 * SECOND);
          throw new RetriableError('The row is locked.');
        },
      }),
    }));
    const worker = await simulation.startWorker([failing]);
    await worker.writeConfigs(SINK);
    await simulation.sleep(35 * SECOND);
    assert.equal(status(worker), 'RUNNING stalled The row is locked.');
  }));

test('a task whose open() hangs is stalled, and a restart replaces it', () =>
  SimulatedConnect.run(async (simulation) => {
    let opened = 0;
    const worker = await simulation.startWorker([
      source(async () => (++opened === 1 ? never() : { close: async () => {} })),
    ]);
    await worker.writeConfigs(SOURCE);
    await simulation.sleep(65 * SECOND);
    assert.equal(status(worker), 'UNASSIGNED stalled Opening the connector has not finished within 60 s.');
    await worker.writeConfigs(RESTART);
    await simulation.sleep(35 * SECOND);
    assert.equal(status(worker), 'RUNNING');
  }));

for (const [name, close] of Object.entries({ hangs: never, rejects: () => Promise.reject(new Error('bug')) }))
  test(`a sink whose close() ${name} can be restarted`, () =>
    SimulatedConnect.run(async (simulation) => {
      let opened = 0;
      await simulation.createTopic('clicks');
      const worker = await simulation.startWorker([sink(() => (opened++, { write: async () => {}, close }))]);
      await worker.writeConfigs(SINK);
      await simulation.sleep(2 * SECOND);
      await worker.writeConfigs(RESTART);
      await simulation.sleep(35 * SECOND);
      assert.deepEqual([opened, status(worker)], [2, 'RUNNING']);
      assert(simulation.logged.some(({ event }) => event === 'connector.stop_failed'));
    }));

test('a source is stalled while Kafka is unreachable, and continues afterwards', () =>
  SimulatedConnect.run(async (simulation) => {
    let sendOne!: () => Promise<unknown>;
    await simulation.createTopic('clicks');
    const worker = await simulation.startWorker([
      source(async ({ send }) => ((sendOne = () => send({ value: 1 })), { close: async () => {} })),
    ]);
    await worker.writeConfigs(SOURCE);
    await simulation.sleep(2 * SECOND);
    await simulation.cluster.stop();
    await assert.rejects(sendOne, RetriableError);
    await simulation.sleep(SECOND);
    assert.match(status(worker), /^UNASSIGNED stalled The worker cannot rejoin its group: /);
    await simulation.cluster.start();
    await simulation.sleep(30 * SECOND);
    await sendOne();
    assert.equal(status(worker), 'RUNNING');
  }));

test('a worker does not hand over a source that is still stopping', () =>
  SimulatedConnect.run(async (simulation) => {
    const events: string[] = [];
    const slow = source(async ({ name, clock }) => {
      events.push(`${name} opened`);
      const close = async (): Promise<void> => {
        await new Promise<void>((resolve) => clock.setTimer(20 * SECOND, resolve));
        events.push(`${name} closed`);
      };
      return { close };
    });
    const first = await simulation.startWorker([slow], { worker: 'first' });
    const names = ['a', 'b'];
    for (const name of names) await first.writeConfigs(configRecord(name, { 'connector.class': 'own' }));
    await simulation.sleep(2 * SECOND);
    for (const name of names) await first.writeConfigs(targetRecord(name, 'PAUSED'));
    await simulation.startWorker([slow], { worker: 'second' });
    for (const name of names) await first.writeConfigs(targetRecord(name, 'STARTED'));
    await simulation.sleep(30 * SECOND);
    for (const name of names)
      assert.deepEqual(
        events.filter((event) => event.startsWith(name)),
        [`${name} opened`, `${name} closed`, `${name} opened`],
      );
  }));

test('a source that ignores its signal cannot send or store offsets after it has stopped', () =>
  SimulatedConnect.run(async (simulation) => {
    let writes!: readonly (() => Promise<unknown>)[];
    const worker = await simulation.startWorker([
      source(async ({ send, offsets }) => {
        const stored = await offsets();
        writes = [() => send({ value: 1 }), () => stored.set({}, { n: 1 })];
        return { close: never };
      }),
    ]);
    await worker.writeConfigs(SOURCE);
    await simulation.sleep(2 * SECOND);
    await worker.writeConfigs(targetRecord('shop', 'PAUSED'));
    await simulation.sleep(MINUTE / 2 + SECOND);
    for (const write of writes) await assert.rejects(write, /The source has stopped/);
    assert.deepEqual(worker.offsets.all('shop'), []);
  }));

test('a sink that was retrying reports an outage of Kafka', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const write = () => Promise.reject(new RetriableError('The destination is down.'));
    const worker = await simulation.startWorker([sink(() => ({ write }))]);
    await worker.writeConfigs(SINK);
    await simulation.sleep(10 * SECOND);
    assert.equal(status(worker), 'RUNNING stalled The destination is down.');
    await simulation.cluster.stop();
    await simulation.sleep(MINUTE);
    assert.match(status(worker), /^RUNNING stalled no broker can be reached/);
    await simulation.cluster.start();
    await simulation.sleep(MINUTE);
    assert.equal(status(worker), 'RUNNING stalled The destination is down.');
  }));

test('a sink stops reporting the error of a partition that it has lost', () =>
  SimulatedConnect.run(async (simulation) => {
    const { network } = simulation.cluster;
    const broker = simulation.cluster.address(0).host;
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    let isDown = true;
    const write = async (): Promise<void> => {
      if (isDown) throw new RetriableError('The destination is down.');
    };
    const worker = await simulation.startWorker([sink(() => ({ write }))]);
    await worker.writeConfigs(SINK);
    await simulation.sleep(10 * SECOND);
    network.partition('worker', broker);
    await simulation.sleep(MINUTE);
    // Another member of the group takes the partition, and processes its record.
    isDown = false;
    const other = simulation.kafka.consumer({ group: 'connect-shop', topics: ['clicks'], from: 'earliest' });
    for await (const record of other) {
      other.processed(record);
      break;
    }
    await other.close();
    network.heal('worker', broker);
    await simulation.sleep(2 * MINUTE);
    assert.equal(status(worker), 'RUNNING');
  }));

test('a source that is stopped during an outage of Kafka is not logged as failed', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('clicks');
    // The source of the guide "Writing a connector".
    const ticks = source(async ({ clock, signal, send, offsets }) => {
      const stored = await offsets();
      const run = async (): Promise<void> => {
        for (let n = 0; !signal.aborted; n++) {
          await send({ value: n });
          await stored.set({}, { n });
          await new Promise<void>((resolve) => clock.setTimer(SECOND, resolve));
        }
      };
      const ended = run();
      return { ended, close: () => ended };
    });
    const worker = await simulation.startWorker([ticks]);
    await worker.writeConfigs(SOURCE);
    await simulation.sleep(2.5 * SECOND);
    await simulation.cluster.stop();
    await simulation.sleep(50 * SECOND);
    await simulation.cluster.start();
    await simulation.sleep(30 * SECOND);
    assert.equal(status(worker), 'RUNNING');
    const events = simulation.logged
      .map(({ event }) => event)
      .filter((event) => event.startsWith('connector.'));
    assert(events.includes('connector.stop_failed') && !events.includes('connector.failed'), events.join());
  }));
