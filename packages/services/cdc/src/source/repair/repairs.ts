// Decides which tables need a repair, and reports what a repair cannot restore. It does no I/O. It is stored
// as a source offset, in the same transaction as the position.
//
// A repair deletes the rows that only the topic has, and then copies the table, while the stream continues.
//
// Invariants:
// - A table whose topic can lack changes is repaired, or a warning names it.
// - Events are never copied as a repair: neither an outbox, nor a table that the config does not copy.

import type { Logger } from '@moldau/client';
import {
  ConnectorFailure,
  type SourceOffset,
  type SourceTopics,
  type TopicExtents,
  type TopicLayout,
  type TransformEffect,
} from '@moldau/connect/toolkit';
import type { Clock } from '@moldau/runtime';
import { type CaptureConfig, qualify, type TableName } from '../capture-config.ts';
import { formatLsn } from '../server/pgoutput.ts';
import type { CapturedTable } from '../server/publication.ts';
import type { SnapshotPlan } from '../snapshot/snapshot-plan.ts';
import type { StateName } from '../stored-states.ts';
import type { RepeatedEvents } from './repeat-check.ts';
import { chooseRetention, findTopicWarnings, type KnownTopic, observeTopic } from './table-topics.ts';
import type { PartitionLoss } from './written-partitions.ts';

/** The status keeps a warning for this long, also across restarts. */
const WARNING_MS = 7 * 24 * 60 * 60 * 1000;
const MAX_WARNINGS = 10;
/** The log has all of them. */
const MAX_LISTED_RANGES = 10;

const REQUEST = 'repair the table with "snapshot.request.tables"';
const REBUILD = 'Remove those rows from the destinations yourself.';
const MISSING_DELETES = {
  denied: `the source may not read its topic. Allow that, and ${REQUEST}.`,
  foreign: `its topic had records before the source first started. If they are from this table, ${REQUEST}.`,
  expired: `its topic no longer has its oldest records. ${REBUILD}`,
  moved: 'its keys have moved to added partitions, where their events have no order. Create the topic again.',
  transformed: `a transform changes its topic or its keys. ${REBUILD}`,
  unreadable: `its topic has keys in another format. ${REBUILD}`,
};

const TRUNCATE_EFFECTS = {
  ordered: 'A truncate event precedes the copy. Rebuild any destination that ignores truncate events.',
  unordered:
    'Its truncate event is ordered only with partition 0. Delete the topic, and rebuild its destinations.',
  skipped: `"skipped.operations" omits the truncate event, so its earlier rows remain. ${REBUILD}`,
};

export interface RepairsOptions {
  readonly config: CaptureConfig;
  readonly plan: SnapshotPlan;
  readonly topics: Pick<SourceTopics, 'findTransformEffect' | 'findDestination' | 'setLayout'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
}

/** The transactions that commit between two LSNs. */
interface LsnRange {
  readonly fromLsn: number;
  readonly toLsn: number;
}

/** The transactions that the topics can lack, because the slot no longer sends them. */
interface LostRange extends LsnRange {
  /** When the last transaction before the range has committed, in ms since the Unix epoch. */
  readonly fromTimeMs: number | undefined;
}

export interface AcceptedGap extends LostRange {
  readonly reason: string;
  readonly response: 'repair' | 'skip';
}

interface Warning {
  /** The qualified name, or the topic if no repair ends the warning. Undefined if it is about events. */
  readonly table?: string | undefined;
  readonly text: string;
  readonly timeMs: number;
}

type KeyedName = TableName & { readonly key: readonly unknown[] };

interface StoredRepairs {
  readonly clusterId: string | null;
  readonly topics: Readonly<Record<string, KnownTopic>>;
  readonly warnings: readonly Warning[];
  readonly keyVersions?: Readonly<Record<string, number>>;
}

