// Runs the application's `eachMessage` or `eachBatch` for one batch of one partition, and tracks its
// progress.
//
//     records   r0 r1 r2 | r3 r4          next: the offset to resume from, however processing ends
//               resolved   unresolved
//
// Invariants:
// - `next` advances only past records that the application has processed.
// - Once the batch is stale (after a seek or a lost partition), its progress is ignored.

import { processChannel } from '@moldau/client/diagnostics/channels.ts';

import { batchOf, type BytesTaken } from './batch.ts';
import type { EachBatchHandler, EachMessageHandler } from './consumer-api.ts';
import { KafkaJSError } from './errors.ts';
import { answered } from './group-description.ts';
import { incomingMessage } from './message.ts';
import { parseOffset, type OffsetsByTopicPartition, type Offsets } from './offsets.ts';

const REBALANCE_IN_PROGRESS = 27;

/** The parts of the consumer run that a batch needs. */
export interface WorkHost {
  readonly running: boolean;
  readonly clientId: string;
  readonly groupId: string;
  readonly eachBatchAutoResolve: boolean;
  isPaused(topic: string, partition: number): boolean;
  pause(topic: string, partition: number): () => void;
  /** Reports that all offsets before `next` are processed. */
  resolved(work: BatchWork, next: number, messages: number): void;
  commitIfNecessary(): Promise<void>;
  commit(offsets: Offsets): Promise<void>;
  uncommitted(): OffsetsByTopicPartition;
}

export class BatchWork {
  readonly taken: BytesTaken;
  readonly #host: WorkHost;
  readonly #last: number;
  /** The offset to resume from. */
  next: number;
  stale = false;
  /** True once the partition is being revoked. */
  revoking = false;

  constructor(taken: BytesTaken, host: WorkHost) {
    this.taken = taken;
    this.#host = host;
    this.next = taken.records[0]!.offset;
    this.#last = taken.records.at(-1)!.offset;
  }

  get finished(): boolean {
    return this.next === this.taken.nextOffset;
  }

  /**
   * Returns the unprocessed remainder, or undefined if the application resolved an offset outside the batch.
   */
  rest(): BatchWork | undefined {
    const records = this.taken.records.filter(({ offset }) => offset >= this.next);
    const inside = this.next >= this.taken.records[0]!.offset && records.length > 0;
    if (!inside) return undefined;
    const rest = new BatchWork({ ...this.taken, records }, this.#host);
    rest.next = this.next;
    return rest;
  }

  /** @throws any error from the handler */
  async eachMessage(handler: EachMessageHandler): Promise<void> {
    const { topic, partition } = this.taken.partition;
    const heartbeat = (): Promise<void> => this.#heartbeat();
    const pause = (): (() => void) => this.#host.pause(topic, partition);
    for (const record of this.taken.records) {
      if (!this.#host.running || this.stale || this.revoking) return;
      const call = (): Promise<void> =>
        handler({ topic, partition, message: incomingMessage(record), heartbeat, pause });
      await (processChannel.hasSubscribers ? this.#traced(record, call) : call());
      this.#resolve(record.offset, 1);
      if (this.#host.isPaused(topic, partition)) return;
    }
  }

  /** @throws any error from the handler */
  async eachBatch(handler: EachBatchHandler): Promise<void> {
    const { topic, partition } = this.taken.partition;
    await handler({
      batch: batchOf(this.taken),
      resolveOffset: (offset) => this.#resolve(parseOffset(offset)),
      heartbeat: () => this.#heartbeat(),
      pause: () => this.#host.pause(topic, partition),
      commitOffsetsIfNecessary: (offsets) =>
        offsets === undefined || offsets === null
          ? this.#host.commitIfNecessary()
          : this.#host.commit(offsets),
      uncommittedOffsets: () => this.#host.uncommitted(),
      isRunning: () => this.#host.running,
      isStale: () => this.stale || this.revoking,
    });
    if (this.#host.eachBatchAutoResolve) this.#resolve(this.#last);
  }

  /**
   * Publishes a span for each message to the diagnostics channel that @moldau/otel subscribes to, as the
   * client's `run` does.
   */
  #traced(record: BytesTaken['records'][number], call: () => Promise<void>): Promise<void> {
    const { clientId, groupId: group } = this.#host;
    const { topic, partition, offset, key, value, headers } = record;
    const context = { clientId, group, topic, partition, offset, key, tombstone: value === null, headers };
    return processChannel.tracePromise(async () => await call(), context);
  }

  /** Returns true if the error only reports the rebalance that has already revoked this batch's partition. */
  isRebalance(error: unknown): boolean {
    return (
      (this.revoking || this.stale) &&
      error instanceof KafkaJSError &&
      (error as { type?: string }).type === 'REBALANCE_IN_PROGRESS'
    );
  }

  #resolve(offset: number, messages?: number): void {
    if (this.stale) return;
    // Also skip any transaction markers after the last record, which the application cannot resolve.
    const next = offset === this.#last ? this.taken.nextOffset : offset + 1;
    const count = messages ?? Math.max(0, next - this.next);
    this.next = next;
    this.#host.resolved(this, next, count);
  }

  /**
   * The client sends heartbeats in the background. This only reports a revocation, as KafkaJS applications
   * expect. @throws REBALANCE_IN_PROGRESS
   */
  async #heartbeat(): Promise<void> {
    if (this.revoking || this.stale) {
      if (this.taken.partition.signal.aborted || this.revoking) throw answered(REBALANCE_IN_PROGRESS);
    }
  }
}
