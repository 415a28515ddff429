// The main loop of a session. It decides when to read the stream, to copy a chunk, to check the tables, and
// where a Kafka transaction ends.
//
// Invariants:
// - A Kafka transaction ends between database transactions, unless one exceeds the limits below.
// - Chunks and checks start between database transactions, when all events have been committed.
// - Once the checks allow a boundary, it is committed before the next change is applied.

import type { SourceTransaction } from '@moldau/connect/toolkit';
import { InternalLimit, invariant, sleep } from '@moldau/primitives';
import type { BoundaryTracker } from './boundary/boundary-tracker.ts';
import type { ChangeProcessor } from './change-processor.ts';
import { BATCH_RECORDS, SINGLY_SENT_RECORDS } from './events/event-writer.ts';
import type { ChangeStream } from './server/database.ts';
import type { IncrementalSnapshot } from './snapshot/incremental-snapshot.ts';
import type { SessionContext } from './session-context.ts';

/** A larger or slower database transaction is split. Kafka aborts a transaction after 60 s. */
const MAX_ATOMIC_CHANGES = new InternalLimit('connect.atomic-changes', 100_000);
const MAX_ATOMIC_MS = 30_000;
const BATCH_BYTES = 512 * 1024;
/** With a backlog, a Kafka transaction takes up further database transactions for this long. */
const COMMIT_AFTER_MS = 100;
/** Without a backlog, commits are this far apart. Each costs a marker in every partition. */
const MIN_COMMIT_INTERVAL_MS = 10;
/** How often the tables are compared with the publication, and a position without events is committed. */
export const MAINTENANCE_INTERVAL_MS = 10_000;

export interface StreamLoopOptions {
  readonly stream: ChangeStream;
  readonly processor: ChangeProcessor;
  readonly snapshot: IncrementalSnapshot;
  readonly boundaries: BoundaryTracker;
  /** Checks the tables and the topics. */
  readonly maintain: () => Promise<void>;
  /** Returns whether `maintain` should run before its interval has passed. */
  readonly needsMaintenance: () => Promise<boolean>;
  /** Returns whether a stored state needs a commit, even without events. */
  readonly hasChangedState: () => boolean;
  /** Returns whether a commit of the position could release WAL. */
  readonly canSlotAdvance: () => boolean;
}

export class StreamLoop {
  readonly #context: SessionContext;
  readonly #options: StreamLoopOptions;
  #nextHeartbeatMs: number;

  constructor(context: SessionContext, options: StreamLoopOptions) {
    this.#context = context;
    this.#options = options;
    this.#nextHeartbeatMs = context.clock.monotonic();
  }

  /** Resolves when the source has been stopped. */
  async run(): Promise<void> {
    const { clock, signal, events, position, plan, commit } = this.#context;
    const { stream, snapshot, boundaries, maintain, needsMaintenance } = this.#options;
    const { hasChangedState, canSlotAdvance } = this.#options;
    let maintainAtMs = clock.monotonic() + MAINTENANCE_INTERVAL_MS;
    while (!signal.aborted) {
      invariant(events.records.length === 0, 'events have outlived their Kafka transaction');
      const mustCompare = !position.isInTransaction && (await boundaries.settle(stream));
      const isMaintained =
        !position.isInTransaction &&
        (mustCompare || clock.monotonic() >= maintainAtMs || (await needsMaintenance()));
      if (isMaintained) {
        await maintain();
        maintainAtMs = clock.monotonic() + MAINTENANCE_INTERVAL_MS;
      }
      if (!position.isInTransaction && boundaries.isChanged) await commit();
      if (!position.isInTransaction) await snapshot.step();
      if (position.isInTransaction || !(snapshot.canStep || isMaintained)) await this.#wait();
      await this.#readBatch({ stopsAtCommit: position.isInTransaction });
      const startedAtMs = clock.monotonic();
      this.#addDueHeartbeat(startedAtMs);
      // The slot may advance only to a committed offset, also while the captured tables are quiet.
      if (events.records.length === 0 && !hasChangedState() && !(isMaintained && canSlotAdvance())) continue;
      await commit((tx) => this.#fillTransaction(tx, startedAtMs));
      const pauseMs = startedAtMs + MIN_COMMIT_INTERVAL_MS - clock.monotonic();
      if (pauseMs > 0 && plan.next === undefined) await sleep(clock, pauseMs, signal);
    }
  }

  #addDueHeartbeat(nowMs: number): void {
    const { config, events } = this.#context;
    const intervalMs = config.configs['heartbeat.interval.ms'];
    if (intervalMs <= 0 || nowMs < this.#nextHeartbeatMs) return;
    events.addHeartbeat();
    this.#nextHeartbeatMs = nowMs + intervalMs;
  }

  /** Sends further batches until the Kafka transaction should end. */
  async #fillTransaction(tx: SourceTransaction, startedAtMs: number): Promise<void> {
    const { clock, events, position } = this.#context;
    const { stream, processor } = this.#options;
    const maxChanges = processor.changes + MAX_ATOMIC_CHANGES.value;
    for (;;) {
      const elapsedMs = clock.monotonic() - startedAtMs;
      const stopsAtCommit = elapsedMs >= COMMIT_AFTER_MS || !stream.hasMessages;
      const mustSplit = processor.changes > maxChanges || elapsedMs >= MAX_ATOMIC_MS;
      if (position.isInTransaction ? mustSplit : stopsAtCommit) return;
      await this.#wait();
      await this.#readBatch({ stopsAtCommit });
      await tx.send(events.drain());
    }
  }

  async #wait(): Promise<void> {
    const { stream, processor, boundaries } = this.#options;
    if (processor.isBusy) return stream.throwIfFailed();
    const delayMs = stream.hasMessages ? undefined : boundaries.findDelay();
    const timer =
      delayMs === undefined ? undefined : this.#context.clock.setTimer(delayMs, () => stream.wake());
    await stream.wait();
    timer?.cancel();
  }

  /** Applies a batch of the buffered messages. */
  async #readBatch({ stopsAtCommit }: { readonly stopsAtCommit: boolean }): Promise<void> {
    const { clock, events } = this.#context;
    const { stream, processor, boundaries } = this.#options;
    events.setTime(clock.now());
    if (processor.isBusy) return await processor.resume();
    const endBytes = stream.takenBytes + BATCH_BYTES;
    const endMs = clock.monotonic() + COMMIT_AFTER_MS;
    const maxRecords = this.#context.sendsSingly() ? SINGLY_SENT_RECORDS : BATCH_RECORDS;
    while (events.records.length < maxRecords && stream.takenBytes < endBytes && !processor.isBusy) {
      const message = stream.take();
      if (message === undefined) return;
      boundaries.observe(message);
      const querying = processor.apply(message);
      if (querying !== undefined) await querying;
      if (stopsAtCommit && message.kind === 'commit') return;
      if (querying !== undefined && clock.monotonic() > endMs) return;
    }
  }
}
