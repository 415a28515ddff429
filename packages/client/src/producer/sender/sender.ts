// Decides which batches to send to which broker and when, like `Sender` in the Java client. It is
// synchronous, and a `ProduceTransport` performs the I/O.
//
//   records ──> PartitionQueue ──by leader──> NodeState: at most maxInFlight requests ──> transport
//                    ^                                                                        │
//                    └──── retry, resequence, split ──── BatchOutcomeHandler <── response ────┘
//
// A node's queues are drained at the end of a tick that added records, when full batches fill a request, on a
// response, and when a linger or backoff timer fires. A full batch waits for the end of the tick, so that it
// can share a request.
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
import type { BatchMemory } from '../batch/batch-memory.ts';
import type { ProducerBatch } from '../batch/producer-batch.ts';
import type { PartitionQueue } from '../partition-queue.ts';
import type { ProducerIdentity } from '../producer-identity.ts';
import type { ProducerSettings } from '../producer-options.ts';
import { BatchFates } from './batch-fates.ts';
import type { BatchOutcome } from './produce-answer.ts';
import { closedBatchError, expiredError } from './produce-error.ts';
import { Sealer } from './sealer.ts';

/** One batch in a Produce request. */
export interface Sending {
  readonly queue: PartitionQueue;
  readonly batch: ProducerBatch;
}

export interface ProduceTransport {
  /** Sends one Produce request, and later calls `Sender.handleResponse` exactly once. */
  send(broker: number, sendings: readonly Sending[]): void;
}

/** The sender's callbacks into the producer. */
export interface SenderEvents {
  /** Called when buffer memory has been released. */
  released(): void;
  /** Returns whether a record is waiting for memory. */
  memoryShort(): boolean;
  /** Called when metadata is stale. */
  stale(reason: string): void;
  /** Called for a leader hint (KIP-951). */
  leaderMoved(queue: PartitionQueue, leader: number, leaderEpoch: number): void;
}

export interface SenderCounters {
  requests: number;
  batches: number;
  records: number;
  bytes: number;
  retries: number;
  splits: number;
  failedRecords: number;
}

interface BrokerLane {
  readonly broker: number;
  inFlight: number;
  /** Bytes of batches that became full since the last drain. */
  full: number;
  /** Number of batches being compressed. */
  sealing: number;
  readonly queues: Set<PartitionQueue>;
}

const NO_LEADER = -1;

export class Sender {
  readonly #clock: Clock;
  readonly #settings: ProducerSettings;
  readonly #identity: ProducerIdentity;
  readonly #transport: ProduceTransport;
  readonly #events: SenderEvents;
  readonly #fates: BatchFates;
  readonly #sealer: Sealer;
  readonly #lanes = new Map<number, BrokerLane>();
  readonly #busy = new Set<PartitionQueue>();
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
  #pumpPlanned = false;
  #wake: Timer | undefined;
  #wakeAt = Infinity;
  #deadline: Timer | undefined;
  #stopped = false;