export class Repairs {
  /** True until the next call of `toOffsets`. */
  isChanged = false;
  /** When the source last began to replace the keys of a topic, in ms since the Unix epoch. */
  readonly keyVersions = new Map<string, number>();
  readonly #options: RepairsOptions;
  #extents: TopicExtents['topics'] = new Map();
  #clusterId: string | null = null;
  #topics = new Map<string, KnownTopic>();
  #warnings: readonly Warning[] = [];

  /** @throws ConnectorFailure if the stored offset is malformed */
  constructor(options: RepairsOptions, stored: SourceOffset | undefined) {
    this.#options = options;
    if (stored === undefined) return;
    try {
      const { clusterId, topics, warnings, keyVersions = {} } = stored as unknown as StoredRepairs;
      this.keyVersions = new Map(Object.entries(keyVersions));
      this.#clusterId = clusterId;
      this.#topics = new Map(Object.entries(topics).map(([name, known]) => [name, [...known]]));
      this.#warnings = warnings.map(({ table, text, timeMs }) => ({ table, text, timeMs }));
    } catch (cause) {
      throw new ConnectorFailure('The stored state of the repairs is malformed. Reset the offsets.', {
        cause,
      });
    }
  }

  /** How the topics and their destinations can differ from the database. */
  get warnings(): string[] {
    const { clock, plan } = this.#options;
    const texts = this.#warnings
      .filter(({ timeMs }) => clock.now() - timeMs < WARNING_MS)
      .map(({ text }) => text);
    if (texts.length === MAX_WARNINGS) texts.push('The log can have further warnings.');
    texts.push(...this.topicWarnings);
    const [first, ...others] = plan.namesInRepair;
    if (first !== undefined)
      texts.push(
        `The repair of ${first}${others.length > 0 ? ` and ${others.length} more` : ''} is in progress.`,
      );
    return texts;
  }

  /** Returns how the copies of the table with this qualified name can differ from it. */
  findWarning(name: string): string | undefined {
    const nowMs = this.#options.clock.now();
    return this.#warnings.find(({ table, timeMs }) => table === name && nowMs - timeMs < WARNING_MS)?.text;
  }

