// The job ids of one queue in memory, and the changes that are not written yet. It does no I/O.
//
//   unfinished ──> within its window ──> history ── too old, or the history is too large ──> deleted
//
// Invariants:
// - A job is never deleted while it is unfinished or within its window. New ids are rejected instead.
// - The changes of one round fit in one batch, so they become durable together.
import type { JobOperation, JobResult, StoredJob } from '@moldau/protocol/records/job';
import { jobTransition, windowEnd } from './job-transition.ts';

export const JOB_KEY_PREFIX = 'job:';
const DAY_MS = 86_400_000;
/** The memory of a job besides its id and its JSON. */
const ENTRY_BYTES = 150;
/** A round ends when it has read and written this many characters. */
const MAX_ROUND_LENGTH = 256 * 1024;
/** How many windows a round checks, besides two for each change. */
const MIN_SWEEP = 100;
/** Beyond this many unfinished purges, they start over. */
const MAX_PURGES = 100;
const RECORD_OVERHEAD = 16;

/** Finished jobs, with the times at which they finished, in about that order. */
interface History {
  readonly ids: Map<string, number>;
  readonly retentionMs: number;
  bytes: number;
}

export class JobTable {
  /** The time of the topic's first record. */
  createdAt: number;
  /** An estimate of the table's memory. */
  bytes = 0;
  /** Jobs are kept as JSON, whose size is known, and which is what the log stores. */
  readonly #jobs = new Map<string, string>();
  readonly #windowEnds = new Map<string, number>();
  readonly #done: History = { ids: new Map(), retentionMs: DAY_MS, bytes: 0 };
  readonly #dead: History = { ids: new Map(), retentionMs: 7 * DAY_MS, bytes: 0 };
  #sweep = this.#windowEnds.entries();
  readonly #purges = new Map<string, Iterator<string, undefined>>();
  #changes = new Map<string, string | null>();
  #roundLength = 0;

  constructor(now: number) {
    this.createdAt = now;
  }

  get isRoundFull(): boolean {
    return this.#roundLength >= MAX_ROUND_LENGTH;
  }

  /** Sets a job without recording a change. */
  restore(id: string, job: StoredJob | undefined, now: number): void {
    const previousBytes = this.#sizeOf(id);
    this.#windowEnds.delete(id);
    for (const history of [this.#done, this.#dead])
      if (history.ids.delete(id)) history.bytes -= previousBytes;
    if (job === undefined) this.#jobs.delete(id);
    else this.#jobs.set(id, JSON.stringify(job));
    this.bytes += this.#sizeOf(id) - previousBytes;
    if (job?.finishedAt === undefined) return;
    if (windowEnd(job) > now) return void this.#windowEnds.set(id, windowEnd(job));
    const history = job.state === 'dead' ? this.#dead : this.#done;
    history.ids.set(id, job.finishedAt);
    history.bytes += this.#sizeOf(id);
  }

  /** @param isFull whether there is no memory for another id, or for a progress, an error or a result */
  apply(operation: JobOperation, now: number, isFull: boolean): JobResult {
    if (this.isRoundFull) return { outcome: 'busy' };
    if (operation.type === 'purge') return this.#purge(operation.token, now);
    const job = this.#get(operation.id);
    const { result, next } = jobTransition(job, operation, { now, createdAt: this.createdAt });
    if (next === job) return result;
    if (isFull && (job === undefined || operation.type === 'progress')) return { outcome: 'full' };
    this.#set(operation.id, isFull && next !== undefined ? withoutNewTexts(next, job!, now) : next, now);
    return result;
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
        this.#sweep = this.#windowEnds.entries();
        break;
      }
      if (entry[1] <= now) this.restore(entry[0], this.#get(entry[0]), now);
    }
    this.#roundLength = 0;
    for (const history of [this.#done, this.#dead]) {
      for (const [id, finishedAt] of history.ids) {
        if (this.isRoundFull || (history.bytes <= maxHistoryBytes && now < finishedAt + history.retentionMs))
          break;
        this.#set(id, undefined, now);
      }
    }
    const changes = this.#changes;
    this.#changes = new Map();
    this.#roundLength = 0;
    return changes;
  }

  /** Cancels the waiting jobs, over as many rounds as that takes. */
  #purge(token: string, now: number): JobResult {
    const ids = this.#purges.get(token) ?? this.#jobs.keys();
    this.#purges.delete(token);
    while (!this.isRoundFull) {
      const { value: id } = ids.next();
      if (id === undefined) return { outcome: 'applied' };
      this.apply({ type: 'cancel', id, token }, now, false);
    }
    if (this.#purges.size >= MAX_PURGES) this.#purges.clear();
    this.#purges.set(token, ids);
    return { outcome: 'busy' };
  }

  #get(id: string): StoredJob | undefined {
    const json = this.#jobs.get(id);
    this.#roundLength += json?.length ?? 0;
    return json === undefined ? undefined : (JSON.parse(json) as StoredJob);
  }

  #set(id: string, job: StoredJob | undefined, now: number): void {
    this.restore(id, job, now);
    const json = this.#jobs.get(id) ?? null;
    this.#changes.set(JOB_KEY_PREFIX + id, json);
    this.#roundLength += RECORD_OVERHEAD + id.length + (json?.length ?? 0);
  }

  #sizeOf(id: string): number {
    const json = this.#jobs.get(id);
    return json === undefined ? 0 : ENTRY_BYTES + id.length + json.length;
  }
}

/** Omits what would make a job grow. A job in the history keeps it, because the history has its own limit. */
function withoutNewTexts(next: StoredJob, { errors }: StoredJob, now: number): StoredJob {
  if (next.finishedAt !== undefined && windowEnd(next) <= now) return next;
  const resultError = next.result === undefined ? next.resultError : 'the broker has no memory for it';
  return { ...next, errors: next.errors && errors, result: undefined, resultError };
}
