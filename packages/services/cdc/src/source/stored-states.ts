// The source's offsets: its position, and the larger states that only some transactions change.
//
// The offsets are in different partitions, so the failover of a mirror can keep only some of a transaction's
// offsets. Each state therefore has a version. A state that can exceed a record has several pages. The first
// page has their number, and each has the version.
//
// Invariants:
// - A position lists the versions that the states had when it was committed.
// - A state is returned only in the current format. An earlier one is converted whenever it is read.

import {
  ConnectorFailure,
  type SourceOffset,
  type SourcePartition,
  type SourceTransaction,
  type SourceTransactions,
} from '@moldau/connect/toolkit';

/** The format of all states. Each page names it. */
export const STATE_FORMAT = 1;
/** The order is part of the stored format. */
const STATE_NAMES = ['snapshots', 'tables', 'repairs', 'partitions', 'excluded', 'definitions'] as const;
/** Enough for millions of partitions. It only guards against an edited offset. */
const MAX_PAGES = 10_000;
/** The size of one offset. It is less than the default of `max.message.bytes`, also with escaped quotes. */
export const MAX_PAGE_BYTES = 512 * 1024;

export type StateName = (typeof STATE_NAMES)[number];

type Committed = Pick<SourceTransactions, 'get'>;
type MigrateState = (state: StateName, page: SourceOffset) => SourceOffset;

export class StoredStates {
  readonly #committed: Committed;
  readonly #server: string;
  readonly #migrate: MigrateState | undefined;

  /** @throws ConnectorFailure if a state has a format that it cannot convert */
  constructor(committed: Committed, topicPrefix: string, migrate?: MigrateState) {
    this.#committed = committed;
    this.#server = topicPrefix;
    this.#migrate = migrate;
    // The source must fail before it changes the publication or the slot.
    for (const state of STATE_NAMES) this.get(state);
  }

  /**
   * Loads the migration if a page has an earlier format.
   *
   * @throws ConnectorFailure if a state has a later format
   */
  static async open(committed: Committed, server: string): Promise<StoredStates> {
    const pages = STATE_NAMES.flatMap((state) =>
      listKeys(committed, server, state).map((key) => committed.get(key)),
    );
    if (pages.every((page) => page === undefined || formatOf(page) >= STATE_FORMAT))
      return new StoredStates(committed, server);
    const { migrateSourceState } = await import('@moldau/migrations/cdc/source-states/from-0');
    return new StoredStates(committed, server, migrateSourceState);
  }

  get position(): SourceOffset | undefined {
    return this.#committed.get({ server: this.#server });
  }

  get(state: StateName): SourceOffset | undefined {
    return this.#readPage(state, keyOf(this.#server, state, 0));
  }

  /** Returns the pages that exist. */
  getPages(state: StateName): SourceOffset[] {
    return this.#readPages(state).filter((page) => page !== undefined);
  }

  /** Returns the states that are older or newer than the position. */
  findMismatched(): StateName[] {
    const versions = listVersions(this.position);
    if (versions === undefined) return [];
    return STATE_NAMES.filter((state, index) =>
      this.#readPages(state).some((page) => versionOf(page) !== versions[index]),
    );
  }

  store(
    tx: Pick<SourceTransaction, 'setOffset'>,
    position: SourceOffset,
    changed: Readonly<Partial<Record<StateName, SourceOffset | readonly SourceOffset[] | undefined>>>,
  ): void {
    const server = this.#server;
    const versions = STATE_NAMES.map((state) => versionOf(this.get(state)) + (changed[state] ? 1 : 0));
    tx.setOffset({ server }, { ...position, moldau_versions: versions.join() });
    for (const [index, state] of STATE_NAMES.entries()) {
      if (changed[state] === undefined) continue;
      const pages = [changed[state]].flat();
      const fields = {
        format: STATE_FORMAT,
        version: versions[index],
        ...(pages.length > 1 && { pages: pages.length }),
      };
      const count = Math.max(pages.length, this.#readPages(state).length);
      for (let page = 0; page < count; page++)
        tx.setOffset(keyOf(server, state, page), page < pages.length ? { ...pages[page], ...fields } : null);
    }
  }

  /** Adds fields to the stored position, until the next call of `store`. */
  amendPosition(tx: Pick<SourceTransaction, 'setOffset'>, fields: SourceOffset): void {
    tx.setOffset({ server: this.#server }, { ...this.position, ...fields });
  }

  #readPages(state: StateName): (SourceOffset | undefined)[] {
    return listKeys(this.#committed, this.#server, state).map((key) => this.#readPage(state, key));
  }

  /** @throws ConnectorFailure if the page has a format that it cannot convert */
  #readPage(state: StateName, key: SourcePartition): SourceOffset | undefined {
    const stored = this.#committed.get(key);
    if (stored === undefined || stored.format === STATE_FORMAT) return stored;
    if (this.#migrate !== undefined && formatOf(stored) < STATE_FORMAT) return this.#migrate(state, stored);
    throw new ConnectorFailure(
      `The stored state "${state}" of ${this.#server} has format ${formatOf(stored)}, but this version ` +
        `supports format ${STATE_FORMAT}. Nothing was changed. Use the Moldau version that wrote it, or reset ` +
        "the connector's offsets to copy the tables again.",
    );
  }
}

/** Returns the pages of a state, unless they are older or newer than the position. */
export function findMatchingPages(
  position: SourceOffset,
  state: StateName,
  pages: ReadonlyMap<number, SourceOffset>,
): SourceOffset[] | undefined {
  const version = listVersions(position)?.[STATE_NAMES.indexOf(state)];
  if (version === 0) return [];
  const listed = Array.from({ length: countPages(pages.get(0)) }, (_, page) => pages.get(page));
  return listed.every((page): page is SourceOffset => versionOf(page) === version) ? listed : undefined;
}

/** Splits the entries of a state into at least one page. Only a single entry can exceed MAX_PAGE_BYTES. */
export function toPages<Entry>(entries: Iterable<Entry>): Entry[][] {
  const pages: Entry[][] = [[]];
  let bytes = 0;
  for (const entry of entries) {
    const size = Buffer.byteLength(JSON.stringify(entry)) + 1;
    if (bytes > 0 && bytes + size > MAX_PAGE_BYTES) {
      pages.push([]);
      bytes = 0;
    }
    pages.at(-1)!.push(entry);
    bytes += size;
  }
  return pages;
}

function listKeys(committed: Committed, server: string, state: StateName): SourcePartition[] {
  const length = countPages(committed.get(keyOf(server, state, 0)));
  return Array.from({ length }, (_, page) => keyOf(server, state, page));
}

function countPages(first: SourceOffset | undefined): number {
  return Math.max(1, Math.min(toNumber(first?.pages), MAX_PAGES));
}

function listVersions(position: SourceOffset | undefined): number[] | undefined {
  const listed = position?.['moldau_versions'];
  return typeof listed === 'string' ? listed.split(',').map(Number) : undefined;
}

function keyOf(server: string, state: StateName, page: number): SourcePartition {
  return { server, state, ...(page > 0 && { page }) };
}

function formatOf(page: SourceOffset): number {
  return toNumber(page.format);
}

function versionOf(page: SourceOffset | undefined): number {
  return toNumber(page?.version);
}

/** Returns 0 for a malformed field. `Number` throws for some objects. */
function toNumber(value: unknown): number {
  return typeof value === 'object' ? 0 : Number(value) || 0;
}
