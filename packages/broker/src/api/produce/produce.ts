// Produce: appends one record batch to each partition and responds once all the batches are durable. acks=1
// behaves like acks=all: nothing is acknowledged until it would survive a power failure. acks=0 gets no
// response.
import type { CooperativeScheduler } from '@moldau/primitives';
import { ErrorCode, isZeroUuid, uuidToString } from '@moldau/protocol';
import {
  type BatchIndexAndErrorMessage,
  newBatchIndexAndErrorMessage,
  newPartitionProduceResponse,
  newProduceResponse,
  newTopicProduceResponse,
  type PartitionProduceData,
  type PartitionProduceResponse,
  produceRequest,
  type ProduceRequest,
  produceResponse,
  type ProduceResponse,
  type TopicProduceData,
  type TopicProduceResponse,
} from '@moldau/protocol/messages/produce';
import { batchRecordCount, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';
import { AclOperation } from '@moldau/protocol/acls';
import type { InvalidRecord } from '../../partition/append-result.ts';
import type { AppendResult } from '../../partition/partition.ts';
import { defineApi } from '../define-api.ts';
import {
  type Guard,
  splitByAccess,
  TOPIC_DENIED_MESSAGE,
  TRANSACTIONAL_ID_DENIED_MESSAGE,
} from '../guard.ts';
import { addCurrentLeader, findLeaderPartition } from '../leader-partition.ts';
import type { RequestContext, BrokerContext } from '../context.ts';
import { readBatchIdentity, RejectedBatchTracker } from './rejected-batch-tracker.ts';
import {
  createTransactionGate,
  isTransactional,
  validateTransactionalRequest,
} from './transaction-checks.ts';

// The ACL check of Produce. Each topic needs WRITE. Transactional batches also need WRITE on the
// transactional ID.

/** From this version, topics are identified by ID. */
const TOPIC_IDS_VERSION = 13;

const produceGuard: Guard<ProduceRequest, ProduceResponse> = (acl, request) => {
  const { transactionalId } = request;
  const { topicNamesById } = acl.broker.metadata.image;
  // As in Kafka, the transactional ID is checked only if the request has transactional batches. A
  // non-transactional client may send an empty ID instead of null.
  const usesTransactionalId =
    transactionalId !== null &&
    request.topicData.some(({ partitionData }) =>
      partitionData.some(({ records }) => records !== null && isTransactional(records)),
    );
  const isTransactionAllowed =
    !usesTransactionalId || acl.allowsTransactionalId(AclOperation.WRITE, transactionalId);
  const { allowed, denied } = splitByAccess(request.topicData, ({ name, topicId }) => {
    if (!isTransactionAllowed) return false;
    const topicName =
      acl.context.apiVersion < TOPIC_IDS_VERSION ? name : topicNamesById.get(uuidToString(topicId));
    // The handler reports unknown topic IDs.
    return topicName === undefined || acl.allowsTopic(AclOperation.WRITE, topicName);
  });
  const error = isTransactionAllowed
    ? { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, errorMessage: TOPIC_DENIED_MESSAGE }
    : {
        errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        errorMessage: TRANSACTIONAL_ID_DENIED_MESSAGE,
      };
  const denials = denied.map(({ name, topicId, partitionData }: TopicProduceData) =>
    newTopicProduceResponse({
      name,
      topicId,
      partitionResponses: partitionData.map(({ index }) =>
        newPartitionProduceResponse({ ...error, index, baseOffset: -1 }),
      ),
    }),
  );
  return {
    allowed: { ...request, topicData: allowed },
    finish: ({ responses }) => void responses.push(...denials),
  };
};

/** From this version, the response can name the current leader (KIP-951). */
const CURRENT_LEADER_VERSION = 10;
/** The number of topics and partitions processed between yields. */
const PARTITIONS_PER_STEP = 100;
/** The wire value of acks=all. */
const ALL_REPLICAS = -1;

export const produce = defineApi<ProduceRequest, ProduceResponse>({
  request: produceRequest,
  response: produceResponse,
  guard: produceGuard,
  handle(broker, context, request) {
    // Record the quota usage before appending, so that a throttle also delays the requests queued after this
    // one.
    recordProduceQuota(broker, context);
    // Use the same metadata image as the ACL check. A topic ID that first appears in a later image has not
    // been authorized.
    const { topicNamesById } = broker.metadata.image;
    return new Promise((resolve, reject) => {
      const response = newProduceResponse();
      const requestError = validateTransactionalRequest(request);
      let pending = 1;
      const completeOne = (): void => {
        pending -= 1;
        if (pending === 0) resolve(request.acks === 0 ? undefined : response);
      };
      let topicsDone = 0;
      let partitionsDone = 0;
      const appendSome = (): boolean => {
        let budget = PARTITIONS_PER_STEP;
        for (; topicsDone < request.topicData.length; topicsDone++, partitionsDone = 0, budget--) {
          if (budget <= 0) return false;
          const topic = request.topicData[topicsDone] as TopicProduceData;
          if (response.responses.length === topicsDone)
            response.responses.push(newTopicProduceResponse({ name: topic.name, topicId: topic.topicId }));
          const { partitionResponses } = response.responses[topicsDone] as TopicProduceResponse;
          const name = topicName(topicNamesById, topic, context.apiVersion);
          for (; partitionsDone < topic.partitionData.length; partitionsDone++, budget--) {
            if (budget === 0) return false;
            const data = topic.partitionData[partitionsDone] as PartitionProduceData;
            const partitionResponse = newPartitionProduceResponse({ index: data.index });
            partitionResponses.push(partitionResponse);
            pending += 1;
            if (requestError !== ErrorCode.NONE)
              failPartition(partitionResponse, completeOne, requestError, null);
            else
              appendToPartition(
                broker,
                context,
                request,
                name,
                data,
                partitionResponse,
                response,
                completeOne,
              );
          }
        }
        completeOne();
        return true;
      };
      runInOrder(broker.scheduler, context.connection, appendSome)?.catch(reject);
    });
  },
});

/**
 * Maps a connection to a promise that settles once the connection's latest Produce request has passed all its
 * batches to their partitions. The connection's next Produce request waits for that promise, so that batches
 * are appended in order. The entry is removed when the promise settles.
 */
const appending = new WeakMap<object, Promise<void>>();

/**
 * Calls `step` repeatedly until it returns true. The first call waits until the connection's earlier requests
 * have finished their steps. Returns undefined if the work finished synchronously, in one step. Otherwise
 * returns a promise, and may yield to the event loop between steps.
 * @param step does part of the work and returns true when finished
 */
function runInOrder(
  scheduler: CooperativeScheduler,
  connection: object,
  step: () => boolean,
): Promise<void> | undefined {
  const earlier = appending.get(connection);
  if (earlier === undefined && step()) return undefined;
  const finish = async (): Promise<void> => {
    await earlier;
    while (!step()) await scheduler.yieldIfNeeded(connection);
  };
  const done = finish().finally(() => {
    if (appending.get(connection) === done) appending.delete(connection);
  });
  appending.set(connection, done);
  return done;
}

const rejectedBatches = new RejectedBatchTracker();

function recordProduceQuota({ quotas, clock }: BrokerContext, context: RequestContext): void {
  if (quotas.active) context.throttle(quotas.recordProduce(context, context.requestBytes, clock.monotonic()));
}

function topicName(
  names: ReadonlyMap<string, string>,
  topic: TopicProduceData,
  version: number,
): string | undefined {
  if (version < TOPIC_IDS_VERSION) return topic.name;
  return isZeroUuid(topic.topicId) ? undefined : names.get(uuidToString(topic.topicId));
}

function appendToPartition(
  broker: BrokerContext,
  context: RequestContext,
  request: ProduceRequest,
  name: string | undefined,
  data: PartitionProduceData,
  partitionResponse: PartitionProduceResponse,
  response: ProduceResponse,
  completeOne: () => void,
): void {
  const { memory, connection, clientId } = context;
  const records = data.records ?? new Uint8Array(0);
  const batch = readBatchIdentity(records);
  const partitionName = `${name}/${data.index}`;
  const recordRejection = (error: ErrorCode): void => {
    if (batch !== undefined && error !== ErrorCode.NONE)
      rejectedBatches.record(connection, partitionName, batch, error, broker.clock.monotonic());
  };
  const reject = (error: ErrorCode, message: string | null): void => {
    recordRejection(error);
    failPartition(partitionResponse, completeOne, error, message);
  };
  if (request.acks < -1 || request.acks > 1) {
    return reject(
      ErrorCode.INVALID_REQUIRED_ACKS,
      `Invalid acks=${request.acks}. Valid values are -1 (all), 0 and 1.`,
    );
  }
  if (name === undefined) return reject(ErrorCode.UNKNOWN_TOPIC_ID, null);
  const earlierError =
    batch && rejectedBatches.takeErrorToRepeat(connection, partitionName, batch, broker.clock.monotonic());
  if (earlierError !== undefined)
    return failPartition(
      partitionResponse,
      completeOne,
      earlierError,
      'An earlier batch was rejected. Resend all batches in order.',
    );
  const resolved = findLeaderPartition(broker, name, data.index);
  if (resolved.partition === undefined) {
    if (context.apiVersion >= CURRENT_LEADER_VERSION)
      if (resolved.image !== undefined && resolved.error === ErrorCode.NOT_LEADER_OR_FOLLOWER)
        addCurrentLeader(broker, context, resolved.image, partitionResponse, response);
    if (resolved.topic !== undefined)
      broker.partitions.traffic(resolved.topic.id)?.recordProduce(resolved.error, 0);
    return reject(resolved.error, null);
  }
  if (resolved.topic?.internal) {
    return reject(ErrorCode.INVALID_TOPIC_EXCEPTION, `Cannot produce to the internal topic ${name}.`);
  }
  if (broker.logs.readOnly === true)
    return reject(ErrorCode.POLICY_VIOLATION, 'The broker runs with --read-only and accepts no records.');
  const { partition, image } = resolved;
  // Compare min.insync.replicas with the number of replicas, not with the size of the ISR. Replicas share
  // storage, so durability does not depend on which brokers are up.
  if (request.acks === ALL_REPLICAS && image.replicas.length < partition.config.minInsyncReplicas) {
    return reject(
      ErrorCode.NOT_ENOUGH_REPLICAS,
      `The partition has ${image.replicas.length} replicas, but min.insync.replicas is ` +
        `${partition.config.minInsyncReplicas}.`,
    );
  }
  const gate = createTransactionGate(broker, context.apiVersion, request.transactionalId, records, {
    topic: name,
    index: data.index,
    image,
  });
  // Read this now, because the batch's buffer can be reused once the batch is durable.
  const recordCount = records.length < RECORD_BATCH_OVERHEAD ? 0 : batchRecordCount(records, 0);
  const done = (outcome: AppendResult): void => {
    recordRejection(outcome.error);
    if (outcome.error === ErrorCode.NONE)
      broker.activity.producers.record(context.clientId, name, recordCount, records.length);
    partition.traffic.recordProduce(outcome.error, records.length);
    partitionResponse.errorCode = outcome.error;
    partitionResponse.errorMessage = outcome.message;
    partitionResponse.baseOffset = outcome.baseOffset;
    partitionResponse.logAppendTimeMs = outcome.logAppendTimeMs;
    if (outcome.recordErrors.length > 0)
      partitionResponse.recordErrors = outcome.recordErrors.map(toRecordError);
    partitionResponse.logStartOffset = outcome.error === ErrorCode.NONE ? partition.logStartOffset : -1;
    completeOne();
  };
  partition.append(
    { records, memory, leaderEpoch: image.leaderEpoch, owner: connection, clientId, done },
    gate,
  );
}

function failPartition(
  partitionResponse: PartitionProduceResponse,
  completeOne: () => void,
  error: ErrorCode,
  message: string | null,
): void {
  partitionResponse.errorCode = error;
  partitionResponse.errorMessage = message;
  partitionResponse.baseOffset = -1;
  completeOne();
}

function toRecordError({ index, message }: InvalidRecord): BatchIndexAndErrorMessage {
  return newBatchIndexAndErrorMessage({ batchIndex: index, batchIndexErrorMessage: message });
}
