// The public types of the KafkaJS consumer.

import type { PartitionAssigner } from './assigners.ts';
import type { Batch } from './batch.ts';
import type {
  ConsumerCommitOffsetsEvent,
  ConsumerCrashEvent,
  ConsumerEndBatchProcessEvent,
  ConsumerEvents,
  ConsumerFetchEvent,
  ConsumerFetchStartEvent,
  ConsumerGroupJoinEvent,
  ConsumerHeartbeatEvent,
  ConsumerRebalancingEvent,
  ConsumerReceivedUnsubcribedTopicsEvent,
  ConsumerStartBatchProcessEvent,
} from './consumer-events.ts';
import type { GroupDescription } from './group-description.ts';
import type { InstrumentationEvent, RemoveInstrumentationEventListener, ValueOf } from './instrumentation.ts';
import type { Logger } from './logger.ts';
import type { KafkaMessage } from './message.ts';
import type { RequestEvent, RequestQueueSizeEvent, RequestTimeoutEvent } from './network-events.ts';
import type {
  Offsets,
  OffsetsByTopicPartition,
  TopicPartitionOffset,
  TopicPartitionOffsetAndMetadata,
  TopicPartitions,
} from './offsets.ts';
import type { ConnectEvent, DisconnectEvent } from './producer-api.ts';
import type { RetryOptions } from './retry.ts';

/** Times are in ms and sizes in bytes. */
export interface ConsumerConfig {
  groupId: string;
  /** In order of preference. Default: `[PartitionAssigners.roundRobin]`. */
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
  /** Ignored. */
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
   * Not required, because heartbeats are sent in the background. @throws KafkaJSProtocolError
   * REBALANCE_IN_PROGRESS if the partition is being revoked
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
