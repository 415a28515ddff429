// An ObjectStore in memory that keeps no more than it promises. Everything that it does wrong is drawn from a seed.
//
//   put ---latency---> the object is there ---latency---> resolved        the same for get, list, remove
//
// THE FAULT MODEL (`faults`: by order or at a rate; the caller sees UNAVAILABLE for the first three)
//   FAILED    nothing has happened, and the caller knows soon
//   LOST      it has happened, and the answer never comes: the caller gives up after the time limit
//   LATE      the caller gives up after the time limit; then it happens, within a minute. A `put` brings back what was removed in between
//   REFUSED   nothing has happened, and trying again does not help
// A `remove` that fails in one of these ways may have removed, or remove, some of the objects only.
// `setAvailable(false)`: every request fails in one of the first three ways until `setAvailable(true)`.
// Latencies can be set and multiplied.
//
// It finds mistakes in whoever writes, and ends the whole run with them, as a caller might take them for one more error of the store:
//   - a key that is written again with other bytes, even after the object was removed (except by conditional writes);
//   - bytes that change while they are being written.
//
// Without a scheduler every latency is one promise job: for tests that have no simulated time.
//
// Must stay true: what a resolved `put` wrote is there for every `get` and `list` from then on, until it is removed.

import assert from 'node:assert/strict';
import { hash } from 'node:crypto';

import {
  assertObjectKey,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  type StoredObject,
} from '../object-store.ts';
import { SeededRandom } from './seeded-random.ts';
import { SimulatedFaults } from './simulated-faults.ts';
import type { Latency, SimulatedScheduler } from './simulated-scheduler.ts';

export type ObjectOperation = 'put' | 'get' | 'remove' | 'list';

export type ObjectFault = 'FAILED' | 'LOST' | 'LATE' | 'REFUSED';

/** About S3 from within its region. */
const LATENCIES: Readonly<Record<ObjectOperation, Latency>> = {
  put: { minMs: 8, maxMs: 60 },
  get: { minMs: 5, maxMs: 40 },
  remove: { minMs: 5, maxMs: 40 },
  list: { minMs: 10, maxMs: 60 },
};

/** How long after the caller gave up a LATE request can still take effect. */
const LATE: Latency = { minMs: 0, maxMs: 60_000 };

const DEFAULT_TIME_LIMIT_MS = 10_000;

const MAX_LISTED = 1000;

export interface SimulatedObjectStoreOptions {
  /** Orders what happens. Without it everything happens at once. */
  readonly scheduler?: SimulatedScheduler;
  /** Draws what goes wrong. Default: a fork of the scheduler's, or seed 0. */
  readonly random?: SeededRandom;
  /** After this callers give up waiting for an answer. Default: ten seconds. */
  readonly timeLimitMs?: number;
}

export class SimulatedObjectStore implements ObjectStore {
  readonly name = 'the simulated object store';
  readonly faults = new SimulatedFaults<ObjectOperation, ObjectFault>(LATENCIES, ['FAILED', 'LOST', 'LATE']);
  /** How many requests of each kind there were. */
  readonly requests: Record<ObjectOperation, number> = { put: 0, get: 0, remove: 0, list: 0 };
  /** Changes what a `get` returns, without changing what is stored. `start` is that of the range. */
  tamper: ((key: string, bytes: Uint8Array, start: number) => Uint8Array) | undefined;
  readonly #objects = new Map<string, Uint8Array>();
  /** Of every key that was ever written a digest of its bytes. */
  readonly #written = new Map<string, string>();
  readonly #scheduler: SimulatedScheduler | undefined;
  readonly #random: SeededRandom;
  readonly #timeLimit: Latency;
  #available = true;

  constructor(options: SimulatedObjectStoreOptions = {}) {
    this.#scheduler = options.scheduler;
    this.#random = options.random ?? options.scheduler?.random.fork() ?? new SeededRandom(0);
    const limitMs = options.timeLimitMs ?? DEFAULT_TIME_LIMIT_MS;
    this.#timeLimit = { minMs: limitMs, maxMs: limitMs };
  }

  /** What it holds now, by key. */
  get objects(): ReadonlyMap<string, Uint8Array> {
    return this.#objects;
  }

  setAvailable(available: boolean): void {
    this.#available = available;
  }

  /** The store as one process sees it, which can die. */
  forProcess(): SimulatedProcessObjectStore {
    return new SimulatedProcessObjectStore(this);
  }

