// Confines a connector's code to its task. Every call into a connector goes through the task's scope, which
// notices the three ways in which that code can fail without rejecting the call:
//
//     an unhandled rejection or exception   fails the task, instead of ending the process
//     a call that does not return           reports the task as stalled
//     a call that outlasts the stop         is abandoned, so that the task can be restarted or moved
//
// The async context attributes an error to its task, so it also covers the connector's timers and sockets.
//
// Invariants:
// - An unhandled error outside every scope has its usual effect. By default, it ends the process.
// - The Kafka client, which all tasks share, never runs inside a scope.

import { AsyncLocalStorage } from 'node:async_hooks';
import { inspect } from 'node:util';
import { KafkaError, type Logger } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import type { Clock, Timer } from '@moldau/runtime';
import { ConnectorFailure } from '../api/connector.ts';
import { asSentence, errorMessage, isTransient } from '../toolkit/retry.ts';

/** How long a task with work may make no progress before it reports `stalled`. */
export const STALL_AFTER_MS = 60_000;
/**
 * How long a stopping task waits for its connector. It is less than the rebalance timeout of the workers, so
 * a source has stopped or is fenced before another worker starts it.
 */
const STOP_TIMEOUT_MS = 30_000;

interface PendingCall {
  readonly name: string;
  startedAt: number;
  readonly abandon: (error: Error) => void;
}

const currentScope = new AsyncLocalStorage<TaskScope | undefined>();

export class TaskScope {
  readonly logger: Logger;
  /** Applies to everything that `logger` writes. It is set once the connector's config is known. */
  hideSecrets = (text: string): string => text;
  /** The clock for the connector. Its callbacks run in this scope. */
  readonly clock: Clock;
  readonly #clock: Clock;
  readonly #stopping = new AbortController();
  /** Oldest first. */
  readonly #calls = new Set<PendingCall>();
  #failure: string | undefined;
  /** The task's scope, if this is the scope of one attempt to run its connector. */
  #task: TaskScope | undefined;
  /** The latest attempt, if this is the task's scope. */
  #attempt: TaskScope | undefined;
  #interruption: Error | undefined;
  #isOver = false;
  #stallTimer: Timer | undefined;
  #stopTimer: Timer | undefined;

