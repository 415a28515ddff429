// The jobs that were added to a queue, and the handler calls for them. These are the safety checks:
//
// - An attempt runs once, and never beside another one, unless the job's worker crashed, was cut off beyond
//   its lock, or gave up on the call in a shutdown. A worker that is cut off also cannot claim a job that it
//   has acquired in a leader's last 100 ms (docs/decisions/worker-sessions.md).
// - Only a job's own failure uses an attempt, and only a job that has used all of them is dead.
// - A job does not run early, as a duplicate, after it was canceled, or if it was added during the pause.
//
// `findUnfinished` is the progress check: every added job that is due completes or becomes a dead letter.
import type { JobOptions } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import type { Journal } from '../applications/journal.ts';
import { SECOND } from '../world.ts';

export const ATTEMPTS = 3;
/** A worker that can reach the brokers acknowledges the result of a call within this time. */
const ACKNOWLEDGE_MS = 5 * SECOND;
/** A connection attempt that has begun in a network partition fails only after this time. */
const CONNECT_TIMEOUT_MS = 10 * SECOND;
/** A leader has stored a lock this long after the acquisition. */
const STORE_LOCKS_MS = 100;

export interface PlannedJob {
  readonly name: string;
  readonly options: JobOptions;
  /** The number of attempts that fail. */
  readonly failures: number;
  readonly failsBy: 'error' | 'timeout';
  readonly durationMs: number;
}

export interface LedgerJob extends PlannedJob {
  state: 'adding' | 'added' | 'duplicate' | 'canceled';
  outcome?: 'completed' | 'dead';
  readonly addedMs: number;
  readonly calls: Call[];
}

interface Call {
  readonly host: string;
  readonly attempt: number;
  readonly startedMs: number;
  endedMs: number;
  mayRepeat: boolean;
}

/** A time in which a worker may be unable to send a result. */
interface Outage {
  readonly host: string;
  readonly startMs: number;
  readonly endMs: number;
}

export class QueueLedger {
  readonly jobs = new Map<string, LedgerJob>();
  pausedAtMs: number | undefined;
  readonly #clock: Clock;
  readonly #journal: Journal;
  readonly #outages: Outage[] = [];
  readonly #brokerEndsMs: number[] = [];

  constructor(clock: Clock, journal: Journal) {
    this.#clock = clock;
    this.#journal = journal;
  }

  add(planned: PlannedJob, state: LedgerJob['state'], addedMs = this.#clock.now()): LedgerJob {
    const job = { ...planned, state, addedMs, calls: [] };
    this.jobs.set(job.name, job);
    this.#journal.note(`add ${JSON.stringify(planned)}`);
    return job;
  }

  /** @param isUnaware whether the worker may have lost the job's lock without a way to know that */
  startCall(job: LedgerJob, host: string, attempt: number, isUnaware: boolean): Call {
    const now = this.#clock.now();
    const fail = (kind: string): void => this.#journal.fail(`${kind}: attempt ${attempt} of ${job.name}`);
    this.#journal.note(`${host} starts attempt ${attempt} of ${job.name}`);
    const call = { host, attempt, startedMs: now, endedMs: Infinity, mayRepeat: isUnaware };
    const mayRepeat = [call, ...job.calls].some((each) => each.mayRepeat || this.#couldNotClaim(each));
    if (job.state === 'duplicate' || job.state === 'canceled') fail(`${job.state} job ran`);
    if (now < dueMs(job) - 1) fail('early');
    if (job.addedMs >= (this.pausedAtMs ?? Infinity)) fail('ran in a pause');
    if (attempt > Math.min(job.failures + 1, attemptsOf(job), job.calls.length + 1)) fail('attempt was used');
    if (!mayRepeat && attempt <= job.calls.length) fail('ran twice');
    if (job.calls.some((each) => each.endedMs > now && (!mayRepeat || each.host === host))) fail('overlap');
    job.calls.push(call);
    return call;
  }

  /** Allows the repetition of the calls that a worker may not have acknowledged. */
  excuse(host: string): void {
    const now = this.#clock.now();
    for (const call of this.jobs.values().flatMap(({ calls }) => calls))
      call.mayRepeat ||= call.host === host && now <= this.#acknowledgedByMs(call);
  }

  /** Records a network partition that has just healed. It delays acknowledgements, but excuses no call. */
  notePartition(host: string, startMs: number): void {
    this.#outages.push({ host, startMs, endMs: this.#clock.now() + CONNECT_TIMEOUT_MS });
  }

  /** Call it when a broker stops or crashes. */
  noteBrokerEnd(): void {
    this.#brokerEndsMs.push(this.#clock.now());
  }

  #couldNotClaim({ host, startedMs }: Call): boolean {
    return this.#outages.some(
      (outage) =>
        outage.host === host &&
        startedMs < outage.endMs &&
        this.#brokerEndsMs.some(
          (atMs) => atMs > outage.startMs && atMs < Math.min(outage.endMs, startedMs + STORE_LOCKS_MS),
        ),
    );
  }

  #acknowledgedByMs(call: Call): number {
    let byMs = call.endedMs + ACKNOWLEDGE_MS;
    for (const { host, startMs, endMs } of this.#outages)
      if (host === call.host && startMs <= byMs) byMs = Math.max(byMs, endMs + ACKNOWLEDGE_MS);
    return byMs;
  }

  checkDeadLetter(name: string): void {
    const job = this.jobs.get(name);
    if (job === undefined || job.failures < attemptsOf(job) || job.calls.length < attemptsOf(job))
      return this.#journal.fail(`healthy job died: ${name}`);
    job.outcome = 'dead';
  }

  findUnfinished(): LedgerJob | undefined {
    const isOwed = (job: LedgerJob): boolean => job.state === 'added' && dueMs(job) <= this.#clock.now();
    return this.jobs
      .values()
      .find((job) => job.state === 'adding' || (isOwed(job) && job.outcome === undefined));
  }
}

function attemptsOf({ options }: PlannedJob): number {
  return options.retry?.attempts ?? ATTEMPTS;
}

function dueMs({ options, addedMs }: LedgerJob): number {
  return Number(options.deliverAt ?? addedMs + (options.delay ?? 0));
}
