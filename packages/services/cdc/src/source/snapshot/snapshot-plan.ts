// Records which tables have been copied, and how far the others are. It does no I/O. It is stored as two
// source offsets, in the same transaction as the rows that it describes.
//
// A copy can take hours, and must continue after a restart. Its table stays in `pending` until the last row.
// The extent of its `Divergence` decides what precedes the copy:
//
//     values   nothing          The copy overwrites the rows.
//     rows     'deleting'       A sweep deletes the rows that only the topic has.
//     keys     hasNewKey        Becomes a sweep or a truncate event, once the topic has been described.
//     all      needsTruncate    A truncate event removes all rows, including those without a key.
//
// A table is known by its OID, but its topic by its name. After `ALTER TABLE a RENAME TO b; CREATE TABLE a`,
// the new table inherits a topic with the rows of the old one. The plan therefore remembers former names.
//
// Invariants:
// - A new table is copied whenever the stream can lack some of its history, unless the config asks for no
//   copy. Missed inserts are then reported. `Migrations` decides about a table that already has a topic.
// - If its topic can have rows that the table lacks, a truncate or deletes precede the copy.

import { ConnectorFailure, type SourceOffset } from '@moldau/connect/toolkit';
import { invariant } from '@moldau/primitives';
import { type CaptureConfig, matches, qualify } from '../capture-config.ts';
import { type Divergence, widest } from '../repair/find-divergence.ts';
import type { CapturedTable, PublicationState } from '../server/publication.ts';
import { Visibility } from '../server/visibility.ts';

export interface PendingTable {
  readonly oid: number;
  /** True until the truncate event that removes the topic's earlier rows has been added. */
  needsTruncate?: boolean | undefined;
  /** True until the copy decides between a truncate event and deletes for the former keys. */
  hasNewKey?: boolean | undefined;
  /**
   * Present in a repair, which first deletes the rows that only the topic has. With `rekeying`, the copy also
   * deletes former keys. Those are not stored, so the repair starts again if it is interrupted.
   */
  repair?: 'deleting' | 'copying' | 'rekeying' | undefined;
  /** True if the source copies the table because it is new. It would do so again if the log lost the copy. */
  isFirstCopy?: boolean | undefined;
  /** True if the source knows of no change that the topic lacks, as when a user has requested the repair. */
  isPrecaution?: boolean | undefined;
  /** Keys that only a replica has, as JSON. The repair treats them as keys of the topic. */
  extraKeys?: readonly string[] | undefined;
  /** True if the copy follows a migration, so that its rate is limited. */
  followsMigration?: boolean | undefined;
  /** True if only one row is wanted, whose header gives a replica the new labels of an enum. */
  isSample?: boolean | undefined;
  /** True if a sample follows this copy, whose last rows can have been read before the labels were added. */
  needsSample?: boolean | undefined;
  /** When the search for deleted rows last advanced. `moldau cdc verify` takes that as progress. */
  sweptAtMs?: number | undefined;
  /** The number of rows that have been published. */
  rows?: number | undefined;
  /** The key of the last row that was published, and the columns and types of that key. */
  cursor?: { readonly signature: string; readonly values: readonly string[] } | undefined;
}

/** What the stream does with the changes of a table that is set aside. */
export type SetAsideMode = 'sends-deletes' | 'skips-all';

/**
 * The transactions that the copy of a table without a key includes, although the stream has not reached them.
 * If the stream published their inserts too, the topic would have those rows twice, and no key would tell.
 */
interface Overlap {
  readonly oid: number;
  readonly visibility: Visibility;
  readonly untilLsn: number;
}

/** A change of any part means that the topic no longer matches the table. */
type KnownTable = readonly [entry: number, name: string, ...key: string[]];

interface StoredTables {
  readonly tables: Readonly<Record<string, KnownTable>>;
  readonly formerNames: readonly string[];
  readonly divergences: Readonly<Record<string, Divergence>>;
}

