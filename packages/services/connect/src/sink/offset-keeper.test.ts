import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memorySink } from '../../test-support/memory-sink.ts';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import { ConnectorOffsets } from '../rest/connector-offsets.ts';
import { ConnectorViews } from '../rest/connector-views.ts';
import { startConnectors } from '../process/start-connectors.ts';
import { configRecord, restartRecord, targetRecord } from '../worker/config-store.ts';

const CONFIG = { 'connector.class': 'memory', topics: 'payments' };

test('a sink delivers each record once after eight days without progress', () =>
  SimulatedConnect.run(async (simulation) => {
    const written: Record<string, unknown[]> = {};
    const errors = new Map<string, Error>();
    const plugins = [memorySink(written, errors)];
    await simulation.createTopic('payments');
    await simulation.produce('payments', 1, 2);
    const worker = await simulation.startWorker(plugins);
    for (const name of ['paused', 'stopped', 'failed', 'retrying', 'quiet'])
      await worker.writeConfigs(configRecord(name, CONFIG));
    const standalone = {
      kafka: simulation.connect('standalone'),
      plugins,
      connectors: { standalone: CONFIG },
    };
    const running = await startConnectors(standalone);
    running.stopped.catch(() => {});
    await simulation.sleep(20 * SECOND);

    await worker.writeConfigs(targetRecord('paused', 'PAUSED'), targetRecord('stopped', 'STOPPED'));
    for (const name of ['failed', 'standalone']) errors.set(name, new ConnectorFailure('wrong password'));
    errors.set('retrying', new RetriableError('unavailable'));
    await simulation.sleep(5 * SECOND);
    await simulation.produce('payments', 3);
    await simulation.sleep(MINUTE);
    await simulation.skip(4 * DAY);
    await simulation.skip(4 * DAY);

    errors.clear();
    await worker.writeConfigs(targetRecord('paused', 'STARTED'), targetRecord('stopped', 'STARTED'));
    for (const connector of ['failed', 'retrying', 'quiet'])
      await worker.writeConfigs(restartRecord({ connector, includeTasks: true, onlyFailed: false }));
    await running.close();
    await startConnectors(standalone);
    await simulation.sleep(20 * SECOND);
    const once = [1, 2, 3];
    assert.deepEqual(written, {
      paused: once,
      stopped: once,
      failed: once,
      retrying: once,
      quiet: once,
      standalone: once,
    });
    assert(!simulation.logged.some(({ event }) => event === 'sink.offsets_restored'));
  }));

test('a sink that starts at the latest offset receives the records that arrive while it is paused', () =>
  SimulatedConnect.run(async (simulation) => {
    const written: Record<string, unknown[]> = {};
    await simulation.createTopic('payments');
    await simulation.produce('payments', 1);
    const worker = await simulation.startWorker([memorySink(written)]);
    await worker.writeConfigs(configRecord('late', { ...CONFIG, 'auto.offset.reset': 'latest' }));
    await simulation.sleep(10 * SECOND);
    await worker.writeConfigs(targetRecord('late', 'PAUSED'));
    await simulation.sleep(5 * SECOND);
    await simulation.produce('payments', 2);
    await worker.writeConfigs(targetRecord('late', 'STARTED'));
    await simulation.sleep(10 * SECOND);
    assert.deepEqual(written, { late: [2] });
  }));

test('a sink logs that records were deleted while it was paused', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('payments');
    await simulation.produce('payments', 1);
    const worker = await simulation.startWorker([memorySink({})]);
    await worker.writeConfigs(configRecord('late', CONFIG));
    await simulation.sleep(2 * SECOND);
    await worker.writeConfigs(targetRecord('late', 'PAUSED'));
    await simulation.sleep(2 * SECOND);
    await simulation.produce('payments', 2, 3);
    await simulation.kafka.admin.topics.deleteRecords({ topic: 'payments', partition: 0, before: 2 });
    await worker.writeConfigs(targetRecord('late', 'STARTED'));
    await simulation.sleep(5 * SECOND);
    const resets = simulation.logged.filter(({ event }) => event === 'sink.offset_reset');
    assert.deepEqual(
      resets.map(({ level, fields }) => [level, fields.connector, fields.offset]),
      [['warn', 'late', 2]],
    );
  }));

test('a sink warns that it repeats records if an operator has deleted its group', () =>
  SimulatedConnect.run(async (simulation) => {
    const written: Record<string, unknown[]> = {};
    // The second partition never has an offset, because it stays empty.
    await simulation.kafka.admin.topics.create({ topic: 'payments', partitions: 2 });
    await simulation.kafka.producer().send('payments', { partition: 0, value: '1' });
    /** Returns the number of warnings about resets so far. */
    const runWorker = async (): Promise<number> => {
      const worker = await simulation.startWorker([memorySink(written)]);
      await worker.writeConfigs(configRecord('shop', CONFIG));
      await simulation.sleep(15 * SECOND);
      await worker.close();
      return simulation.logged.filter(({ event }) => event === 'sink.offset_reset').length;
    };
    assert.deepEqual([await runWorker(), await runWorker(), written], [0, 0, { shop: [1] }]);
    await simulation.kafka.admin.groups.delete('connect-shop');
    assert.deepEqual([await runWorker(), written], [2, { shop: [1, 1] }]);
  }));

test('a sink continues at its position if its offsets expired while no worker ran', () =>
  SimulatedConnect.run(async (simulation) => {
    const written: Record<string, unknown[]> = {};
    const plugins = [memorySink(written)];
    for (const topic of ['payments', 'refunds']) await simulation.createTopic(topic);
    let worker = await simulation.startWorker(plugins);
    await worker.writeConfigs(
      configRecord('earliest', { ...CONFIG, 'tasks.max': '2' }),
      configRecord('latest', { ...CONFIG, 'auto.offset.reset': 'latest' }),
      configRecord('recreated', { ...CONFIG, topics: 'refunds' }),
      ...['paused', 'reset'].map((name) => configRecord(name, CONFIG)),
    );
    await simulation.sleep(10 * SECOND);
    for (const topic of ['payments', 'refunds']) await simulation.produce(topic, 1);
    await simulation.sleep(SECOND);
    await worker.writeConfigs(targetRecord('paused', 'PAUSED'), targetRecord('reset', 'STOPPED'));
    await simulation.sleep(2 * SECOND);
    await worker.close();

    await simulation.kafka.admin.topics.delete('refunds');
    await simulation.createTopic('refunds');
    for (const topic of ['payments', 'refunds']) await simulation.produce(topic, 2);
    await simulation.skip(8 * DAY);
    assert.deepEqual(await simulation.kafka.admin.groups.committed('connect-latest'), []);
    worker = await simulation.startWorker(plugins);
    await new ConnectorOffsets(worker, new ConnectorViews(worker)).reset('reset');
    await simulation.sleep(MINUTE + 5 * SECOND);
    await worker.writeConfigs(targetRecord('paused', 'STARTED'), targetRecord('reset', 'STARTED'));
    await simulation.sleep(10 * SECOND);
    const once = [1, 2];
    assert.deepEqual(written, {
      earliest: once,
      latest: once,
      recreated: once,
      paused: once,
      reset: [1, 1, 2],
    });
    const restored = simulation.logged.filter(({ event }) => event === 'sink.offsets_restored');
    assert.deepEqual(
      new Set(restored.map(({ fields }) => fields.connector)),
      new Set(['earliest', 'latest', 'paused']),
    );
  }));
