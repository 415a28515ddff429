// Invokes the handler and tracks running calls, so that they can be signalled on revocation or shutdown and
// monitored by the watchdog.

import { processChannel } from '../../diagnostics/channels.ts';
import { clientError, type KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord } from '../../record.ts';
import { runInHandlerScope } from '../processing-flow.ts';
import type { OwnedPartition } from '../record-source.ts';
import type { FailureHandler } from './failed-records.ts';
import { HandlerCall } from './handler-call.ts';
import { ProcessingWatchdog } from './processing-watchdog.ts';
import type { RunContext, RunOptions } from './run-options.ts';
import { diagnosticFields, type RunRecord } from './run-record.ts';
import type { Task, TaskEntry } from './work.ts';

const DEFAULT_WATCHDOG_MS = 300_000;

/** A failed handler call. */
export interface CallFailure {
  readonly error: unknown;
  /** Whether the handler threw after it was asked to stop. That is not a record failure. */
  readonly interrupted: boolean;
}

export class HandlerInvoker<R extends ConsumerRecord> {
  readonly #options: RunOptions<R>;
  readonly #context: RunContext;
  readonly #failures: FailureHandler<R>;
  readonly #leave: (task: Task<RunRecord<R>>, error: KafkaError) => void;
  readonly #watchdog: ProcessingWatchdog<Task<RunRecord<R>>>;
  readonly #calls = new Map<Task<RunRecord<R>>, HandlerCall>();
  /** The objects whose `close()` must not wait for these handlers. */
  readonly #owners: readonly object[];
  #stopRequest: { readonly reason: unknown } | undefined;

  /** @param leave called when the watchdog decides that the member must leave its group */
  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    source: object,
    options: RunOptions<R>,
    context: RunContext,
    failures: FailureHandler<R>,
    leave: (task: Task<RunRecord<R>>, error: KafkaError) => void,
  ) {
    this.#options = options;
    this.#context = context;
    this.#failures = failures;
    this.#leave = leave;
    this.#owners = context.owner === undefined ? [source] : [source, context.owner];
    this.#watchdog = new ProcessingWatchdog(context.clock, this.#watchdogMs, (task, elapsed) =>
      this.#onOverdue(task, elapsed),
    );
  }

  /** Calls the handler. Returns undefined on success. */
  async call(
    task: Task<RunRecord<R>>,
    entries: readonly TaskEntry<RunRecord<R>>[],
  ): Promise<CallFailure | undefined> {
    const call = new HandlerCall(task.attempt);
    if (this.#stopRequest !== undefined) call.requestStop(this.#stopRequest.reason);
    this.#calls.set(task, call);
    this.#watchdog.begin(task);
    const records = entries.map((entry) => entry.record as R);
    const { handler, batch } = this.#options;
    const invoke = async (): Promise<void> => {
      await (batch === undefined
        ? (handler as (record: R, context: HandlerCall) => unknown)(records[0]!, call)
        : (handler as (records: readonly R[], context: HandlerCall) => unknown)(records, call));
    };
    const { clientId, group } = this.#context;
    try {
      await runInHandlerScope(this.#owners, () =>
        processChannel.hasSubscribers
          ? processChannel.tracePromise(invoke, {
              clientId,
              group,
              ...diagnosticFields(records[0]!),
              tombstone: records[0]!.value === null,
            })
          : invoke(),
      );
      return undefined;
    } catch (error) {
      return { error, interrupted: call.interrupted };
    } finally {
      this.#calls.delete(task);
      this.#watchdog.end(task);
      this.#context.stalled.clear(task);
    }
  }

  /** Asks all current and future calls to stop. */
  requestStopAll(reason: unknown): void {
    this.#stopRequest = { reason };
    for (const call of this.#calls.values()) call.requestStop(reason);
  }

  /** Asks the calls of a partition that is being revoked to stop. */
  requestStop(partition: OwnedPartition, reason: unknown): void {
    for (const call of this.#callsFor(partition)) call.requestStop(reason);
  }

  /** Aborts the calls of a partition. Their results are ignored. */
  abort(partition: OwnedPartition, reason: unknown): void {
    for (const call of this.#callsFor(partition)) call.abort(reason);
  }

  close(): void {
    this.#watchdog.close();
  }

  *#callsFor(partition: OwnedPartition): Iterable<HandlerCall> {
    for (const [task, call] of this.#calls) if (task.queue.partition.partition === partition) yield call;
  }

  get #watchdogMs(): number {
    return this.#options.watchdog?.after ?? DEFAULT_WATCHDOG_MS;
  }

  #onOverdue(task: Task<RunRecord<R>>, elapsed: number): void {
    const { record, offset } = task.entries[0]!;
    const { topic, partition } = task.queue.partition.partition;
    this.#failures.publish('stalled', record, task.attempt, { delay: elapsed });
    this.#context.stalled.report(
      task,
      `the handler has been processing ${topic}-${partition} offset ${offset} for more than ${this.#watchdogMs} ms`,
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
    this.#calls.get(task)?.abort(error);
    this.#leave(task, error);
  }
}
