// The job ids of one queue in memory, and the changes that are not written yet. It does no I/O.
//
//   unfinished ──> within its window ──> history ── too old, or the history is too large ──> deleted
//
// A new leader would need seconds to decode a large table. The table therefore starts with the undecoded
// records. It decodes those that an operation needs at once, and the others in `decodeNext`.
//
// Invariants:
// - Until all records are decoded, an operation on the whole table is busy, and the history is not trimmed.
// - A job is never deleted while it is unfinished or within its window. New ids are rejected instead.
//   The exception is a reservation that was never confirmed. If its record does exist, it still runs.
// - The changes of one round fit in one batch, so they become durable together.
import {
  decodeStoredJob,
  type IdOperation,
  type JobClaim,
  type JobOperation,
  type JobResult,
  type StoredJob,
} from '@moldau/protocol/records/job';
import { jobTransition, loseJob, windowEnd } from './job-transition.ts';
import type { LoadedRecords } from './loaded-records.ts';
import { endsRecord, MARKER_KEY_PREFIX, markerKey, newMarker, newMarkers } from './obsolete-records.ts';

export const JOB_KEY_PREFIX = 'job:';
const DAY_MS = 86_400_000;
/** For how long an unconfirmed reservation outlasts its delay and its window. */
const RESERVATION_MS = DAY_MS;
/** The memory of a job besides its id and its JSON. */
const ENTRY_BYTES = 150;
/** A round ends when it has read and written this many characters. */
const MAX_ROUND_LENGTH = 256 * 1024;
/** How many windows a round checks, besides two for each change. */
const MIN_SWEEP = 100;
/** Beyond this many unfinished purges, they start over. */
const MAX_PURGES = 100;
const RECORD_OVERHEAD = 16;
const TABLE_OPERATIONS = new Set<JobOperation['type']>(['purge', 'count', 'expire', 'overdue']);

/** Finished jobs, with the times at which they finished, in about that order. */
interface History {
  keys: Map<string, number>;
  readonly retentionMs: number;
  bytes: number;
}

export class JobTable {
  /** An estimate of the table's memory. */
  bytes = 0;
  /** The jobs and markers by record key, as JSON, whose size is known, and which is what the log stores. */
  readonly #jobs = new Map<string, string>();
  /** When each window or unconfirmed reservation ends. */
  readonly #holds = new Map<string, number>();
  /** When each unfinished job with a durable record is due, or when it last changed if that is later. */
  readonly #unfinished = new Map<string, number>();
  /** When the waiting record of each marker is due, or when it became obsolete if that is later. */
  readonly #obsolete = new Map<string, number>();
  readonly #done: History = { keys: new Map(), retentionMs: DAY_MS, bytes: 0 };
  readonly #dead: History = { keys: new Map(), retentionMs: 7 * DAY_MS, bytes: 0 };
  #sweep = this.#holds.entries();
  readonly #purges = new Map<string, Iterator<string, undefined>>();
  #changes = new Map<string, string | null>();
  #roundLength = 0;
  /** The jobs and markers that are not in `#jobs` yet. Undefined once all are decoded. */
  #undecoded: LoadedRecords | undefined;

  constructor(undecoded?: LoadedRecords) {
    this.#undecoded = undecoded;
  }

  get isRoundFull(): boolean {
    return this.#roundLength >= MAX_ROUND_LENGTH;
  }

