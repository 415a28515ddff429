// Counts the dead jobs by reading their dead letters. The offsets of the topic also include the transaction
// markers of a redrive, and the dead letters that `queue.retry()` has left.
//
// Invariant: a count reads little, because the console repeats it.

import { type Kafka, KafkaError } from '@moldau/client';
import { findRetriedJobs } from '@moldau/client/queue-admin';
import { LazyHeaders } from '@moldau/client/records';
import {
  defaultDeadLetterTopic,
  findOrigin,
  type RecordContent,
  restoreRetry,
  retryTopic,
} from '@moldau/client/service';
import { type JobClaim, readJobClaim } from '@moldau/protocol/records/job';
import { scanTopic, toContent } from './scan-topic.ts';
import type { CallOptions } from './schedules.ts';

const MAX_OFFSETS = 1000;
const MAX_BYTES = 4 * 1024 * 1024;

/** Resolves to undefined if the topic, which has `offsets` offsets, is too large or cannot be read. */
export async function countDeadJobs(
  kafka: Kafka,
  group: string,
  offsets: number,
  call: CallOptions,
): Promise<number | undefined> {
  if (offsets === 0) return 0;
  if (offsets > MAX_OFFSETS) return undefined;
  const letters: (JobClaim | undefined)[] = [];
  let totalBytes = 0;
  const pace = (bytes: number): Promise<void> =>
    (totalBytes += bytes) > MAX_BYTES ? Promise.reject(new RangeError('too many bytes')) : Promise.resolve();
  try {
    await scanTopic(kafka, defaultDeadLetterTopic(group), { ...call, pace }, (record) => {
      letters.push(readDeadJob(group, toContent(record), record.timestamp));
    });
  } catch (error) {
    if (totalBytes > MAX_BYTES || error instanceof KafkaError) return undefined;
    throw error;
  }
  const claims = letters.filter((claim) => claim !== undefined);
  const retried = claims.length === 0 ? [] : await findRetriedJobs(kafka, group, claims);
  return retried && letters.length - retried.length;
}

/** Identifies the job of a dead letter. Returns undefined if it has no id. */
export function readDeadJob(group: string, letter: RecordContent, timestamp: number): JobClaim | undefined {
  const origin = findOrigin(letter);
  if (origin === undefined) return undefined;
  const failed = { ...origin, timestamp, headers: LazyHeaders.of(letter.headers) };
  return readJobClaim(origin.topic === retryTopic(group) ? restoreRetry(failed).record : failed, 0);
}
