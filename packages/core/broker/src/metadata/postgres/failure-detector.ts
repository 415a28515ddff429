// Decides when the sessions of other processes may be ended. There are two kinds of evidence:
//
// - The lease has expired. This covers a paused or partitioned process, and a machine that has failed.
// - The session's connection has closed, and the process has not reconnected within its reconnect period. The
//   kernel closes the connections of a process that dies, so this evidence comes much earlier.
//
// A PostgreSQL outage produces both kinds of evidence against live processes, which then reconnect at
// different times. A process therefore trusts evidence only after its own contact with PostgreSQL has been
// uninterrupted for a full lease period. It also ignores closed connections while most processes are
// disconnected, because a failure of a shared proxy is then the more likely cause.
//
// Invariant: a session is reported as disconnected only after its whole reconnect period has passed since its
// connection closed. Its process relies on that (`Heartbeat.isConfirmed`).
import type { Clock } from '@moldau/runtime';
import type { DisconnectedSession, ProbeResult } from './sessions.ts';

interface Suspect {
  readonly renewals: number;
  /** When the session's reconnect period ends, in monotonic time. */
  readonly deadline: number;
}

export class FailureDetector {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #leaseMs: number;
  readonly #renewals: UnbrokenSeries;
  readonly #probes: UnbrokenSeries;
  /** The sessions that were disconnected at the last probe, by ID. */
  #suspects: ReadonlyMap<string, Suspect> = new Map();

  /** @param maxProbeGapMs a longer gap between two probes counts as an interruption */
  constructor(clock: Pick<Clock, 'monotonic'>, leaseMs: number, maxProbeGapMs: number) {
    this.#clock = clock;
    this.#leaseMs = leaseMs;
    this.#renewals = new UnbrokenSeries(leaseMs / 2);
    this.#probes = new UnbrokenSeries(maxProbeGapMs);
  }

  /** The next time at which a reconnect period ends, in monotonic time. Infinity if none is running. */
  get nextDeadline(): number {
    const now = this.#clock.monotonic();
    const deadlines = Array.from(this.#suspects.values(), ({ deadline }) => deadline);
    return Math.min(...deadlines.filter((deadline) => deadline > now));
  }

  /** Records a successful renewal. Returns true if sessions with an expired lease may be ended. */
  recordRenewal(): boolean {
    return this.#renewals.extend(this.#clock.monotonic()) >= this.#leaseMs;
  }

  /** Records a successful probe. Returns the disconnected sessions that may be ended. */
  recordProbe({ holdsLock, sessionCount, disconnected }: ProbeResult): readonly DisconnectedSession[] {
    const now = this.#clock.monotonic();
    // The lock is missing because this process has lost its own connection since the last probe.
    if (!holdsLock) this.#probes.interrupt();
    const isSteady = this.#probes.extend(now) >= this.#leaseMs;
    const suspects = new Map<string, Suspect>();
    for (const { id, renewals, reconnectMs } of disconnected) {
      const known = this.#suspects.get(id);
      // A different renewal count shows that the process has reconnected in between.
      suspects.set(id, known?.renewals === renewals ? known : { renewals, deadline: now + reconnectMs });
    }
    this.#suspects = suspects;
    if (!isSteady || disconnected.length > sessionCount / 2) return [];
    return disconnected.filter(({ id }) => suspects.get(id)!.deadline <= now);
  }
}

/** Tracks how long a series of events has continued without a gap. */
class UnbrokenSeries {
  readonly #maxGapMs: number;
  #startedAt = 0;
  #lastAt = -Infinity;

  constructor(maxGapMs: number) {
    this.#maxGapMs = maxGapMs;
  }

  /** Records an event. Returns the duration of the series so far, in ms. */
  extend(now: number): number {
    if (now - this.#lastAt > this.#maxGapMs) this.#startedAt = now;
    this.#lastAt = now;
    return now - this.#startedAt;
  }

  interrupt(): void {
    this.#lastAt = -Infinity;
  }
}
