// Produce: appends one record batch to each partition and responds once all of them are durable. acks=1
// behaves like acks=all: nothing is acknowledged until it would survive a power failure. acks=0 gets no
// response.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newBatchIndexAndErrorMessage,
  newNodeEndpoint,
  newPartitionProduceResponse,
  newProduceResponse,
  newTopicProduceResponse,
  produceRequest,
  produceResponse,
  type BatchIndexAndErrorMessage,
  type PartitionProduceData,
  type PartitionProduceResponse,
  type ProduceRequest,
  type ProduceResponse,
  type TopicProduceData,
  type TopicProduceResponse,
} from '@moldau/protocol/generated/produce.ts';
import { isZeroUuid, uuidToString } from '@moldau/protocol';
import { reachedBroker } from '../image/broker-endpoint.ts';
import type { Turns } from '../fairness/turns.ts';
import type { RecordProblem } from '../partition/produce-problem.ts';
import type { AppendOutcome } from '../partition/partition.ts';
import { produceGuard } from './access/produce-guard.ts';
import { ledPartition, type LedPartition } from './led-partition.ts';
import { RefusedAhead, sentBatch } from './refused-ahead.ts';
import { transactionGate, transactionProblem } from './produce-transaction.ts';
import { defineApi, type RequestContext, type Services } from './services.ts';

/** From this version, topics are identified by ID. */
const TOPIC_IDS_VERSION = 13;
/** From this version, the response can name the current leader (KIP-951). */
const LEADER_VERSION = 10;
/** The number of topics and partitions processed between yields. */
const PARTITIONS_AT_ONCE = 100;
/** acks=all */
const ALL_REPLICAS = -1;

export const produce = defineApi<ProduceRequest, ProduceResponse>({
  request: produceRequest,
  response: produceResponse,
guard: produceGuard,
  handle(services, context, request) {
    // Record the quota usage before appending, so that requests queued after this one do not start if it is
    // throttled.
    countProduced(services, context);
    // Use the same image as the guard. A topic ID that appears later has not been authorized.
    const { topicNamesById } = services.metadata.image;
    return new Promise((resolve, reject) => {
      const response = newProduceResponse();
      const problem = transactionProblem(request);
      let waiting = 1;
      const settle = (): void => {
        waiting -= 1;
        if (waiting === 0) resolve(request.acks === 0 ? undefined : response);
      };
      let topicsDone = 0;
      let partitionsDone = 0;
      const appendSome = (): boolean => {
        let left = PARTITIONS_AT_ONCE;
        for (; topicsDone < request.topicData.length; topicsDone++, partitionsDone = 0, left--) {
          if (left <= 0) return false;
          const topic = request.topicData[topicsDone] as TopicProduceData;
          if (response.responses.length === topicsDone)
            response.responses.push(newTopicProduceResponse({ name: topic.name, topicId: topic.topicId }));
          const { partitionResponses } = response.responses[topicsDone] as TopicProduceResponse;
          const name = topicName(topicNamesById, topic, context.apiVersion);
          for (; partitionsDone < topic.partitionData.length; partitionsDone++, left--) {
            if (left === 0) return false;
            const data = topic.partitionData[partitionsDone] as PartitionProduceData;
            const answer = newPartitionProduceResponse({ index: data.index });
            partitionResponses.push(answer);
            waiting += 1;
            if (problem !== ErrorCode.NONE) refuse(answer, settle, problem, null);
            else appendTo(services, context, request, name, data, answer, response, settle);
          }
        }
        settle();
        return true;
      };
      inOrder(services.turns, context.connection, appendSome)?.catch(reject);
    });
  },
});

/** Connections with a partly appended request. Their later Produce requests wait, to preserve order. */
const appending = new WeakMap<object, Promise<void>>();

/**
 * Runs the work synchronously if it takes one step and no earlier request is pending. Otherwise runs it
 * time-sliced, in order.
 *
 * @param step does part of the work and returns true when finished
 */
function inOrder(turns: Turns, connection: object, workOn: () => boolean): Promise<void> | undefined {
  const before = appending.get(connection);
  if (before === undefined && workOn()) return undefined;
  const rest = async (): Promise<void> => {
    await before;
    while (!workOn()) await turns.pause(connection);
  };
  const done = rest().finally(() => {
    if (appending.get(connection) === done) appending.delete(connection);
  });
  appending.set(connection, done);
  return done;
}

const refusedAhead = new RefusedAhead();

function countProduced({ quotas, clock }: Services, context: RequestContext): void {
  if (quotas.active) context.throttle(quotas.produced(context, context.requestBytes, clock.monotonic()));
}

