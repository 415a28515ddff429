// The history of a run, and its first failure.
//
// Invariant: `fail` never throws, because the code under test would catch an error from a handler.
import type { Clock } from '@moldau/runtime';
import { DAY, HOUR, MINUTE, SECOND } from '../world.ts';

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
