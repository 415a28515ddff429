// Samples the row count and size of each table and of the bucket while the cluster is under load. Storage
// must stay bounded unless the data grows, and unreferenced objects must be deleted.
import type { StoredObject } from '@moldau/runtime';
import { poll } from '@moldau/runtime/test-support';
import type { Services } from '../../harness/services.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';

const INTERVAL_MS = 15_000;
/** Number of samples in the printed table. */
const MAX_SHOWN = 12;

interface Sample {
  readonly seconds: number;
  /** Keyed by table name, plus `bucket`. */
  readonly counts: ReadonlyMap<string, { readonly rows: number; readonly bytes: number }>;
}

const TABLES = `
  select relname, pg_total_relation_size(pg_class.oid),
    (xpath('/row/n/text()', query_to_xml(format('select count(*) as n from %I.%I', nspname, relname), false, true, '')))[1]
  from pg_class join pg_namespace on pg_namespace.oid = relnamespace
  where relkind = 'r' and nspname not in ('pg_catalog', 'information_schema') order by relname`;

const OBJECTS = `select id, exists (select from batches where object_id = id) from objects`;
/** Longer than the default deletion grace period. */
const EXPIRE_GRACE_PERIOD = `
  with restarts as (delete from grace_restarts) update objects set since = since - interval '25 hours'`;
/** Deletion takes two garbage collection passes, and each process runs a pass at least every 90 s. */
const GC_TIMEOUT_MS = 240_000;
const GC_POLL_MS = 2_000;
/** The age from which a starting broker deletes the objects of a probe (object-store-probe.ts). */
const PROBE_LIFETIME_MS = 3_600_000;

interface BucketObject {
  readonly key: string;
  /** Undefined if the object has no row. */
  readonly isReferenced: boolean | undefined;
}

export class StorageMonitor {
  readonly #services: Services;
  readonly #startedAt = performance.now();
  readonly #samples: Sample[] = [];
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;

  constructor(services: Services) {
    this.#services = services;
    this.#done = this.#watch();
  }

  /** Stops sampling and returns the samples as a table. */
  async stop(): Promise<string> {
    this.#stop.abort();
    await this.#done;
    await this.#sample().catch(() => {});
    return this.#table();
  }

  /** Reports the objects that have no row, and the unreferenced objects that the brokers do not delete. */
  async orphans(): Promise<{ readonly summary: string; readonly violations: readonly string[] }> {
    const found = await this.#bucket();
    const keys = (isReferenced: boolean | undefined): string[] =>
      found.filter((object) => object.isReferenced === isReferenced).map(({ key }) => key);
    const unreferenced = keys(false);
    const remaining = await this.#remainingAfterGc(new Set(unreferenced));
    const describe = (objectKeys: readonly string[], problem: string): string[] =>
      objectKeys.length === 0
        ? []
        : [`${objectKeys.length} objects ${problem}: ${objectKeys.slice(0, 5).join(', ')}`];
    return {
      summary:
        `${found.length} objects: ${keys(true).length} referenced, ${unreferenced.length} awaiting garbage ` +
        `collection; ${remaining.length} of those remain after the grace period`,
      violations: [
        ...describe(keys(undefined), 'have no row'),
        ...describe(remaining, 'are unreferenced but were not deleted'),
      ],
    };
  }

  async #remainingAfterGc(unreferenced: ReadonlySet<string>): Promise<readonly string[]> {
    let remaining: string[] = [];
    await poll(
      async () => {
        await this.#services.query(EXPIRE_GRACE_PERIOD);
        remaining = (await this.#bucket())
          .filter(({ key, isReferenced }) => unreferenced.has(key) && isReferenced !== true)
          .map(({ key }) => key);
        return remaining.length === 0;
      },
      { timeoutMs: GC_TIMEOUT_MS, intervalMs: GC_POLL_MS, progress: () => remaining.length },
    );
    return remaining;
  }

  async #bucket(): Promise<readonly BucketObject[]> {
    // List the bucket first. An object's row is inserted before the upload and removed after the deletion.
    // The ownership records and the config encryption key are permanent and have no row.
    const objects = (await this.#services.objects()).filter(
      ({ key }) => !/^(cluster|owner|keys)\//.test(key) && !isRecentProbe(key),
    );
    const rows = await this.#services.query(OBJECTS);
    const known = new Map(rows.map(([id = '', needed]) => [id, needed === 't']));
    return objects.map(({ key }) => ({ key, isReferenced: known.get(key.slice(key.lastIndexOf('/') + 1)) }));
  }

  async #watch(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      // PostgreSQL or the S3 store may be down.
      await this.#sample().catch(() => {});
      await stimulusDelay(INTERVAL_MS, { signal }).catch(() => {});
    }
  }

  async #sample(): Promise<void> {
    const rows = await this.#services.query(TABLES);
    const counts = new Map(
      rows.map(([name = '', bytes, count]) => [name, { rows: Number(count), bytes: Number(bytes) }]),
    );
    const objects = await this.#services.objects();
    counts.set('bucket', { rows: objects.length, bytes: totalBytes(objects) });
    this.#samples.push({ seconds: (performance.now() - this.#startedAt) / 1000, counts });
  }

  #table(): string {
    const names = [...new Set(this.#samples.flatMap(({ counts }) => [...counts.keys()]))];
    const step = Math.max(1, (this.#samples.length - 1) / (MAX_SHOWN - 1));
    const chosen = this.#samples.filter((_, i) => Math.floor(i / step) > Math.floor((i - 1) / step));
    return ['rows and MB over time', ...names.map((name) => line(name, chosen))].join('\n');
  }
}

/** A probe's object never has a row. The probe may be running, or the suite has killed its process. */
function isRecentProbe(key: string): boolean {
  return Number(/^probe\/(\d+)-/.exec(key)?.[1]) > Date.now() - PROBE_LIFETIME_MS;
}

function line(name: string, samples: readonly Sample[]): string {
  const cells = samples.map(({ counts }) => {
    const { rows, bytes } = counts.get(name) ?? { rows: 0, bytes: 0 };
    return `${rows}/${(bytes / 1e6).toFixed(1)}`.padStart(13);
  });
  return name.padEnd(22) + cells.join('');
}

function totalBytes(objects: readonly StoredObject[]): number {
  return objects.reduce((sum, { bytes }) => sum + bytes, 0);
}
