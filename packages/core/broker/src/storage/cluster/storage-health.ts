// Exercises the write and read paths of the cluster engine on demand, for `moldau doctor`,
// `moldau cluster status` and the health report.
//
//   PostgreSQL       a commit that waits for the synchronous standby, like a produce request's commit
//   object storage   PUT, GET and DELETE of a small object under `probe/`, except in read-only mode
//   stored data      one page of the bucket listing, compared with the objects that PostgreSQL references
// If the bucket has fewer than 1,000 objects, one page covers all of them. Otherwise the page is a random
// sample.
// Invariants: check() never rejects and resolves within TIME_LIMIT_MS. At most one check runs at a time.
import type { Clock, ObjectStore, Random } from '@moldau/runtime';

import type { Database, DatabaseError, Statement } from '../postgres/database.ts';
import type { StorageProblem, StorageService } from '../partition-log.ts';
import { newObjectId, objectKey } from './object-ids.ts';
import type { OutageTracker } from './outage-tracker.ts';
import { AWAIT_REPLICATION } from './sequencer/statements.ts';
import { objectExists } from './store-identity.ts';

const TIME_LIMIT_MS = 10_000;
const LISTING_PAGE = 1000;
const MAX_REPORTED = 5;
const MAX_LEFTOVERS = 100;
const FIRST_ID = '00000000-0000-0000-0000-000000000000';
const LAST_ID = 'ffffffff-ffff-ffff-ffff-ffffffffffff';
const OBJECT_ID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** The update changes no row, but fails if the database is read-only. */
const PROBE_COMMIT: Statement = {
  name: 'log_probe',
  text: `with nothing as (update journal_target set part = part where false) ${AWAIT_REPLICATION.text}`,
};

/**
 * Selects the objects that PostgreSQL references but that are missing from the bucket listing. ($1, $2] is
 * the ID range that the listing covers, and $3 holds the listed IDs.
 */
const UNLISTED: Statement = {
  name: 'log_unlisted',
  text: `
    select id from (
      (select object_id as id from batches b
       where object_id > $1::uuid and object_id <= $2::uuid and object_id not in (select unnest($3::uuid[]))
         and not (select deleted from partitions where id = b.partition_id)
       order by object_id limit 10000)
      union select unnest(objects) from live_journal
    ) as referenced
    where id > $1::uuid and id <= $2::uuid and id not in (select unnest($3::uuid[]))
    order by id limit 100`,
};

export interface StorageHealthDeps {
  readonly database: Database;
  /** Undefined if the process has no bucket. */
  readonly objects: ObjectStore | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly readOnly: boolean;
  readonly outages: { readonly database: OutageTracker; readonly store: OutageTracker };
  /** Returns the error of the log's own writes while the database is full, which a probe may not notice. */
  readonly writeError: () => DatabaseError | undefined;
}

export class StorageHealth {
  readonly #deps: StorageHealthDeps;
  /** The keys of failed probes. The next successful probe deletes their objects. */
  readonly #leftovers = new Set<string>();
  #running: Promise<readonly StorageProblem[]> | undefined;

  constructor(deps: StorageHealthDeps) {
    this.#deps = deps;
  }

  check(): Promise<readonly StorageProblem[]> {
    this.#running ??= this.#check().finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  /** Tests one service. Resolves to the reason if it fails. In read-only mode, the bucket is only listed. */
  async probe(service: StorageService): Promise<string | undefined> {
    const { database, objects, outages, readOnly, writeError } = this.#deps;
    if (service === 'postgres' && writeError() !== undefined) return writeError()!.message;
    try {
      if (service === 'postgres') await this.#track(outages.database, database.query(PROBE_COMMIT));
      else if (objects !== undefined)
        await this.#track(outages.store, readOnly ? objects.list('probe/') : this.#writeAndRead(objects));
      return undefined;
    } catch (error) {
      return (error as Error).message;
    }
  }

  async #check(): Promise<readonly StorageProblem[]> {
    const { database, objects } = this.#deps;
    const [postgresError, storeError, [missing]] = await Promise.all([
      this.probe('postgres'),
      this.probe('object_store'),
      Promise.allSettled([objects === undefined ? [] : this.#withTimeout(this.#findMissing(objects))]),
    ]);
    const problems: StorageProblem[] = [];
    if (postgresError !== undefined)
      problems.push({
        service: 'postgres',
        location: `postgres://${database.name}`,
        message: `cannot commit to PostgreSQL: ${postgresError}`,
      });
    if (objects === undefined) return problems;
    if (storeError !== undefined)
      problems.push({
        service: 'object_store',
        location: `probe/ in ${objects.name}`,
        message: `cannot write to and read from object storage: ${storeError}`,
      });
    if (missing.status === 'fulfilled') problems.push(...missing.value);
    else if (problems.length === 0)
      problems.push({
        location: `log/ in ${objects.name}`,
        message: `cannot check stored objects: ${(missing.reason as Error).message}`,
      });
    return problems;
  }

  async #writeAndRead(objects: ObjectStore): Promise<void> {
    const { clock, random } = this.#deps;
    // If this process does not delete the object, a later startup probe does, because its key has the same
    // format as the probe's keys (object-store-probe.ts).
    const key = `probe/${clock.now()}-${newObjectId(random)}/health`;
    const content = Buffer.from(key);
    try {
      await objects.put(key, [content]);
      const read = await objects.get(key);
      const leftovers = [...this.#leftovers];
      await objects.remove([key, ...leftovers]);
      for (const leftover of leftovers) this.#leftovers.delete(leftover);
      if (!content.equals(read)) throw new Error(`${key} was read back with different content`);
    } catch (error) {
      if (this.#leftovers.size < MAX_LEFTOVERS) this.#leftovers.add(key);
      throw error;
    }
  }

  async #findMissing(objects: ObjectStore): Promise<StorageProblem[]> {
    const { database, random } = this.#deps;
    let after = FIRST_ID;
    let page = await objects.list(objectKey(''));
    if (page.length >= LISTING_PAGE) {
      after = newObjectId(random);
      page = await objects.list(objectKey(''), objectKey(after));
    }
    const listed = page.map(({ key }) => key.slice(objectKey('').length)).filter((id) => OBJECT_ID.test(id));
    const upTo = page.length >= LISTING_PAGE ? (listed.at(-1) ?? after) : LAST_ID;
    const problems: StorageProblem[] = [];
    for (const { id } of await database.query<{ id: string }>(UNLISTED, [after, upTo, listed])) {
      // Check again, because the object might have been written after the listing.
      if (await objectExists(objects, objectKey(id))) continue;
      const location = `${objectKey(id)} in ${objects.name}`;
      problems.push({
        location,
        message: `object ${location} is missing, although PostgreSQL references records in it`,
      });
      if (problems.length === MAX_REPORTED) break;
    }
    return problems;
  }

  async #track(outage: OutageTracker, work: Promise<unknown>): Promise<void> {
    try {
      await this.#withTimeout(work);
      outage.recordSuccess();
    } catch (error) {
      outage.recordFailure(error);
      throw error;
    }
  }

  #withTimeout<Result>(work: Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const timeout = (): void => reject(new Error(`no response within ${TIME_LIMIT_MS} ms`));
      const timer = this.#deps.clock.setTimer(TIME_LIMIT_MS, timeout);
      void work.then(resolve, reject).finally(() => timer.cancel());
    });
  }
}
