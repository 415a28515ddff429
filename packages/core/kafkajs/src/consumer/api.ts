// The public types of the KafkaJS consumer, including the names and payloads of its events.

import type { GroupDescription } from '../group-description.ts';
import type {
  InstrumentationEvent,
  RemoveInstrumentationEventListener,
  RequestEvent,
  RequestQueueSizeEvent,
  RequestTimeoutEvent,
  ValueOf,
} from '../instrumentation.ts';
import type { Logger } from '../logger.ts';
import type { KafkaMessage } from '../message.ts';
import type {
  Offsets,
  OffsetsByTopicPartition,
  TopicOffsets,
  TopicPartitionOffset,
  TopicPartitionOffsetAndMetadata,
  TopicPartitions,
} from '../offsets.ts';
import type { ConnectEvent, DisconnectEvent } from '../producer/api.ts';
import type { RetryOptions } from '../retry.ts';
import type { PartitionAssigner } from './assigners.ts';
import type { Batch } from './batch.ts';

export type ConsumerEvents = {
  HEARTBEAT: 'consumer.heartbeat';
  COMMIT_OFFSETS: 'consumer.commit_offsets';
  GROUP_JOIN: 'consumer.group_join';
  FETCH_START: 'consumer.fetch_start';
  FETCH: 'consumer.fetch';
  START_BATCH_PROCESS: 'consumer.start_batch_process';
  END_BATCH_PROCESS: 'consumer.end_batch_process';
  CONNECT: 'consumer.connect';
  DISCONNECT: 'consumer.disconnect';
  STOP: 'consumer.stop';
  CRASH: 'consumer.crash';
  REBALANCING: 'consumer.rebalancing';
  RECEIVED_UNSUBSCRIBED_TOPICS: 'consumer.received_unsubscribed_topics';
  REQUEST: 'consumer.network.request';
  REQUEST_TIMEOUT: 'consumer.network.request_timeout';
  REQUEST_QUEUE_SIZE: 'consumer.network.request_queue_size';
};

export const CONSUMER_EVENTS: ConsumerEvents = {
  HEARTBEAT: 'consumer.heartbeat',
  COMMIT_OFFSETS: 'consumer.commit_offsets',
  GROUP_JOIN: 'consumer.group_join',
  FETCH_START: 'consumer.fetch_start',
  FETCH: 'consumer.fetch',
  START_BATCH_PROCESS: 'consumer.start_batch_process',
  END_BATCH_PROCESS: 'consumer.end_batch_process',
  CONNECT: 'consumer.connect',
  DISCONNECT: 'consumer.disconnect',
  STOP: 'consumer.stop',
  CRASH: 'consumer.crash',
  REBALANCING: 'consumer.rebalancing',
  RECEIVED_UNSUBSCRIBED_TOPICS: 'consumer.received_unsubscribed_topics',
  REQUEST: 'consumer.network.request',
  REQUEST_TIMEOUT: 'consumer.network.request_timeout',
  REQUEST_QUEUE_SIZE: 'consumer.network.request_queue_size',
};

export interface IMemberAssignment {
  [key: string]: number[];
}

export type ConsumerHeartbeatEvent = InstrumentationEvent<{
  groupId: string;
  memberId: string;
  groupGenerationId: number;
}>;
export type ConsumerCommitOffsetsEvent = InstrumentationEvent<{
  groupId: string;
  memberId: string;
  groupGenerationId: number;
  topics: TopicOffsets[];
}>;
export type ConsumerGroupJoinEvent = InstrumentationEvent<{
  duration: number;
  groupId: string;
  isLeader: boolean;
  leaderId: string;
  groupProtocol: string;
  memberId: string;
  memberAssignment: IMemberAssignment;
}>;
export type ConsumerFetchStartEvent = InstrumentationEvent<{ nodeId: number }>;
export type ConsumerFetchEvent = InstrumentationEvent<{
  numberOfBatches: number;
  duration: number;
  nodeId: number;
}>;
interface IBatchProcessEvent {
  topic: string;
  partition: number;
  highWatermark: string;
  offsetLag: string;
  offsetLagLow: string;
  batchSize: number;
  firstOffset: string;
  lastOffset: string;
}
export type ConsumerStartBatchProcessEvent = InstrumentationEvent<IBatchProcessEvent>;
export type ConsumerEndBatchProcessEvent = InstrumentationEvent<IBatchProcessEvent & { duration: number }>;
export type ConsumerCrashEvent = InstrumentationEvent<{
  error: Error;
  groupId: string;
  restart: boolean;
}>;
export type ConsumerRebalancingEvent = InstrumentationEvent<{ groupId: string; memberId: string }>;
export type ConsumerReceivedUnsubcribedTopicsEvent = InstrumentationEvent<{
  groupId: string;
  generationId: number;
  memberId: string;
  assignedTopics: string[];
  topicsSubscribed: string[];
  topicsNotSubscribed: string[];
}>;

