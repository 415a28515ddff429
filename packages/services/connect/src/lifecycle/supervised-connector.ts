// Opens a connector again after a transient error has ended it. Most transient errors are retried where they
// occur, which keeps the buffers and the group membership. This module catches all others, whatever their
// path: open(), a source's `ended`, the consumer, or an unhandled rejection.
//
// Invariants:
// - A transient error fails a task only after the `errors.retry.timeout` that its user has set.
// - An attempt starts only after the previous one has ended. It resumes from the stored offsets.

import type { SupervisedLoop } from '@moldau/client/service';
import { sleep } from '@moldau/primitives';
import type { PlannedSink, PlannedSource } from '../plan/connector-plan.ts';
import { STALL_AFTER_MS } from '../runtime/task-scope.ts';
import { createRetryLoop, errorMessage, isTransient } from '../toolkit/retry.ts';
import {
  type ConnectorDeps,
  type ConnectorStatus,
  describeState,
  logConfigWarnings,
  openConnector,
  type RunningConnector,
} from './running-connector.ts';

const MAX_SOURCE_BACKOFF_MS = 30_000;

/** Starts a connector. Rejects if the first attempt to open it fails with a permanent error. */
export async function openSupervisedConnector(
  planned: PlannedSink | PlannedSource,
  deps: ConnectorDeps,
): Promise<RunningConnector> {
  const { scope } = deps;
  const { clock } = deps.kafka.cluster;
  const loop = createReopenLoop(planned, deps);
  let running: RunningConnector | undefined;
  /** The transient error that ended the previous attempt, until the next one is open. */
  let stallReason: string | undefined;

  const open = async (): Promise<void> => {
    const attempt = scope.startAttempt();
    try {
      running = await openConnector(planned, { ...deps, scope: attempt });
      stallReason = undefined;
    } catch (error) {
      attempt.end();
      if (isTransient(error)) attempt.fail(errorMessage(error), error);
      else if (scope.interruption === undefined) throw error;
    }
  };
  const supervise = async (): Promise<void> => {
    for (;;) {
      const openedAtMs = clock.monotonic();
      await running?.ended;
      const { interruption } = scope;
      if (interruption === undefined || scope.signal.aborted) return;
      stallReason = errorMessage(interruption);
      if (clock.monotonic() - openedAtMs >= STALL_AFTER_MS) loop.reportProgress();
      await sleep(clock, loop.reportFailure(interruption), scope.signal);
      if (scope.signal.aborted) return;
      await open();
    }
  };

  scope.hideSecrets = planned.hideSecrets;
  logConfigWarnings(planned.warnings, scope.logger);
  await open().catch((error: unknown) => {
    scope.end();
    throw error;
  });
  const ended = supervise()
    .catch((error: unknown) => scope.fail(errorMessage(error)))
    .finally(() => scope.end());
  return {
    ended,
    close: () => (scope.stop(), ended),
    drainActiveTopics: () => running?.drainActiveTopics() ?? [],
    status(): ConnectorStatus {
      const reason = scope.interruption === undefined ? stallReason : errorMessage(scope.interruption);
      if (running !== undefined && reason === undefined) return running.status();
      const { name, kind, maskValues } = planned;
      const { records = 0, skipped = 0, deadLetters = 0, lag = 0 } = running?.status() ?? {};
      return {
        name,
        kind,
        records,
        skipped,
        deadLetters,
        lag,
        isStarting: true,
        ...describeState(scope, maskValues, reason),
      };
    },
  };
}

function createReopenLoop(
  planned: PlannedSink | PlannedSource,
  { kafka, scope }: ConnectorDeps,
): SupervisedLoop {
  const sink = planned.kind === 'sink' ? planned.common : undefined;
  const options = {
    clock: kafka.cluster.clock,
    random: kafka.cluster.random,
    timeoutMs: sink?.['errors.retry.timeout'] ?? -1,
    maxBackoffMs: sink?.['errors.retry.delay.max.ms'] ?? MAX_SOURCE_BACKOFF_MS,
    onFailure: (error: unknown) =>
      scope.logger.warn(
        { event: 'connector.interrupted', reason: errorMessage(error) },
        'connector was interrupted, will reopen it',
      ),
    onRecovery: () => {},
  };
  return createRetryLoop(options, scope.signal, isTransient);
}