  /** How the topics differed from what their tables need, at the last call of `checkTopics`. */
  get topicWarnings(): string[] {
    const warnings = this.#options.plan.tables.flatMap((table) => {
      const topic = this.#destinationOf(table);
      const extent = this.#extents.get(topic);
      return extent && this.#isWhole(table) ? findTopicWarnings(topic, extent, this.#layoutOf(table)) : [];
    });
    return [...new Set(warnings)].slice(0, MAX_WARNINGS);
  }

  /** The cluster's id at the last call of `checkTopics`, which can be from an earlier session. */
  get clusterId(): string | null {
    return this.#clusterId;
  }

  /** The topics that `checkTopics` needs. */
  get topicNames(): string[] {
    return this.#options.plan.tables
      .filter((table) => this.#effectOn(table) === 'keeps-keys' || this.#isWhole(table))
      .map((table) => this.#destinationOf(table));
  }

  /** Makes the topics of these tables equal to them, or reports why it does not. */
  repair(tables: readonly CapturedTable[], reason: string): void {
    const { config, plan, logger } = this.#options;
    const repaired = new Set<number>();
    for (const table of tables) {
      if (this.#effectOn(table) === 'makes-events') continue;
      if (config.repairsGaps && config.includesInSnapshot(table)) repaired.add(table.oid);
      else
        this.#reportTable(
          table,
          `The topic of ${qualify(table)} can lack changes. ${reason} To add them, ${REQUEST}.`,
        );
    }
    if (repaired.size === 0) return;
    plan.request(({ oid }) => repaired.has(oid), 'repair');
    logger.warn(
      { event: 'postgres.repair_started', tables: repaired.size, reason },
      'topics can lack changes, repairing their tables',
    );
  }

  /** @param isPlanNew true if the plan has forgotten which tables it has copied */
  onGap(gap: AcceptedGap, isPlanNew: boolean): void {
    const { plan, logger } = this.#options;
    const { reason, response } = gap;
    logger.warn({ event: 'postgres.gap_accepted', reason }, 'continuing although changes can be missing');
    this.#reportLostEvents(gap);
    if (response === 'skip') return;
    if (isPlanNew) plan.cancel((table) => this.#effectOn(table) === 'makes-events');
    this.repair(plan.tables, reason);
  }

  /** Called if the slot exists, but the offsets were reset or lost. */
  onMissingOffsets(extents: TopicExtents, slotLsn: number, endLsn: number): void {
    const { config, plan } = this.#options;
    if (config.repairsGaps) plan.cancel((table) => this.hasEvents(table));
    // Debezium copies an outbox whenever it has no offset.
    const copiesEvents = plan.tables.some(
      (table) => this.hasEvents(table) && plan.pending.some(({ oid }) => oid === table.oid),
    );
    // The slot is behind what was published, above all while it keeps WAL for a standby or the backup.
    this.#reportRepeatedEvents(
      { fromLsn: copiesEvents ? 0 : slotLsn, toLsn: endLsn },
      'the source has started from its slot without a stored offset.',
    );
    if (!config.repairsGaps) return this.onFirstStart(extents);
    this.#reportLostEvents({ fromLsn: 0, toLsn: slotLsn, fromTimeMs: undefined });
    this.repair(this.#findTablesWithRecords(extents), 'The source has a slot, but no stored offset.');
  }

  /** Nothing shows that the records in a topic are from its table, so none of them is deleted. */
  onFirstStart(extents: TopicExtents): void {
    for (const table of this.#findTablesWithRecords(extents)) this.reportMissingDeletes(table, 'foreign');
  }

  /** Returns whether the source sends the table's rows again after any loss, and sends its deletes. */
  canResend(table: TableName): boolean {
    const { config } = this.#options;
    if (this.#effectOn(table) === 'makes-events' || config.skippedOperations.includes('d')) return false;
    // With `trust_slot`, the source skips a gap, even if `snapshot.mode` would repair it.
    if (config.configs['offset.mismatch.strategy'] === 'trust_slot') return false;
    return config.repairsGaps && config.includesInSnapshot(table);
  }

  /** Returns whether the rows of a table are the events of an outbox. */
  hasEvents(table: TableName): boolean {
    const role = this.#options.config.roleOf(table);
    return role === 'outbox' || (role === 'data' && this.#effectOn(table) === 'makes-events');
  }

  /** Returns false for the topics of tables and heartbeats. A transform can send events to any other. */
  canHaveEvents(topic: string): boolean {
    const { config } = this.#options;
    if (config.allowsOutboxTopic(topic) || topic === `${config.topicPrefix}.message`) return true;
    if (topic === config.rejectedTopic) return true;
    return !topic.startsWith(`${config.topicPrefix}.`) && topic !== config.heartbeatTopic;
  }

  /** Called with the partitions that lack records of transactions before `toLsn`. */
  onLosses(found: readonly PartitionLoss[], toLsn: number): void {
    const { config, plan } = this.#options;
    const losses = found.filter(({ topic }) => topic !== config.heartbeatTopic);
    if (losses.length === 0) return;
    const topics = new Set(losses.map(({ topic }) => topic));
    const otherTopics = topics.difference(
      new Set(this.#readableTables.map((table) => config.topicOf(table))),
    );
    // The source does not know to which topic a transform has sent a table.
    const damaged = plan.tables.filter((table) =>
      this.#effectOn(table) === 'keeps-keys' ? topics.has(config.topicOf(table)) : otherTopics.size > 0,
    );
    const doubt = losses.map(describeDoubt).find((text) => text !== undefined);
    if (doubt !== undefined) this.#addWarning(undefined, doubt);
    this.repair(damaged, doubt ?? 'A partition has lost records that the source had committed.');
    const [earliest] = losses
      .filter(({ topic }) => otherTopics.has(topic) || this.canHaveEvents(topic))
      .toSorted((a, b) => a.fromLsn - b.fromLsn);
    if (earliest !== undefined) this.#reportLostEvents({ ...earliest, toLsn });
  }

  /** Called with the tables of which the stream can have missed inserts. Reports those of an outbox. */
  onUnstreamed(tables: readonly TableName[], cause?: string): void {
    for (const table of tables.filter((each) => this.hasEvents(each))) {
      const name = qualify(table);
      const reason =
        `Outbox events may be lost if they were written to ${name} before ` +
        `${new Date(this.#options.clock.now()).toISOString()}, while it was not captured. ` +
        `Check your consumers, and write the missing events again.${cause === undefined ? '' : ` ${cause}`}`;
      this.#options.logger.warn(
        { event: 'postgres.events_lost', table: name, reason },
        'outbox events may be lost',
      );
      this.#addWarning(undefined, reason);
    }
  }

  /** Called with the qualified name of a table that is no longer captured. */
  onReleased(name: string): void {
    const { config, logger } = this.#options;
    logger.warn({ event: 'postgres.table_released', table: name }, 'the table is no longer captured');
    const dot = name.indexOf('.');
    const table = { schema: name.slice(0, dot), name: name.slice(dot + 1) };
    if (!config.capturesTable(table) || this.hasEvents(table) || !this.canResend(table)) return;
    // A drop is usually intended, so it must not displace a warning about lost changes.
    if (this.warnings.length >= MAX_WARNINGS) return;
    this.#addWarning(
      name,
      `The table ${name} was dropped or renamed, or cannot be captured. Its copies keep their last rows. ` +
        `Once nothing needs them, drop its replicas, and run "moldau topics delete ${config.topicOf(table)}".`,
    );
  }

  onSetAside(table: TableName): void {
    const { config } = this.#options;
    if (!config.skippedOperations.includes('d')) return;
    this.#addWarning(
      config.topicOf(table),
      `The topic of ${qualify(table)} lacks the last changes of any row that was deleted while it was set aside. ` +
        'To stop the source instead, set "event.processing.failure.handling.mode" to fail.',
    );
  }

  /** Called when only a truncate event can remove a table's earlier rows. */
  onReplaced(table: TableName): void {
    const { config, logger } = this.#options;
    const topic = config.topicOf(table);
    const sent = this.#hasSeveralPartitions(table) ? 'unordered' : 'ordered';
    const effect = TRUNCATE_EFFECTS[config.skippedOperations.includes('t') ? 'skipped' : sent];
    const reason = `The table ${qualify(table)} is copied again, and its former keys are unknown. ${effect}`;
    logger.warn(
      { event: 'postgres.table_replaced', table: qualify(table), topic, reason },
      'the topic no longer matches its table, which is copied again',
    );
    this.#addWarning(topic, reason);
  }

  onRejectedEvent(): void {
    const topic = this.#options.config.rejectedTopic;
    this.#addWarning(
      undefined,
      `Some events could not be published, and are set aside in the topic ${topic}. ` +
        'Correct what their header "reason" names, and publish them again.',
    );
  }

  /** Called with a new partition of an outbox, whose first events did not come from the stream. */
  onLateEvents(partition: TableName): void {
    const table = qualify(partition);
    const reason =
      `The first outbox events of ${table} can follow later events of other partitions. ` +
      'To prevent that, add their partitioned table to the publication.';
    this.#options.logger.warn(
      { event: 'postgres.events_late', table, reason },
      'outbox events may be out of order',
    );
    this.#addWarning(undefined, reason);
  }

  /** Called when an outbox is copied while the stream continues, as after an interrupted snapshot. */
  onOutboxCopy(outbox: TableName): void {
    const table = qualify(outbox);
    const reason =
      `The events of ${table} may be published twice or out of order, because its snapshot was interrupted ` +
      'or has started after the stream. Check your consumers for duplicates.';
    this.#options.logger.warn(
      { event: 'postgres.events_repeated', table, reason },
      'outbox events may be published twice',
    );
    this.#addWarning(undefined, reason);
  }

  /** Called with the stored states that are not from the same moment as the position. */
  onMismatchedStates(states: readonly StateName[], toLsn: number, replayed: LsnRange): void {
    if (states.length === 0) return;
    this.repair(this.#options.plan.tables, 'The brokers have lost some of the offsets of the source.');
    if (!states.includes('partitions')) return;
    this.#reportLostEvents({ fromLsn: 0, toLsn, fromTimeMs: undefined });
    this.#reportRepeatedEvents(replayed, 'the brokers have lost some of the offsets of the source.');
  }

  /** Called when the source publishes to a topic that a failover has left ahead of the position. */
  onRepeats({ topic, ranges, ...replayed }: RepeatedEvents): void {
    if (ranges === undefined) {
      const reason = `the source cannot check whether a failover has kept them in ${topic}.`;
      return this.#reportRepeatedEvents(replayed, reason, { topic });
    }
    const places = ranges.map(
      ({ partition, firstOffset, lastOffset }) => `${firstOffset} to ${lastOffset} of ${topic}-${partition}`,
    );
    const more = places.length > MAX_LISTED_RANGES ? ' The log lists further partitions.' : '';
    const reason =
      'a failover has kept them, but not the position of the source. Their first copies are at the offsets ' +
      `${places.slice(0, MAX_LISTED_RANGES).join(', ')}.${more}`;
    this.#reportRepeatedEvents(replayed, reason, { topic, offsets: places.join(', ') });
  }

  /** Repairs the tables whose topics were deleted, or have become compacted, since the last check. */
  checkTopics({ clusterId, topics }: TopicExtents): void {
    const damaged = this.#readableTables.filter((table) => {
      const name = this.#options.config.topicOf(table);
      const known = this.#topics.get(name);
      if (known === undefined) return false;
      const [id] = known;
      const extent = topics.get(name);
      if (extent === undefined) return true;
      // A mirror's copy in another cluster has another id.
      return clusterId === this.#clusterId && id !== null && extent.id !== id;
    });
    this.repair(damaged, 'The topic was deleted.');
    const current = new Map<string, KnownTopic>();
    const deleted = new Set(damaged.map((table) => this.#options.config.topicOf(table)));
    for (const [name, extent] of topics)
      current.set(name, observeTopic(extent, deleted.has(name) ? undefined : this.#topics.get(name)));
    const compacted = this.#readableTables.filter((table) => {
      const name = this.#options.config.topicOf(table);
      return this.#topics.get(name)?.[2] === false && current.get(name)?.[2] === true;
    });
    this.repair(compacted, 'The topic is now compacted, so the last event of each row must be complete.');
    if (clusterId !== this.#clusterId || [...current].join() !== [...this.#topics].join())
      this.isChanged = true;
    this.#clusterId = clusterId;
    this.#topics = current;
    this.#extents = topics;
    for (const table of this.#readableTables) this.layOutTopic(table);
  }

  /** Call it before the topic of a table is created or written. */
  layOutTopic(table: KeyedName): void {
    const { config, topics } = this.#options;
    if (this.#isWhole(table)) topics.setLayout(config.topicOf(table), this.#layoutOf(table));
  }

  /** Returns to how many partitions the source hashes the keys of a table, if that is known. */
  countKeyPartitions(table: KeyedName): number | undefined {
    if (this.#isWhole(table)) return this.#layoutOf(table).keyPartitions;
    return this.#extents.get(this.#options.config.topicOf(table))?.partitions;
  }

  /** If the topic's configs are unknown, it assumes those with which the source creates the topic. */
  isCompacted(table: KeyedName): boolean {
    const cleanup = this.#extents.get(this.#destinationOf(table))?.cleanup;
    return cleanup?.compacts ?? (this.#isWhole(table) && this.#hasUniqueKey(table));
  }

  /**
   * Returns whether a repair removes the rows of a table from its topic, in place of a truncate event. That
   * event is ordered only with partition 0, and a compacted topic rejects it. A repair, however, misses the
   * keys that retention has removed.
   */
  replacesTruncate(table: KeyedName, cause: 'truncate' | 'new-key'): boolean {
    const { config } = this.#options;
    if (table.key.length === 0 || this.#effectOn(table) !== 'keeps-keys') return false;
    if (config.skippedOperations.includes('d')) return false;
    const extent = this.#extents.get(config.topicOf(table));
    if (this.isCompacted(table) || (this.#isWhole(table) && extent?.startOffset === 0)) return true;
    if (cause === 'truncate') return extent?.partitions !== 1 && this.canResend(table);
    return extent?.partitions !== 1 || extent.startOffset === 0 || config.skippedOperations.includes('t');
  }

  /** Returns false if the topic would reject a truncate event, or if that could remove current rows. */
  canTruncate(table: KeyedName): boolean {
    if (this.isCompacted(table)) return false;
    if (this.#effectOn(table) !== 'changes-keys') return true;
    const topic = this.#destinationOf(table);
    const writers = this.#options.plan.tables.filter((each) => this.#destinationOf(each) === topic);
    return writers.length === 1 && !this.#hasSeveralPartitions(table);
  }

  /** Starts the repair of one table. Returns whether the keys of its topic decide which rows to delete. */
  beginTable(table: KeyedName): boolean {
    this.#warnings = this.#warnings.filter((warning) => warning.table !== qualify(table));
    this.isChanged = true;
    // The copy of a table without a key starts with a truncate event.
    if (table.key.length === 0 || this.#options.config.skippedOperations.includes('d')) return false;
    if (this.#effectOn(table) === 'changes-keys') this.reportMissingDeletes(table, 'transformed');
    return this.#effectOn(table) === 'keeps-keys';
  }

  /** Called before the first delete of a former key. */
  onRekeying(topic: string): void {
    const nowMs = Math.floor(this.#options.clock.now());
    this.keyVersions.set(topic, Math.max(nowMs, (this.keyVersions.get(topic) ?? 0) + 1));
    this.isChanged = true;
  }

  reportMissingDeletes(table: TableName, cause: keyof typeof MISSING_DELETES): void {
    this.#reportTable(
      table,
      `Copies of ${qualify(table)} can keep deleted rows, because ${MISSING_DELETES[cause]}`,
    );
  }

  /** Returns the offset by its name, if it has changed. */
  toOffsets(): Readonly<Record<string, SourceOffset>> {
    if (!this.isChanged) return {};
    this.isChanged = false;
    const topics = Object.fromEntries(this.#topics);
    const keyVersions = Object.fromEntries(this.keyVersions);
    return {
      repairs: {
        clusterId: this.#clusterId,
        topics,
        warnings: this.#warnings,
        keyVersions,
      } satisfies StoredRepairs,
    };
  }

  get #readableTables(): CapturedTable[] {
    return this.#options.plan.tables.filter((table) => this.#effectOn(table) === 'keeps-keys');
  }

  get #hasEvents(): boolean {
    const { config, plan } = this.#options;
    if (config.outbox !== undefined || config.readsMessages) return true;
    return plan.tables.some((table) => this.#effectOn(table) === 'makes-events');
  }

  /** Returns whether the table's topic is meant to have all its rows. */
  #isWhole(table: TableName): boolean {
    const isWanted = this.#options.config.configs['whole.table.topics'];
    return isWanted && this.canResend(table);
  }

  /** A transform can give several rows one key, or several tables one topic. */
  #hasUniqueKey(table: KeyedName): boolean {
    if (this.#effectOn(table) !== 'keeps-keys') return false;
    return table.key.length > 0 && !this.#options.config.overridesKey(table);
  }

  #layoutOf(table: KeyedName): TopicLayout {
    const known = this.#topics.get(this.#options.config.topicOf(table));
    const keyPartitions = this.#effectOn(table) === 'keeps-keys' ? known?.[1] : undefined;
    return { retention: chooseRetention(this.#hasUniqueKey(table)), keyPartitions };
  }

  /** Returns true also if the source does not describe the topic. */
  #hasSeveralPartitions(table: TableName): boolean {
    return this.#extents.get(this.#destinationOf(table))?.partitions !== 1;
  }

  #destinationOf(table: TableName): string {
    return this.#options.topics.findDestination(this.#options.config.topicOf(table));
  }

  #effectOn(table: TableName): TransformEffect {
    return this.#options.topics.findTransformEffect(this.#options.config.topicOf(table));
  }

  #findTablesWithRecords({ topics }: TopicExtents): CapturedTable[] {
    const { config } = this.#options;
    return this.#readableTables.filter((table) => (topics.get(config.topicOf(table))?.endOffset ?? 0) > 0);
  }

  /** Reports the events of the range as possibly lost, if the source publishes any. */
  #reportLostEvents(range: LostRange): void {
    const { clock, logger } = this.#options;
    if (!this.#hasEvents) return;
    const fromLsn = formatLsn(range.fromLsn);
    const toLsn = formatLsn(range.toLsn);
    const fromTime = range.fromTimeMs === undefined ? undefined : new Date(range.fromTimeMs).toISOString();
    const toTime = new Date(clock.now()).toISOString();
    logger.warn(
      { event: 'postgres.events_lost', fromLsn, toLsn, fromTime, toTime },
      'outbox events may be lost',
    );
    const period = fromTime === undefined ? `before ${toTime}` : `between ${fromTime} and ${toTime}`;
    this.#addWarning(
      undefined,
      `Outbox events may be lost if their transactions committed between LSN ${fromLsn} and ${toLsn}, ` +
        `which was ${period}. The source does not publish them again.`,
    );
  }

  #reportRepeatedEvents(range: LsnRange, reason: string, fields: object = {}): void {
    if (!this.#hasEvents || range.fromLsn >= range.toLsn) return;
    const fromLsn = formatLsn(range.fromLsn);
    const toLsn = formatLsn(range.toLsn);
    this.#options.logger.warn(
      { event: 'postgres.events_repeated', ...fields, fromLsn, toLsn },
      'outbox events may be published twice',
    );
    this.#addWarning(
      undefined,
      `Outbox events may be published twice if their transactions committed between LSN ${fromLsn} and ` +
        `${toLsn}, because ${reason}`,
    );
  }

  #reportTable(table: TableName, reason: string): void {
    this.#options.logger.warn(
      { event: 'postgres.repair_incomplete', table: qualify(table), reason },
      'copies of a table can differ from it',
    );
    this.#addWarning(qualify(table), reason);
  }

  #addWarning(table: string | undefined, text: string): void {
    const timeMs = this.#options.clock.now();
    const recent = this.#warnings.filter((each) => each.text !== text && timeMs - each.timeMs < WARNING_MS);
    // Lost events come first, so that many tables cannot displace them.
    this.#warnings = [{ table, text, timeMs }, ...recent]
      .toSorted((a, b) => Number(a.table !== undefined) - Number(b.table !== undefined))
      .slice(0, MAX_WARNINGS);
    this.isChanged = true;
  }
}

/** Explains why the source assumes a loss that it could not confirm. */
function describeDoubt({ topic, cause }: PartitionLoss): string | undefined {
  if (cause === 'lost') return undefined;
  const obstacle =
    cause === 'denied' ? `may not read ${topic}` : `cannot check a record that ${topic} no longer retains`;
  return `The source ${obstacle}, so it assumes that a failover has lost records.`;
}