  constructor(clock: Clock, logger: Logger) {
    listenForUnhandledErrors();
    this.logger = createLogger((level, fields, message) => {
      const entries = Object.entries(fields).map(([name, value]) => [name, this.#hideIn(value)] as const);
      logger[level]({ ...Object.fromEntries(entries), event: fields.event }, this.#hideIn(message) as string);
    });
    this.#clock = clock;
    this.clock = {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, this.confine(callback)),
      defer: (callback) => clock.defer(this.confine(callback)),
    };
  }

  /** Aborted when the task has failed or was asked to stop. */
  get signal(): AbortSignal {
    return this.#stopping.signal;
  }

  /** The description of the error that failed the task. */
  get failure(): string | undefined {
    return (this.#task ?? this).#failure;
  }

  /** The transient error that has ended the latest attempt. */
  get interruption(): Error | undefined {
    return (this.#attempt ?? this).#interruption;
  }

  /** Returns a scope that stops with this one. A transient error ends it without failing the task. */
  startAttempt(): TaskScope {
    const attempt = new TaskScope(this.#clock, this.logger);
    attempt.#task = this;
    this.#attempt = attempt;
    if (this.signal.aborted) attempt.stop();
    return attempt;
  }

  /** True if the task has stopped, or if its connector was abandoned. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Names the oldest call, if it has been running for STALL_AFTER_MS. */
  get stallReason(): string | undefined {
    const [oldest] = this.#calls;
    return oldest !== undefined && this.#clock.monotonic() - oldest.startedAt >= STALL_AFTER_MS
      ? `${oldest.name} has not finished within ${STALL_AFTER_MS / 1000} s.`
      : this.#attempt?.stallReason;
  }

  /**
   * Runs the connector's code in this scope.
   *
   * @param name the subject of the stall reason, such as `Writing clicks-0`
   * @param work can call `onProgress`, after which the call counts as newly started
   * @throws the connector's error, or Abandoned if the call outlasts the stop timeout
   */
  call<T>(name: string, work: (onProgress: () => void) => T | Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const call = { name, startedAt: this.#clock.monotonic(), abandon: reject };
    if (!this.#isOver) {
      this.#calls.add(call);
      this.#stallTimer ??= this.#clock.setTimer(STALL_AFTER_MS, () => this.#logStall());
    }
    const onProgress = (): void => {
      call.startedAt = this.#clock.monotonic();
      if (this.#calls.delete(call)) this.#calls.add(call);
    };
    const result = currentScope.run(this, async () => work(onProgress));
    void result.finally(() => this.#calls.delete(call)).then(resolve, reject);
    // A hung connector must not block the rest of the stop.
    if (this.#isOver) reject(new Abandoned(`${name} was started after the task had stopped.`));
    return promise;
  }

  /** Returns a function that runs the connector's callback in this scope. An exception fails the task. */
  confine<Args extends unknown[]>(callback: (...args: Args) => void): (...args: Args) => void {
    return (...args) => {
      try {
        currentScope.run(this, callback, ...args);
      } catch (error) {
        this.reportUnhandled('exception', error);
      }
    };
  }

  /** Runs the runtime's code on behalf of the connector. A rejection belongs to the calling scope again. */
  async callRuntime<T>(work: () => Promise<T>): Promise<T> {
    return await currentScope.run(undefined, work);
  }

  /** Returns a signal that follows `signal`, and whose listeners run in this scope. */
  bind(signal: AbortSignal): AbortSignal {
    const controller = new AbortController();
    const abort = (): void => currentScope.run(this, () => controller.abort(signal.reason));
    if (signal.aborted) abort();
    else signal.addEventListener('abort', abort, { once: true });
    return controller.signal;
  }

  /** Fails the task, unless it has failed already, and asks it to stop. See also `startAttempt`. */
  fail(description: string, cause?: unknown): void {
    if (this.#task !== undefined) {
      if (isTransient(cause)) this.#interruption ??= cause;
      // The stop itself can cause errors. The next attempt meets a permanent one again.
      else if (this.#interruption === undefined) this.#task.fail(description);
    } else if (this.#failure === undefined) {
      this.#failure = description;
      this.logger.error({ event: 'connector.failed', reason: description }, 'connector failed');
    }
    this.stop();
  }

  /** Asks the task to stop. Calls that are still running after STOP_TIMEOUT_MS are abandoned. */
  stop(): void {
    if (this.signal.aborted) return;
    if (!this.#isOver) this.#stopTimer = this.#clock.setTimer(STOP_TIMEOUT_MS, () => this.abandon());
    // The connector's abort listeners can throw too.
    currentScope.run(this, () => this.#stopping.abort(new Error('the connector is closed')));
    this.#attempt?.stop();
  }

  /** Calls the connector's close(). An error is only logged, because the task is stopping anyway. */
  async close(close: () => unknown): Promise<void> {
    await this.call('Closing the connector', close).catch((error: unknown) => {
      const reason = errorMessage(error);
      // A source's close() often returns the promise whose rejection has already failed the task.
      if (!(error instanceof Abandoned) && reason !== this.failure && error !== this.#interruption)
        this.logStopError(reason);
    });
  }

  /** Marks the task as stopped. Later errors of its connector are only logged. */
  end(): void {
    this.#isOver = true;
    this.stop();
    this.#stallTimer?.cancel();
    this.#stopTimer?.cancel();
  }

  reportUnhandled(kind: 'exception' | 'rejection', error: unknown): void {
    const isExpected = error instanceof ConnectorFailure || error instanceof KafkaError;
    const stack = error instanceof Error && !isExpected ? `\n${error.stack}` : '';
    const description = `Unhandled ${kind} in the connector: ${asSentence(errorMessage(error))}${stack}`;
    if (this.signal.aborted) this.logStopError(description);
    else currentScope.run(undefined, () => this.fail(description, error));
  }

  /** Logs an error of a connector that is stopping or has stopped. */
  logStopError(reason: string): void {
    this.logger.warn({ event: 'connector.stop_failed', reason }, 'connector did not stop cleanly');
  }

  /** A value with a secret, such as an error, becomes text. */
  #hideIn(value: unknown): unknown {
    const text = typeof value === 'string' ? value : inspect(value, { depth: 5 });
    const hidden = this.hideSecrets(text);
    return hidden === text ? value : hidden;
  }

  /** Stops waiting for the calls that are running. */
  abandon(): void {
    this.end();
    this.#attempt?.abandon();
    for (const { name, abandon } of this.#calls) {
      const reason = `${name} had not finished when the time for stopping the task ran out.`;
      this.logStopError(reason);
      abandon(new Abandoned(reason));
    }
    this.#calls.clear();
  }

  #logStall(): void {
    const [oldest] = this.#calls;
    const reason = this.stallReason;
    if (reason !== undefined) this.logger.warn({ event: 'connector.stalled', reason }, 'connector stalled');
    const ageMs = reason === undefined ? this.#clock.monotonic() - (oldest?.startedAt ?? 0) : 0;
    this.#stallTimer = oldest && this.#clock.setTimer(STALL_AFTER_MS - ageMs, () => this.#logStall());
  }
}

/** The runtime has stopped waiting for a call of the connector. */
class Abandoned extends ConnectorFailure {}

/** The listeners stay for the life of the process, because a stopped connector can still throw. */
function listenForUnhandledErrors(): void {
  if (process.listeners('uncaughtException').includes(onUncaughtException)) return;
  process.on('uncaughtException', onUncaughtException).on('unhandledRejection', onUnhandledRejection);
}

function onUnhandledRejection(reason: unknown): void {
  const scope = currentScope.getStore();
  if (scope !== undefined) scope.reportUnhandled('rejection', reason);
  else if (process.listenerCount('unhandledRejection') === 1) throwUncaught(reason);
}

function onUncaughtException(error: unknown): void {
  const scope = currentScope.getStore();
  if (scope !== undefined) scope.reportUnhandled('exception', error);
  else if (process.listenerCount('uncaughtException') === 1) {
    process.off('uncaughtException', onUncaughtException);
    throwUncaught(error);
  }
}

/** Throws outside the listener. An error inside a listener would end the process with exit code 7. */
function throwUncaught(error: unknown): void {
  process.nextTick(() => {
    throw error;
  });
}
