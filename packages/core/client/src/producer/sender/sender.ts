// Decides which batches to send to which broker and when, like `Sender` in the Java client. The sender is
// synchronous, and a `ProduceTransport` performs the I/O.
//
//   records ──> PartitionQueue ──by leader──> NodeState: at most maxInFlight requests ──> transport
//                    ^                                                                        │
//                    └──── retry, resequence, split ──── BatchOutcomeHandler <── response ────┘
//
// A node is the sender's state for one broker. Its queues are drained (their ready batches are sent):
// - at the end of an event-loop tick that added records;
// - when full batches fill a request;
// - on a response;
// - when a linger or backoff timer fires.
//
// A full batch waits for the end of the tick, so that it can share a request with other batches.
//
// A partial batch is sent when its broker has nothing in flight (Nagle's algorithm), linger has expired,
// memory is short or a flush is pending. Batches therefore fill up under load, while a single record is sent
// without delay.
//
// Invariants:
// - Every non-empty queue belongs to its leader's node, or to the NO_LEADER node.
// - At most one wake-up timer and one deadline timer are active.

import type { Clock, Random, Timer } from '@moldau/runtime';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { BufferPool } from '../batch/buffer-pool.ts';
import type { ProducerBatch } from '../batch/producer-batch.ts';
import { NO_LEADER, type PartitionQueue } from '../partition-queue.ts';
import { type ProducerStall, STALL_MS } from '../producer-api.ts';
import type { ProducerIdentity } from '../producer-identity.ts';
import type { ProducerConfig } from '../producer-options.ts';
import { BatchOutcomeHandler, type SenderCounters } from './batch-outcome-handler.ts';
import { BatchSealer } from './batch-sealer.ts';
import { type BatchOutcome, closedBatchError, expiredError } from './produce-result.ts';

/** One batch in a Produce request. */
export interface OutgoingBatch {
  readonly queue: PartitionQueue;
  readonly batch: ProducerBatch;
}

export interface ProduceTransport {
  /** Sends one Produce request, and later calls `Sender.handleResponse` exactly once. */
  send(broker: number, outgoing: readonly OutgoingBatch[]): void;
}

/** The sender's callbacks into the producer. */
export interface SenderEvents {
  /** Called when buffer memory has been released. */
  released(): void;
  /** Returns whether a record is waiting for memory. */
  memoryShort(): boolean;
  /** Called when metadata is stale. */
  refreshMetadata(): void;
  /** Called when a Produce response names a new leader (KIP-951). */
  leaderMoved(queue: PartitionQueue, leader: number, leaderEpoch: number): void;
}

interface NodeState {
  readonly broker: number;
  inFlight: number;
  /** Bytes of batches that became full since the last drain. */
  fullBytes: number;
  /** Number of batches being compressed. */
  sealing: number;
  readonly queues: Set<PartitionQueue>;
}

export class Sender {
  readonly #clock: Clock;
  readonly #config: ProducerConfig;
  readonly #identity: ProducerIdentity;
  readonly #transport: ProduceTransport;
  readonly #events: SenderEvents;
  readonly #outcomeHandler: BatchOutcomeHandler;
  readonly #sealer: BatchSealer;
  readonly #nodes = new Map<number, NodeState>();
  readonly #nonEmptyQueues = new Set<PartitionQueue>();
  readonly counters: SenderCounters = {
    requests: 0,
    batches: 0,
    records: 0,
    bytes: 0,
    retries: 0,
    splits: 0,
    failedRecords: 0,
  };
  /** Number of pending flushes. While it is above 0, batches do not linger. */
  #flushing = 0;
  #drainScheduled = false;
  #wakeTimer: Timer | undefined;
  #wakeAt = Infinity;
  #deadlineTimer: Timer | undefined;
  #stopped = false;