/** The consumer's options. Times are in ms and sizes in bytes. */
export interface ConsumerConfig {
  groupId: string;
  /** The partition assigners, in order of preference. Default: `[PartitionAssigners.roundRobin]`. */
  partitionAssigners?: PartitionAssigner[];
  /** Default: 300,000 ms. */
  metadataMaxAge?: number;
  /** Default: 30,000 ms. */
  sessionTimeout?: number;
  /** Default: 60,000 ms. */
  rebalanceTimeout?: number;
  /** Default: 3,000 ms. */
  heartbeatInterval?: number;
  /** Default: 1 MiB. */
  maxBytesPerPartition?: number;
  /** Default: 1 byte. */
  minBytes?: number;
  /** Default: 10 MiB. */
  maxBytes?: number;
  /** Default: 500 ms (KafkaJS: 5,000 ms). */
  maxWaitTimeInMs?: number;
  retry?: RetryOptions & { restartOnFailure?: (err: Error) => Promise<boolean> };
  /** Default: true. */
  allowAutoTopicCreation?: boolean;
  /** Accepted for compatibility with KafkaJS, but has no effect. */
  maxInFlightRequests?: number;
  /** Default: false. */
  readUncommitted?: boolean;
  rackId?: string;
}

export interface EachMessagePayload {
  topic: string;
  partition: number;
  message: KafkaMessage;
  /**
   * Calling this is optional, because heartbeats are sent in the background.
   *
   * @throws KafkaJSProtocolError with type REBALANCE_IN_PROGRESS if the partition is being revoked
   */
  heartbeat: () => Promise<void>;
  /** Pauses this partition and returns a function that resumes it. */
  pause: () => () => void;
}

export interface EachBatchPayload {
  batch: Batch;
  resolveOffset: (offset: string) => void;
  heartbeat: () => Promise<void>;
  pause: () => () => void;
  commitOffsetsIfNecessary: (offsets?: Offsets) => Promise<void>;
  uncommittedOffsets: () => OffsetsByTopicPartition;
  isRunning: () => boolean;
  isStale: () => boolean;
}

export type ConsumerEachMessagePayload = EachMessagePayload;
export type ConsumerEachBatchPayload = EachBatchPayload;
export type EachBatchHandler = (payload: EachBatchPayload) => Promise<void>;
export type EachMessageHandler = (payload: EachMessagePayload) => Promise<void>;

export type ConsumerRunConfig = {
  /** Default: true. */
  autoCommit?: boolean;
  autoCommitInterval?: number | null;
  autoCommitThreshold?: number | null;
  /** Default: true. */
  eachBatchAutoResolve?: boolean;
  /** Default: 1. */
  partitionsConsumedConcurrently?: number;
  eachBatch?: EachBatchHandler;
  eachMessage?: EachMessageHandler;
};

/** @deprecated Use ConsumerSubscribeTopics. */
export type ConsumerSubscribeTopic = { topic: string | RegExp; fromBeginning?: boolean };
export type ConsumerSubscribeTopics = { topics: (string | RegExp)[]; fromBeginning?: boolean };

type On<Name extends string, Event> = (
  eventName: Name,
  listener: (event: Event) => void,
) => RemoveInstrumentationEventListener<Name>;

export type Consumer = {
  connect(): Promise<void>;
  disconnect(): Promise<void>;
  subscribe(subscription: ConsumerSubscribeTopics | ConsumerSubscribeTopic): Promise<void>;
  stop(): Promise<void>;
  run(config?: ConsumerRunConfig): Promise<void>;
  commitOffsets(topicPartitions: Array<TopicPartitionOffsetAndMetadata>): Promise<void>;
  seek(topicPartitionOffset: TopicPartitionOffset): void;
  describeGroup(): Promise<GroupDescription>;
  pause(topics: Array<{ topic: string; partitions?: number[] }>): void;
  paused(): TopicPartitions[];
  resume(topics: Array<{ topic: string; partitions?: number[] }>): void;
  on: On<ConsumerEvents['HEARTBEAT'], ConsumerHeartbeatEvent> &
    On<ConsumerEvents['COMMIT_OFFSETS'], ConsumerCommitOffsetsEvent> &
    On<ConsumerEvents['GROUP_JOIN'], ConsumerGroupJoinEvent> &
    On<ConsumerEvents['FETCH_START'], ConsumerFetchStartEvent> &
    On<ConsumerEvents['FETCH'], ConsumerFetchEvent> &
    On<ConsumerEvents['START_BATCH_PROCESS'], ConsumerStartBatchProcessEvent> &
    On<ConsumerEvents['END_BATCH_PROCESS'], ConsumerEndBatchProcessEvent> &
    On<ConsumerEvents['CONNECT'], ConnectEvent> &
    On<ConsumerEvents['DISCONNECT'], DisconnectEvent> &
    On<ConsumerEvents['STOP'], InstrumentationEvent<null>> &
    On<ConsumerEvents['CRASH'], ConsumerCrashEvent> &
    On<ConsumerEvents['REBALANCING'], ConsumerRebalancingEvent> &
    On<ConsumerEvents['RECEIVED_UNSUBSCRIBED_TOPICS'], ConsumerReceivedUnsubcribedTopicsEvent> &
    On<ConsumerEvents['REQUEST'], RequestEvent> &
    On<ConsumerEvents['REQUEST_TIMEOUT'], RequestTimeoutEvent> &
    On<ConsumerEvents['REQUEST_QUEUE_SIZE'], RequestQueueSizeEvent> &
    // oxlint-disable-next-line typescript/no-explicit-any -- kafkajs's own type of a listener for any event.
    On<ValueOf<ConsumerEvents>, InstrumentationEvent<any>>;
  logger(): Logger;
  readonly events: ConsumerEvents;
};
