// Invokes the handler and tracks running calls, so that they can be signalled on revocation or shutdown and
// monitored by the watchdog.

import { processChannel } from '../../diagnostics/channels.ts';
import { clientError, type KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import { processing } from '../processing-flow.ts';
import type { OwnedPartition } from '../record-source.ts';
import type { FailedRecords } from './failed-records.ts';
import { HandlerCall } from './handler-call.ts';
import { ProcessingWatchdog } from './processing-watchdog.ts';
import type { RunContext, RunOptions } from './run-options.ts';
import { recordOf, type RunRecord } from './run-record.ts';
import type { Work, WorkEntry } from './work.ts';

const DEFAULT_WATCHDOG_AFTER = 300_000;

/** A failed handler call. */
export interface CallFailure {
  readonly error: unknown;
  /** Whether the handler threw after it was asked to stop. That is not a record failure. */
  readonly ended: boolean;
}

export class HandlerCalls<R extends ConsumerRecord> {
  readonly #options: RunOptions<R>;
  readonly #context: RunContext;
  readonly #failed: FailedRecords<R>;
  readonly #leave: (work: Work<RunRecord<R>>, error: KafkaError) => void;
  readonly #watchdog: ProcessingWatchdog<Work<RunRecord<R>>>;
  readonly #calls = new Map<Work<RunRecord<R>>, HandlerCall>();
  /** The objects whose `close()` must not wait for these handlers. */
  readonly #owners: readonly object[];
  #ending: { readonly reason: unknown } | undefined;

  /** @param leave called when the watchdog decides that the member must leave its group */
  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    source: object,
    options: RunOptions<R>,
    context: RunContext,
    failed: FailedRecords<R>,
    leave: (work: Work<RunRecord<R>>, error: KafkaError) => void,
  ) {
    this.#options = options;
    this.#context = context;
    this.#failed = failed;
    this.#leave = leave;
    this.#owners = context.owner === undefined ? [source] : [source, context.owner];
    this.#watchdog = new ProcessingWatchdog(context.clock, this.#after, (work, elapsed) =>
      this.#late(work, elapsed),
    );
  }

  /** Calls the handler. Returns undefined on success. */
  async call(
    work: Work<RunRecord<R>>,
    entries: readonly WorkEntry<RunRecord<R>>[],
  ): Promise<CallFailure | undefined> {
    const call = new HandlerCall(work.attempt);
    if (this.#ending !== undefined) call.end(this.#ending.reason);
    this.#calls.set(work, call);
    this.#watchdog.begin(work);
    const records = entries.map((entry) => entry.record as R);
    const { handler, batch } = this.#options;
    const invoke = async (): Promise<void> => {
      await (batch === undefined
        ? (handler as (record: R, context: HandlerCall) => unknown)(records[0]!, call)
        : (handler as (records: readonly R[], context: HandlerCall) => unknown)(records, call));
    };
    const { clientId, group } = this.#context;
    try {
      await processing(this.#owners, () =>
        processChannel.hasSubscribers
          ? processChannel.tracePromise(invoke, {
              clientId,
              group,
              ...recordOf(records[0]!),
              tombstone: records[0]!.value === null,
            })
          : invoke(),
      );
      return undefined;
    } catch (error) {
      return { error, ended: call.ended };
    } finally {
      this.#calls.delete(work);
      this.#watchdog.end(work);
      this.#context.stalled.goesOn(work);
    }
  }

  /** Asks all current and future calls to stop. */
  endAll(reason: unknown): void {
    this.#ending = { reason };
    for (const call of this.#calls.values()) call.end(reason);
  }

  /** Asks the calls of a partition that is being revoked to stop. */
  end(partition: OwnedPartition, reason: unknown): void {
    for (const call of this.#of(partition)) call.end(reason);
  }

  /** Aborts the calls of a partition. Their results are ignored. */
  abort(partition: OwnedPartition, reason: unknown): void {
    for (const call of this.#of(partition)) call.abort(reason);
  }

  close(): void {
    this.#watchdog.close();
  }

  *#of(partition: OwnedPartition): Iterable<HandlerCall> {
    for (const [work, call] of this.#calls) if (work.lane.partition.partition === partition) yield call;
  }

  get #after(): number {
    return this.#options.watchdog?.after ?? DEFAULT_WATCHDOG_AFTER;
  }

  #late(work: Work<RunRecord<R>>, elapsed: number): void {
    const { record, offset } = work.entries[0]!;
    const { topic, partition } = work.lane.partition.partition;
    this.#failed.tell('stalled', record, work.attempt, { delay: elapsed });
    this.#context.stalled.stalls(
      work,
      `the handler has been processing ${topic}-${partition} offset ${offset} for more than ${this.#after} ms`,
    );
    if (this.#options.watchdog?.action !== 'leave') return;
    const error = clientError(
      'TIMED_OUT',
      `the member left its group because the handler spent ${Math.round(elapsed)} ms on one record`,
      {
        topic,
        partition,
        offset: record.offset,
        group: this.#context.group,
        hint: 'Speed up the handler or raise `watchdog.after`.',
      },
    );
    this.#calls.get(work)?.abort(error);
    this.#leave(work, error);
  }
}
