// Remembers the records that must not run although their id no longer says so: those of a canceled job, of a
// duplicate from the outbox, and of a job whose id was reused or retried. A marker is stored as a finished
// job, whose window keeps it in the table:
//
//   held ── a worker skips the record, or the record is removed ──> history ──> deleted
//
// A marker has a topic only while its record waits there, or in its schedules. The counts omit those records.
//
// Invariant: a job that the table has never seen has no marker, so missing state cannot drop a job.
import type { IdOperation, JobResult, StoredJob } from '@moldau/protocol/records/job';

export const MARKER_KEY_PREFIX = 'obsolete:';
const DAY_MS = 86_400_000;
/** For how long after its record was due a marker is held, by whether a worker will receive that record. */
const HOLD_MS = { expected: 365 * DAY_MS, possible: 7 * DAY_MS, finished: 0 };

/** Returns the key of a job's marker. The position of its record identifies a job without a token. */
export function markerKey(id: string, { token, record }: Pick<StoredJob, 'token' | 'record'>): string {
  return `${MARKER_KEY_PREFIX}${token ?? record}:${id}`;
}

/** Yields the markers that a transition of an id from `job` to `next` leaves, with their keys. */
export function* newMarkers(
  job: StoredJob | undefined,
  operation: IdOperation,
  { result, next }: { readonly result: JobResult; readonly next: StoredJob | undefined },
  now: number,
): Generator<[string, StoredJob]> {
  const { id, type } = operation;
  if (type === 'add' && result.outcome === 'ignored') {
    const dueAt = operation.dueAt ?? now + (operation.delay ?? 0);
    yield [markerKey(id, operation), { ...newMarker('expected', now, dueAt), topic: operation.topic }];
  }
  if (job === undefined || type === 'revive') return;
  if (next !== undefined && next.token === job.token) {
    // The dead letter is the only copy of a retried job until its new record is durable.
    if (job.replaces !== undefined && job.senders !== undefined && next.senders === undefined)
      yield [markerKey(id, { token: job.replaces }), { ...newMarker('expected', now), state: 'dead' }];
  } else if (job.senders !== undefined) yield [markerKey(id, job), newMarker('possible', now, job.dueAt)];
  else if (type === 'cancel') yield [markerKey(id, job), canceledMarker(job, now)];
  else if (job.finishedAt !== undefined) yield [markerKey(id, job), newMarker('finished', now)];
}

/** Returns whether no worker will receive the marker's record after this operation on it. */
export function endsRecord(marker: StoredJob, operation: IdOperation, now: number): boolean {
  const { type } = operation;
  // A schedule that was canceled after it was due can have been delivered.
  if (type === 'abandon') return now < (marker.dueAt ?? now);
  return type === 'claim' || type === 'complete' || (type === 'fail' && operation.delay === undefined);
}

export function newMarker(record: keyof typeof HOLD_MS, now: number, dueAt?: number): StoredJob {
  const window = Math.max(0, (dueAt ?? now) - now) + HOLD_MS[record];
  return { state: 'canceled', topic: '', addedAt: now, finishedAt: now, attempts: 0, window, dueAt };
}

function canceledMarker({ state, topic, dueAt }: StoredJob, now: number): StoredJob {
  return { ...newMarker('expected', now, dueAt), topic: state === 'waiting' ? topic : '' };
}
