// Handles Fetch responses: adds records to the partition buffers and reacts to partition errors.
//
// Invariants:
// - Buffered bytes are charged to the consumer's byte budget before the next fetch is sent.
// - A partition's part of a response (a chunk) is copied if it is a small fraction of the response. Otherwise
//   one slowly read partition would keep the whole response in memory.
// - Records from a new connection are accepted only after the position has been validated.

import { backoff, fixedJitter, type JitterSource } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import type { FetchResponse, PartitionData } from '@moldau/protocol/messages/fetch';
import { batchSizeInBytes, concatRecords, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';
import type { BrokerResponse, Cluster } from '../../cluster/cluster.ts';
import { fetchChannel } from '../../diagnostics/channels.ts';
import { brokerError, clientError, type KafkaError } from '../../errors/kafka-error.ts';
import type { AssignedPartition } from '../assigned-partition.ts';
import { addMarks } from '../position/log-position.ts';
import { countRecords, scanCompleteBatches } from './batch-scan.ts';
import { type ByteBudget, ResponseBuffer } from './byte-budget.ts';
import { MAX_RETENTION_RATIO } from './fetch-plan.ts';
import type { BrokerSession } from './fetch-planner.ts';
import { MIN_RESPONSE_BYTES } from './fetch-sizer.ts';
import { AbortedTransactions } from './partition-buffer.ts';

export interface FetchEvents {
  /** Called when the partition has records or an error to read. */
  onReceived(partition: AssignedPartition): void;
  /** Called when the fetch offset is out of range. */
  onOutOfRange(partition: AssignedPartition): void;
  /** Called when the partition has entered the `validating` phase. */
  onValidationNeeded(): void;
  /** Called on a fatal error. */
  onFatalError(error: KafkaError): void;
}

export interface FetchResponseOptions {
  readonly group: string | undefined;
  readonly isolation: 'read_committed' | 'read_uncommitted';
}

/**
 * How long a preferred replica is used before returning to the leader. It equals the default
 * `metadataMaxAge`.
 */
const PREFERRED_REPLICA_TTL_MS = 300_000;
/** How long fetches may return nothing for a partition that has more records before it counts as stalled. */
const EMPTY_FETCHES_STALL_MS = 30_000;

export class FetchResponseHandler {
  readonly #cluster: Cluster;
  /**
   * The backoff jitter. All partitions share it, so that partitions that failed together are retried in one
   * request.
   */
  readonly #jitter: JitterSource;
  readonly #options: FetchResponseOptions;
  readonly #budget: ByteBudget;
  readonly #events: FetchEvents;

  constructor(cluster: Cluster, options: FetchResponseOptions, budget: ByteBudget, events: FetchEvents) {
    this.#cluster = cluster;
    this.#jitter = fixedJitter(cluster.random);
    this.#options = options;
    this.#budget = budget;
    this.#events = events;
  }

  /**
   * Buffers the records of a response and handles its partition errors.
   * @param dueAt the monotonic time at which the long poll was due to end. A response that arrives later
   *   may have been delayed in the network, so it confirms the end offsets only for that time.
   */
  handle(
    broker: number,
    brokerSession: BrokerSession,
    { message, connection }: BrokerResponse<FetchResponse>,
    dueAt: number,
  ): void {
    const { session } = brokerSession;
    let responseBytes = 0;
    for (const { partitions } of message.responses) {
      for (const { records } of partitions)
        if (records instanceof Uint8Array) responseBytes += records.length;
    }
    const responseBuffer = new ResponseBuffer(this.#budget, responseBytes);
    responseBuffer.retain();
    let oversizedBytes = 0;
    // An error or a redirection says nothing about the end of a partition, even if the retry is immediate.
    const unconfirmed = new Set<AssignedPartition>();
    for (const [{ assigned: partition, positionVersion, maxBytes }, data] of session.match(message)) {
      partition.markChanged();
      if (classifyPartitionData(data) !== 'records') unconfirmed.add(partition);
      // This also skips a partition that was revoked after the request was sent.
      if (positionVersion !== partition.positionVersion) continue;
      // Skip a partition whose position is being validated after a leader change. Its records are fetched
      // again from the new leader.
      if (partition.state.phase !== 'ready') continue;
      if (this.#requireValidation(partition, data, connection)) continue;
      const bytes = data.records instanceof Uint8Array ? data.records.length : 0;
      if (bytes > maxBytes) oversizedBytes = bytes;
      this.#handlePartition(broker, partition, data, message, responseBuffer, responseBytes);
    }
    responseBuffer.release();
    const now = this.#cluster.clock.monotonic();
    brokerSession.endConfirmedAt = Math.min(now, dueAt);
    for (const { assigned: partition, positionVersion, offset } of session.active.values()) {
      if (positionVersion !== partition.positionVersion) continue;
      this.#checkProgress(broker, partition, offset);
      // Only a response's first batch may exceed its partition's limit. Kafka truncates the others, which
      // reveals their size, but Moldau omits them. Without an estimate, each would need a fetch of its own.
      if (partition.emptyFetchesSince !== undefined && responseBytes < MIN_RESPONSE_BYTES / 2)
        partition.oversizedBatchBytes = Math.max(partition.oversizedBatchBytes, oversizedBytes);
      if (partition.state.phase === 'ready' && partition.retryAt <= now && !unconfirmed.has(partition))
        partition.endConfirmedAt = brokerSession.endConfirmedAt;
    }
  }

  /** Starts a validation and returns true if the data can come from another log than the earlier records. */
  #requireValidation(partition: AssignedPartition, data: PartitionData, connection: symbol): boolean {
    if (connection === partition.connection) return false;
    const outcome = classifyPartitionData(data);
    if (outcome !== 'records' && outcome !== 'out-of-range') return false;
    partition.connection = connection;
    if (partition.marks.length === 0) return false;
    partition.state = { phase: 'validating' };
    this.#events.onValidationNeeded();
    return true;
  }

  /**
   * Detects a broker that returns neither records nor an error for a partition that has more records, for
   * example because it cannot read them from its storage.
   */
  #checkProgress(broker: number, assigned: AssignedPartition, requestedOffset: number): void {
    const end = assigned.endOffset(this.#options.isolation);
    if (assigned.fetchOffset !== requestedOffset || requestedOffset >= end) {
      assigned.emptyFetchesSince = undefined;
      return;
    }
    const now = this.#cluster.clock.monotonic();
    assigned.emptyFetchesSince ??= now;
    if (now - assigned.emptyFetchesSince < EMPTY_FETCHES_STALL_MS) return;
    const { topic, partition } = assigned;
    const message = `the broker has returned no records for more than ${EMPTY_FETCHES_STALL_MS} ms, although the log ends at offset ${end}`;
    const details = { topic, partition, offset: requestedOffset, broker: String(broker), retriable: true };
    assigned.lastError ??= clientError('TIMED_OUT', message, details);
  }

  /** Records `error` as the last error of these partitions, and refreshes metadata. */
  recordFailure(partitions: Iterable<AssignedPartition>, error: KafkaError): void {
    for (const partition of partitions) {
      partition.markChanged();
      partition.failures++;
      partition.lastError = error;
    }
    void this.#cluster.refreshMetadata().catch(() => {});
  }

  // oxlint-disable-next-line eslint/max-params -- one step of `handle`
  #handlePartition(
    broker: number,
    partition: AssignedPartition,
    data: PartitionData,
    message: FetchResponse,
    responseBuffer: ResponseBuffer,
    responseBytes: number,
  ): void {
    const fromFollower = partition.preferredReplica === broker && partition.preferredUntil > 0;
    switch (classifyPartitionData(data)) {
      case 'records':
        this.#bufferRecords(partition, data, responseBuffer, responseBytes);
        return;
      case 'other-replica':
        partition.preferredReplica = data.preferredReadReplica;
        partition.preferredUntil = this.#cluster.clock.monotonic() + PREFERRED_REPLICA_TTL_MS;
        return;
      case 'out-of-range':
        // A follower might be lagging, so retry on the leader.
        if (fromFollower) partition.preferredUntil = 0;
        // A reset would drop buffered and unprocessed records. Delay the reset until they are consumed.
        else if (partition.hasUnprocessed || partition.position < partition.fetchOffset)
          this.#backOff(partition, toFetchError(partition, data.errorCode, broker));
        else this.#events.onOutOfRange(partition);
        return;
      case 'leader-moved':
        partition.preferredUntil = 0;
        this.#handleLeaderChange(partition, data, message);
        return;
      case 'unauthorized':
        this.#events.onFatalError(toFetchError(partition, data.errorCode, broker));
        return;
      case 'corrupt':
        partition.buffer.fail(toFetchError(partition, data.errorCode, broker));
        this.#backOff(partition, toFetchError(partition, data.errorCode, broker));
        this.#events.onReceived(partition);
        return;
      case 'topic-moved':
        this.#refreshMetadata();
        this.#backOff(partition, toFetchError(partition, data.errorCode, broker));
        return;
      case 'retry':
        this.#backOff(partition, toFetchError(partition, data.errorCode, broker));
    }
  }

  #bufferRecords(
    partition: AssignedPartition,
    data: PartitionData,
    responseBuffer: ResponseBuffer,
    responseBytes: number,
  ): void {
    if (this.#options.isolation === 'read_uncommitted' || data.lastStableOffset >= data.highWatermark)
      partition.blockedByTransactionSince = undefined;
    else if (
      partition.blockedByTransactionSince === undefined ||
      data.lastStableOffset !== partition.lastStableOffset
    )
      partition.blockedByTransactionSince = this.#cluster.clock.monotonic();
    partition.highWatermark = data.highWatermark;
    partition.lastStableOffset = data.lastStableOffset;
    if (data.logStartOffset >= 0) partition.logStartOffset = data.logStartOffset;
    partition.clearError();
    const all = concatRecords(data.records);
    if (all.length === 0) return;
    const { end, nextOffset, leaderEpoch } = scanCompleteBatches(all);
    if (end === 0) {
      // The broker truncated the first batch to the size limit. Request the full batch next time.
      const previousSize = partition.oversizedBatchBytes;
      if (all.length >= RECORD_BATCH_OVERHEAD) partition.oversizedBatchBytes = batchSizeInBytes(all, 0);
      else
        partition.oversizedBatchBytes = Math.max(
          partition.oversizedBatchBytes * 2,
          all.length * 2,
          1024 * 1024,
        );
      // If the full batch size was already requested and the batch is still truncated, back off to avoid a
      // busy loop.
      if (partition.oversizedBatchBytes === previousSize)
        this.#backOff(partition, toFetchError(partition, ErrorCode.CORRUPT_MESSAGE, undefined));
      return;
    }
    partition.oversizedBatchBytes = 0;
    if (nextOffset === undefined) {
      // The batch is corrupt. The error is reported when the application reads the batch. Back off, because
      // every fetch returns the same batch until the application seeks past it.
      this.#backOff(partition, toFetchError(partition, ErrorCode.CORRUPT_MESSAGE, undefined));
      if (partition.buffer.retainedBytes > 0) return;
    }
    let bytes = all.subarray(0, end);
    let chunkBuffer = responseBuffer;
    if (bytes.length * MAX_RETENTION_RATIO < responseBytes) {
      // `Buffer.slice()` would return a view, not a copy.
      bytes = new Uint8Array(bytes);
      chunkBuffer = new ResponseBuffer(this.#budget, bytes.length);
    }
    const aborted =
      this.#options.isolation === 'read_committed'
        ? new AbortedTransactions(data.abortedTransactions ?? [])
        : undefined;
    const next = Math.max(nextOffset ?? partition.fetchOffset, partition.fetchOffset);
    partition.buffer.add({
      bytes,
      nextOffset: next,
      responseBuffer: chunkBuffer,
      aborted,
      highWatermark: data.highWatermark,
    });
    partition.fetchOffset = next;
    partition.marks = addMarks(partition.marks, bytes);
    // Use the last batch's leader epoch. If the response spans a leader change, the first batch's epoch ends
    // before the new fetch offset. Validating the position with that older epoch would wrongly detect log
    // truncation.
    partition.offsetEpoch = Math.max(partition.offsetEpoch, leaderEpoch);
    if (fetchChannel.hasSubscribers) this.#publish(partition, bytes, data.highWatermark);
    this.#events.onReceived(partition);
  }

  #handleLeaderChange(partition: AssignedPartition, data: PartitionData, message: FetchResponse): void {
    const { leaderId, leaderEpoch } = data.currentLeader;
    if (leaderId < 0 || leaderEpoch < 0) {
      const error = toFetchError(partition, data.errorCode, undefined);
      this.#refreshMetadata();
      this.#backOff(partition, error);
      return;
    }
    const endpoint = message.nodeEndpoints.find(({ nodeId }) => nodeId === leaderId);
    this.#cluster.updateLeader(
      partition.topic,
      partition.partition,
      leaderId,
      leaderEpoch,
      endpoint === undefined
        ? undefined
        : { id: leaderId, host: endpoint.host, port: endpoint.port, rack: endpoint.rack },
    );
    // After the first failure, retry on the new leader immediately. Back off if the partition keeps failing.
    if (partition.failures > 0) this.#backOff(partition, toFetchError(partition, data.errorCode, undefined));
    else partition.failures++;
  }

  #refreshMetadata(): void {
    void this.#cluster.refreshMetadata().catch(() => {});
  }

  #backOff(partition: AssignedPartition, error: KafkaError): void {
    const backoffMs = backoff(this.#cluster.retryBackoff, partition.failures + 1, this.#jitter);
    partition.backOff(this.#cluster.clock.monotonic() + backoffMs, error);
  }

  #publish(partition: AssignedPartition, bytes: Uint8Array, highWatermark: number): void {
    fetchChannel.publish({
      clientId: this.#cluster.clientId,
      group: this.#options.group,
      topic: partition.topic,
      partition: partition.partition,
      records: countRecords(bytes),
      bytes: bytes.length,
      highWatermark,
    });
  }
}

