// A minimal broker model for Sender tests: a log per partition, Kafka's epoch and sequence checks, and
// network faults.
//
//   fine          processed, with a response
//   rejected      not processed, with an error response
//   unsent        never sent, and reported as such
//   lost-before   not processed, no response
//   lost-after    processed, response lost
//   lost-late     the connection breaks, and the request is processed after `after` later requests
//
// Like Kafka, a partition accepts any first sequence from an unknown producer. A non-leader rejects the
// batch.
//
// Invariants: batches are decoded from the sent bytes at processing time, so a buffer that is reused too
// early shows up as a wrong record.

import assert from 'node:assert/strict';

import {
  batchBaseSequence,
  batchComputedCrc,
  batchCrc,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  openBatch,
} from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';

import { clientError } from '../../src/errors/kafka-error.ts';
import type { BatchOutcome } from '../../src/producer/sender/produce-result.ts';
import type { ProduceTransport, Sender, OutgoingBatch } from '../../src/producer/sender/sender.ts';

export type Fault =
  | { readonly kind: 'fine' | 'unsent' | 'lost-before' | 'lost-after' }
  | { readonly kind: 'lost-late'; readonly after?: number }
  | { readonly kind: 'rejected'; readonly errorCode: number };

const REMEMBERED = 5;
const OUT_OF_ORDER = 45;
const OLD_EPOCH = 47;
const NOT_LEADER = 6;

interface ProducerState {
  epoch: number;
  next: number;
  last: { readonly sequence: number; readonly offset: number }[];
}

/** A partition whose log holds the numeric record values. */
export class ModelPartition {
  readonly log: number[] = [];
  readonly #producers = new Map<number, ProducerState>();

  /** Forgets all but the last batch of each producer. */
  forget(): void {
    for (const state of this.#producers.values()) state.last.splice(0, state.last.length - 1);
  }

  append(bytes: Uint8Array): { errorCode: number; baseOffset: number } {
    assert.equal(batchCrc(bytes, 0), batchComputedCrc(bytes, 0), 'the batch arrives intact');
    const sequence = batchBaseSequence(bytes, 0);
    if (sequence >= 0) {
      const checked = this.#check(bytes, sequence);
      if (typeof checked === 'object') return checked;
      if (checked !== 0) return { errorCode: checked, baseOffset: -1 };
    }
    const baseOffset = this.log.length;
    const cursor = openBatch(bytes);
    while (cursor.next()) this.log.push(Number(Buffer.from(cursor.value!).toString()));
    if (sequence >= 0) {
      const state = this.#producers.get(batchProducerId(bytes, 0))!;
      state.next = sequence + batchRecordCount(bytes, 0);
      state.last.push({ sequence, offset: baseOffset });
      if (state.last.length > REMEMBERED) state.last.shift();
    }
    return { errorCode: 0, baseOffset };
  }

  /** Returns 0 if the batch may be appended, an error code, or the original result for a duplicate. */
  #check(bytes: Uint8Array, sequence: number): number | { errorCode: number; baseOffset: number } {
    const id = batchProducerId(bytes, 0);
    const epoch = batchProducerEpoch(bytes, 0);
    const state = this.#producers.get(id);
    if (state !== undefined && epoch < state.epoch) return OLD_EPOCH;
    if (state === undefined || epoch > state.epoch) {
      if (state !== undefined && sequence !== 0) return OUT_OF_ORDER;
      this.#producers.set(id, { epoch, next: 0, last: [] });
      return 0;
    }
    const observed = state.last.find((item) => item.sequence === sequence);
    if (observed !== undefined) return { errorCode: 0, baseOffset: observed.offset };
    return sequence === state.next ? 0 : OUT_OF_ORDER;
  }
}