interface StoredPlan {
  readonly pending: PendingTable[];
  readonly overlaps: readonly {
    readonly oid: number;
    readonly snapshot: string;
    readonly untilLsn: number;
  }[];
  readonly newestOid: number;
  readonly requestId?: string | undefined;
  readonly hasStableKeys: boolean;
  readonly outbox?: string | undefined;
}

/** The entry of a table whose changes the stream has delivered under another name. */
const RENAMED = -1;
const MAX_FORMER_NAMES = 1000;
const SET_ASIDE: Divergence = { extent: 'rows', reason: 'Its changes were skipped while it was set aside.' };
const UNSTREAMED: Divergence = {
  extent: 'values',
  reason: 'It can have received rows before it was captured.',
};

export class SnapshotPlan {
  /** The tables to copy, in order. */
  pending: PendingTable[] = [];
  /** Increases whenever a table is added to `pending`. */
  additions = 0;
  /** True until the next call of `toOffsets`. */
  isChanged = true;
  /** True if the stream has delivered a table under another name since the last update. */
  hasRenames = false;
  #areTablesChanged = true;
  #isUpdated = false;
  readonly #setAside = new Map<number, SetAsideMode>();
  readonly #config: CaptureConfig;
  #captured: readonly CapturedTable[] = [];
  #tables = new Map<number, KnownTable>();
  readonly #storedTables: ReadonlyMap<number, KnownTable> = new Map();
  /** The names that captured tables had before they were dropped, renamed or excluded. */
  #formerNames: readonly string[] = [];
  #divergences = new Map<string, Divergence>();
  #overlaps: Overlap[] = [];
  /** A table with a higher OID is newer than the source. No table is, until the first update. */
  #newestOid = Infinity;
  #requestId: string | undefined;
  /** Undefined if no earlier session has written keys. */
  #hadStableKeys: boolean | undefined;