  /** Sets a job without recording a change. */
  restore(key: string, job: StoredJob | undefined, now: number): void {
    this.#undecoded?.take(key);
    const previousBytes = this.#sizeOf(key);
    this.#holds.delete(key);
    this.#index(key, job, now);
    for (const history of [this.#done, this.#dead])
      if (history.keys.delete(key)) history.bytes -= previousBytes;
    if (job === undefined) this.#jobs.delete(key);
    else this.#jobs.set(key, JSON.stringify(job));
    this.bytes += this.#sizeOf(key) - previousBytes;
    if (job?.senders !== undefined)
      this.#holds.set(key, Math.max(job.addedAt, job.dueAt ?? 0, windowEnd(job)) + RESERVATION_MS);
    if (job?.finishedAt === undefined) return;
    if (windowEnd(job) > now) return void this.#holds.set(key, windowEnd(job));
    const history = job.state === 'dead' ? this.#dead : this.#done;
    history.keys.set(key, job.finishedAt);
    history.bytes += this.#sizeOf(key);
  }

  /** Decodes up to `count` records. Returns true if none is left. */
  decodeNext(count: number, now: number): boolean {
    if (this.#undecoded === undefined) return true;
    for (const [key, value] of this.#undecoded.takeNext(count))
      this.restore(key, decodeStoredJob(value), now);
    if (!this.#undecoded.isEmpty) return false;
    this.#undecoded = undefined;
    // The jobs that have finished since the load would otherwise be deleted first.
    for (const history of [this.#done, this.#dead])
      history.keys = new Map([...history.keys].sort(([, a], [, b]) => a - b));
    return true;
  }

  /** @param isFull whether there is no memory for another id, or for a progress, an error or a result */
  apply(operation: JobOperation, now: number, isFull: boolean): JobResult {
    if (this.isRoundFull) return { outcome: 'busy' };
    if (this.#undecoded !== undefined && TABLE_OPERATIONS.has(operation.type)) return { outcome: 'busy' };
    if (operation.type === 'purge') return this.#purge(operation, now);
    if (operation.type === 'count') return this.#countObsolete(now - operation.age, now);
    if (operation.type === 'expire') return this.#expire(operation.dueAt, now);
    if (operation.type !== 'overdue') return this.#applyToId(operation, now, isFull);
    const { age = 0, dueAt = now - age } = operation;
    this.#roundLength += this.#unfinished.size;
    const isFound = this.#unfinished.values().some((time) => time < dueAt);
    return isFound ? { outcome: 'applied', dueAt } : { outcome: 'ignored' };
  }

  #applyToId(operation: IdOperation, now: number, isFull: boolean): JobResult {
    this.#decodeId(operation, now);
    const obsolete = this.#applyToMarker(operation, now);
    if (obsolete !== undefined) return obsolete;
    const key = JOB_KEY_PREFIX + operation.id;
    this.#endHoldIfDue(key, now);
    const job = this.#get(key);
    const transition = jobTransition(job, operation, now);
    const { result, next } = transition;
    const grows =
      next !== job && (job === undefined || operation.type === 'progress' || operation.type === 'reserve');
    if (isFull && (grows || operation.type === 'add')) return { outcome: 'full' };
    for (const [name, marker] of newMarkers(job, operation, transition, now)) this.#set(name, marker, now);
    if (next === job) return result;
    this.#set(key, isFull && next !== undefined ? withoutNewTexts(next, job!, now) : next, now);
    return result;
  }

  /** Returns whether the table has seen the registration of a record that has a token. */
  knows(claim: JobClaim, now: number): boolean {
    this.#decodeId(claim, now);
    return (
      this.#jobs.has(markerKey(claim.id, claim)) ||
      this.#get(JOB_KEY_PREFIX + claim.id)?.token === claim.token
    );
  }

  /** Deletes a record that is not a job, together with the changes of this round. */
  deleteKey(key: string): void {
    this.#changes.set(key, null);
    this.#roundLength += key.length;
  }

  /** Deletes some expired jobs, and returns the round's changes by record key. */
  endRound(now: number, maxHistoryBytes: number): Map<string, string | null> {
    this.#roundLength = 0;
    for (let left = MIN_SWEEP + 2 * this.#changes.size; left > 0 && !this.isRoundFull; left--) {
      const { value: entry } = this.#sweep.next();
      if (entry === undefined) {
        this.#sweep = this.#holds.entries();
        break;
      }
      this.#endHoldIfDue(entry[0], now);
    }
    this.#roundLength = 0;
    for (const history of this.#undecoded === undefined ? [this.#done, this.#dead] : []) {
      for (const [key, finishedAt] of history.keys) {
        if (this.isRoundFull || (history.bytes <= maxHistoryBytes && now < finishedAt + history.retentionMs))
          break;
        this.#set(key, undefined, now);
      }
    }
    const changes = this.#changes;
    this.#changes = new Map();
    this.#roundLength = 0;
    return changes;
  }

  #decodeId(operation: IdOperation | JobClaim, now: number): void {
    if (this.#undecoded === undefined) return;
    for (const key of [JOB_KEY_PREFIX + operation.id, markerKey(operation.id, operation)]) {
      const value = this.#undecoded.take(key);
      if (value !== undefined) this.restore(key, decodeStoredJob(value), now);
    }
  }

  /** Returns undefined unless the operation concerns an obsolete record. */
  #applyToMarker(operation: IdOperation, now: number): JobResult | undefined {
    const key = markerKey(operation.id, operation);
    const marker = this.#get(key);
    if (marker === undefined) return undefined;
    // In a recreated topic, a later record can have the same position.
    if (operation.token === undefined && !('addedAt' in operation && operation.addedAt <= marker.addedAt))
      return undefined;
    if (operation.type === 'get')
      return marker.state === 'dead' ? { outcome: 'ignored', isRetried: true } : undefined;
    if (endsRecord(marker, operation, now)) this.#release(key, now);
    // A caller has repeated a request that was applied.
    return { outcome: 'record' in operation ? 'ignored' : 'applied' };
  }

  #index(key: string, job: StoredJob | undefined, now: number): void {
    if (key.startsWith(MARKER_KEY_PREFIX)) {
      if (job === undefined || job.topic === '') this.#obsolete.delete(key);
      else this.#obsolete.set(key, Math.max(job.addedAt, job.dueAt ?? 0));
    } else if (job === undefined || (job.finishedAt ?? job.senders) !== undefined)
      this.#unfinished.delete(key);
    else this.#unfinished.set(key, Math.max(now, job.dueAt ?? 0));
  }

  #countObsolete(since: number, now: number): JobResult {
    const obsolete = { due: 0, delayed: 0 };
    this.#roundLength += this.#obsolete.size;
    for (const time of this.#obsolete.values()) if (time >= since) obsolete[time > now ? 'delayed' : 'due']++;
    return { outcome: 'applied', obsolete };
  }

  #expire(before: number, now: number): JobResult {
    let outcome: JobResult['outcome'] = 'ignored';
    for (const [key, time] of this.#unfinished) {
      if (time >= before) continue;
      if (this.isRoundFull) return { outcome: 'busy' };
      this.#set(key, loseJob(this.#get(key)!, now), now);
      outcome = 'applied';
    }
    this.#roundLength += this.#unfinished.size;
    return { outcome };
  }

  #endHoldIfDue(key: string, now: number): void {
    if ((this.#holds.get(key) ?? Infinity) > now) return;
    const job = this.#get(key)!;
    if (job.senders === undefined) this.restore(key, job, now);
    else this.#set(key, undefined, now);
  }

  #release(key: string, now: number): void {
    if (this.#holds.has(key)) this.#set(key, newMarker('finished', now), now);
  }

  /** Cancels the waiting jobs, whose records were removed, over as many rounds as that takes. */
  #purge({ token, force = false }: JobOperation & { type: 'purge' }, now: number): JobResult {
    const keys = this.#purges.get(token) ?? this.#jobs.keys();
    this.#purges.delete(token);
    while (!this.isRoundFull) {
      const { value: key } = keys.next();
      if (key === undefined) return { outcome: 'applied' };
      // The iteration also reaches the markers that it adds. A purge does not remove dead letters.
      if (!key.startsWith(MARKER_KEY_PREFIX))
        this.apply({ type: 'cancel', id: key.slice(JOB_KEY_PREFIX.length), token, force }, now, false);
      else if (this.#get(key)!.state !== 'dead') this.#release(key, now);
    }
    if (this.#purges.size >= MAX_PURGES) this.#purges.clear();
    this.#purges.set(token, keys);
    return { outcome: 'busy' };
  }

  #get(key: string): StoredJob | undefined {
    const json = this.#jobs.get(key);
    this.#roundLength += json?.length ?? 0;
    return json === undefined ? undefined : (JSON.parse(json) as StoredJob);
  }

  #set(key: string, job: StoredJob | undefined, now: number): void {
    this.restore(key, job, now);
    const json = this.#jobs.get(key) ?? null;
    this.#changes.set(key, json);
    this.#roundLength += RECORD_OVERHEAD + key.length + (json?.length ?? 0);
  }

  #sizeOf(key: string): number {
    const json = this.#jobs.get(key);
    return json === undefined ? 0 : ENTRY_BYTES + key.length + json.length;
  }
}

/** Omits what would make a job grow. A job in the history keeps it, because the history has its own limit. */
function withoutNewTexts(next: StoredJob, { errors }: StoredJob, now: number): StoredJob {
  if (next.finishedAt !== undefined && windowEnd(next) <= now) return next;
  const resultError = next.result === undefined ? next.resultError : 'the broker has no memory for it';
  return { ...next, errors: next.errors && errors, result: undefined, resultError };
}
