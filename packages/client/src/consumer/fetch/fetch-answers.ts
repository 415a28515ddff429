// Handles Fetch responses: adds records to the partition buffers and reacts to partition errors.
//
// Invariants:
// - Buffered bytes are charged to the budget before the next fetch is sent.
// - A chunk that is a small fraction of its response is copied, so a slow partition does not keep other
//   partitions' records in memory.

import { ErrorCode, uuidToString } from '@moldau/protocol';
import type { FetchResponse, PartitionData } from '@moldau/protocol/generated/fetch.ts';
import { RECORD_BATCH_OVERHEAD, batchSizeInBytes } from '@moldau/protocol/records/index.ts';
import { inOnePiece } from '@moldau/protocol/records/record-pieces.ts';

import type { Cluster } from '../../cluster/cluster.ts';
import { fetchChannel } from '../../diagnostics/channels.ts';
import { brokerError, type KafkaError } from '../../errors/kafka-error.ts';
import type { AssignedPartition } from '../assigned-partition.ts';
import { AbortedTransactions } from './aborted-transactions.ts';
import { wholeBatches } from './batch-walk.ts';
import { Frame, type ByteBudget } from './byte-budget.ts';
import { verdictOf } from './fetch-answer.ts';
import { FRAME_KEPT, type BrokerPlan } from './fetch-plan.ts';
import { countRecords } from './record-count.ts';

export type FetchResponseMessage = FetchResponse;

export interface FetchEvents {
  /** Called when the partition has records or an error to read. */
  received(partition: AssignedPartition): void;
  /** Called when the fetch offset is out of range. */
  outOfRange(partition: AssignedPartition): void;
  /** Called on a fatal error. */
  refused(error: KafkaError): void;
}

export interface AnswerOptions {
  readonly group: string | undefined;
  readonly isolation: 'read_committed' | 'read_uncommitted';
}

/**
 * How long a preferred replica is used before returning to the leader. It equals the default
 * `metadataMaxAge`.
 */
const PREFERRED_FOR = 300_000;

