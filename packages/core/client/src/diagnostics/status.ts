// The status of everything that runs. See docs/reference/api-conventions.md.
//
//   idle --> starting --> running <--> rebalancing, restoring or stalled --> closing --> closed
//                            +------------------- an error --------------------------> failed
//
// Invariant: whatever has work and makes no progress is `stalled` or `failed`, and has a `reason`.

/**
 * - `idle`: it has not been started.
 * - `starting`: it connects, joins its group or loads its state for the first time.
 * - `running`: it works, or waits for work. This is the only healthy state that lasts.
 * - `rebalancing`: its group redistributes the work.
 * - `restoring`: it reads its state from Kafka.
 * - `stalled`: it makes no progress and keeps trying.
 * - `closing`, `closed`: it is stopping or has stopped, without an error.
 * - `failed`: an error has stopped it permanently.
 */
export type Status =
  | {
      readonly state: 'idle' | 'starting' | 'running' | 'rebalancing' | 'restoring' | 'closing' | 'closed';
      readonly reason?: undefined;
      readonly error?: undefined;
    }
  | {
      readonly state: 'stalled' | 'failed';
      /** The cause, for people. */
      readonly reason: string;
      /** The error behind `reason`, if there is one. */
      readonly error?: unknown;
    };

export type State = Status['state'];

/** The most severe state comes first. A part that has closed says nothing about the others. */
const BY_SEVERITY: readonly State[] = ['failed', 'stalled', 'starting', 'restoring', 'rebalancing'];

/** Returns the status of a running service from the statuses of its parts. */
export function mostSevereStatus(parts: readonly Status[]): Status {
  for (const state of BY_SEVERITY) {
    const part = parts.find((each) => each.state === state);
    if (part === undefined) continue;
    // A part's status can have further fields, which describe only that part.
    if (part.reason === undefined) return { state: part.state };
    return { state: part.state, reason: part.reason, error: part.error };
  }
  return { state: 'running' };
}

export function failedStatus(error: unknown): Status {
  return { state: 'failed', reason: messageOf(error), error };
}

/** Returns the message of anything that was thrown. Never throws. */
export function messageOf(error: unknown): string {
  try {
    return String(error instanceof Error ? error.message : error);
  } catch {
    return 'the thrown value cannot be converted to a string';
  }
}