  constructor(deps: {
    readonly clock: Clock;
    readonly random: Random;
    readonly config: ProducerConfig;
    readonly identity: ProducerIdentity;
    readonly transport: ProduceTransport;
    readonly pool: BufferPool;
    readonly events: SenderEvents;
  }) {
    this.#clock = deps.clock;
    this.#config = deps.config;
    this.#identity = deps.identity;
    this.#transport = deps.transport;
    this.#events = deps.events;
    this.#outcomeHandler = new BatchOutcomeHandler({
      ...deps,
      counters: this.counters,
      refreshMetadata: () => deps.events.refreshMetadata(),
      leaderMoved: (queue, leader, epoch) => deps.events.leaderMoved(queue, leader, epoch),
      release: (batch) => this.#release(batch),
      seal: (batch) => this.#sealer.sealSync(batch),
    });
    this.#sealer = new BatchSealer(deps.config.codec, deps.config.level, deps.pool);
    this.#identity.onReady = () => this.scheduleDrain();
  }

  get inFlight(): number {
    let sum = 0;
    for (const node of this.#nodes.values()) sum += node.inFlight;
    return sum;
  }

  /** Whether any batch is waiting for a leader. */
  get leaderless(): boolean {
    return this.#node(NO_LEADER).queues.size > 0;
  }

  /** Describes a partition whose batches have not been acknowledged for STALL_MS, if there is one. */
  get stall(): ProducerStall | undefined {
    const now = this.#clock.monotonic();
    for (const queue of this.#nonEmptyQueues) {
      const oldest = queue.unacked[0] ?? queue.waiting[0];
      if (oldest === undefined) continue;
      const waitedMs = now - Math.max(oldest.createdAt + this.#config.linger, queue.acknowledgedAt);
      if (waitedMs < STALL_MS) continue;
      const error = (oldest.hasSequence ? undefined : this.#identity.retriedError) ?? oldest.lastError;
      const cause =
        queue.leader === NO_LEADER
          ? 'the partition has no leader'
          : (error?.message ?? `broker ${queue.leader} has not responded`);
      const name = `${queue.topic}-${queue.partition}`;
      return { reason: `${name}: no acknowledgement for ${Math.round(waitedMs)} ms: ${cause}`, error };
    }
    return undefined;
  }

  /** Yields all queued and in-flight batches. */
  *pending(): Generator<ProducerBatch> {
    for (const queue of this.#nonEmptyQueues) {
      yield* queue.unacked;
      yield* queue.waiting;
    }
  }

  /** Called after a batch was added to the queue. */
  batchAdded(queue: PartitionQueue, batch: ProducerBatch): void {
    if (!this.#nonEmptyQueues.has(queue)) {
      this.#nonEmptyQueues.add(queue);
      this.#node(queue.leader).queues.add(queue);
    }
    if (queue.leader === NO_LEADER) this.#events.refreshMetadata();
    this.#deadlineTimer ??= this.#clock.setTimer(batch.deadline - this.#clock.monotonic(), () =>
      this.#expire(),
    );
    this.scheduleDrain();
  }

  /** Closes a full batch. It is sent at the end of the tick, or earlier if full batches fill a request. */
  batchFull(queue: PartitionQueue, batch: ProducerBatch): void {
    batch.closed = true;
    const node = this.#node(queue.leader);
    this.#seal(node, batch);
    node.fullBytes += batch.size;
    // Another batch of this size would not fit into the request.
    if (node.fullBytes + batch.size > this.#config.maxRequestSize) this.#drain(node);
    else this.scheduleDrain();
  }

  /** Schedules a drain of all nodes for the end of the tick. */
  scheduleDrain(): void {
    if (this.#drainScheduled) return;
    this.#drainScheduled = true;
    this.#clock.defer(() => {
      this.#drainScheduled = false;
      this.drainAll();
    });
  }

  drainAll(): void {
    for (const node of this.#nodes.values()) if (node.queues.size > 0) this.#drain(node);
  }

  /** Disables lingering until the matching `endFlush()`. */
  beginFlush(): void {
    this.#flushing++;
    this.scheduleDrain();
  }

  endFlush(): void {
    this.#flushing--;
  }

  /** Applies a new leader or leader epoch to a queue. */
  leaderChanged(queue: PartitionQueue, leader: number, leaderEpoch: number): void {
    const moved = queue.leader !== leader;
    const newer = leaderEpoch > queue.leaderEpoch;
    queue.leaderEpoch = leaderEpoch;
    if (moved && this.#nonEmptyQueues.has(queue)) {
      this.#node(queue.leader).queues.delete(queue);
      this.#node(leader).queues.add(queue);
    }
    queue.leader = leader;
    if (leader !== NO_LEADER && (moved || newer)) queue.retryNow();
    this.scheduleDrain();
  }

  /** Handles a completed request. `outcomes` has one entry per batch. */
  handleResponse(
    broker: number,
    outgoing: readonly OutgoingBatch[],
    outcomes: readonly BatchOutcome[],
  ): void {
    const node = this.#node(broker);
    node.inFlight--;
    for (let index = 0; index < outgoing.length; index++) {
      const { queue, batch } = outgoing[index]!;
      this.#outcomeHandler.handle(queue, batch, outcomes[index]!, broker);
      this.#removeIfIdle(queue);
    }
    this.#events.released();
    this.#drain(node);
    // The response may have moved partitions to another node.
    if (this.#nodes.size > 1) this.scheduleDrain();
  }

  /** Fails all batches that have no sequence yet. */
  abortUnsent(error: KafkaError): void {
    for (const queue of this.#nonEmptyQueues) this.#failWaiting(queue, error);
    this.#events.released();
  }

  /** Fails all remaining batches because the producer is closed. */
  stop(reason: string): void {
    this.#stopped = true;
    this.#wakeTimer?.cancel();
    this.#deadlineTimer?.cancel();
    for (const queue of this.#nonEmptyQueues) {
      for (const batch of [...queue.unacked, ...queue.waiting]) {
        batch.closed = true;
        this.counters.failedRecords += batch.settled ? 0 : batch.count;
        batch.fail(closedBatchError(batch, reason));
      }
      queue.waiting.length = 0;
      this.#nonEmptyQueues.delete(queue);
    }
  }

  #drain(node: NodeState): void {
    node.fullBytes = 0;
    if (this.#stopped || node.broker === NO_LEADER) return;
    while (node.inFlight < this.#config.maxInFlight) {
      const outgoing = this.#collect(node);
      if (outgoing.length === 0) return;
      node.inFlight++;
      this.counters.requests++;
      this.#transport.send(node.broker, outgoing);
    }
  }

  #collect(node: NodeState): OutgoingBatch[] {
    const now = this.#clock.monotonic();
    const config = this.#config;
    const eager =
      this.#flushing > 0 ||
      (config.eager && node.inFlight === 0 && node.sealing === 0) ||
      this.#events.memoryShort();
    const conditions = { now, eager, linger: config.linger };
    const outgoing: OutgoingBatch[] = [];
    let size = 0;
    let next = Infinity;
    // For fairness, a queue moves to the end of the set after one of its batches is taken. Iterate over a
    // copy so that no queue is visited twice.
    for (const queue of node.queues.size === 1 ? node.queues : [...node.queues]) {
      const pick = queue.pick(conditions);
      if ('after' in pick) {
        next = Math.min(next, pick.after);
        continue;
      }
      const batch = pick.batch;
      if (!this.#prepare(node, queue, batch)) continue;
      if (outgoing.length > 0 && size + batch.size > config.maxRequestSize) break;
      if (!queue.markInFlight(batch, this.#identity)) continue;
      size += batch.size;
      outgoing.push({ queue, batch });
      if (node.queues.size > 1) {
        node.queues.delete(queue);
        node.queues.add(queue);
      } else break;
    }
    if (outgoing.length === 0 && next !== Infinity) this.#wakeUpAt(next, now);
    return outgoing;
  }

  /**
   * Closes the batch and builds its payload if necessary. Returns whether the payload and the producer id are
   * ready.
   */
  #prepare(node: NodeState, queue: PartitionQueue, batch: ProducerBatch): boolean {
    if (!batch.closed) {
      batch.closed = true;
      this.#seal(node, batch);
    }
    if (batch.payload === undefined) return false;
    if (!queue.needsIdentity(batch)) return true;
    try {
      return this.#identity.ready(queue.topic, queue.partition);
    } catch (error) {
      this.#failWaiting(queue, asKafkaError(error));
      return false;
    }
  }

  #seal(node: NodeState, batch: ProducerBatch): void {
    let pending: Promise<void> | undefined;
    try {
      pending = this.#sealer.seal(batch);
    } catch (error) {
      // Fail only this batch. An exception thrown from a timer would crash the process.
      pending = Promise.reject(asKafkaError(error));
    }
    if (pending === undefined) return;
    node.sealing++;
    const finish = (error: KafkaError | undefined): void => {
      node.sealing--;
      if (error !== undefined) this.#failBatch(batch, error);
      else if (batch.settled) this.#release(batch);
      this.scheduleDrain();
    };
    pending.then(
      () => finish(undefined),
      (error: unknown) => finish(asKafkaError(error)),
    );
  }

  #failBatch(batch: ProducerBatch, error: KafkaError): void {
    for (const queue of this.#nonEmptyQueues) {
      if (!queue.waiting.includes(batch)) continue;
      this.#outcomeHandler.fail(queue, batch, error, false);
      this.#removeIfIdle(queue);
      return;
    }
  }

  #failWaiting(queue: PartitionQueue, error: KafkaError): void {
    for (const batch of queue.waiting.slice()) {
      batch.closed = true;
      this.#outcomeHandler.fail(queue, batch, error, false);
    }
    this.#removeIfIdle(queue);
  }

  #removeIfIdle(queue: PartitionQueue): void {
    if (!queue.idle || !this.#nonEmptyQueues.delete(queue)) return;
    this.#node(queue.leader).queues.delete(queue);
  }

  #release(batch: ProducerBatch): void {
    this.#sealer.release(batch);
  }

  #wakeUpAt(at: number, now: number): void {
    if (this.#wakeAt <= at) return;
    this.#wakeTimer?.cancel();
    this.#wakeAt = at;
    this.#wakeTimer = this.#clock.setTimer(at - now, () => {
      this.#wakeAt = Infinity;
      this.#wakeTimer = undefined;
      this.drainAll();
    });
  }

  /** Fails the batches that exceeded `deliveryTimeout`. */
  #expire(): void {
    this.#deadlineTimer = undefined;
    if (this.#stopped) return;
    const now = this.#clock.monotonic();
    let next = Infinity;
    for (const queue of this.#nonEmptyQueues) {
      for (const batch of [...queue.unacked, ...queue.waiting]) {
        if (batch.settled) continue;
        if (batch.deadline > now) {
          next = Math.min(next, batch.deadline);
          break;
        }
        const error = expiredError(batch, this.#config.deliveryTimeout, this.#identity.transactional);
        batch.closed = true;
        this.#outcomeHandler.expire(queue, batch, error);
      }
      this.#removeIfIdle(queue);
    }
    this.#events.released();
    if (next !== Infinity) this.#deadlineTimer ??= this.#clock.setTimer(next - now, () => this.#expire());
    this.scheduleDrain();
  }

  #node(broker: number): NodeState {
    let node = this.#nodes.get(broker);
    if (node === undefined) {
      node = { broker, inFlight: 0, fullBytes: 0, sealing: 0, queues: new Set() };
      this.#nodes.set(broker, node);
    }
    return node;
  }
}

function asKafkaError(error: unknown): KafkaError {
  return error instanceof KafkaError
    ? error
    : clientError('INVALID_STATE', error instanceof Error ? error.message : String(error), { cause: error });
}
