// Tier: slow, because it simulates a broker and a sink for minutes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink } from '../api/connector.ts';
import { startConnectors } from '../process/start-connectors.ts';
import type { PartitionWriter } from '../api/writer-api.ts';

test('flushes a writer until its records are durable, and keeps its offset while it is idle', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka } = simulation;
    let isDue = false;
    let next = 0;
    let flushes = 0;
    const writer: PartitionWriter = {
      position: 0,
      put: async (_, end) => void (next = end),
      flush: async () => {
        flushes++;
        return isDue ? next : 0;
      },
      discard: async () => {},
    };
    const open = () => ({ openPartition: async () => writer });
    const readCommittedLater = async (): Promise<number | undefined> => {
      await simulation.sleep(MINUTE);
      return (await kafka.admin.groups.committed('connect-shop'))[0]?.offset;
    };
    await simulation.createTopic('payments');
    await simulation.produce('payments', 1);
    const running = await startConnectors({
      kafka: simulation.connect('sink'),
      plugins: [defineSink({ name: 'own', doc: 'for the test', configDef: {}, open })],
      connectors: { shop: { 'connector.class': 'own', topics: 'payments' } },
    });
    assert.equal(await readCommittedLater(), undefined);
    assert.equal(running.status.connectors[0]!.lag, 1);
    isDue = true;
    assert.equal(await readCommittedLater(), 1, 'the writer flushes by time, without a new record');

    const aborted = kafka.producer({ transactionalId: 'shop' }).transaction(async (transaction) => {
      await transaction.send('payments', { value: '2' });
      throw new Error('declined');
    });
    await assert.rejects(aborted, /declined/);
    await simulation.sleep(5 * SECOND);
    assert.equal(running.status.connectors[0]!.lag, 0, 'an aborted record and its marker are no lag');
    await simulation.produce('payments', 3);
    assert.equal(await readCommittedLater(), 4);

    flushes = 0;
    await simulation.skip(8 * DAY);
    assert.deepEqual([await readCommittedLater(), flushes], [4, 0]);
  }));
