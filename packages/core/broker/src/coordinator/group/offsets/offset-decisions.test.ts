import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UndoLog } from '../../runtime/undo-log.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG } from '../group-coordinator-config.ts';
import { GroupMetadataManager } from '../group-metadata-manager.ts';
import { offsetRecord } from '../group-records.ts';
import { fetchAllOffsets, fetchOffsets } from './offset-decisions.ts';

const ID = 'AAAAAAAAAAAAAAAAAAAAAQ';

const record = (offset: number) =>
  offsetRecord('g', 'orders', 0, {
    offset,
    leaderEpoch: -1,
    metadata: '',
    commitTimestampMs: 0,
    expireTimestampMs: -1,
    topicId: ID,
  });

/** Fetches the offset of the partition twice: by naming it, and as one of all offsets. */
const fetchBothWays = (state: GroupMetadataManager, requireStable: boolean) =>
  [
    fetchOffsets(state, 'g', [{ topic: 'orders', topicId: ID, partitions: [0] }], requireStable),
    fetchAllOffsets(state, 'g', () => ID, requireStable),
  ].map(([topic]) =>
    topic?.partitions[0]?.isUnstable === true ? 'unstable' : topic?.partitions[0]?.offset?.offset,
  );

test('a pending offset makes the committed offset unstable only with requireStable', () => {
  const state = new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, new UndoLog());
  state.apply(record(7), 0);
  state.apply(record(9), 1, { producerId: 1, producerEpoch: 0 });
  assert.deepEqual(fetchBothWays(state, true), ['unstable', 'unstable']);
  assert.deepEqual(fetchBothWays(state, false), [7, 7]);
});