  /**
   * @param stored the two offsets merged, or undefined for a source that has copied nothing
   * @throws ConnectorFailure if the stored plan is malformed, or if the config omits its outbox
   */
  constructor(config: CaptureConfig, stored: SourceOffset | undefined) {
    this.#config = config;
    this.#requestId = config.configs['snapshot.request.id'];
    if (stored === undefined) return;
    const { outbox, hasStableKeys } = stored;
    this.#hadStableKeys = hasStableKeys === true;
    const remedy = typeof outbox === 'string' ? config.findOutboxRemedy(outbox) : undefined;
    // The slot would advance past its events.
    if (remedy !== undefined && !config.configs['outbox.allow.change'])
      throw new ConnectorFailure(
        `This source has published an outbox from ${outbox as string}, whose events it would now lose. ${remedy}, or start it once with outbox.allow.change=true.`,
      );
    try {
      const { tables, formerNames, divergences, pending, overlaps, newestOid, requestId } =
        stored as unknown as StoredPlan & StoredTables;
      this.#storedTables = this.#tables = new Map(
        Object.entries(tables).map(([oid, table]) => [Number(oid), [...table]]),
      );
      this.#formerNames = [...formerNames];
      this.#divergences = new Map(Object.entries(divergences));
      this.pending = pending.map((table) => ({ ...table }));
      this.#overlaps = overlaps.map(({ snapshot, ...rest }) => ({
        ...rest,
        visibility: new Visibility(snapshot),
      }));
      this.#newestOid = newestOid;
      this.#requestId = requestId;
    } catch (cause) {
      throw new ConnectorFailure('The stored state of the snapshots is malformed. Reset the offsets.', {
        cause,
      });
    }
  }

  /** Other key schemas would change the bytes and the partitions of the keys that the topics already have. */
  get hasStableKeys(): boolean {
    const mode = this.#config.configs['stable.key.schemas'];
    return mode === 'auto' ? (this.#hadStableKeys ?? true) : mode === 'true';
  }

  /** True if the config has changed the key schemas since the previous session. */
  get hasNewKeySchemas(): boolean {
    return this.#hadStableKeys === !this.hasStableKeys;
  }

  /** Records that Debezium has copied the tables that were published before the source took over. */
  adopt({ captured }: PublicationState): void {
    this.#hadStableKeys = false;
    for (const table of captured) this.#tables.set(table.oid, describe(table));
  }

  /** pg_upgrade keeps the OIDs of the tables, but not those of their entries in the publication. */
  onNewCluster({ captured }: PublicationState): void {
    for (const { oid, entry } of captured) {
      const known = this.#tables.get(oid);
      if (known === undefined || known[0] === RENAMED) continue;
      const [, ...rest] = known;
      this.#tables.set(oid, [entry, ...rest]);
    }
  }

  /** Returns whether the publication has a table of the stored plan, with the same OID and entry. */
  recognizes({ captured }: PublicationState): boolean {
    return captured.some((table) => this.#storedTables.get(table.oid)?.join() === describe(table).join());
  }

  /** Returns the names of the tables that were captured at the last update. */
  get names(): string[] {
    return Array.from(this.#tables.values(), ([, name]) => name);
  }

  /** The captured tables whose rows the source publishes. */
  get tables(): CapturedTable[] {
    return this.#captured.filter((table) => this.#config.roleOf(table) === 'data');
  }

  /** The first table that can be copied. */
  get next(): PendingTable | undefined {
    return this.pending.find(({ oid }) => !this.#setAside.has(oid));
  }

  get namesInRepair(): string[] {
    return this.pending
      .filter(({ oid }) => !this.#setAside.has(oid))
      .flatMap(({ oid, repair }) => (repair && this.#tables.get(oid)?.[1]) ?? []);
  }

  /** The captured tables that differ from their topics until a repair is requested, by name. */
  get divergences(): ReadonlyMap<string, Divergence> {
    if (this.#divergences.size === 0) return this.#divergences;
    const names = new Set(this.names);
    return new Map(this.#divergences.entries().filter(([name]) => names.has(name)));
  }

  /**
   * Applies the tables that are captured now, and a new snapshot request of the config.
   *
   * @param hasEvents selects the outbox tables
   * @returns the tables whose topics have the rows of an earlier table, or lack changes. They are not copied.
   */
  update(
    { captured, hasAllTables, newestOid }: PublicationState,
    hasEvents: (table: CapturedTable) => boolean = () => false,
  ): CapturedTable[] {
    const known = this.#tables;
    this.#captured = captured;
    this.#isUpdated = true;
    this.hasRenames = false;
    this.#tables = new Map(captured.map((table) => [table.oid, describe(table)]));
    const changed = new Set(
      known.keys().filter((oid) => known.get(oid)!.join('\0') !== this.#tables.get(oid)?.join('\0')),
    );
    if (changed.size > 0 || known.size !== captured.length) this.isChanged = this.#areTablesChanged = true;
    const formerNames = new Set([...this.#formerNames, ...changed.values().map((oid) => known.get(oid)![1])]);
    this.#formerNames = [...formerNames].slice(-MAX_FORMER_NAMES);
    this.pending = this.pending.filter(({ oid }) => this.#tables.has(oid));
    // A copy would repeat the events that the stream has, and send the others out of order.
    const isStreamedOutbox = (table: CapturedTable): boolean =>
      (table.oid > this.#newestOid || known.has(table.oid)) && hasEvents(table);
    const isNewOrChanged = ({ oid }: CapturedTable): boolean => changed.has(oid) || !known.has(oid);
    const hasUsedTopic = (table: CapturedTable): boolean => formerNames.has(qualify(table));
    const isAdded = (table: CapturedTable): boolean =>
      isNewOrChanged(table) && !isStreamedOutbox(table) && !hasUsedTopic(table);
    this.request((table) => isAdded(table) && this.#config.includesInSnapshot(table), 'first');
    for (const table of this.tables.filter(isAdded)) {
      // Without a copy, a user expects all changes since the source's first start. Only a publication FOR ALL
      // TABLES is certain to have the first rows of a table that was created later.
      const canLackFirstRows = table.oid > this.#newestOid && !hasAllTables;
      if (canLackFirstRows && !this.#config.includesInSnapshot(table))
        this.addDivergence(qualify(table), UNSTREAMED);
    }
    // A new table can be captured late, for example once it has a primary key.
    this.#newestOid = Math.min(this.#newestOid, newestOid);
    this.#applyRequest(hasEvents);
    return this.tables.filter((table) => isNewOrChanged(table) && hasUsedTopic(table));
  }

  #applyRequest(hasEvents: (table: CapturedTable) => boolean): void {
    const { 'snapshot.request.id': requestId = this.#requestId, 'snapshot.request.tables': requested } =
      this.#config.configs;
    if (requestId === this.#requestId) return;
    this.#requestId = requestId;
    this.isChanged = true;
    const selects = (table: CapturedTable): boolean =>
      requested === undefined ? !hasEvents(table) : matches(requested, qualify(table));
    const damaged = new Set([...this.#divergences.keys(), ...this.namesInRepair]);
    const intact = new Set(
      this.tables
        .filter((table) => selects(table) && !damaged.has(qualify(table)) && !this.#setAside.has(table.oid))
        .map(({ oid }) => oid),
    );
    this.request(selects, 'repair');
    for (const pending of this.pending) if (intact.has(pending.oid)) pending.isPrecaution = true;
  }

  /**
   * Returns the tables of which the stream can have missed inserts since the source first started. Call it
   * before `update`.
   */
  findUnstreamed({ captured, hasAllTables }: PublicationState): CapturedTable[] {
    const names = new Set([...this.#formerNames, ...this.names]);
    // The publication includes these through their schema or their partitioned table.
    const listedSchemas = new Set(this.#captured.flatMap(({ entry, schema }) => (entry === 0 ? schema : [])));
    return captured.filter((table) => {
      const known = this.#tables.get(table.oid);
      if (known !== undefined) {
        const [entry, name] = known;
        return entry !== table.entry || name !== qualify(table);
      }
      // Of the older tables, only one that takes a known name was expected to be captured.
      if (table.oid <= this.#newestOid) return names.has(qualify(table));
      // Before the first update, the table can be new to the config instead of to the database.
      if (!this.#isUpdated) return true;
      const isPublishedSinceCreation = table.entry === 0 && (hasAllTables || listedSchemas.has(table.schema));
      return !isPublishedSinceCreation;
    });
  }

  /** Returns whether a table is or was captured under this qualified name. */
  knows(name: string): boolean {
    return this.#formerNames.includes(name) || this.#tables.values().some((known) => known[1] === name);
  }

  /** Returns whether a table is newer than the source, and neither it nor its name has been captured. */
  isNew(table: Pick<CapturedTable, 'oid' | 'schema' | 'name'>): boolean {
    return table.oid > this.#newestOid && !this.#tables.has(table.oid) && !this.knows(qualify(table));
  }

  /** Records the name under which the stream delivers a table's changes. */
  observeName(oid: number, name: string): void {
    const known = this.#tables.get(oid);
    if (known === undefined || known[1] === name) return;
    const [, ...rest] = known;
    this.#tables.set(oid, [RENAMED, ...rest]);
    this.isChanged = this.#areTablesChanged = this.hasRenames = true;
  }

  /** Returns the key columns of a table, which can have been dropped since the source was stopped. */
  getKey(oid: number): readonly string[] {
    const [, , ...key] = this.#tables.get(oid) ?? this.#storedTables.get(oid) ?? [];
    return key;
  }

  /** Copies the selected tables from their start. A truncate or deletes that are still due precede that. */
  request(selects: (table: CapturedTable) => boolean, kind: 'first' | 'copy' | 'repair' = 'copy'): void {
    const tables = this.tables.filter(selects);
    if (tables.length === 0) return;
    const pending = new Map(this.pending.map((each) => [each.oid, each]));
    for (const table of tables) {
      const { oid } = table;
      const earlier = pending.get(oid);
      // A plain copy corrects values, but removes no row.
      const resolves = kind === 'repair' || this.#divergences.get(qualify(table))?.extent === 'values';
      const divergence = resolves ? this.#takeDivergence(table) : undefined;
      pending.delete(oid);
      pending.set(oid, {
        oid,
        extraKeys: earlier?.extraKeys,
        isFirstCopy: kind === 'first' || undefined,
        needsTruncate: divergence?.extent === 'all' || earlier?.needsTruncate,
        hasNewKey: divergence?.extent === 'keys' || earlier?.hasNewKey,
        repair: kind === 'repair' ? 'deleting' : (earlier?.repair ?? (divergence && 'copying')),
      });
    }
    this.pending = [...pending.values()];
    this.additions++;
    this.isChanged = true;
  }

  /** Copies a table from its start at a limited rate, after a truncate or deletes if it needs them. */
  requestAfterMigration(table: CapturedTable, { extent }: Divergence): void {
    this.#takeDivergence(table);
    this.request(({ oid }) => oid === table.oid);
    const pending = this.pending.at(-1)!;
    invariant(pending.oid === table.oid, 'a migrated table is not captured');
    pending.followsMigration = true;
    if (extent === 'all') pending.needsTruncate = true;
    if (extent === 'keys') pending.hasNewKey = true;
    pending.repair = extent === 'values' ? (pending.repair ?? 'copying') : 'deleting';
  }

  /** Publishes one row of a table with a key again. */
  requestSample({ oid }: Pick<CapturedTable, 'oid'>): void {
    const earlier = this.pending.find((each) => each.oid === oid);
    if (earlier === undefined) this.pending = [...this.pending, { oid, isSample: true }];
    else earlier.needsSample = true;
    this.additions++;
    this.isChanged = true;
  }

  /** The stream can deliver a new table's changes before the next update has added it. */
  requestAfterTruncate({ oid }: Pick<CapturedTable, 'oid'>): void {
    if (this.#tables.has(oid)) return this.request((table) => table.oid === oid, 'repair');
    this.pending = [...this.pending.filter((each) => each.oid !== oid), { oid, repair: 'deleting' }];
    this.additions++;
    this.isChanged = true;
  }

  /** Turns a pending copy into a repair, although no difference is known. */
  requestPrecaution({ oid }: Pick<CapturedTable, 'oid'>): void {
    const earlier = this.pending.find((each) => each.oid === oid);
    if (earlier === undefined || earlier.isSample === true || earlier.repair === 'deleting') return;
    this.request((table) => table.oid === oid, 'repair');
    this.pending.find((each) => each.oid === oid)!.isPrecaution = earlier.repair === undefined;
  }

  /** Returns whether a repair of the table has been requested, and has not copied a row yet. */
  isRepairDue(oid: number): boolean {
    return this.pending.some((each) => each.oid === oid && each.repair === 'deleting');
  }

  addDivergence(name: string, divergence: Divergence): void {
    this.#divergences.set(name, divergence);
    this.isChanged = this.#areTablesChanged = true;
  }

  #takeDivergence(table: CapturedTable): Divergence | undefined {
    const divergence = this.#divergences.get(qualify(table));
    if (this.#divergences.delete(qualify(table))) this.isChanged = this.#areTablesChanged = true;
    return divergence;
  }

  /** Skips a table's changes and its copy in this session. The stored plan has its repair, or reports it. */
  setAside(oid: number, mode: SetAsideMode): void {
    this.#setAside.set(oid, mode);
    const table = this.tables.find((each) => each.oid === oid);
    if (table === undefined) return;
    if (this.repairsAfterSetAside(table) || this.pending.some((each) => each.oid === oid))
      return this.request((each) => each === table, 'repair');
    const name = qualify(table);
    this.addDivergence(name, widest([this.#divergences.get(name), SET_ASIDE])!);
  }

  /** The copy of a table without a key starts with a truncate, which would undo the skipping of deletes. */
  repairsAfterSetAside(table: CapturedTable): boolean {
    if (table.key.length === 0 && this.#config.skippedOperations.includes('d')) return false;
    return this.#config.includesInSnapshot(table);
  }

  getSetAsideMode(oid: number): SetAsideMode | undefined {
    return this.#setAside.get(oid);
  }

  isSetAside(oid: number): boolean {
    return this.#setAside.has(oid);
  }

  cancel(selects: (table: CapturedTable) => boolean): void {
    const oids = new Set(this.tables.filter(selects).map(({ oid }) => oid));
    this.pending = this.pending.filter(({ oid }) => !oids.has(oid));
    this.isChanged = true;
  }

  /** Starts a table's repair from its beginning, with or without a truncate event. */
  beginRemoval(table: PendingTable, truncates: boolean): void {
    if (truncates) table.needsTruncate = true;
    table.repair = 'deleting';
    table.hasNewKey = table.cursor = table.rows = undefined;
    this.isChanged = true;
  }

  /** Removes the earlier rows with deletes alone. The repair reports those that it cannot find. */
  cancelTruncate(table: PendingTable): void {
    table.needsTruncate = undefined;
    this.beginRemoval(table, false);
  }

  /** Records that the truncate, or else the deletes, that precede a table's copy are among the events. */
  endRemoval(table: PendingTable, next: 'copying' | 'rekeying' = 'copying'): void {
    // After a migration's truncate event, no row is left to delete. After any other, the table stays in
    // 'deleting', and this method is called again.
    const isEmptied = table.followsMigration === true && !this.#config.skippedOperations.includes('t');
    const needsDeletes = table.needsTruncate === true && !isEmptied;
    if (!needsDeletes) table.repair = next;
    table.needsTruncate = undefined;
    if (table.repair !== 'deleting') table.extraKeys = undefined;
    this.isChanged = true;
  }

  /** Records that the rows up to `cursor` are published, or all rows if it is undefined. */
  advance(table: PendingTable, cursor: PendingTable['cursor'], addedRows = 0): void {
    invariant(table.repair !== 'deleting', 'a table is copied before its deletes');
    table.rows = (table.rows ?? 0) + addedRows;
    table.cursor = cursor;
    this.isChanged = true;
    if (cursor !== undefined) return;
    this.pending = this.pending.filter((each) => each !== table);
    if (table.needsSample === true) this.requestSample(table);
  }

  /** True while the copy of a table without a key is ahead of the stream. */
  get hasOverlaps(): boolean {
    return this.#overlaps.length > 0;
  }

  addOverlap(overlap: Overlap): void {
    this.#overlaps.push(overlap);
    this.isChanged = true;
  }

  /** Returns whether a copy already has the changes that a transaction has made to a table. */
  copyIncludes(oid: number, xid: number): boolean {
    return (
      this.#overlaps.length > 0 &&
      this.#overlaps.some((each) => each.oid === oid && each.visibility.includes(xid))
    );
  }

  /** Forgets the overlaps that the stream has passed. */
  reach(lsn: number): void {
    if (!this.#overlaps.some(({ untilLsn }) => untilLsn <= lsn)) return;
    this.#overlaps = this.#overlaps.filter(({ untilLsn }) => untilLsn > lsn);
    this.isChanged = true;
  }

  /** Returns the offsets that have changed, by name. The list of tables is large, and seldom changes. */
  toOffsets(): Readonly<Record<string, SourceOffset>> {
    if (!this.isChanged) return {};
    const snapshots = {
      pending: structuredClone(this.pending),
      overlaps: this.#overlaps.map(({ visibility, ...rest }) => ({ ...rest, snapshot: visibility.text })),
      newestOid: this.#newestOid,
      requestId: this.#requestId,
      hasStableKeys: this.hasStableKeys,
      outbox: this.#config.outbox,
    } satisfies StoredPlan;
    const names = new Set(this.#divergences.size === 0 ? [] : [...this.names, ...this.#formerNames]);
    const tables =
      this.#areTablesChanged &&
      ({
        tables: Object.fromEntries(this.#tables),
        formerNames: this.#formerNames,
        divergences: Object.fromEntries(this.#divergences.entries().filter(([name]) => names.has(name))),
      } satisfies StoredTables);
    this.isChanged = this.#areTablesChanged = false;
    return { snapshots, ...(tables && { tables }) };
  }
}

function describe(table: CapturedTable): KnownTable {
  return [table.entry, qualify(table), ...table.key];
}
