// The public types of the KafkaJS producer.

import type { CompressionTypes } from '../constants.ts';
import type {
  InstrumentationEvent,
  RemoveInstrumentationEventListener,
  RequestEvent,
  RequestQueueSizeEvent,
  RequestTimeoutEvent,
  ValueOf,
} from '../instrumentation.ts';
import type { Logger } from '../logger.ts';
import type { Message } from '../message.ts';
import type { Offsets } from '../offsets.ts';
import type { RetryOptions } from '../retry.ts';
import type { ICustomPartitioner } from './partitioners.ts';

export interface ProducerConfig {
  /** Creates the partitioner. Default: `Partitioners.DefaultPartitioner`. */
  createPartitioner?: ICustomPartitioner;
  retry?: RetryOptions;
  /** How long cached metadata is used before it is refreshed, in ms. Default: 300,000. */
  metadataMaxAge?: number;
  /** Whether the broker is allowed to create a topic that does not exist yet. Default: true. */
  allowAutoTopicCreation?: boolean;
  /**
   * Whether idempotence is required. If true, a send is rejected unless its `acks` is -1. If unset, sends
   * with `acks: -1` are still idempotent. If false, no send is idempotent.
   */
  idempotent?: boolean;
  transactionalId?: string;
  /** How long a transaction may stay open before the coordinator aborts it, in ms. Default: 60,000. */
  transactionTimeout?: number;
  maxInFlightRequests?: number;
}

export interface ProducerRecord {
  topic: string;
  messages: Message[];
  /**
   * The required acknowledgements: -1 for all in-sync replicas (the default), 1 for the leader only, 0 for
   * none.
   */
  acks?: number;
  /** Ignored. `requestTimeout` applies instead. */
  timeout?: number;
  compression?: CompressionTypes;
}

export interface TopicMessages {
  topic: string;
  messages: Message[];
}

export interface ProducerBatch {
  acks?: number;
  timeout?: number;
  compression?: CompressionTypes;
  topicMessages?: TopicMessages[];
}

/** Where the messages for one partition were stored. */
export type RecordMetadata = {
  topicName: string;
  partition: number;
  errorCode: number;
  offset?: string;
  timestamp?: string;
  /** The offset of the first message. */
  baseOffset?: string;
  logAppendTime?: string;
  logStartOffset?: string;
};

export type ProducerEvents = {
  CONNECT: 'producer.connect';
  DISCONNECT: 'producer.disconnect';
  REQUEST: 'producer.network.request';
  REQUEST_TIMEOUT: 'producer.network.request_timeout';
  REQUEST_QUEUE_SIZE: 'producer.network.request_queue_size';
};

export type ConnectEvent = InstrumentationEvent<null>;
export type DisconnectEvent = InstrumentationEvent<null>;

export type Sender = {
  send(record: ProducerRecord): Promise<RecordMetadata[]>;
  sendBatch(batch: ProducerBatch): Promise<RecordMetadata[]>;
};

type On<Name extends string, Event> = (
  eventName: Name,
  listener: (event: Event) => void,
) => RemoveInstrumentationEventListener<Name>;

export type Producer = Sender & {
  connect(): Promise<void>;
  disconnect(): Promise<void>;
  isIdempotent(): boolean;
  readonly events: ProducerEvents;
  on: On<ProducerEvents['CONNECT'], ConnectEvent> &
    On<ProducerEvents['DISCONNECT'], DisconnectEvent> &
    On<ProducerEvents['REQUEST'], RequestEvent> &
    On<ProducerEvents['REQUEST_QUEUE_SIZE'], RequestQueueSizeEvent> &
    On<ProducerEvents['REQUEST_TIMEOUT'], RequestTimeoutEvent> &
    // oxlint-disable-next-line typescript/no-explicit-any -- kafkajs's own type of a listener for any event.
    On<ValueOf<ProducerEvents>, InstrumentationEvent<any>>;
  transaction(): Promise<Transaction>;
  logger(): Logger;
};

export type Transaction = Sender & {
  sendOffsets(offsets: Offsets & { consumerGroupId: string }): Promise<void>;
  commit(): Promise<void>;
  abort(): Promise<void>;
  isActive(): boolean;
};
