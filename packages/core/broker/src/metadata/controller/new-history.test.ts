import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_INT32 } from '@moldau/protocol';
import { recordsIn, TEST_TIMESTAMP, testBatch } from '../../../test-support/batches.ts';
import { topicCreated } from '../../../test-support/metadata-store-contract.ts';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { NewHistory, planRestart } from './new-history.ts';

const NOW_MS = TEST_TIMESTAMP;
const IMAGE = applyChanges(emptyImage(), [topicCreated('t')]);

const epochOf = ({ topics }: MetadataImage): number => topics.get('t')!.partitions[0]!.leaderEpoch;

test('a restore skips a margin and the lost time if the counters are ahead of the clock', () => {
  const restore = (image: MetadataImage, stateTimeMs: number): MetadataImage =>
    applyChanges(image, new NewHistory(stateTimeMs, NOW_MS).planMetadataChanges(image));
  const ahead = restore(IMAGE, NOW_MS);
  const skipped = (lostMs: number): number[] => {
    const restored = restore(ahead, NOW_MS - lostMs);
    return [epochOf(restored) - epochOf(ahead), (restored.nextProducerId - ahead.nextProducerId) / 2 ** 20];
  };
  assert.deepEqual(skipped(60_000), [10_060, 10_060]);
  assert.deepEqual(skipped(-60_000), [10_000, 10_000], 'the state is from the future');
});

test('an imported schema id near the limit does not exhaust the ids', () => {
  const history = new NewHistory(NOW_MS, NOW_MS);
  const values = [{ maxId: 1e9 }, { id: MAX_INT32 - 1 }, { id: 7 }];
  history.addSchemasBatch(testBatch(values.map((value) => JSON.stringify(value))));
  assert.equal(recordsIn(history.buildSchemaIdFloor())[0]!.value, '{"maxId":1000010000}');
});

test('a restart raises the epochs even after the clock went back, but not those of a mirrored topic', () => {
  const restart = (image: MetadataImage, downMs: number): number =>
    epochOf(applyChanges(image, planRestart(image, NOW_MS - downMs, NOW_MS)));
  assert.deepEqual([restart(IMAGE, 5000), restart(IMAGE, -5000)], [6, 1]);
  assert.equal(restart({ ...IMAGE, mirroredTopics: new Map([['t', {} as never]]) }, 5000), 0);
});
