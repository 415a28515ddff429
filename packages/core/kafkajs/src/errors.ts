// The KafkaJS error classes, with the same names and fields, so that `instanceof`, `error.name` and
// `error.type` keep working.
//
//   KafkaJSError                           retriable by default
//     KafkaJSNonRetriableError             a retry cannot help
//       KafkaJSNumberOfRetriesExceeded     retries are exhausted; `cause` is the last error
//     KafkaJSProtocolError                 a broker error; `type` is its name, `code` its number
//     KafkaJSConnectionError, KafkaJSRequestTimeoutError, …

/** Error constructors accept a message, or another error whose message is copied. */
export type ErrorOrText = Error | string;

export interface KafkaJSErrorMetadata {
  readonly retriable?: boolean;
  readonly topic?: string;
  readonly partitionId?: number;
  readonly cause?: unknown;
}

const toMessage = (error: ErrorOrText): string => (typeof error === 'string' ? error : error.message);

export class KafkaJSError extends Error {
  override name = 'KafkaJSError';
  readonly retriable: boolean;
  readonly helpUrl?: string;
  // Declared as a field so that, as in KafkaJS, the property exists even without a cause.
  override readonly cause?: Error;

  constructor(error: ErrorOrText, { retriable = true, cause }: KafkaJSErrorMetadata = {}) {
    super(toMessage(error));
    this.retriable = retriable;
    if (cause !== undefined) this.cause = cause as Error;
  }
}

export class KafkaJSNonRetriableError extends KafkaJSError {
  override name = 'KafkaJSNonRetriableError';

  constructor(error: ErrorOrText, { cause }: KafkaJSErrorMetadata = {}) {
    super(error, { retriable: false, cause });
  }
}

/** An error returned by a broker. The constructor takes `{ type, code, retriable, message }`. */
export class KafkaJSProtocolError extends KafkaJSError {
  override name = 'KafkaJSProtocolError';
  readonly type: string;
  readonly code: number;

  constructor(error: ErrorOrText, metadata: KafkaJSErrorMetadata = {}) {
    const source = error as { readonly type?: string; readonly code?: number; readonly retriable?: boolean };
    super(error, { ...metadata, retriable: metadata.retriable ?? source.retriable ?? true });
    this.type = source.type ?? 'UNKNOWN';
    this.code = source.code ?? -1;
  }
}

export interface KafkaJSOffsetOutOfRangeMetadata {
  readonly topic: string;
  readonly partition: number;
  readonly cause?: unknown;
}

export class KafkaJSOffsetOutOfRange extends KafkaJSProtocolError {
  override name = 'KafkaJSOffsetOutOfRange';
  readonly topic: string;
  readonly partition: number;

  constructor(error: ErrorOrText, { topic, partition, cause }: KafkaJSOffsetOutOfRangeMetadata) {
    super(error, { cause });
    this.topic = topic;
    this.partition = partition;
  }
}

export class KafkaJSAlterPartitionReassignmentsError extends KafkaJSProtocolError {
  override name = 'KafkaJSAlterPartitionReassignmentsError';
  readonly topic?: string;
  readonly partition?: number;

  constructor(error: ErrorOrText, topic?: string, partition?: number) {
    super(error);
    if (topic !== undefined) this.topic = topic;
    if (partition !== undefined) this.partition = partition;
  }
}

export interface KafkaJSNumberOfRetriesExceededMetadata {
  readonly retryCount: number;
  /** A backoff from the retry policy, in ms. It is not the total time spent on retries. */
  readonly retryTime: number;
}

export class KafkaJSNumberOfRetriesExceeded extends KafkaJSNonRetriableError {
  override name = 'KafkaJSNumberOfRetriesExceeded';
  readonly retryCount: number;
  readonly retryTime: number;

  constructor(error: ErrorOrText, metadata: KafkaJSNumberOfRetriesExceededMetadata) {
    super(error, { cause: error });
    this.retryCount = metadata.retryCount;
    this.retryTime = metadata.retryTime;
  }
}

export interface KafkaJSConnectionErrorMetadata {
  readonly broker?: string;
  readonly code?: string;
  readonly cause?: unknown;
}

export class KafkaJSConnectionError extends KafkaJSError {
  override name = 'KafkaJSConnectionError';
  readonly broker: string;
  readonly code: string | undefined;

  constructor(error: ErrorOrText, { broker, code, cause }: KafkaJSConnectionErrorMetadata = {}) {
    super(error, { cause });
    this.broker = broker ?? '';
    this.code = code;
  }
}

export interface KafkaJSRequestTimeoutErrorMetadata {
  readonly broker?: string;
  readonly clientId?: string;
  readonly correlationId?: number;
  readonly createdAt?: number;
  readonly sentAt?: number;
  readonly pendingDuration?: number;
  readonly cause?: unknown;
}

export class KafkaJSRequestTimeoutError extends KafkaJSError {
  override name = 'KafkaJSRequestTimeoutError';
  readonly broker: string;
  readonly correlationId: number;
  readonly createdAt: number;
  readonly sentAt: number;
  readonly pendingDuration: number;

