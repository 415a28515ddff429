// Finds out what retention and compaction can have removed from a topic.

import type { OffsetLookup } from '../admin/list-offsets.ts';
import type { Kafka } from '../kafka.ts';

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
}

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
  {
    topic,
    partition,
    offset,
  }: { readonly topic: string; readonly partition: number; readonly offset: number },
  { nowMs, startedAtMs, signal }: ReaderTimes & { readonly signal: AbortSignal },
): Promise<boolean> {
  if (offset === 0) return false;
  const cleanup = (await describeCleanup(kafka, [topic], signal)).get(topic);
  if (cleanup?.compacts !== true) return false;
  // A tombstone stays for this long after compaction has removed the row that the reader has seen.
  if (startedAtMs !== undefined && nowMs - startedAtMs < cleanup.deleteRetentionMs) return false;
  const completeSinceMs = nowMs - cleanup.compactionLagMs - cleanup.deleteRetentionMs;
  if (completeSinceMs <= 0) return false;
  const list = async (at: OffsetLookup): Promise<number> =>
    (await kafka.admin.offsets.list([{ topic, partition, at }], { signal })).orThrow()[0]!.offset;
  const end = await list('latest');
  const firstRecent = await list({ time: completeSinceMs });
  // A reader that has every record can still be before the marker of the last transaction.
  return offset + 1 < (firstRecent < 0 ? end : firstRecent);
}
