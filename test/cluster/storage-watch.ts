// What a cluster keeps while it is under load: rows and sizes of all tables, and of the bucket. Both have to stay bounded where the data itself does not
// grow, and an object that no row names has to go.
import { setTimeout as delay } from 'node:timers/promises';
import type { StoredObject } from '@moldau/runtime';
import type { Services } from './services.ts';

const EVERY_MS = 15_000;
/** Rows of the table that is printed. */
const SHOWN = 12;

interface Sample {
  readonly seconds: number;
  /** By table, and `bucket`. */
  readonly counts: ReadonlyMap<string, { readonly rows: number; readonly bytes: number }>;
}

const TABLES = `
  select relname, pg_total_relation_size(pg_class.oid),
    (xpath('/row/n/text()', query_to_xml(format('select count(*) as n from %I.%I', nspname, relname), false, true, '')))[1]
  from pg_class join pg_namespace on pg_namespace.oid = relnamespace
  where relkind = 'r' and nspname not in ('pg_catalog', 'information_schema') order by relname`;

const OBJECTS = `select id, exists (select from batches where object_id = id) from objects`;
/** Longer than the default deletion grace period. */
const HOURS_PASS = `update objects set since = since - interval '25 hours'`;
/** It takes two sweeps, and each process sweeps every 90 s at least. */
const SWEPT_WITHIN_MS = 240_000;
const SWEEP_LOOK_MS = 2_000;

interface BucketObject {
  readonly key: string;
  /** Undefined: it has no row. */
  readonly isNeeded: boolean | undefined;
}

export class StorageWatch {
  readonly #services: Services;
  readonly #begun = performance.now();
  readonly #samples: Sample[] = [];
  readonly #stop = new AbortController();
  readonly #over: Promise<void>;

  constructor(services: Services) {
    this.#services = services;
    this.#over = this.#watch();
  }

  /** Resolves to all samples as a table. */
  async stop(): Promise<string> {
    this.#stop.abort();
    await this.#over;
    await this.#look().catch(() => {});
    return this.#table();
  }

  /**
   * What lies in the bucket though nothing needs it, and will not go: in words.
   * @param awaitsSweep it is seen that the brokers take away each object that is not needed now
   */
  async orphans(
    awaitsSweep: boolean,
  ): Promise<{ readonly figures: string; readonly violations: readonly string[] }> {
    const found = await this.#bucket();
    const keys = (isNeeded: boolean | undefined): string[] =>
      found.filter((object) => object.isNeeded === isNeeded).map(({ key }) => key);
    const waiting = keys(false);
    const left = awaitsSweep ? await this.#leftBySweepers(new Set(waiting)) : [];
    const told = (some: readonly string[], what: string): string[] =>
      some.length === 0 ? [] : [`${some.length} objects ${what}: ${some.slice(0, 5).join(', ')}`];
    const end = awaitsSweep ? `; hours later ${left.length} of those are left` : '';
    return {
      figures: `${found.length} objects: ${keys(true).length} are needed, ${waiting.length} wait to be swept${end}`,
      violations: [
        ...told(keys(undefined), 'have no row'),
        ...told(left, 'that no row needs were not swept'),
      ],
    };
  }

  async #leftBySweepers(waiting: ReadonlySet<string>): Promise<readonly string[]> {
    const end = performance.now() + SWEPT_WITHIN_MS;
    for (;;) {
      await this.#services.query(HOURS_PASS);
      await delay(SWEEP_LOOK_MS);
      const left = (await this.#bucket()).filter(
        ({ key, isNeeded }) => waiting.has(key) && isNeeded !== true,
      );
      if (left.length === 0 || performance.now() > end) return left.map(({ key }) => key);
    }
  }

  async #bucket(): Promise<readonly BucketObject[]> {
    // First the bucket: an object has its row before it is written, and until after it is gone.
    // The ownership records and the config encryption key are permanent, and have no row.
    const objects = (await this.#services.objects()).filter(
      ({ key }) => !/^(cluster|owner|keys)\//.test(key),
    );
    const rows = await this.#services.query(OBJECTS);
    const known = new Map(rows.map(([id = '', needed]) => [id, needed === 't']));
    return objects.map(({ key }) => ({ key, isNeeded: known.get(key.slice(key.lastIndexOf('/') + 1)) }));
  }

  async #watch(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      // PostgreSQL or the store may be away just now.
      await this.#look().catch(() => {});
      await delay(EVERY_MS, undefined, { signal }).catch(() => {});
    }
  }

  async #look(): Promise<void> {
    const rows = await this.#services.query(TABLES);
    const counts = new Map(
      rows.map(([name = '', bytes, count]) => [name, { rows: Number(count), bytes: Number(bytes) }]),
    );
    const objects = await this.#services.objects();
    counts.set('bucket', { rows: objects.length, bytes: sizeOf(objects) });
    this.#samples.push({ seconds: (performance.now() - this.#begun) / 1000, counts });
  }

  #table(): string {
    const names = [...new Set(this.#samples.flatMap(({ counts }) => [...counts.keys()]))];
    const step = Math.max(1, (this.#samples.length - 1) / (SHOWN - 1));
    const chosen = this.#samples.filter((_, i) => Math.floor(i / step) > Math.floor((i - 1) / step));
    return ['rows and MB over time', ...names.map((name) => line(name, chosen))].join('\n');
  }
}

function line(name: string, samples: readonly Sample[]): string {
  const cells = samples.map(({ counts }) => {
    const { rows, bytes } = counts.get(name) ?? { rows: 0, bytes: 0 };
    return `${rows}/${(bytes / 1e6).toFixed(1)}`.padStart(13);
  });
  return name.padEnd(22) + cells.join('');
}

function sizeOf(objects: readonly StoredObject[]): number {
  return objects.reduce((sum, { bytes }) => sum + bytes, 0);
}
