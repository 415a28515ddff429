// Measures the physical limits that the rows are compared with. Each probe is a bare loop that does only the
// I/O: it does not parse, validate, index or respond.
//
// Invariants:
// - A probe runs on the server's core, with the server's disk and proxies, while the server is idle.
// - No limit depends on a measurement of Moldau.
import { randomBytes } from 'node:crypto';
import { closeSync, fdatasyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { openPostgres } from '@moldau/broker/postgres';
import type { ObjectStore } from '@moldau/runtime';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/buckets';
import { median, percentile, type Values } from '../measurement.ts';
import { pin } from '../../test/harness/process-tree.ts';
import { type ClusterStorage, LOAD_CORE, SERVER_CORE } from '../systems/system.ts';

export const RECORD_BYTES = 1_024;
/** The records per second of the latency rows. */
export const PACED_RATE = 1_000;

/** The data that a producer sends before it waits for a response. */
export interface InFlight {
  readonly requests: number;
  readonly recordsPerRequest: number;
}

/** Makes the bytes durable. */
type Commit = (bytes: Uint8Array) => unknown;

const MEGABYTE = 1e6;
const COMMIT_SAMPLES = 15;
const RATE_MS = 1_500;
/** 32 requests of 4 MB in flight allow 2.7 GB/s at 50 ms, so the latency does not limit the raw rate. */
const RAW_REQUESTS = 32;
const RAW_OBJECT_BYTES = 4 * 1024 * 1024;
/** The probe's file is overwritten in a cycle, so that a sync does not have to commit file metadata. */
const FILE_BYTES = 64 * 1024 * 1024;
/** Created by test/services/s3.sh. The cluster uses another bucket. */
const PROBE_BUCKET = 's3://test/limits';
const CREATE_TABLE = 'create table probe (bytes bytea); alter table probe alter bytes set storage external';

const source = randomBytes(2 * RAW_OBJECT_BYTES);
const payload = (bytes: number): Uint8Array => source.subarray(0, Math.min(bytes, source.length));

async function onServerCore<T>(probe: () => Promise<T>): Promise<T> {
  pin([process.pid], SERVER_CORE);
  try {
    return await probe();
  } finally {
    pin([process.pid], LOAD_CORE);
  }
}

function withDevice<T>(dir: string, probe: (commit: Commit) => Promise<T>): Promise<T> {
  return onServerCore(async () => {
    const path = join(dir, 'probe');
    const file = openSync(path, 'w');
    try {
      // Small writes, because the kernel writes back a whole large folio when one page of it changes.
      for (let written = 0; written < FILE_BYTES;) written += writeSync(file, payload(4096));
      fdatasyncSync(file);
      let position = 0;
      return await probe((bytes) => {
        if (position + bytes.length > FILE_BYTES) position = 0;
        position += writeSync(file, bytes, 0, bytes.length, position);
        fdatasyncSync(file);
      });
    } finally {
      closeSync(file);
      rmSync(path);
    }
  });
}

interface ClusterPaths {
  /** Inserts the bytes into PostgreSQL in one statement. */
  readonly insert: Commit;
  /** Uploads the bytes as a new object. */
  readonly upload: Commit;
  readonly store: ObjectStore;
  /** The keys of the uploaded objects. */
  readonly keys: readonly string[];
}

function withCluster<T>(storage: ClusterStorage, probe: (paths: ClusterPaths) => Promise<T>): Promise<T> {
  return onServerCore(async () => {
    const clock = new NodeClock();
    const store = await openBucket({ ...storage, bucket: PROBE_BUCKET, clock, random: new NodeRandom() });
    const database = await openPostgres({ url: storage.postgres, clock, connections: RAW_REQUESTS });
    const keys: string[] = [];
    try {
      await database.query({ name: '', text: CREATE_TABLE });
      const insert: Commit = (bytes) =>
        database.query({ name: 'probe', text: 'insert into probe values ($1)' }, [bytes]);
      const upload: Commit = (bytes) => {
        keys.push(`object-${keys.length}`);
        return store.put(keys.at(-1)!, [bytes]);
      };
      return await probe({ insert, upload, store, keys });
    } finally {
      await store.remove(keys);
      // Otherwise autovacuum processes the table during a later row.
      await database.query({ name: '', text: 'drop table if exists probe' });
      store.close();
      await database.close();
    }
  });
}

/** Returns the median duration of a commit while nothing else is in flight, in ms. */
async function commitMs(commit: Commit, bytes: number): Promise<number> {
  const durations: number[] = [];
  while (durations.length < COMMIT_SAMPLES) {
    const start = performance.now();
    await commit(payload(bytes));
    durations.push(performance.now() - start);
  }
  return median(durations);
}

/**
 * Keeps `concurrency` operations in flight and returns the completions per second. The wait for the last
 * operations is excluded, because a single slow request would otherwise dominate it.
 */
async function perSecond(concurrency: number, operation: (worker: number) => unknown): Promise<number> {
  const start = performance.now();
  let completed = 0;
  let lastCompletion = start;
  const work = async (worker: number): Promise<void> => {
    for (let isFirst = true; performance.now() - start < RATE_MS; isFirst = false) {
      await operation(worker);
      if (!isFirst && performance.now() - start >= RATE_MS) return;
      completed += 1;
      lastCompletion = performance.now();
    }
  };
  await Promise.all(Array.from({ length: concurrency }, (_, worker) => work(worker)));
  return (completed * 1000) / (lastCompletion - start);
}

/**
 * Commits PACED_RATE records per second. Each commit takes all records that are due. Latency counts from a
 * record's scheduled time, as in the latency rows, so a stall affects every record that it delays.
 */
async function pacedCommits(commit: Commit, seconds: number): Promise<Values> {
  const sleeper = new Int32Array(new SharedArrayBuffer(4));
  const start = performance.now();
  const dueAt = (record: number): number => start + (record * 1000) / PACED_RATE;
  const latencies: number[] = [];
  const calls: number[] = [];
  while (latencies.length < seconds * PACED_RATE) {
    // Unlike a timer, this sleeps for fractions of a millisecond.
    Atomics.wait(sleeper, 0, 0, Math.max(0, dueAt(latencies.length) - performance.now()));
    const called = performance.now();
    const due = Math.max(latencies.length, Math.floor(((called - start) * PACED_RATE) / 1000)) + 1;
    await commit(payload((due - latencies.length) * RECORD_BYTES));
    const now = performance.now();
    calls.push(now - called);
    while (latencies.length < due) latencies.push(now - dueAt(latencies.length));
  }
  return {
    bareP50: percentile(latencies, 0.5),
    bareP99: percentile(latencies, 0.99),
    bareCallP99: percentile(calls, 0.99),
  };
}

export function pacedSyncs(dir: string, seconds: number): Promise<Values> {
  return withDevice(dir, (commit) => pacedCommits(commit, seconds));
}

export function pacedInserts(storage: ClusterStorage, seconds: number): Promise<Values> {
  return withCluster(storage, ({ insert }) => pacedCommits(insert, seconds));
}

const limitOf = ({ requests, recordsPerRequest }: InFlight, latencyMs: number): number =>
  (requests * recordsPerRequest * 1000) / latencyMs;

/** Returns the records in flight divided by the time to write and sync one request. */
export function deviceLimit(dir: string, inFlight: InFlight): Promise<Values> {
  return withDevice(dir, async (commit) => {
    const syncMs = await commitMs(commit, inFlight.recordsPerRequest * RECORD_BYTES);
    return { syncMs, limitRecordsPerSecond: limitOf(inFlight, syncMs) };
  });
}

/**
 * Returns the records in flight divided by the commit latency of one request on the faster path. That limit
 * assumes that concurrent commits do not slow each other down. `bareRecordsPerSecond` drops the assumption:
 * it is the rate of a bare loop that keeps the same records in flight on that path.
 */
export function clusterLimit(storage: ClusterStorage, inFlight: InFlight): Promise<Values> {
  return withCluster(storage, async ({ insert, upload }) => {
    const { requests, recordsPerRequest } = inFlight;
    const bytes = recordsPerRequest * RECORD_BYTES;
    const uploadAndInsert: Commit = async (body) => {
      await upload(body);
      await insert(payload(0));
    };
    const postgresCommitMs = await commitMs(insert, bytes);
    const objectCommitMs = await commitMs(uploadAndInsert, bytes);
    const faster = postgresCommitMs < objectCommitMs ? insert : uploadAndInsert;
    // Open the connections first.
    await Promise.all(Array.from({ length: requests }, () => faster(payload(0))));
    return {
      postgresCommitMs,
      objectCommitMs,
      limitRecordsPerSecond: limitOf(inFlight, Math.min(postgresCommitMs, objectCommitMs)),
      bareRecordsPerSecond: recordsPerRequest * (await perSecond(requests, () => faster(payload(bytes)))),
    };
  });
}

/** Returns the store's raw rate for parallel PUTs. */
export function putLimit(storage: ClusterStorage): Promise<Values> {
  return withCluster(storage, async ({ upload }) => {
    const bytes = RAW_OBJECT_BYTES * (await perSecond(RAW_REQUESTS, () => upload(payload(RAW_OBJECT_BYTES))));
    return { rawPutMegabytesPerSecond: bytes / MEGABYTE, limitRecordsPerSecond: bytes / RECORD_BYTES };
  });
}

/** Returns the store's raw rate for parallel range requests. */
export function getLimit(storage: ClusterStorage): Promise<Values> {
  return withCluster(storage, async ({ upload, store, keys }) => {
    const length = RAW_OBJECT_BYTES;
    const buffers = Array.from({ length: RAW_REQUESTS }, () => Buffer.alloc(length, 1));
    await Promise.all(buffers.map(() => upload(payload(length))));
    const get = (worker: number) => store.get(keys[worker]!, { start: 0, length, into: buffers[worker]! });
    const bytes = length * (await perSecond(RAW_REQUESTS, get));
    return { rawGetMegabytesPerSecond: bytes / MEGABYTE, limitRecordsPerSecond: bytes / RECORD_BYTES };
  });
}
