// Reads the oldest and the newest records of a topic, for the first guess of its columns.
//
// Invariants:
// - The sample depends only on the records, not on how fetches divide them.
// - Its cost is bounded, whatever the size of the topic.

import { InternalLimit } from '@moldau/primitives';
import { NoticeLog } from '../columns/notice-log.ts';
import type { OffsetRange, TopicSource } from '../source/topic-source.ts';
import { countOffsets, readRecords, type TopicRecord } from './read-records.ts';

const SAMPLE_RECORDS = new InternalLimit('sql.sample-records', 2000);
const SAMPLE_BYTES = 16 * 1024 * 1024;
const SAMPLE_PARTITIONS = 16;
const CONCURRENT_FETCHES = 8;
/** A record counts with at least this size, which bounds the search for values among tombstones. */
const MIN_RECORD_BYTES = 64;

/** Returns records that have a value, oldest first. */
export async function sampleRecords(source: TopicSource, topic: string): Promise<TopicRecord[]> {
  const parts = planSample((await source.describeTopic(topic)).ranges);
  const context = { source, addProgress: () => undefined };
  const totalCount = parts.reduce((sum, { count }) => sum + count, 0);
  const readPart = async ({ count, ...range }: SamplePart): Promise<TopicRecord[]> => {
    const records: TopicRecord[] = [];
    let bytesLeft = (SAMPLE_BYTES * count) / totalCount;
    for await (const group of readRecords({ context, topic, ranges: [range], notices: new NoticeLog(topic) }))
      for (const record of group) {
        if (record.value !== null) records.push(copyRecord(record));
        bytesLeft -= Math.max(MIN_RECORD_BYTES, sizeOf(record));
        if (records.length === count || bytesLeft <= 0) return records;
      }
    return records;
  };
  const sample: TopicRecord[][] = [];
  for (let index = 0; index < parts.length; index += CONCURRENT_FETCHES)
    sample.push(...(await Promise.all(parts.slice(index, index + CONCURRENT_FETCHES).map(readPart))));
  return sample.flat().sort((a, b) => a.timestamp - b.timestamp);
}

/** The first `count` records of a range. Compaction and aborted transactions leave offsets without one. */
interface SamplePart extends OffsetRange {
  readonly count: number;
}

function planSample(allRanges: readonly OffsetRange[]): SamplePart[] {
  const ranges = allRanges.filter(({ start, end }) => start < end);
  if (countOffsets(ranges) <= SAMPLE_RECORDS.value)
    return ranges.map((range) => ({ ...range, count: range.end - range.start }));
  const step = Math.ceil(ranges.length / SAMPLE_PARTITIONS);
  const chosen = ranges.filter((_, index) => index % step === 0);
  const count = Math.ceil(SAMPLE_RECORDS.value / chosen.length / 2);
  return chosen.flatMap((range) => {
    const middle = Math.max(range.start, range.end - count);
    return [
      { ...range, end: middle, count },
      { ...range, start: middle, count },
    ];
  });
}

function sizeOf({ key, value, headers }: TopicRecord): number {
  const headerBytes = headers.reduce(
    (sum, header) => sum + header.key.length + (header.value?.length ?? 0),
    0,
  );
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes;
}

function copyRecord(record: TopicRecord): TopicRecord {
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && Buffer.from(bytes);
  const headers = record.headers.map(({ key, value }) => ({ key, value: copy(value) }));
  return { ...record, key: copy(record.key), value: copy(record.value), headers };
}