  constructor(error: ErrorOrText, metadata: KafkaJSRequestTimeoutErrorMetadata = {}) {
    super(error, { cause: metadata.cause });
    this.broker = metadata.broker ?? '';
    this.correlationId = metadata.correlationId ?? -1;
    this.createdAt = metadata.createdAt ?? -1;
    this.sentAt = metadata.sentAt ?? -1;
    this.pendingDuration = metadata.pendingDuration ?? -1;
  }
}

export class KafkaJSMetadataNotLoaded extends KafkaJSError {
  override name = 'KafkaJSMetadataNotLoaded';
}

export class KafkaJSTopicMetadataNotLoaded extends KafkaJSMetadataNotLoaded {
  override name = 'KafkaJSTopicMetadataNotLoaded';
  readonly topic: string;

  constructor(error: ErrorOrText, { topic = '' }: { readonly topic?: string } = {}) {
    super(error);
    this.topic = topic;
  }
}

export class KafkaJSStaleTopicMetadataAssignment extends KafkaJSError {
  override name = 'KafkaJSStaleTopicMetadataAssignment';
}

export class KafkaJSServerDoesNotSupportApiKey extends KafkaJSNonRetriableError {
  override name = 'KafkaJSServerDoesNotSupportApiKey';
  readonly apiKey: number;
  readonly apiName: string;

  constructor(
    error: ErrorOrText,
    metadata: { readonly apiKey?: number; readonly apiName?: string; readonly cause?: unknown } = {},
  ) {
    super(error, { cause: metadata.cause });
    this.apiKey = metadata.apiKey ?? -1;
    this.apiName = metadata.apiName ?? '';
  }
}

export class KafkaJSBrokerNotFound extends KafkaJSError {
  override name = 'KafkaJSBrokerNotFound';
}

export class KafkaJSPartialMessageError extends KafkaJSNonRetriableError {
  override name = 'KafkaJSPartialMessageError';
}

export class KafkaJSSASLAuthenticationError extends KafkaJSNonRetriableError {
  override name = 'KafkaJSSASLAuthenticationError';
}

export class KafkaJSGroupCoordinatorNotFound extends KafkaJSNonRetriableError {
  override name = 'KafkaJSGroupCoordinatorNotFound';
}

export class KafkaJSNotImplemented extends KafkaJSNonRetriableError {
  override name = 'KafkaJSNotImplemented';
}

export class KafkaJSTimeout extends KafkaJSNonRetriableError {
  override name = 'KafkaJSTimeout';
}

export class KafkaJSLockTimeout extends KafkaJSTimeout {
  override name = 'KafkaJSLockTimeout';
}

export class KafkaJSUnsupportedMagicByteInMessageSet extends KafkaJSNonRetriableError {
  override name = 'KafkaJSUnsupportedMagicByteInMessageSet';
}

export interface KafkaJSDeleteGroupsErrorGroups {
  readonly groupId: string;
  readonly errorCode: number;
  readonly error: KafkaJSError;
}

export class KafkaJSDeleteGroupsError extends KafkaJSError {
  override name = 'KafkaJSDeleteGroupsError';
  readonly groups: readonly KafkaJSDeleteGroupsErrorGroups[];

  constructor(error: ErrorOrText, groups: readonly KafkaJSDeleteGroupsErrorGroups[] = []) {
    super(error);
    this.groups = groups;
  }
}

export interface KafkaJSDeleteTopicRecordsErrorPartition {
  readonly partition: number;
  readonly offset: string;
  readonly error: KafkaJSError;
}

export interface KafkaJSDeleteTopicRecordsErrorTopic {
  readonly topic: string;
  readonly partitions: readonly KafkaJSDeleteTopicRecordsErrorPartition[];
}

export class KafkaJSDeleteTopicRecordsError extends KafkaJSError {
  override name = 'KafkaJSDeleteTopicRecordsError';
  readonly partitions: readonly KafkaJSDeleteTopicRecordsErrorPartition[];

  constructor({ topic, partitions }: KafkaJSDeleteTopicRecordsErrorTopic) {
    super(`Error while deleting records of ${topic}`, {
      retriable: partitions.some(({ error }) => error.retriable),
    });
    this.partitions = partitions;
  }
}

/** Several operations failed. `errors` has the individual errors. */
export class KafkaJSAggregateError extends Error {
  override name = 'KafkaJSAggregateError';
  readonly errors: readonly (Error | string)[];

  constructor(message: ErrorOrText, errors: readonly (Error | string)[]) {
    super(toMessage(message));
    this.errors = errors;
  }
}

/** The error for one topic. `createTopics` throws a KafkaJSAggregateError of these. */
export class KafkaJSCreateTopicError extends KafkaJSProtocolError {
  override name = 'KafkaJSCreateTopicError';
  readonly topic: string;

  constructor(error: ErrorOrText, topic: string) {
    super(error);
    this.topic = topic;
  }
}