  constructor(parts: {
    readonly clock: Clock;
    readonly random: Random;
    readonly settings: ProducerSettings;
    readonly identity: ProducerIdentity;
    readonly transport: ProduceTransport;
    readonly memory: BatchMemory;
    readonly events: SenderEvents;
  }) {
    this.#clock = parts.clock;
    this.#settings = parts.settings;
    this.#identity = parts.identity;
    this.#transport = parts.transport;
    this.#events = parts.events;
    this.#fates = new BatchFates({
      ...parts,
      counters: this.counters,
      stale: (reason) => parts.events.stale(reason),
      leaderMoved: (queue, leader, epoch) => parts.events.leaderMoved(queue, leader, epoch),
      release: (batch) => this.#release(batch),
      seal: (batch) => this.#sealer.sealNow(batch),
    });
    this.#sealer = new Sealer(parts.settings.codec, parts.settings.level, parts.memory);
    this.#identity.onReady = () => this.planPump();
  }

  get inFlight(): number {
    let sum = 0;
    for (const lane of this.#lanes.values()) sum += lane.inFlight;
    return sum;
  }

  /** Whether any batch is waiting for a leader. */
  get leaderless(): boolean {
    return this.#lane(NO_LEADER).queues.size > 0;
  }

  /** Yields all queued and in-flight batches. */
  *pending(): Generator<ProducerBatch> {
    for (const queue of this.#busy) {
      yield* queue.unacked;
      yield* queue.waiting;
    }
  }

  /** Called after a batch was added to the queue. */
  batchAdded(queue: PartitionQueue, batch: ProducerBatch): void {
    if (!this.#busy.has(queue)) {
      this.#busy.add(queue);
      this.#lane(queue.leader).queues.add(queue);
    }
    if (queue.leader === NO_LEADER) this.#events.stale(`${queue.topic}-${queue.partition} has no leader`);
    this.#deadline ??= this.#clock.setTimer(batch.deadline - this.#clock.monotonic(), () => this.#expire());
    this.planPump();
  }

  /** Closes a full batch. It is sent at the end of the tick, or earlier if full batches fill a request. */
  batchFull(queue: PartitionQueue, batch: ProducerBatch): void {
    batch.closed = true;
    const lane = this.#lane(queue.leader);
    this.#seal(lane, batch);
    lane.full += batch.size;
    // Another batch of this size would not fit into the request.
    if (lane.full + batch.size > this.#settings.maxRequestSize) this.#pump(lane);
    else this.planPump();
  }

  /** Schedules a drain of all nodes for the end of the tick. */
  planPump(): void {
    if (this.#pumpPlanned) return;
    this.#pumpPlanned = true;
    this.#clock.defer(() => {
      this.#pumpPlanned = false;
      this.pumpAll();
    });
  }

  pumpAll(): void {
    for (const lane of this.#lanes.values()) if (lane.queues.size > 0) this.#pump(lane);
  }

  /** Disables lingering until the matching `endFlush()`. */
  beginFlush(): void {
    this.#flushing++;
    this.planPump();
  }

  endFlush(): void {
    this.#flushing--;
  }

  /** Applies a new leader or leader epoch to a queue. */
  leaderChanged(queue: PartitionQueue, leader: number, leaderEpoch: number): void {
    const moved = queue.leader !== leader;
    const newer = leaderEpoch > queue.leaderEpoch;
    queue.leaderEpoch = leaderEpoch;
    if (moved && this.#busy.has(queue)) {
      this.#lane(queue.leader).queues.delete(queue);
      this.#lane(leader).queues.add(queue);
    }
    queue.leader = leader;
    if (leader !== NO_LEADER && (moved || newer)) queue.retryNow();
    this.planPump();
  }

  /** Handles a completed request. `outcomes` has one entry per batch. */
  answered(broker: number, sendings: readonly Sending[], outcomes: readonly BatchOutcome[]): void {
    const lane = this.#lane(broker);
    lane.inFlight--;
    for (let index = 0; index < sendings.length; index++) {
      const { queue, batch } = sendings[index]!;
      this.#fates.decide(queue, batch, outcomes[index]!, broker);
      this.#settleIdle(queue);
    }
    this.#events.released();
    this.#pump(lane);
    // The response may have moved partitions to another node.
    if (this.#lanes.size > 1) this.planPump();
  }

  /** Fails all batches that have no sequence yet. */
  abortUnsent(error: KafkaError): void {
    for (const queue of this.#busy) this.#failWaiting(queue, error);
    this.#events.released();
  }

  /** Fails all remaining batches because the producer is closed. */
  stop(why: string): void {
    this.#stopped = true;
    this.#wake?.cancel();
    this.#deadline?.cancel();
    for (const queue of this.#busy) {
      for (const batch of [...queue.unacked, ...queue.waiting]) {
        batch.closed = true;
        this.counters.failedRecords += batch.settled ? 0 : batch.count;
        batch.fail(closedBatchError(batch, why));
      }
      queue.waiting.length = 0;
      this.#busy.delete(queue);
    }
  }

  #pump(lane: BrokerLane): void {
    lane.full = 0;
    if (this.#stopped || lane.broker === NO_LEADER) return;
    while (lane.inFlight < this.#settings.maxInFlight) {
      const sendings = this.#collect(lane);
      if (sendings.length === 0) return;
      lane.inFlight++;
      this.counters.requests++;
      this.#transport.send(lane.broker, sendings);
    }
  }

  #collect(lane: BrokerLane): Sending[] {
    const now = this.#clock.monotonic();
    const settings = this.#settings;
    const eager =
      this.#flushing > 0 ||
      (settings.eager && lane.inFlight === 0 && lane.sealing === 0) ||
      this.#events.memoryShort();
    const conditions = { now, eager, linger: settings.linger };
    const sendings: Sending[] = [];
    let size = 0;
    let next = Infinity;
    // A drained queue moves to the end for fairness. Iterate over a copy so that it is not visited twice.
    for (const queue of lane.queues.size === 1 ? lane.queues : [...lane.queues]) {
      const pick = queue.pick(conditions);
      if ('after' in pick) {
        next = Math.min(next, pick.after);
        continue;
      }
      const batch = pick.batch;
      if (!this.#prepared(lane, queue, batch)) continue;
      if (sendings.length > 0 && size + batch.size > settings.maxRequestSize) break;
      if (!queue.take(batch, this.#identity)) continue;
      size += batch.size;
      sendings.push({ queue, batch });
      if (lane.queues.size > 1) {
        lane.queues.delete(queue);
        lane.queues.add(queue);
      } else break;
    }
    if (sendings.length === 0 && next !== Infinity) this.#wakeUpAt(next, now);
    return sendings;
  }

  /** Seals the batch if necessary. Returns whether its payload and the producer identity are ready. */
  #prepared(lane: BrokerLane, queue: PartitionQueue, batch: ProducerBatch): boolean {
    if (!batch.closed) {
      batch.closed = true;
      this.#seal(lane, batch);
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

  #seal(lane: BrokerLane, batch: ProducerBatch): void {
    let later: Promise<void> | undefined;
    try {
      later = this.#sealer.seal(batch);
    } catch (error) {
      // Fail only this batch. An exception thrown from a timer would crash the process.
      later = Promise.reject(asKafkaError(error));
    }
    if (later === undefined) return;
    lane.sealing++;
    const finish = (error: KafkaError | undefined): void => {
      lane.sealing--;
      if (error !== undefined) this.#failBatch(batch, error);
      else if (batch.settled) this.#release(batch);
      this.planPump();
    };
    later.then(
      () => finish(undefined),
      (error: unknown) => finish(asKafkaError(error)),
    );
  }

  #failBatch(batch: ProducerBatch, error: KafkaError): void {
    for (const queue of this.#busy) {
      if (!queue.waiting.includes(batch)) continue;
      this.#fates.giveUp(queue, batch, error, false);
      this.#settleIdle(queue);
      return;
    }
  }

  #failWaiting(queue: PartitionQueue, error: KafkaError): void {
    for (const batch of queue.waiting.slice()) {
      batch.closed = true;
      this.#fates.giveUp(queue, batch, error, false);
    }
    this.#settleIdle(queue);
  }

  #settleIdle(queue: PartitionQueue): void {
    if (!queue.idle || !this.#busy.delete(queue)) return;
    this.#lane(queue.leader).queues.delete(queue);
  }

  #release(batch: ProducerBatch): void {
    this.#sealer.release(batch);
  }

  #wakeUpAt(at: number, now: number): void {
    if (this.#wakeAt <= at) return;
    this.#wake?.cancel();
    this.#wakeAt = at;
    this.#wake = this.#clock.setTimer(at - now, () => {
      this.#wakeAt = Infinity;
      this.#wake = undefined;
      this.pumpAll();
    });
  }

  /** Fails the batches that exceeded `deliveryTimeout`. */
  #expire(): void {
    this.#deadline = undefined;
    if (this.#stopped) return;
    const now = this.#clock.monotonic();
    let next = Infinity;
    for (const queue of this.#busy) {
      for (const batch of [...queue.unacked, ...queue.waiting]) {
        if (batch.settled) continue;
        if (batch.deadline > now) {
          next = Math.min(next, batch.deadline);
          break;
        }
        const error = expiredError(batch, this.#settings.deliveryTimeout, this.#identity.transactional);
        batch.closed = true;
        this.#fates.expire(queue, batch, error);
      }
      this.#settleIdle(queue);
    }
    this.#events.released();
    if (next !== Infinity) this.#deadline ??= this.#clock.setTimer(next - now, () => this.#expire());
    this.planPump();
  }

  #lane(broker: number): BrokerLane {
    let lane = this.#lanes.get(broker);
    if (lane === undefined) {
      lane = { broker, inFlight: 0, full: 0, sealing: 0, queues: new Set() };
      this.#lanes.set(broker, lane);
    }
    return lane;
  }
}

function asKafkaError(error: unknown): KafkaError {
  return error instanceof KafkaError
    ? error
    : clientError('INVALID_STATE', error instanceof Error ? error.message : String(error), { cause: error });
}
