// Records, in the bucket itself, which database owns the bucket. The record is a sequence of numbered
// objects, called revisions, and the owner regularly appends a new one. Each revision holds a random
// token that the owning database also stores.
//   owner/<store id>/<revision, 16 digits>      gzip-compressed JSON of a Revision
// Each object is created with If-None-Match, so only one writer wins each revision. A corrupt or swapped
// response is detected by gzip's checksum and by the IDs inside the object.
// Invariants:
//   - Only the head (the highest revision) decides ownership. A successful create() proves nothing, because
//     a stale writer can recreate a revision that was pruned.
//   - The head is never deleted.
import { gunzipSync, gzipSync } from 'node:zlib';
import { InternalLimit } from '@moldau/primitives';
import { ObjectStoreError, type ObjectStore } from '@moldau/runtime';
import type { LogEnd, OwnershipState, ServerIdentity } from './ownership-tables.ts';

/**
 * The number of revisions that pruning keeps. It must exceed the longest gap between revisions that list
 * the log end offsets (`ends`).
 */
const KEPT_REVISIONS = 64;
/**
 * Pruning waits until there are this many revisions beyond `KEPT_REVISIONS`, and then deletes them in one
 * request.
 */
const PRUNE_BATCH = new InternalLimit('cluster.prune-batch', 32);
const DIGITS = 16;
/** The object store returns at most this many keys per request. */
const PAGE_KEYS = 1000;

export interface Revision {
  readonly revision: number;
  /** A random value. The database that stores the same token owns the bucket prefix. */
  readonly token: string;
  /** The PostgreSQL server that stored the token. */
  readonly server: ServerIdentity;
  /** How often the owner advances the revision while a broker runs, in ms. */
  readonly intervalMs: number;
  /**
   * True if no broker was registered in the database when this revision was written. A broker that starts
   * later writes a new revision before it serves clients.
   */
  readonly idle: boolean;
  /** When the token was stored, in ms since the Unix epoch, by PostgreSQL's clock. */
  readonly preparedAtMs?: number | undefined;
  /**
   * The previous revision's `preparedAtMs`. Set only in the first revision after PostgreSQL restarted,
   * failed over or was copied. Objects that were marked for deletion since this time may still be in use. The
   * reason is that this database might be a copy, which marked them while the original still owned the
   * bucket.
   */
  readonly unownedSinceMs?: number | undefined;
  /**
   * Lower bounds of the partitions' log end offsets. A cluster with many partitions omits them from most
   * revisions.
   */
  readonly ends?: readonly LogEnd[] | undefined;
  /** The number of the next revision that should list the log end offsets. */
  readonly endsDue: number;
}

/**
 * Reads and writes the revisions of one cluster. Every method rejects with an ObjectStoreError on failure.
 */
export class Revisions {
  readonly #objects: ObjectStore;
  readonly #storeId: string;
  readonly #prefix: string;
  /** The keys found by the last listing, in ascending order. */
  #listed: readonly string[] = [];

  constructor(objects: ObjectStore, storeId: string) {
    this.#objects = objects;
    this.#storeId = storeId;
    this.#prefix = `owner/${storeId}/`;
  }

  get bucketName(): string {
    return this.#objects.name;
  }

  /** Returns the highest revision, or undefined if no revision has been written. */
  async head(): Promise<Revision | undefined> {
    const key = (await this.#list()).at(-1);
    return key === undefined ? undefined : this.#read(key);
  }

  /**
   * Writes the revision unless it already exists. Call head() afterwards to learn which database owns the
   * prefix.
   */
  async create(revision: Revision): Promise<void> {
    const key = this.#prefix + String(revision.revision).padStart(DIGITS, '0');
    const body = gzipSync(JSON.stringify({ storeId: this.#storeId, ...revision }), { level: 1 });
    try {
      await this.#objects.put(key, [body], { ifAbsent: true });
    } catch (error) {
      if (!(error instanceof ObjectStoreError && error.code === 'EXISTS')) throw error;
    }
  }

  /** Returns the log end offsets from the newest revision that lists them. */
  async lastEnds(): Promise<readonly LogEnd[]> {
    for await (const { ends } of this.newestFirst()) if (ends !== undefined) return ends;
    return [];
  }

  /** Reads the revisions that have not been pruned. */
  async *newestFirst(): AsyncGenerator<Revision> {
    for (const key of (await this.#list()).toReversed()) yield await this.#read(key);
  }

  /**
   * Deletes all but the newest `KEPT_REVISIONS` of the revisions that the last listing found. Does
   * nothing if fewer than `PRUNE_BATCH` revisions would be deleted.
   */
  async prune(): Promise<void> {
    if (this.#listed.length < KEPT_REVISIONS + PRUNE_BATCH.value) return;
    await this.#objects.remove(this.#listed.slice(0, -KEPT_REVISIONS));
  }

  async #list(): Promise<readonly string[]> {
    const keys: string[] = [];
    for (let mayHaveMore = true; mayHaveMore;) {
      const page = await this.#objects.list(this.#prefix, keys.at(-1));
      keys.push(...page.map(({ key }) => key));
      mayHaveMore = page.length >= PAGE_KEYS;
    }
    this.#listed = keys.filter((key) => /^\d{16}$/.test(key.slice(this.#prefix.length)));
    return this.#listed;
  }

  async #read(key: string): Promise<Revision> {
    const bytes = await this.#objects.get(key);
    let cause: unknown;
    try {
      let stored = JSON.parse(gunzipSync(bytes).toString()) as object;
      if (!('revision' in stored))
        stored = (await import('@moldau/migrations/cluster/migrate-revision')).migrateRevision(stored);
      const found = stored as Revision & { storeId: string };
      const expected = Number(key.slice(this.#prefix.length));
      if (found.storeId === this.#storeId && found.revision === expected) return found;
    } catch (error) {
      cause = error;
    }
    // Report a corrupt response as a temporary error. Such a response says nothing about ownership, so it
    // must not stop the cluster.
    throw new ObjectStoreError('UNAVAILABLE', `${this.#objects.name} returned corrupt content for ${key}.`, {
      cause,
    });
  }
}

/**
 * Returns true if `head` was written by the database whose state is `state`. This includes the case that a
 * broker wrote `head` but has not confirmed it in the database, for example because the broker crashed.
 */
export function isWrittenBy(head: Revision, state: OwnershipState): boolean {
  if (head.revision === state.revision) return head.token === state.token;
  if (head.revision < state.revision || head.token !== state.nextToken) return false;
  // A lagging server skips the revisions that it lacks. Another standby can have inherited the same token.
  return head.revision === state.revision + 1 || head.server.instance === state.server.instance;
}
