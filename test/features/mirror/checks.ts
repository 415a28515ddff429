// The checks that several cases share. Each throws if it fails.
import assert from 'node:assert/strict';
import {
  batchBaseOffset,
  batchHasDeleteHorizon,
  batchLastOffset,
  batchLastOffsetDelta,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
  batchBaseSequence,
  batchLeaderEpoch,
  batchProducerEpoch,
} from '@moldau/protocol/records';
import { eventually } from '@moldau/runtime/test-support';
import { type CommittedRecord, type Site, WAIT } from './site.ts';

/** Topic configs with which Kafka compacts within seconds. */
export const COMPACTION = {
  'cleanup.policy': 'compact',
  'segment.ms': 5000,
  'min.cleanable.dirty.ratio': 0.01,
};

interface Comparison {
  /** The batches that are equal, byte for byte. */
  readonly equal: Buffer[];
  /** The number of batches that compaction has changed or removed on either side. */
  compacted: number;
  fillers: number;
}

/**
 * Compares the batches of a topic, from the later of both log start offsets to the end of the source. Only a
 * compacted topic may differ: in fillers, and in the batches that one side has compacted since the copy.
 */
export async function compareTopic(source: Site, target: Site, topic: string): Promise<Comparison> {
  const configs = await source.admin.configs.describe({ type: 'topic', name: topic });
  const isCompacted = configs.get('cleanup.policy')!.value!.includes('compact');
  const ends = await source.offsets(topic, 'latest');
  const result: Comparison = { equal: [], compacted: 0, fillers: 0 };
  for (const [partition, end] of ends.entries()) {
    const [originals, copies] = await eventually(async () => {
      const starts = await Promise.all([source, target].map((site) => site.offsets(topic, 'earliest')));
      const start = Math.max(...starts.map((each) => each[partition]!));
      return await Promise.all([
        source.batches(topic, partition, start),
        target.batches(topic, partition, start),
      ]);
    }, WAIT);
    const remaining = new Map(originals.map((batch) => [batchBaseOffset(batch, 0), batch]));
    for (const copy of copies.filter((batch) => batchBaseOffset(batch, 0) < end)) {
      const offset = batchBaseOffset(copy, 0);
      const original = remaining.get(offset);
      const where = `${topic}-${partition} at offset ${offset}`;
      remaining.delete(offset);
      if (original?.equals(copy)) result.equal.push(copy);
      else if (!isCompacted) assert.fail(`the batch of ${where} differs from the source's`);
      else if (batchRecordCount(copy, 0) === 0 && batchProducerId(copy, 0) < 0) result.fillers += 1;
      else {
        result.compacted += 1;
        if (original === undefined) continue;
        assert(!isIntact(original) || !isIntact(copy), `the batch of ${where} differs from the source's`);
        assert.deepEqual(identify(copy), identify(original), where);
      }
    }
    assert(
      isCompacted || remaining.size === 0,
      `${topic}-${partition} lacks ${[...remaining.keys()].join()}`,
    );
    result.compacted += remaining.size;
  }
  const [expected, actual] = await Promise.all([source.records(topic), target.records(topic)]);
  // The log start offset of a copy follows with a delay.
  if (topic.endsWith('-repartition')) return result;
  const select = isCompacted ? latestByKey : (records: readonly CommittedRecord[]) => records;
  assert.deepEqual(select(actual), select(expected), `the committed records of ${topic}`);
  return result;
}

const isIntact = (batch: Buffer): boolean =>
  batchRecordCount(batch, 0) === batchLastOffsetDelta(batch, 0) + 1 && !batchHasDeleteHorizon(batch, 0);

/** Returns the header fields that compaction keeps. */
const identify = (batch: Buffer): number[] =>
  [batchLastOffset, batchLeaderEpoch, batchProducerId, batchProducerEpoch, batchBaseSequence].map((read) =>
    read(batch, 0),
  );

const latestByKey = (records: readonly CommittedRecord[]) =>
  new Map(records.map((record) => [record.key, record]));

/** Waits until Kafka Streams has counted all of the input, and checks that each key has 1, 2, 3, ... */
export async function checkCounts(site: Site, input: string): Promise<number> {
  const values = (await site.records(input)).map(({ value }) => value!);
  const output = await eventually(async () => {
    const records = await site.records('counts');
    assert(records.length >= values.length, `${records.length} counts for ${values.length} records`);
    return records;
  }, WAIT);
  const expected = Map.groupBy(values, (value) => value.at(-1));
  const actual = Map.groupBy(output, ({ key }) => key);
  assert.deepEqual(
    new Map(Array.from(actual, ([key, records]) => [key, records.map(({ value }) => Number(value))])),
    new Map(Array.from(expected, ([key, group]) => [key, group.map((_, index) => index + 1)])),
  );
  return values.length;
}

/** Waits until the source has gaps, which the mirror must cover with fillers. */
export async function awaitCompaction(source: Site): Promise<void> {
  await eventually(async () => {
    const batches = await source.batches('accounts', 0, 0);
    const records = batches.reduce((sum, batch) => sum + batchRecordCount(batch, 0), 0);
    assert(records < 0.7 * batchNextOffset(batches.at(-1)!, 0), 'the source has not compacted its log');
  }, WAIT);
}
