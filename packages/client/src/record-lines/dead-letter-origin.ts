// Reads the headers that say where a dead letter came from, and converts a dead letter back to its record.
//
//   moldau.dlt.*          this client's deadLetter()
//   __connect.errors.*    Moldau's connectors and Kafka Connect (KIP-298)
//   __dlq.errors.*        share groups (KIP-1191)
//
// Invariant: a record that failed several times has several sets of headers. The last set counts.

import { LineError } from './json-line.ts';
import { type RecordInput, tryDecodeUtf8 } from './record-bytes.ts';

export interface DeadLetterOrigin {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The group or connector that failed to process the record. */
  readonly consumer: string | null;
  readonly reason: string | null;
  /** False if the dead letter lacks some of the original's key, value or headers. */
  readonly isComplete: boolean;
}

/** The header names of each format. `truncated` marks an incomplete copy. */
const FORMATS = [
  { prefix: 'moldau.dlt.', consumer: 'group', reason: 'error.message', truncated: 'dropped.headers' },
  {
    prefix: '__connect.errors.',
    consumer: 'connector.name',
    reason: 'exception.message',
    truncated: 'truncated',
  },
  { prefix: '__dlq.errors.', consumer: 'group', reason: 'message', truncated: undefined },
] as const;

const MAX_TEXT_BYTES = 2000;

type Content = Pick<RecordInput, 'key' | 'value' | 'headers'>;

/** Returns undefined if the record has no valid dead-letter headers. */
export function findOrigin({ key, value, headers }: Content): DeadLetterOrigin | undefined {
  const formatOf = (name: string) =>
    name.endsWith('.topic') ? FORMATS.find(({ prefix }) => name === `${prefix}topic`) : undefined;
  const format = formatOf(headers.findLast(([name]) => formatOf(name) !== undefined)?.[0] ?? '');
  if (format === undefined) return undefined;
  const text = (suffix: string): string | null => {
    const wanted = format.prefix + suffix;
    const bytes = headers.findLast(([name]) => name === wanted)?.[1]?.subarray(0, MAX_TEXT_BYTES);
    return bytes === undefined ? null : (tryDecodeUtf8(bytes) ?? Buffer.from(bytes).toString());
  };
  const [topic, partition, offset] = [text('topic') ?? '', text('partition') ?? '', text('offset') ?? ''];
  if (!/^[\w.-]{1,249}$/.test(topic) || !/^\d{1,9}$/.test(partition) || !/^\d{1,15}$/.test(offset))
    return undefined;
  return {
    topic,
    partition: Number(partition),
    offset: Number(offset),
    consumer: text(format.consumer),
    reason: text(format.reason),
    // A share group copies the record only if it is configured to. Otherwise the dead letter looks like a
    // tombstone.
    isComplete:
      format.truncated === undefined ? key !== null || value !== null : text(format.truncated) === null,
  };
}

/**
 * Returns the record that a dead letter was made from, addressed to its original partition.
 *
 * @throws LineError if the record is not a dead letter, or is not a complete copy
 */
export function toRedriven(record: Content): RecordInput {
  const origin = findOrigin(record);
  if (origin === undefined) throw new LineError('it has no dead-letter headers that name its origin');
  const { topic, partition, offset, isComplete } = origin;
  if (!isComplete)
    throw new LineError(
      `it is not a complete copy of the record at offset ${offset} of ${topic}-${partition}`,
    );
  const headers = record.headers.filter(([name]) => !FORMATS.some(({ prefix }) => name.startsWith(prefix)));
  return { topic, partition, timestamp: undefined, key: record.key, value: record.value, headers };
}
