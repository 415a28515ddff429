// UpdateJobs, a Moldau extension: reads and changes the states of a queue's job ids. A lookup needs READ on
// the topic of the ids, and every other operation needs WRITE. They count against the byte quotas.
import { ErrorCode } from '@moldau/protocol';
import { AclOperation } from '@moldau/protocol/acls';
import {
  newUpdateJobsResponse,
  type UpdateJobsRequest,
  updateJobsRequest,
  type UpdateJobsResponse,
  updateJobsResponse,
} from '@moldau/protocol/messages/update-jobs';
import {
  decodeJobOperation,
  IDS_TOPIC_SUFFIX,
  isJobLookup,
  type JobOperation,
  MAX_JOB_OPERATIONS,
  MAX_JOB_OPERATIONS_BYTES,
} from '@moldau/protocol/records/job';
import { CoordinatorAppendError } from '../../coordinator/runtime/coordinator-error.ts';
import { findMirroredTopicError, isFrozen } from '../../metadata-image/mirrored-topic.ts';
import type { Partition } from '../../partition/partition.ts';
import { JobMemoryError, type JobPartition } from '../../share/jobs/job-stores.ts';
import { LogError } from '../../storage/partition-log.ts';
import type { BrokerContext } from '../context.ts';
import { defineApi } from '../define-api.ts';
import { readSlice } from '../fetch/read-targets.ts';
import { TOPIC_DENIAL } from '../guard.ts';
import { findLeaderPartition } from '../leader-partition.ts';

const READ_BYTES = 256 * 1024;

export const updateJobs = defineApi<UpdateJobsRequest, UpdateJobsResponse>({
  request: updateJobsRequest,
  response: updateJobsResponse,
  guard: (acl, request) =>
    acl.allowsTopic(request.isLookup ? AclOperation.READ : AclOperation.WRITE, request.topic)
      ? { allowed: request }
      : { denied: newUpdateJobsResponse(TOPIC_DENIAL) },
  async handle(broker, context, request) {
    const failed = (errorCode: ErrorCode, errorMessage: string | null = null) =>
      newUpdateJobsResponse({ errorCode, errorMessage });
    const { topic, isLookup } = request;
    const { quotas, clock } = broker;
    if (quotas.active && !isLookup)
      context.throttle(quotas.recordProduce(context, context.requestBytes, clock.monotonic()));
    // Even a lookup can write, because it applies the pending commands.
    if (broker.logs.readOnly === true)
      return failed(ErrorCode.POLICY_VIOLATION, 'The broker runs with --read-only.');
    const { partition, image, error } = findLeaderPartition(broker, topic, 0);
    if (partition === undefined) return failed(error);
    if (!topic.endsWith(IDS_TOPIC_SUFFIX) || partition.config.log.deletes)
      return failed(
        ErrorCode.INVALID_CONFIG,
        `Job ids need a topic with cleanup.policy=compact, whose name ends in ${IDS_TOPIC_SUFFIX}.`,
      );
    const mirroredError = findMirroredTopicError(broker.metadata.image, topic);
    if (mirroredError !== undefined) return failed(ErrorCode.POLICY_VIOLATION, mirroredError);
    const operations = decodeOperations(request);
    if (operations === undefined)
      return failed(ErrorCode.INVALID_REQUEST, 'The operations are invalid or too large.');
    try {
      const results = await broker.jobs.apply(
        toJobPartition(broker, partition, image.leaderEpoch),
        operations,
      );
      const encoded = results.map((result) => ({ json: Buffer.from(JSON.stringify(result)) }));
      if (quotas.active && isLookup)
        context.throttle(quotas.recordFetch(context, countBytes(encoded), clock.monotonic()));
      return newUpdateJobsResponse({ results: encoded });
    } catch (failure) {
      if (failure instanceof JobMemoryError) return failed(ErrorCode.KAFKA_STORAGE_ERROR, failure.message);
      if (!(failure instanceof CoordinatorAppendError || failure instanceof LogError)) throw failure;
      return failed(ErrorCode.KAFKA_STORAGE_ERROR);
    }
  },
});

function decodeOperations({ operations, isLookup }: UpdateJobsRequest): JobOperation[] | undefined {
  if (operations.length > MAX_JOB_OPERATIONS) return undefined;
  if (countBytes(operations) > MAX_JOB_OPERATIONS_BYTES) return undefined;
  const decoded = operations.map(({ json }) => decodeJobOperation(json));
  const isValid = (each: JobOperation | undefined): each is JobOperation =>
    each !== undefined && isJobLookup(each) === isLookup;
  return decoded.every(isValid) ? decoded : undefined;
}

function countBytes(items: readonly { readonly json: Uint8Array }[]): number {
  return items.reduce((sum, { json }) => sum + json.length, 0);
}

function toJobPartition(broker: BrokerContext, partition: Partition, leaderEpoch: number): JobPartition {
  const { topic } = partition.id;
  return {
    partition,
    leaderEpoch,
    scheduler: broker.scheduler,
    decompression: broker.decompression,
    isWritable() {
      const { image } = broker.metadata;
      const current = findLeaderPartition(broker, topic, 0);
      if (isFrozen(image) || findMirroredTopicError(image, topic) !== undefined) return false;
      return current.partition === partition && current.image.leaderEpoch === leaderEpoch;
    },
    read(offset) {
      const limits = { maxBytes: READ_BYTES, atLeastOneBatch: true, upToOffset: partition.lastStableOffset };
      return readSlice(broker, partition, offset, limits, true);
    },
  };
}
