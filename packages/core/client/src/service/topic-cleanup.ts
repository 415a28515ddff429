// Finds out what retention and compaction can have removed from a topic.

import { days } from '@moldau/primitives';
import { batchBaseOffset, batchRecordCount } from '@moldau/protocol/records';
import type { OffsetLookup } from '../admin/list-offsets.ts';
import type { Kafka } from '../kafka.ts';
import type { TopicPartition } from '../record.ts';
import { StaleStateError } from './partition-cursor.ts';
import { StateReader } from './state-reader.ts';

interface TopicCleanup {
  readonly compacts: boolean;
  /** Whether retention deletes records by their age or by the size of the log. */
  readonly expires: boolean;
  /** Compaction keeps every record for this long. */
  readonly compactionLagMs: number;
  /** It then keeps a tombstone for this long. */
  readonly deleteRetentionMs: number;
  /** The age before which retention deletes no record. It is 0 unless a time is the only limit. */
  readonly minRetentionMs: number;
  /** Retention deletes a record whose producer gave it an older timestamp than this. It can be Infinity. */
  readonly maxTimestampAgeMs: number;
}

interface ReaderTimes {
  readonly nowMs: number;
  /** When the reader's copy was still empty, if that is known. */
  readonly startedAtMs: number | undefined;
  readonly signal: AbortSignal;
}

type ReaderPlace = TopicPartition & { readonly offset: number };

const DEFAULT_COMPACTION = { compacts: true, compactionLagMs: 0, deleteRetentionMs: days(1) };

/**
 * Omits the topics that do not exist, or whose configs the client may not describe.
 *
 * @throws KafkaError
 */
export async function describeCleanup(
  kafka: Kafka,
  topics: readonly string[],
  signal: AbortSignal,
): Promise<Map<string, TopicCleanup>> {
  const found = new Map<string, TopicCleanup>();
  if (topics.length === 0) return found;
  const resources = topics.map((name) => ({ type: 'topic' as const, name }));
  for (const { item, value, error } of await kafka.admin.configs.describe(resources, { signal })) {
    if (error?.code === 'UNKNOWN_TOPIC_OR_PARTITION' || error?.code === 'TOPIC_AUTHORIZATION_FAILED')
      continue;
    if (error !== undefined) throw error;
    const policy = value.get('cleanup.policy')?.value ?? '';
    const read = (name: string): number => Number(value.get(name)?.value);
    const keepsTimestamps = value.get('message.timestamp.type')?.value !== 'LogAppendTime';
    const expiresByAge = policy.includes('delete') && read('retention.ms') >= 0;
    found.set(item.name, {
      compacts: policy.includes('compact'),
      expires: policy.includes('delete') && (read('retention.ms') >= 0 || read('retention.bytes') >= 0),
      minRetentionMs: read('retention.bytes') < 0 ? Math.max(0, read('retention.ms')) : 0,
      maxTimestampAgeMs: keepsTimestamps && expiresByAge ? read('retention.ms') : Infinity,
      compactionLagMs: read('min.compaction.lag.ms'),
      deleteRetentionMs: read('delete.retention.ms'),
    });
  }
  return found;
}

/**
 * Returns whether a reader that resumes at an offset has yet to read records that are so old that compaction
 * can have removed tombstones among them. Its copy then keeps the deleted keys.
 *
 * @throws KafkaError
 */
export async function canMissTombstones(
  kafka: Kafka,
  place: ReaderPlace,
  times: ReaderTimes,
): Promise<boolean> {
  if (place.offset === 0) return false;
  const cleanup = (await describeCleanup(kafka, [place.topic], times.signal)).get(place.topic);
  // A reader that has every record can still be before the marker of the last transaction.
  return cleanup !== undefined && place.offset + 1 < (await findEndOfOld(kafka, place, cleanup, times));
}

/**
 * Like `canMissTombstones()`, but it reads those old records, and returns true only if compaction has removed
 * one of them. It assumes Kafka's defaults if it may not describe the topic's configs.
 *
 * @throws KafkaError
 */
export async function hasMissedOldRecords(
  kafka: Kafka,
  place: ReaderPlace,
  times: ReaderTimes,
): Promise<boolean> {
  const { topic, partition, offset } = place;
  if (offset === 0) return false;
  const cleanup = (await describeCleanup(kafka, [topic], times.signal)).get(topic) ?? DEFAULT_COMPACTION;
  const end = await findEndOfOld(kafka, place, cleanup, times);
  let hasGap = false;
  const reader = new StateReader(kafka.cluster, {
    topic,
    partitions: [partition],
    startOffset: offset,
    maxLagMs: Infinity,
    signal: times.signal,
    apply({ bytes, at, fromOffset, nextOffset }) {
      const span = nextOffset - Math.min(fromOffset, batchBaseOffset(bytes, at));
      hasGap ||= fromOffset < end && batchRecordCount(bytes, at) < span;
    },
  });
  try {
    for (let next = offset; next < end; next = reader.position(partition)) {
      await reader.readTo(partition, next + 1);
      if (hasGap) return true;
    }
  } catch (error) {
    // The log no longer has the offset, which the reader's own consumer reports.
    if (!(error instanceof StaleStateError)) throw error;
  }
  return false;
}

/** Returns the offset before which compaction can have removed a tombstone that the reader needs. */
async function findEndOfOld(
  kafka: Kafka,
  { topic, partition }: ReaderPlace,
  { compacts, compactionLagMs, deleteRetentionMs }: typeof DEFAULT_COMPACTION,
  { nowMs, startedAtMs, signal }: ReaderTimes,
): Promise<number> {
  // A tombstone stays for this long after compaction has removed the row that the reader has seen.
  if (!compacts || (startedAtMs !== undefined && nowMs - startedAtMs < deleteRetentionMs)) return 0;
  const completeSinceMs = nowMs - compactionLagMs - deleteRetentionMs;
  if (completeSinceMs <= 0) return 0;
  const list = async (at: OffsetLookup): Promise<number> =>
    (await kafka.admin.offsets.list([{ topic, partition, at }], { signal })).orThrow()[0]!.offset;
  const end = await list('latest');
  const firstRecent = await list({ time: completeSinceMs });
  return firstRecent < 0 ? end : firstRecent;
}
