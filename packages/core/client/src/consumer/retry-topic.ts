// The format of a group's retry topic. A record that waits for a scheduled retry has its original key, value
// and headers, and these headers as text:
//
//   moldau.retry.topic, .partition, .offset, .timestamp    where the record was first read
//   moldau.retry.attempts                                  the number of handler calls so far
//   moldau.retry.error                                     the message of the last error
//   moldau.retry.forwards                                  how often a member has passed it on unprocessed
//
// Invariant: the headers are interpreted only in the retry topic, so the producer of another topic cannot
// change a record's origin or attempt count.

import { MAX_NAME_LENGTH } from '@moldau/protocol';
import { SCHEDULE_TOPIC_PREFIX } from '@moldau/protocol/records/schedule';
import { murmur2 } from '../producer/partitioner.ts';
import type { ConsumerRecord, Headers, HeaderValue } from '../record.ts';
import { LazyHeaders } from './fetch/fetched-record.ts';

export const RETRY_TOPIC_PREFIX = '_retries.';
export const RETRY_TOPIC_HEADER = 'moldau.retry.topic';
export const RETRY_FORWARDS_HEADER = 'moldau.retry.forwards';
const HEADER_PREFIX = 'moldau.retry.';
const MAX_ERROR_LENGTH = 1000;
/** Leaves space for the prefixes and for a hash. */
const MAX_GROUP_LENGTH = MAX_NAME_LENGTH - SCHEDULE_TOPIC_PREFIX.length - RETRY_TOPIC_PREFIX.length - 9;

/** A record as it was first read, and its failures so far. */
export interface RetriedRecord<R> {
  readonly record: R;
  readonly attempts: number;
  readonly lastError: string | undefined;
}

type Origin = Pick<ConsumerRecord, 'topic' | 'partition' | 'offset' | 'timestamp'>;

/** Returns the name of the topic in which the retries of a group become due. */
export function retryTopic(group: string): string {
  return groupTopicName(RETRY_TOPIC_PREFIX, group);
}

/** Returns the name of the topic to which a share worker sends its dead letters by default. */
export function defaultDeadLetterTopic(group: string): string {
  return groupTopicName('dlq.', group);
}

/** Returns the headers of a retry, which follow the record's own. */
export function retryHeaders(
  { topic, partition, offset, timestamp }: Origin,
  attempts: number,
  error: string | undefined,
): (readonly [string, HeaderValue])[] {
  const fields = { topic, partition, offset, timestamp, attempts, error: error?.slice(0, MAX_ERROR_LENGTH) };
  return Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : [[HEADER_PREFIX + name, String(value)] as const],
  );
}

/** Restores a record of the retry topic. A record without valid headers is returned as it is. */
export function restoreRetry<R extends Origin & { readonly headers: Headers }>(record: R): RetriedRecord<R> {
  const text = (name: string): string | undefined => record.headers.text(HEADER_PREFIX + name);
  const topic = text('topic');
  const numbers = ['partition', 'offset', 'timestamp', 'attempts'].map((name) => Number(text(name)));
  if (topic === undefined || !numbers.every(Number.isSafeInteger))
    return { record, attempts: 0, lastError: undefined };
  const [partition, offset, timestamp, attempts = 0] = numbers;
  const headers = LazyHeaders.of([...record.headers].filter(([name]) => !name.startsWith(HEADER_PREFIX)));
  return {
    record: { ...record, topic, partition, offset, timestamp, headers },
    attempts: Math.max(0, attempts),
    lastError: text('error'),
  };
}

/** A group id can have any characters. If some must be replaced, a hash keeps the names distinct. */
function groupTopicName(prefix: string, group: string): string {
  const legal = group.replaceAll(/[^\w.-]/g, '-').slice(0, MAX_GROUP_LENGTH);
  if (legal === group) return prefix + group;
  return `${prefix}${legal}-${(murmur2(Buffer.from(group)) >>> 0).toString(16)}`;
}
