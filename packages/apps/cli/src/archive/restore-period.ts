// Writes a period of an archive to a topic of its own, and continues after an interruption.
//
// The topic needs no other state. Its end offsets say how many records of each partition it has.
//
// Invariant: nothing is added to a topic unless its last records are the period's at those offsets.

import type { OrderedPeriod } from '@moldau/archive-format/read-in-order';
import type { ArchivedRecord } from '@moldau/archive-format/table-row';
import type { Kafka } from '@moldau/client';
import { createTopicIfMissing, openExpiryCheck } from '@moldau/client/service';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';

interface RestoreTarget {
  readonly topic: string;
  readonly partitions: number;
  readonly signal: AbortSignal;
  readonly onProgress: (records: number) => void;
}

const MAX_RECORD_BYTES = 32 * 1024 * 1024;
const UNLIMITED = '9223372036854775807';
/** They override every default of the broker that would expire, change or reject a record. */
const TOPIC_CONFIGS = {
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  'max.message.bytes': String(MAX_RECORD_BYTES),
  'message.timestamp.type': 'CreateTime',
  'message.timestamp.before.max.ms': UNLIMITED,
  'message.timestamp.after.max.ms': UNLIMITED,
};

/**
 * Returns the number of records that an earlier run has written.
 *
 * @throws CommandFailure, KafkaError, TableError, or the error of the archive's store
 */
export async function restorePeriod(
  kafka: Kafka,
  period: OrderedPeriod,
  target: RestoreTarget,
): Promise<number> {
  const { topic, partitions, signal, onProgress } = target;
  const isNew = await createTopicIfMissing(kafka, { topic, partitions, configs: TOPIC_CONFIGS });
  const ends = await listEnds(kafka, target);
  // The archive can have got another partition since the first run.
  if (period.counts.keys().some((partition) => partition >= ends.length)) throw hasOtherRecords(topic);
  await checkLastRecords(kafka, period, ends, target);
  // A topic that existed before has its own retention.
  const checkExpiry = isNew ? undefined : await openExpiryCheck(kafka, topic, signal);
  await using producer = kafka.producer({ maxRequestSize: MAX_RECORD_BYTES, compression: 'zstd' });
  let done = 0;
  for await (const { records, partition, start } of numberRecords(period)) {
    const missing = records.slice(Math.max(0, ends[partition]! - start));
    const expired = records.map(({ timestamp }) => checkExpiry?.({ timestamp })).find(Boolean);
    if (expired !== undefined) throw new CommandFailure(EXIT.failed, expired.problem, expired.remedy);
    const toSend = ({ key, value, headers, timestamp }: ArchivedRecord) =>
      ({ key, value, partition, headers: [...headers], ...(timestamp >= 0 && { timestamp }) }) as const;
    if (missing.length > 0) await producer.sendMany(topic, missing.map(toSend), { signal });
    onProgress((done += records.length));
  }
  // Another run has written to the topic at the same time.
  if ((await listEnds(kafka, target)).some((end, partition) => end !== (period.counts.get(partition) ?? 0)))
    throw hasOtherRecords(topic);
  return ends.reduce((sum, end) => sum + end, 0);
}

async function listEnds({ admin }: Kafka, { topic, signal }: RestoreTarget): Promise<number[]> {
  const { partitions } = await admin.topics.describe(topic, { signal });
  const specs = partitions.map((_, partition) => ({ topic, partition, at: 'latest' as const }));
  return (await admin.offsets.list(specs, { signal })).orThrow().map(({ offset }) => offset);
}

async function checkLastRecords(
  kafka: Kafka,
  period: OrderedPeriod,
  ends: readonly number[],
  target: RestoreTarget,
) {
  const { topic, signal } = target;
  if (ends.some((end, partition) => end > (period.counts.get(partition) ?? 0))) throw hasOtherRecords(topic);
  let unchecked = ends.filter((end) => end > 0).length;
  if (unchecked === 0) return;
  for await (const { records, partition, start } of numberRecords(period)) {
    signal.throwIfAborted();
    const offset = ends[partition]! - 1;
    const expected = records[offset - start];
    if (expected === undefined) continue;
    await using consumer = kafka.consumer({
      assign: [{ topic, partition, offset }],
      isolation: 'read_uncommitted',
    });
    const stored = (await consumer.source.poll(1, signal))?.records[0];
    const isSame = (a: unknown, b: Uint8Array | null): boolean =>
      a instanceof Uint8Array && b !== null ? Buffer.compare(a, b) === 0 : a === b;
    const hasSameTime = expected.timestamp < 0 || stored?.timestamp === expected.timestamp;
    if (!hasSameTime || !isSame(stored?.key, expected.key) || !isSame(stored?.value, expected.value))
      throw hasOtherRecords(topic);
    if (--unchecked === 0) return;
  }
}

/** Adds the offset that each group of records has in the topic. */
async function* numberRecords(period: OrderedPeriod) {
  const counts = new Map<number, number>();
  for await (const records of period.read()) {
    const { partition } = records[0]!;
    const start = counts.get(partition) ?? 0;
    counts.set(partition, start + records.length);
    yield { records, partition, start };
  }
}

function hasOtherRecords(topic: string): CommandFailure {
  return new CommandFailure(
    EXIT.failed,
    `The topic ${topic} has other records or partitions than the start of this period.`,
    'To continue a restore, repeat its period with absolute times. Otherwise delete that topic, or pass --into.',
  );
}