  put(key: string, body: readonly Uint8Array[], options: PutOptions = {}): Promise<void> {
    assertObjectKey(key);
    // What is on its way lands as it was, even when the caller has given up and uses the memory for something else.
    const sent = Buffer.concat(body);
    let waiting = true;
    const landing = this.#request('put', key, () => {
      assert(
        !waiting || sent.equals(Buffer.concat(body)),
        `the bytes of ${key} changed while it was written`,
      );
      if (options.onlyNew === true && this.#objects.has(key)) {
        throw new ObjectStoreError('EXISTS', `There is an object ${key} already (simulated)`);
      }
      const digest = hash('sha1', sent);
      // Conditional writers compete for a key, and a late one may find it deleted.
      if (options.onlyNew !== true)
        assert.equal(this.#written.get(key) ?? digest, digest, `${key} was written again with other bytes`);
      this.#written.set(key, digest);
      this.#objects.set(key, sent);
    });
    return landing.finally(() => {
      waiting = false;
    });
  }

  get(key: string, range?: ObjectRange): Promise<Uint8Array> {
    assertObjectKey(key);
    assert(
      range === undefined || (range.start >= 0 && range.length > 0),
      'a range begins at 0 or behind, and has a length',
    );
    let waiting = true;
    const got = this.#request('get', key, () => {
      const bytes = this.#objects.get(key);
      if (bytes === undefined) {
        throw new ObjectStoreError('NOT_FOUND', `There is no object ${key} (simulated)`);
      }
      const stored = range === undefined ? bytes : bytes.subarray(range.start, range.start + range.length);
      const found = this.tamper?.(key, stored, range?.start ?? 0).subarray(0, range?.length) ?? stored;
      if (range?.into === undefined || !waiting) return new Uint8Array(found);
      range.into.set(found);
      return range.into.subarray(0, found.length);
    });
    const settled = (): void => void (waiting = false);
    got.then(settled, settled);
    return got;
  }

  remove(keys: readonly string[]): Promise<void> {
    keys.forEach(assertObjectKey);
    return this.#request('remove', keys.join(' '), (whole) => {
      for (const key of keys) {
        if (whole || this.#random.chance(0.5)) {
          this.#objects.delete(key);
        }
      }
    });
  }

  list(prefix: string, after = ''): Promise<readonly StoredObject[]> {
    return this.#request('list', prefix, () =>
      [...this.#objects]
        .filter(([key]) => key.startsWith(prefix) && key > after)
        .map(([key, bytes]) => ({ key, bytes: bytes.length }))
        .sort((one, other) => (one.key < other.key ? -1 : 1))
        .slice(0, MAX_LISTED),
    );
  }

  close(): void {
    // There are no connections.
  }

  /** @param effect what the store does; `whole` is false when it may do a part of it */
  #request<T>(operation: ObjectOperation, key: string, effect: (whole: boolean) => T): Promise<T> {
    this.requests[operation] += 1;
    const fault = this.#available
      ? this.faults.next(operation, key, this.#random)
      : (['FAILED', 'LOST', 'LATE'] as const)[this.#random.integer(3)];
    const { minMs, maxMs } = this.faults.latency(operation);
    const oneWay = { minMs: minMs / 2, maxMs: maxMs / 2 };
    return new Promise((resolve, reject) => {
      const fail = (code: 'UNAVAILABLE' | 'REFUSED'): void => {
        reject(
          new ObjectStoreError(code, `The object store failed to ${operation} ${key}: ${fault} (simulated)`),
        );
      };
      if (fault === 'FAILED' || fault === 'REFUSED') {
        this.#after(oneWay, () => fail(fault === 'FAILED' ? 'UNAVAILABLE' : 'REFUSED'));
      } else if (fault === 'LATE') {
        this.#after(this.#timeLimit, () => {
          fail('UNAVAILABLE');
          this.#after(LATE, () => outcomeOf(() => effect(false)));
        });
      } else {
        this.#after(oneWay, () => {
          const outcome = outcomeOf(() => effect(fault === undefined));
          if (fault === 'LOST') {
            this.#after(this.#timeLimit, () => fail('UNAVAILABLE'));
          } else {
            this.#after(oneWay, () => ('error' in outcome ? reject(outcome.error) : resolve(outcome.value)));
          }
        });
      }
    });
  }

  #after(latency: Latency, task: () => void): void {
    if (this.#scheduler === undefined) {
      queueMicrotask(task);
    } else {
      this.#scheduler.schedule(latency, this.#random, task);
    }
  }
}

/** After `kill` the process hears of nothing any more; what it had asked for happens all the same. */
export class SimulatedProcessObjectStore implements ObjectStore {
  readonly name: string;
  readonly #world: SimulatedObjectStore;
  #alive = true;

  constructor(world: SimulatedObjectStore) {
    this.#world = world;
    this.name = world.name;
  }

  put(key: string, body: readonly Uint8Array[], options?: PutOptions): Promise<void> {
    return this.#whileAlive(() => this.#world.put(key, body, options));
  }

  get(key: string, range?: ObjectRange): Promise<Uint8Array> {
    return this.#whileAlive(() => this.#world.get(key, range));
  }

  remove(keys: readonly string[]): Promise<void> {
    return this.#whileAlive(() => this.#world.remove(keys));
  }

  list(prefix: string, after?: string): Promise<readonly StoredObject[]> {
    return this.#whileAlive(() => this.#world.list(prefix, after));
  }

  close(): void {
    // There are no connections.
  }

  kill(): void {
    this.#alive = false;
  }

  #whileAlive<T>(request: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#alive) {
        request().then(
          (value) => this.#alive && resolve(value),
          (error: unknown) => this.#alive && reject(error),
        );
      }
    });
  }
}

/** What the store answers. A mistake of the caller is no answer: it goes on up, out of the scheduler. */
function outcomeOf<T>(effect: () => T): { readonly value: T } | { readonly error: ObjectStoreError } {
  try {
    return { value: effect() };
  } catch (error) {
    if (error instanceof ObjectStoreError) {
      return { error };
    }
    throw error;
  }
}