/** The kinds of result that a Fetch response can have for one partition. */
type FetchOutcome =
  /** Buffer the records. */
  | 'records'
  /** The broker redirects the consumer to a preferred read replica. */
  | 'other-replica'
  /**
   * The broker cannot serve the partition, usually because it is no longer the leader. Find the leader and
   * retry.
   */
  | 'leader-moved'
  /**
   * The broker does not know the topic or partition, or the topic id has changed. Refresh metadata and retry.
   */
  | 'topic-moved'
  | 'out-of-range'
  /** Retry after a backoff. */
  | 'retry'
  /** The log is corrupt. Retrying will not help. */
  | 'corrupt'
  /** Authorization failed. The consumer fails. */
  | 'unauthorized';

function classifyPartitionData(data: PartitionData): FetchOutcome {
  switch (data.errorCode) {
    case ErrorCode.NONE:
      return data.preferredReadReplica >= 0 && isEmpty(data) ? 'other-replica' : 'records';
    case ErrorCode.NOT_LEADER_OR_FOLLOWER:
    case ErrorCode.LEADER_NOT_AVAILABLE:
    case ErrorCode.REPLICA_NOT_AVAILABLE:
    case ErrorCode.FENCED_LEADER_EPOCH:
    case ErrorCode.UNKNOWN_LEADER_EPOCH:
    case ErrorCode.KAFKA_STORAGE_ERROR:
      return 'leader-moved';
    case ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
    case ErrorCode.UNKNOWN_TOPIC_ID:
    case ErrorCode.INCONSISTENT_TOPIC_ID:
      return 'topic-moved';
    case ErrorCode.OFFSET_OUT_OF_RANGE:
      return 'out-of-range';
    case ErrorCode.TOPIC_AUTHORIZATION_FAILED:
      return 'unauthorized';
    case ErrorCode.CORRUPT_MESSAGE:
      return 'corrupt';
    default:
      return 'retry';
  }
}

function isEmpty(data: PartitionData): boolean {
  return data.records === null || data.records.length === 0;
}

export type FetchResponseMessage = FetchResponse;

function toFetchError(
  partition: AssignedPartition,
  errorCode: number,
  broker: number | undefined,
): KafkaError {
  return brokerError(errorCode === 0 ? ErrorCode.UNKNOWN_SERVER_ERROR : errorCode, {
    topic: partition.topic,
    partition: partition.partition,
    offset: partition.fetchOffset,
    broker: broker === undefined ? undefined : String(broker),
  });
}