export class ModelBrokers implements ProduceTransport {
  sender!: Sender;
  readonly partitions = new Map<string, ModelPartition>();
  /** The leader of each partition. */
  leaders: readonly number[] = [];
  readonly requests: { readonly broker: number; readonly batches: number; readonly at: number }[] = [];
  readonly #clock: Clock;
  readonly #delay: () => number;
  readonly #fault: () => Fault;
  /** When each broker's last request is processed. This keeps requests in order. */
  readonly #busyUntil = new Map<number, number>();
  /** Requests still pending on broken connections, by broker. */
  readonly #delayed = new Map<number, { after: number; readonly process: () => void }[]>();

  constructor(clock: Clock, delay: () => number, fault: () => Fault) {
    this.#clock = clock;
    this.#delay = delay;
    this.#fault = fault;
  }

  partition(topic: string, partition: number): ModelPartition {
    const name = `${topic}-${partition}`;
    let found = this.partitions.get(name);
    if (found === undefined) this.partitions.set(name, (found = new ModelPartition()));
    return found;
  }

  /**
   * Restarts all brokers. Like Kafka, they remember only each producer's last batch. Delayed requests are
   * dropped.
   */
  crash(): void {
    for (const delayed of this.#delayed.values()) delayed.length = 0;
    for (const partition of this.partitions.values()) partition.forget();
  }

  send(broker: number, outgoing: readonly OutgoingBatch[]): void {
    const now = this.#clock.monotonic();
    this.requests.push({ broker, batches: outgoing.length, at: now });
    const at = Math.max(now + this.#delay(), this.#busyUntil.get(broker) ?? 0);
    this.#busyUntil.set(broker, at);
    const fault = this.#fault();
    const sent = outgoing.map(({ queue, batch }) => ({ queue, bytes: batch.payload! }));
    for (const { batch } of outgoing) batch.written = fault.kind !== 'unsent';
    const process = (): BatchOutcome[] =>
      sent.map(({ queue, bytes }) =>
        toOutcome(
          this.leaders[queue.partition] === broker
            ? this.partition(queue.topic, queue.partition).append(bytes)
            : { errorCode: NOT_LEADER, baseOffset: -1 },
        ),
      );
    this.#clock.setTimer(at - now, () => {
      this.#processDelayed(broker);
      if (fault.kind === 'fine') this.sender.handleResponse(broker, outgoing, process());
      else if (fault.kind === 'rejected') {
        const outcome = toOutcome({ errorCode: fault.errorCode, baseOffset: -1 });
        this.sender.handleResponse(
          broker,
          outgoing,
          outgoing.map(() => outcome),
        );
      } else {
        if (fault.kind === 'lost-after') process();
        if (fault.kind === 'lost-late') this.#addDelayed(broker, fault.after ?? 0, process);
        const requestError = clientError('CONNECTION_FAILED', 'the connection broke', { retriable: true });
        this.sender.handleResponse(
          broker,
          outgoing,
          outgoing.map(() => ({ requestError, unsent: fault.kind === 'unsent' })),
        );
      }
    });
  }

  #addDelayed(broker: number, after: number, process: () => void): void {
    const delayed = this.#delayed.get(broker) ?? [];
    delayed.push({ after, process });
    this.#delayed.set(broker, delayed);
    this.#clock.setTimer(this.#delay(), () => this.#processDelayed(broker));
  }

  /** Processes all delayed requests now. */
  processAllDelayed(): void {
    for (const delayed of this.#delayed.values()) for (const { process } of delayed.splice(0)) process();
  }

  /** Processes the delayed requests that are due. */
  #processDelayed(broker: number): void {
    const delayed = this.#delayed.get(broker) ?? [];
    while (delayed.length > 0 && delayed[0]!.after <= 0) delayed.shift()!.process();
    for (const item of delayed) item.after--;
  }
}

function toOutcome({ errorCode, baseOffset }: { errorCode: number; baseOffset: number }): BatchOutcome {
  return {
    errorCode,
    baseOffset,
    logAppendTime: -1,
    errorMessage: null,
    recordErrors: [],
    leader: -1,
    leaderEpoch: -1,
  };
}
