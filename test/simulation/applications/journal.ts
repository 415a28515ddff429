// The history of a run, and its first failure.
//
// Invariant: `fail` never throws, because the code under test would catch an error from a handler.
import { mock } from 'node:test';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import type { Clock } from '@moldau/runtime';
import type { BrokersOptions } from '../brokers.ts';
import { BusyLoopDetector } from '../busy-loop-detector.ts';
import { DAY, HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

export class Journal {
  readonly lines: string[] = [];
  readonly #clock: Clock;
  readonly #failure = Promise.withResolvers<never>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Rejects with the first failure. */
  get failed(): Promise<never> {
    return this.#failure.promise;
  }

  note(text: string): void {
    const ms = Math.floor(this.#clock.monotonic());
    this.lines.push(`day ${Math.floor(ms / DAY)} ${new Date(ms).toISOString().slice(11, 23)}  ${text}`);
  }

  fail(message: string, cause?: unknown): void {
    this.#failure.reject(new Error(message, { cause }));
  }
}

/** Runs `body` in simulated time until it ends or the journal fails, and adds the journal to the history. */
export async function runWithJournal(
  swarm: Swarm,
  options: BrokersOptions,
  body: (world: World, journal: Journal) => Promise<void>,
): Promise<void> {
  let journal: Journal | undefined;
  const onUnhandled = (error: unknown): void =>
    journal?.fail(`unhandled rejection: ${formatError(error)}`, error);
  mock.method(process, 'emitWarning', () => {});
  process.on('unhandledRejection', onUnhandled);
  try {
    await simulate(options, async (world) => {
      journal = new Journal(world.clock);
      world.busyLoopDetector = new BusyLoopDetector();
      const run = Promise.race([journal.failed, body(world, journal)]);
      await run.finally(() => journal!.lines.push(...world.brokers.cluster.logged.slice(-5)));
    });
  } finally {
    mock.reset();
    process.off('unhandledRejection', onUnhandled);
    swarm.history.push(...(journal?.lines ?? []));
  }
}

export function formatDuration(ms: number): string {
  const units = [
    [DAY, 'days'],
    [HOUR, 'h'],
    [MINUTE, 'min'],
  ] as const;
  const [size, name] = units.find(([unit]) => ms >= unit) ?? [SECOND, 's'];
  return `${(ms / size).toFixed(1)} ${name}`;
}

export function formatError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return `${'code' in error ? String(error.code) : error.name}: ${error.message}`;
}
