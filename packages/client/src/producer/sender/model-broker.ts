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
} from '@moldau/protocol/records/index.ts';
import type { Clock } from '@moldau/runtime';

import { clientError } from '../../errors/kafka-error.ts';
import type { BatchOutcome } from './produce-answer.ts';
import type { ProduceTransport, Sender, Sending } from './sender.ts';

export type Fault =
  | { readonly kind: 'fine' | 'unsent' | 'lost-before' | 'lost-after' }
  | { readonly kind: 'lost-late'; readonly behind?: number }
  | { readonly kind: 'refused'; readonly errorCode: number };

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
      const seen = this.#check(bytes, sequence);
      if (typeof seen === 'object') return seen;
      if (seen !== 0) return { errorCode: seen, baseOffset: -1 };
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
    const seen = state.last.find((one) => one.sequence === sequence);
    if (seen !== undefined) return { errorCode: 0, baseOffset: seen.offset };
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
  readonly #late = new Map<number, { behind: number; readonly process: () => void }[]>();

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
    for (const late of this.#late.values()) late.length = 0;
    for (const partition of this.partitions.values()) partition.forget();
  }

  send(broker: number, sendings: readonly Sending[]): void {
    const now = this.#clock.monotonic();
    this.requests.push({ broker, batches: sendings.length, at: now });
    const at = Math.max(now + this.#delay(), this.#busyUntil.get(broker) ?? 0);
    this.#busyUntil.set(broker, at);
    const fault = this.#fault();
    const sent = sendings.map(({ queue, batch }) => ({ queue, bytes: batch.payload! }));
    for (const { batch } of sendings) batch.left = fault.kind !== 'unsent';
    const process = (): BatchOutcome[] =>
      sent.map(({ queue, bytes }) =>
        answer(
          this.leaders[queue.partition] === broker
            ? this.partition(queue.topic, queue.partition).append(bytes)
            : { errorCode: NOT_LEADER, baseOffset: -1 },
        ),
      );
    this.#clock.setTimer(at - now, () => {
      this.#processLate(broker);
      if (fault.kind === 'fine') this.sender.answered(broker, sendings, process());
      else if (fault.kind === 'refused') {
        const outcome = answer({ errorCode: fault.errorCode, baseOffset: -1 });
        this.sender.answered(
          broker,
          sendings,
          sendings.map(() => outcome),
        );
      } else {
        if (fault.kind === 'lost-after') process();
        if (fault.kind === 'lost-late') this.#later(broker, fault.behind ?? 0, process);
        const lost = clientError('CONNECTION_FAILED', 'the connection broke', { retriable: true });
        this.sender.answered(
          broker,
          sendings,
          sendings.map(() => ({ lost, unsent: fault.kind === 'unsent' })),
        );
      }
    });
  }

  #later(broker: number, behind: number, process: () => void): void {
    const late = this.#late.get(broker) ?? [];
    late.push({ behind, process });
    this.#late.set(broker, late);
    this.#clock.setTimer(this.#delay(), () => this.#processLate(broker));
  }

  /** Processes all delayed requests now. */
  processAllLate(): void {
    for (const late of this.#late.values()) for (const { process } of late.splice(0)) process();
  }

  /** Processes the delayed requests that are due. */
  #processLate(broker: number): void {
    const late = this.#late.get(broker) ?? [];
    while (late.length > 0 && late[0]!.behind <= 0) late.shift()!.process();
    for (const one of late) one.behind--;
  }
}

function answer({ errorCode, baseOffset }: { errorCode: number; baseOffset: number }): BatchOutcome {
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