function topicName(
  names: ReadonlyMap<string, string>,
  topic: TopicProduceData,
  version: number,
): string | undefined {
  if (version < TOPIC_IDS_VERSION) return topic.name;
  return isZeroUuid(topic.topicId) ? undefined : names.get(uuidToString(topic.topicId));
}

function appendTo(
  services: Services,
  context: RequestContext,
  request: ProduceRequest,
  name: string | undefined,
  data: PartitionProduceData,
  answer: PartitionProduceResponse,
  response: ProduceResponse,
  settle: () => void,
): void {
  const { memory, connection } = context;
  const records = data.records ?? new Uint8Array(0);
  const batch = sentBatch(records);
  const partitionName = `${name}/${data.index}`;
  const noteRefused = (error: ErrorCode): void => {
    if (batch !== undefined && error !== ErrorCode.NONE)
      refusedAhead.note(connection, partitionName, batch, error, services.clock.monotonic());
  };
  const refused = (error: ErrorCode, message: string | null): void => {
    noteRefused(error);
    refuse(answer, settle, error, message);
  };
  if (request.acks < -1 || request.acks > 1) {
    return refused(ErrorCode.INVALID_REQUIRED_ACKS, `Invalid acks=${request.acks}. Valid values are -1 (all), 0 and 1.`);
  }
  if (name === undefined) return refused(ErrorCode.UNKNOWN_TOPIC_ID, null);
  const ahead = batch && refusedAhead.reason(connection, partitionName, batch, services.clock.monotonic());
  if (ahead !== undefined)
    return refuse(answer, settle, ahead, 'An earlier batch was rejected. Resend all batches in order.');
  const led = ledPartition(services, name, data.index);
  if (led.partition === undefined) {
    if (context.apiVersion >= LEADER_VERSION) nameLeader(services, context, led, answer, response);
    return refused(led.error, null);
  }
  if (led.topic?.internal) {
    return refused(
      ErrorCode.INVALID_TOPIC_EXCEPTION,
      `Cannot produce to the internal topic ${name}.`,
    );
  }
  if (services.logs.readOnly === true)
    return refused(ErrorCode.POLICY_VIOLATION, 'The broker runs with --read-only and accepts no records.');
  const { partition, image } = led;
  // Only the replica count matters. Replicas share storage, so durability does not depend on which brokers
  // are up.
  if (request.acks === ALL_REPLICAS && image.replicas.length < partition.config.minInsyncReplicas) {
    return refused(
      ErrorCode.NOT_ENOUGH_REPLICAS,
      `The partition has ${image.replicas.length} replicas, but min.insync.replicas is ` + `${partition.config.minInsyncReplicas}.`,
    );
  }
  const gate = transactionGate(services, context.apiVersion, request.transactionalId, records, {
    topic: name,
    index: data.index,
    image,
  });
  const done = (outcome: AppendOutcome): void => {
    noteRefused(outcome.error);
    answer.errorCode = outcome.error;
    answer.errorMessage = outcome.message;
    answer.baseOffset = outcome.baseOffset;
    answer.logAppendTimeMs = outcome.logAppendTimeMs;
    if (outcome.recordProblems.length > 0) answer.recordErrors = outcome.recordProblems.map(recordError);
    answer.logStartOffset = outcome.error === ErrorCode.NONE ? partition.logStartOffset : -1;
    settle();
  };
  partition.append({ records, memory, leaderEpoch: image.leaderEpoch, owner: connection, done }, gate);
}

function refuse(
  answer: PartitionProduceResponse,
  settle: () => void,
  error: ErrorCode,
  message: string | null,
): void {
  answer.errorCode = error;
  answer.errorMessage = message;
  answer.baseOffset = -1;
  settle();
}

function recordError({ index, message }: RecordProblem): BatchIndexAndErrorMessage {
  return newBatchIndexAndErrorMessage({ batchIndex: index, batchIndexErrorMessage: message });
}

/** Adds the current leader to the response, which saves the client a Metadata request (KIP-951). */
function nameLeader(
  services: Services,
  { connection }: RequestContext,
  led: LedPartition,
  answer: PartitionProduceResponse,
  response: ProduceResponse,
): void {
  if (led.image === undefined || led.error !== ErrorCode.NOT_LEADER_OR_FOLLOWER) return;
  answer.currentLeader.leaderId = led.image.leader;
  answer.currentLeader.leaderEpoch = led.image.leaderEpoch;
  const leader = reachedBroker(services.metadata.image.brokers, led.image.leader, connection.listener);
  if (leader === undefined) return;
  if (response.nodeEndpoints.some((endpoint) => endpoint.nodeId === leader.id)) return;
  const { id: nodeId, host, port, rack } = leader;
  response.nodeEndpoints.push(newNodeEndpoint({ nodeId, host, port, rack }));
}
