// The input of the stream processing benchmark, and the results that a batch computation of it gives.
//
// Invariant: a click depends only on its offset, so the check of an output needs no copy of the input.
import { json, string, topic } from '@moldau/client';

export const WORKLOADS = ['count', 'join', 'repartition', 'session', 'ten-million'] as const;
type Workload = (typeof WORKLOADS)[number];

export type SystemName = 'moldau' | 'kafka' | 'quix';

export interface Click {
  readonly id: number;
  readonly page: string;
  readonly amount: number;
}

export interface User {
  readonly name: string;
  readonly country: string;
}

/** What an application does. It receives this as JSON. Durations are in ms. */
export interface Job {
  readonly workload: Workload;
  readonly keys: number;
  readonly broker: string;
  /** Also the name of the output topic. */
  readonly id: string;
  readonly stateDirectory: string;
  readonly clicks: string;
  readonly users: string;
  readonly size: number;
  readonly gap: number;
  readonly grace: number;
  /** The application prints the id of the click at this position in each window. */
  readonly mark: number;
}

/** A click of the backlogs. */
export interface Visit {
  readonly visitor: string;
  readonly page: string;
}

export interface BacklogJob extends Pick<Job, 'broker' | 'id' | 'stateDirectory' | 'clicks'> {
  readonly records: number;
}

export interface BacklogPeaks {
  /** The number of closed sessions. */
  readonly sessions: number;
  readonly late: number;
  /** The committed entries of the sessions' store, in all tasks. */
  readonly entries: number;
  readonly heapBytes: number;
  readonly residentBytes: number;
  readonly cpuSeconds: number;
}

export const CLICKS_PER_VISIT = 10;
const CONCURRENT_VISITS = 50;
/** Event time advances by 1 ms per click, so this is also the number of clicks in a window. */
export const WINDOW_MS = 100_000;
export const TEN_MILLION = 10_000_000;
/** A multiple of WINDOW_MS. */
const START_MS = 1_700_000_000_000;

export const jsonTopic = <V>(name: string) => topic(name, { key: string(), value: json<V>() });

export function toClick(keys: number, id: number) {
  const value: Click = { id, page: pageOf(id), amount: amountOf(id) };
  return { key: toKey(userOf(keys, id)), value, timestamp: START_MS + id };
}

export function toVisit(id: number, intervalMs: number) {
  const round = Math.floor(id / (CONCURRENT_VISITS * CLICKS_PER_VISIT));
  const value: Visit = { visitor: `visitor-${round}-${id % CONCURRENT_VISITS}`, page: pageOf(id) };
  return { key: value.page, value, timestamp: START_MS + Math.floor(id * intervalMs) };
}

export function toUser(user: number) {
  const value: User = { name: `Customer ${user}`, country: ['CZ', 'DE', 'KR', 'US'][user % 4]! };
  return { key: toKey(user), value, timestamp: START_MS - 1 };
}

/** Yields the outputs for the first `end` clicks, each as its key followed by the fields of its value. */
export function* expectedOutputs(job: Job, end: number, system: SystemName): Generator<unknown[]> {
  const { workload, keys, size, grace } = job;
  if (workload === 'session') {
    yield* closedSessions(job, end, system);
    return;
  }
  const counts = new Uint32Array(keys);
  for (let id = 0; id < end; id++) {
    const user = userOf(keys, id);
    counts[user]!++;
    if (workload === 'ten-million') yield [toKey(user), counts[user]];
    else if (workload === 'join' || workload === 'repartition')
      yield [toKey(user), id, pageOf(id), toUser(user).value.name];
    else if ((id + 1) % size === 0 && id + 1 + grace < end) {
      for (let each = 0; each < keys; each++)
        if (counts[each]! > 0) yield [toKey(each), START_MS + id + 1 - size, counts[each]];
      counts.fill(0);
    }
  }
}

function* closedSessions({ keys, gap, grace }: Job, end: number, system: SystemName): Generator<unknown[]> {
  const all: { user: number; first: number; last: number; clicks: number; amount: number }[] = [];
  const latest = new Map<number, (typeof all)[number]>();
  for (let id = 0; id < end; id++) {
    const user = userOf(keys, id);
    let session = latest.get(user);
    if (session === undefined || id - session.last > gap) {
      latest.set(user, (session = { user, first: id, last: id, clicks: 0, amount: 0 }));
      all.push(session);
    }
    session.last = id;
    session.clicks++;
    session.amount += amountOf(id);
  }
  for (const { user, first, last, clicks, amount } of all) {
    // Quix Streams uses the time of the key, and waits for a second gap. `suppress()` emits 1 ms earlier.
    const time = { moldau: end - 1, kafka: end, quix: latest.get(user)!.last - gap }[system];
    if (last + gap + grace < time) yield [toKey(user), START_MS + first, START_MS + last, clicks, amount];
  }
}

function userOf(keys: number, id: number): number {
  if (keys === TEN_MILLION && id < keys) return id;
  // The finalizer of MurmurHash3.
  let hash = Math.imul(id ^ (id >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) % keys;
}

const toKey = (user: number): string => `user-${user}`;
const pageOf = (id: number): string => `/products/${id % 997}`;
const amountOf = (id: number): number => id % 100;
