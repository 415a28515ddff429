// Runs a single broker whose clock jumps past every retention period.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { errorName } from '@moldau/protocol';
import { replaceFileAtomically } from '@moldau/runtime';
import { SimulatedClock, SimulatedDisk } from '@moldau/runtime/simulated';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { idempotentBatch } from '../../../test-support/batches.ts';
import { createTopic, newProducerId, produce, readAll } from '../../../test-support/requests/topics.ts';
import { commitOffset, committedOffset, findCoordinator } from '../../../test-support/requests/groups.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';
import {
  initProducerWithRetry,
  connectToTxnCoordinator,
  transactionState,
} from '../../../test-support/requests/transactions.ts';
import { openLocalClock } from './local-clock.ts';

const JUMP_MS = 8 * 86_400_000;
const DELAY_MS = 60_000;
const CONFIG = [
  `moldau.clock.jump.delay.ms=${DELAY_MS}`,
  'log.retention.check.interval.ms=5000',
  'offsets.retention.minutes=10080',
  'offsets.retention.check.interval.ms=5000',
  'producer.id.expiration.check.interval.ms=5000',
  'transaction.remove.expired.transaction.cleanup.interval.ms=5000',
];
const KEPT = { records: 1, offset: 1, transaction: 'Empty', knowsProducer: true };
const DELETED = { records: 0, offset: -1, transaction: 'TRANSACTIONAL_ID_NOT_FOUND', knowsProducer: false };

/** Creates one of each kind of expiring state. The returned function reports what still exists. */
async function populate(cluster: SimulatedCluster): Promise<() => Promise<typeof KEPT>> {
  const client = await cluster.connect();
  await createTopic(client, 't');
  const producerId = await newProducerId(client);
  await produce(client, 't', idempotentBatch(['a'], producerId, 0));
  await findCoordinator(client, 'g');
  await cluster.sleep(100);
  await commitOffset(client, { groupId: 'g', memberId: '', generationId: -1 }, 't', 0, 1);
  await initProducerWithRetry(cluster, await connectToTxnCoordinator(cluster, client, 'tx'), 'tx');
  return async () => {
    const again = await cluster.connect();
    const records = (await readAll(again, 't')).length;
    // A known producer cannot skip sequence numbers, so this probe is rejected without side effects.
    const { errorCode } = await produce(again, 't', idempotentBatch(['b'], producerId, 5));
    return {
      records,
      offset: (await committedOffset(again, 'g', 't', 0)).offset,
      transaction: await transactionState(again, 'tx'),
      knowsProducer: errorName(errorCode) === 'OUT_OF_ORDER_SEQUENCE_NUMBER',
    };
  };
}

describe('a clock that jumps eight days forward', () => {
  for (const stop of ['none', 'stop', 'powerCut'] as const) {
    it(`delays all expiry and logs why (restart: ${stop})`, () =>
      simulate({ config: CONFIG }, async (cluster) => {
        const remaining = await populate(cluster);
        if (stop !== 'none') await cluster[stop]();
        cluster.scheduler.clock.jump(JUMP_MS);
        if (stop !== 'none') await cluster.start();
        await cluster.sleep(DELAY_MS / 2);
        assert.deepEqual(await remaining(), KEPT);
        assert.match(cluster.logged.join('\n'), /"clock.jumped","cause"/);
        await cluster.sleep(DELAY_MS);
        assert.deepEqual(await remaining(), DELETED);
      }));
  }

  it('deletes nothing if it is corrected within the delay', () =>
    simulate({ config: CONFIG }, async (cluster) => {
      const remaining = await populate(cluster);
      cluster.scheduler.clock.jump(JUMP_MS);
      await cluster.sleep(DELAY_MS / 2);
      cluster.scheduler.clock.jump(-JUMP_MS);
      await cluster.sleep(2 * DELAY_MS);
      assert.deepEqual(await remaining(), KEPT);
    }));
});

it('replaces an unreadable checkpoint, even if the first attempt to save fails', async () => {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/data');
  await replaceFileAtomically(disk, '/data/clock.json', Buffer.from('{"wallMs":'));
  const logged: string[] = [];
  const limits = { thresholdMs: DELAY_MS, delayMs: DELAY_MS };
  const logger = recordingLogger(logged);
  const open = () =>
    openLocalClock({ clock: new SimulatedClock(), disk, directory: '/data', limits, logger });
  const first = await open();
  disk.faults.fail({ operation: 'write', code: 'NO_SPACE' });
  await first.startSaving();
  await first.close();
  assert.match(logged.splice(0).join(), /clock.checkpoint_invalid/);
  await open();
  assert.deepEqual(logged, []);
});
