// Asks the leader of `Q.ids` which stored records are no longer jobs, so that the counts can omit them.
//
// Invariant: a count does not depend on `Q.ids`. If that is denied or unavailable, the result is undefined.

import type { JobClaim, JobOperation, JobResult, ObsoleteCounts } from '@moldau/protocol/records/job';
import { KafkaError } from '../errors/kafka-error.ts';
import type { Kafka } from '../kafka.ts';
import { JobIds } from './job-ids.ts';
import { QueueTopics } from './queue-topics.ts';

const TIMEOUT_MS = 5000;
/** A record can be appended this long after its job was due. */
const LATENESS_MS = 60_000;

/** Counts the records of canceled and duplicate jobs that no worker has skipped yet. */
export async function countObsoleteJobs(
  kafka: Kafka,
  queue: string,
  oldestWaitingMs = 0,
): Promise<ObsoleteCounts | undefined> {
  // A record that is older than the oldest waiting one was deleted, and must not hide another job.
  const results = await lookUp(kafka, queue, [{ type: 'count', age: oldestWaitingMs + LATENESS_MS }]);
  return results && (results[0]!.obsolete ?? { due: 0, delayed: 0 });
}

/** Returns those of the dead jobs that were added again. */
export async function findRetriedJobs(
  kafka: Kafka,
  queue: string,
  dead: readonly JobClaim[],
): Promise<JobClaim[] | undefined> {
  const results = await lookUp(
    kafka,
    queue,
    dead.map((claim) => ({ type: 'get', ...claim })),
  );
  return results && dead.filter((_, index) => results[index]!.isRetried);
}

async function lookUp(
  kafka: Kafka,
  queue: string,
  lookups: JobOperation[],
): Promise<JobResult[] | undefined> {
  const ids = new JobIds(kafka.cluster, new QueueTopics(kafka, queue));
  try {
    return await Promise.all(lookups.map((lookup) => ids.apply(lookup, TIMEOUT_MS)));
  } catch (error) {
    if (error instanceof KafkaError) return undefined;
    throw error;
  }
}
