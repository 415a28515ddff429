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
// For an expired lease, half a lease period is enough if most leases have been valid for that time. The
// outage is then over for most processes. Without this rule, a machine that fails with a broker and the
// synchronous standby would cost two waits: one for another standby, and then a whole lease.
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
  /** The probes that found most leases valid. */
  readonly #mostlyValid: UnbrokenSeries;
  /** The sessions that were disconnected at the last probe, by ID. */
  #suspects: ReadonlyMap<string, Suspect> = new Map();

  /** @param maxProbeGapMs a longer gap between two probes counts as an interruption */
  constructor(clock: Pick<Clock, 'monotonic'>, leaseMs: number, maxProbeGapMs: number) {
    this.#clock = clock;
    this.#leaseMs = leaseMs;
    this.#renewals = new UnbrokenSeries(leaseMs / 2);
    this.#probes = new UnbrokenSeries(maxProbeGapMs);
    this.#mostlyValid = new UnbrokenSeries(leaseMs / 2);
  }

  /** The next time at which a reconnect period ends, in monotonic time. Infinity if none is running. */
  get nextDeadline(): number {
    const now = this.#clock.monotonic();
    const deadlines = Array.from(this.#suspects.values(), ({ deadline }) => deadline);
    return Math.min(...deadlines.filter((deadline) => deadline > now));
  }

  /** True if a renewal that succeeds now may end the sessions with an expired lease. */
  get trustsExpiry(): boolean {
    const now = this.#clock.monotonic();
    const requiredMs =
      this.#mostlyValid.durationAt(now) >= this.#leaseMs / 2 ? this.#leaseMs / 2 : this.#leaseMs;
    return this.#renewals.durationAt(now) >= requiredMs;
  }

  /** Records a successful renewal. Returns `trustsExpiry`. */
  recordRenewal(): boolean {
    this.#renewals.extend(this.#clock.monotonic());
    return this.trustsExpiry;
  }

  /** Records a successful probe. Returns the disconnected sessions that may be ended. */
  recordProbe(probe: ProbeResult): readonly DisconnectedSession[] {
    const { holdsLock, sessionCount, expiredCount, disconnected } = probe;
    const now = this.#clock.monotonic();
    if (expiredCount < sessionCount / 2) this.#mostlyValid.extend(now);
    else this.#mostlyValid.interrupt();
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

  /** Returns the duration that the series would have with an event at `now`, in ms. */
  durationAt(now: number): number {
    return now - this.#lastAt > this.#maxGapMs ? 0 : now - this.#startedAt;
  }

  interrupt(): void {
    this.#lastAt = -Infinity;
  }
}