export class FetchAnswers {
  readonly #cluster: Cluster;
  readonly #options: AnswerOptions;
  readonly #partitions: ReadonlyMap<string, AssignedPartition>;
  readonly #budget: ByteBudget;
  readonly #events: FetchEvents;

  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    cluster: Cluster,
    options: AnswerOptions,
    partitions: ReadonlyMap<string, AssignedPartition>,
    budget: ByteBudget,
    events: FetchEvents,
  ) {
    this.#cluster = cluster;
    this.#options = options;
    this.#partitions = partitions;
    this.#budget = budget;
    this.#events = events;
  }

  /** @param positionVersions each partition's `positionVersion` when the request was sent */
  take(broker: number, plan: BrokerPlan, message: FetchResponse, lives: ReadonlyMap<string, number>): void {
    const names = new Map<string, string>();
    for (const { topic, topicId } of plan.wanted.values()) names.set(uuidToString(topicId), topic);
    let total = 0;
    for (const { partitions } of message.responses) {
      for (const { records } of partitions) if (records instanceof Uint8Array) total += records.length;
    }
    const frame = new Frame(this.#budget, total);
    frame.keep();
    for (const { topic, topicId, partitions } of message.responses) {
      const name = topic === '' ? names.get(uuidToString(topicId)) : topic;
      for (const data of partitions) {
        const key = `${name}:${data.partitionIndex}`;
        const partition = this.#partitions.get(key);
        // Skip a partition that was revoked and reassigned since the request.
        if (partition === undefined || partition !== plan.partitions.get(key)) continue;
        if (partition.closed || lives.get(key) !== partition.life) continue;
        // Skip a partition whose leader has changed. The new leader returns the records if it has them.
        if (partition.state.phase !== 'ready') continue;
        this.#takePartition(broker, partition, data, message, frame, total);
      }
    }
    frame.release();
  }

  /** Records a retriable error for these partitions and refreshes metadata. */
  trouble(partitions: Iterable<AssignedPartition>, error: KafkaError): void {
    for (const partition of partitions) {
      partition.failures++;
      partition.trouble = error;
    }
    void this.#cluster.refreshMetadata(`Fetch: ${error.code}`).catch(() => {});
  }

  // oxlint-disable-next-line eslint/max-params -- one step of `handle`
  #takePartition(
    broker: number,
    partition: AssignedPartition,
    data: PartitionData,
    message: FetchResponse,
    frame: Frame,
    total: number,
  ): void {
    const fromFollower = partition.preferredReplica === broker && partition.preferredUntil > 0;
    switch (verdictOf(data)) {
      case 'records':
        this.#records(partition, data, frame, total);
        return;
      case 'other-replica':
        partition.preferredReplica = data.preferredReadReplica;
        partition.preferredUntil = this.#cluster.clock.monotonic() + PREFERRED_FOR;
        return;
      case 'out-of-range':
        // A follower may be lagging, so retry on the leader.
        if (fromFollower) partition.preferredUntil = 0;
        // A reset would drop buffered and unprocessed records. Delay it until they are consumed.
        else if (partition.inWork || partition.position < partition.fetchOffset)
          this.#backOff(partition, errorOf(partition, data.errorCode, broker));
        else this.#events.outOfRange(partition);
        return;
      case 'leader-moved':
        partition.preferredUntil = 0;
        this.#leaderMoved(partition, data, message);
        return;
      case 'refused':
        this.#events.refused(errorOf(partition, data.errorCode, broker));
        return;
      case 'broken':
        partition.buffer.fail(errorOf(partition, data.errorCode, broker));
        this.#backOff(partition, errorOf(partition, data.errorCode, broker));
        this.#events.received(partition);
        return;
      case 'topic-moved':
        this.#refresh(errorOf(partition, data.errorCode, broker));
        this.#backOff(partition, errorOf(partition, data.errorCode, broker));
        return;
      case 'again':
        this.#backOff(partition, errorOf(partition, data.errorCode, broker));
    }
  }

  #records(partition: AssignedPartition, data: PartitionData, frame: Frame, total: number): void {
    if (this.#options.isolation === 'read_uncommitted' || data.lastStableOffset >= data.highWatermark)
      partition.heldBackSince = undefined;
    else if (partition.heldBackSince === undefined || data.lastStableOffset !== partition.lastStableOffset)
      partition.heldBackSince = this.#cluster.clock.monotonic();
    partition.highWatermark = data.highWatermark;
    partition.lastStableOffset = data.lastStableOffset;
    if (data.logStartOffset >= 0) partition.logStartOffset = data.logStartOffset;
    partition.recovered();
    const all = inOnePiece(data.records);
    if (all.length === 0) return;
    const { end, nextOffset, leaderEpoch } = wholeBatches(all);
    if (end === 0) {
      // The broker truncated the first batch to the size limit. Request the full batch next time.
      const before = partition.wholeBatch;
      if (all.length >= RECORD_BATCH_OVERHEAD) partition.wholeBatch = batchSizeInBytes(all, 0);
      else partition.wholeBatch = Math.max(partition.wholeBatch * 2, all.length * 2, 1024 * 1024);
      // The full size was already requested. Back off to avoid a busy loop.
      if (partition.wholeBatch === before)
        this.#backOff(partition, errorOf(partition, ErrorCode.CORRUPT_MESSAGE, undefined));
      return;
    }
    partition.wholeBatch = 0;
    if (nextOffset === undefined) {
      // The batch is corrupt, which the reader will report. Back off, because every fetch returns it again
      // until a seek.
      this.#backOff(partition, errorOf(partition, ErrorCode.CORRUPT_MESSAGE, undefined));
      if (partition.buffer.alive > 0) return;
    }
    let bytes = all.subarray(0, end);
    let ownFrame = frame;
    if (bytes.length * FRAME_KEPT < total) {
      // `Buffer.slice()` would return a view, not a copy.
      bytes = new Uint8Array(bytes);
      ownFrame = new Frame(this.#budget, bytes.length);
    }
    const aborted =
      this.#options.isolation === 'read_committed'
        ? new AbortedTransactions(data.abortedTransactions ?? [])
        : undefined;
    const next = Math.max(nextOffset ?? partition.fetchOffset, partition.fetchOffset);
    partition.buffer.add({
      bytes,
      nextOffset: next,
      frame: ownFrame,
      aborted,
      highWatermark: data.highWatermark,
    });
    partition.fetchOffset = next;
    // Use the last batch's epoch. If the response spans a leader change, the first batch's epoch ends before
    // the position, which would look like truncation.
    partition.offsetEpoch = Math.max(partition.offsetEpoch, leaderEpoch);
    if (fetchChannel.hasSubscribers) this.#publish(partition, bytes, data.highWatermark);
    this.#events.received(partition);
  }

  #leaderMoved(partition: AssignedPartition, data: PartitionData, message: FetchResponse): void {
    const { leaderId, leaderEpoch } = data.currentLeader;
    if (leaderId < 0 || leaderEpoch < 0) {
      const error = errorOf(partition, data.errorCode, undefined);
      this.#refresh(error);
      this.#backOff(partition, error);
      return;
    }
    const endpoint = message.nodeEndpoints.find(({ nodeId }) => nodeId === leaderId);
    this.#cluster.leaderMoved(
      partition.topic,
      partition.partition,
      leaderId,
      leaderEpoch,
      endpoint === undefined
        ? undefined
        : { id: leaderId, host: endpoint.host, port: endpoint.port, rack: endpoint.rack },
    );
    // Retry immediately the first time. Back off if the hinted leader keeps failing.
    if (partition.failures > 0) this.#backOff(partition, errorOf(partition, data.errorCode, undefined));
    else partition.failures++;
  }

  #refresh({ code }: KafkaError): void {
    void this.#cluster.refreshMetadata(`Fetch: ${code}`).catch(() => {});
  }

  #backOff(partition: AssignedPartition, error: KafkaError): void {
    const { initial, max } = this.#cluster.retryBackoff;
    const wait = Math.min(max, initial * 2 ** Math.min(partition.failures, 20));
    partition.backOff(this.#cluster.clock.monotonic() + wait, error);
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

function errorOf(partition: AssignedPartition, errorCode: number, broker: number | undefined): KafkaError {
  return brokerError(errorCode === 0 ? ErrorCode.UNKNOWN_SERVER_ERROR : errorCode, {
    topic: partition.topic,
    partition: partition.partition,
    offset: partition.fetchOffset,
    broker: broker === undefined ? undefined : String(broker),
  });
}
