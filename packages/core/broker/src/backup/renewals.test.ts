import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch, buildEndTransactionBatch } from '@moldau/protocol/records';
import {
  countRequests,
  HOUR_MS,
  POINT_MS,
  put,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { commitOffset, committedOffset, findCoordinator } from '../../test-support/requests/groups.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import { offsetRecord, offsetTombstone } from '../coordinator/group/group-records.ts';
import type { PartitionPoint } from '../partition/consistent-point.ts';
import { Renewals } from './renewals.ts';

const SINK = { groupId: 'sink', memberId: '', generationId: -1 };

test('an idle application makes at most 6,800 requests a day, and a change still takes seconds', (t) =>
  simulateBackup({}, async (fixture, client) => {
    const { primary, store } = fixture;
    for (const topic of ['t', 'connect-offsets']) await createTopic(client, topic);
    await findCoordinator(client, 'sink');
    await primary.sleep(POINT_MS);
    const idle = async (durationMs: number): Promise<void> => {
      for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 10_000) {
        assert.equal(await commitOffset(client, SINK, 't', 0, 0), 0);
        await put(primary, 'connect-offsets', `{"lsn":${elapsedMs}}`, 'db');
        await primary.sleep(10_000);
        // A CDC source must not confirm a position that the backup lacks.
        if (durationMs === HOUR_MS) continue;
        const { pointAgeMs } = primary.running.brokers[0]!.context.mirrors.backup!;
        const storedAgeMs = primary.now() - fixture.manifests.at(-1)!.point!.timeMs;
        assert(storedAgeMs <= 10_000 || pointAgeMs! >= 10_000);
      }
    };
    await idle(120_000);
    const before = countRequests(store);
    await idle(HOUR_MS);
    const perDay = (countRequests(store) - before) * 24;
    t.diagnostic(`${perDay} requests a day`);
    assert(perDay <= 6800, `${perDay} requests a day`);
    assert.deepEqual((await primary.running.health.report()).problems, []);

    const farAhead = '{"lsn":99000000}';
    await put(primary, 'connect-offsets', farAhead, 'db');
    await primary.sleep(POINT_MS);
    assert.equal((await fixture.restoreValues('connect-offsets', { atMs: primary.now() })).at(-1), farAhead);
    await put(primary, 't', 'a');
    await primary.sleep(POINT_MS);
    assert.deepEqual(await fixture.restoreValues('t', { atMs: primary.now() }), ['a']);
    await commitOffset(client, SINK, 't', 0, 1);
    await primary.sleep(POINT_MS);
    const { node } = await fixture.restore({ atMs: primary.now() });
    await node.sleep(1000);
    assert.equal((await committedOffset(await node.connect(), 'sink', 't', 0)).offset, 1);
  }));

const commit = (offset: number, metadata = '') =>
  offsetRecord('sink', 't', 0, {
    offset,
    metadata,
    leaderEpoch: -1,
    commitTimestampMs: 0,
    expireTimestampMs: -1,
    topicId: undefined,
  });
const TOMBSTONE = offsetTombstone('sink', 't', 0);

/** Each record is inspected in a round of its own. */
const ROUNDS: Record<string, [records: (ReturnType<typeof commit> | 'abort')[], isRenewal: boolean]> = {
  'the same commit': [[commit(1), commit(1)], true],
  'a commit with other metadata': [[commit(1), commit(1, 'other')], false],
  'the deletion of an offset': [[commit(1), TOMBSTONE], false],
  'the same commit after its deletion': [[commit(1), TOMBSTONE, commit(1)], false],
  'the end of a transaction with offsets': [[commit(1), 'abort'], false],
  'the same commit after it was aborted': [[commit(1), 'abort', commit(1)], false],
};

for (const [change, [records, isRenewal]] of Object.entries(ROUNDS))
  test(`${change} ${isRenewal ? 'needs no' : 'needs a'} point`, async () => {
    const marker = {
      type: 'abort',
      producerId: 1,
      producerEpoch: 0,
      coordinatorEpoch: 0,
      timestamp: 0,
    } as const;
    const batches = records.map((record, baseOffset) =>
      record === 'abort'
        ? buildEndTransactionBatch({ ...marker, baseOffset })
        : buildBatch({ baseOffset, records: [record] }),
    );
    const id = { topic: '__consumer_offsets' };
    const partition = { id, log: { id, read: (offset: number) => ({ buffers: [batches[offset]] }) } };
    const renewals = new Renewals();
    const explain = (endOffset: number) =>
      renewals.explain([{ partition, startOffset: 0, endOffset } as unknown as PartitionPoint]);
    for (const endOffset of batches.keys()) await explain(endOffset);
    assert.equal(await explain(batches.length), isRenewal);
  });
