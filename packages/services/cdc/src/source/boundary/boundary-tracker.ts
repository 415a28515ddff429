// Decides for each Kafka transaction of the source whether it ends at a boundary: a point at which the topics
// are a state that the database had. A replica commits only there.
//
// An old table that is captured for the first time is held, and the others continue. Any other copy holds all
// tables: its topic is already visible, or the transaction that has created it can have changed them too.
//
// Invariants:
// - The tables of one copy appear together, also after a restart.
// - A source that can be repeating changes has no boundary until it has passed all that it has published.

import type { SourceOffset, TableDifference } from '@moldau/connect/toolkit';
import { qualify } from '../capture-config.ts';
import type { ChangeStream } from '../server/database.ts';
import type { Message } from '../server/pgoutput.ts';
import type { CapturedTable } from '../server/publication.ts';
import type { SessionContext } from '../session-context.ts';
import {
  type BoundaryState,
  type Obstacle,
  parseBoundaryFields,
  toBoundaryFields,
} from './boundary-fields.ts';
import type { MigrationGuard } from './migration-guard.ts';

type Session = Pick<
  SessionContext,
  'clock' | 'config' | 'lateValues' | 'plan' | 'position' | 'repairs' | 'topics'
>;

export interface BoundaryStart {
  readonly stored: SourceOffset | undefined;
  readonly isFresh: boolean;
  /** True after a restore, a failover or a move of the brokers. A replica can then be ahead of the topics. */
  readonly hasNewOwner: boolean;
  /** The end of the WAL. */
  readonly endLsn: number;
  /** Returns whether an earlier Kafka transaction has written to the topic. */
  readonly hasRecords: (topic: string) => boolean;
}

/** Every position repeats these lists. More new tables than this hold all tables. */
const MAX_HELD_TOPICS = 100;
const MAX_DIFFERENCES = 20;
/** The stored state is enough to end these. After any other, the next session must catch up first. */
const STORED_OBSTACLES = new Set<string>(['check', 'copy'] satisfies Obstacle[]);

export class BoundaryTracker {
  /** The highest OID of any table, at the last comparison. */
  newestOid = 0;
  readonly #session: Session;
  readonly #guard: MigrationGuard;
  readonly #hasRecords: BoundaryStart['hasRecords'];
  /** The topics that had no records when their first copy was planned. */
  #emptyTopics: ReadonlySet<string>;
  /** The highest OID of any table at the last boundary. */
  #releasedOid: number;
  readonly #replayLsn: number;
  #last: Omit<BoundaryState, 'timeMs'>;

  constructor(session: Session, guard: MigrationGuard, start: BoundaryStart) {
    const { stored, isFresh, hasNewOwner, endLsn } = start;
    this.#session = session;
    this.#guard = guard;
    this.#hasRecords = start.hasRecords;
    this.#releasedOid = Number(stored?.['moldau_newest_oid']) || 0;
    const last = isFresh ? undefined : parseBoundaryFields(stored);
    this.#last = last ?? { obstacles: ['copy', 'replay'], heldTopics: [], differences: [] };
    this.#emptyTopics = new Set(this.#last.heldTopics);
    // The position does not show the deletes that a split transaction has published for a truncate.
    const isReplaying = hasNewOwner || this.#last.obstacles.some((each) => !STORED_OBSTACLES.has(each));
    this.#replayLsn = isReplaying ? endLsn : 0;
  }

  /** True if a commit without events would end the wait of a replica. */
  get isChanged(): boolean {
    return this.#last.obstacles.length > 0 && this.#describe().obstacles.length === 0;
  }

  /** Says since when each topic lacks changes. */
  get warnings(): string[] {
    return this.#last.differences.map(
      ({ topic, sinceMs }) => `The topic ${topic} lacks changes since ${new Date(sinceMs).toISOString()}.`,
    );
  }

  /** Call it with each message of the stream, before its events. */
  observe(message: Message): void {
    if (message.kind === 'begin') this.#guard.onBegin(message.xid);
    this.#session.lateValues.observe(message);
  }

  /**
   * Tries to make the position a boundary. Call it between transactions, when all events are committed.
   *
   * @returns whether the tables must be compared for that
   */
  async settle(stream: ChangeStream): Promise<boolean> {
    const { lateValues } = this.#session;
    if (!this.#awaitsChecks) return false;
    await lateValues.settle(stream);
    if (lateValues.isInDoubt) return false;
    await this.#guard.settle();
    return this.#guard.isComparisonDue;
  }

  /** Returns after how long `settle` should be called again, even if the stream is idle. */
  findDelay(): number | undefined {
    const { clock, lateValues } = this.#session;
    if (!this.#awaitsChecks || lateValues.isInDoubt) return undefined;
    return Math.max(1, this.#guard.dueAtMs - clock.monotonic());
  }

  /** Call it once for each Kafka transaction, after its last event. */
  async prepare(): Promise<void> {
    // The transaction that plans a copy can already have changes of its table.
    this.#emptyTopics = new Set(this.#describe().heldTopics);
    await this.#guard.read();
  }

  /** Call it after `prepare`. */
  toOffset(): SourceOffset {
    this.#last = { ...this.#describe(), differences: this.#listDifferences() };
    if (this.#last.obstacles.length === 0) this.#releasedOid = this.newestOid;
    return {
      ...toBoundaryFields({ ...this.#last, timeMs: this.#session.clock.now() }),
      ...this.#guard.toOffset(),
      moldau_newest_oid: this.#releasedOid,
    };
  }

  /** True if the last commit was no boundary, and only the checks keep the position from being one. */
  get #awaitsChecks(): boolean {
    if (this.#last.obstacles.length === 0) return false;
    return this.#describe().obstacles.every((each) => each === 'check' || each === 'values');
  }

  #describe(): Pick<BoundaryState, 'heldTopics' | 'obstacles'> {
    const { lateValues, plan, position, repairs } = this.#session;
    const pending = plan.pending.filter(({ oid, isSample }) => isSample !== true && !plan.isSetAside(oid));
    const tables = new Map(pending.length === 0 ? [] : plan.tables.map((table) => [table.oid, table]));
    const copies = pending.filter(({ oid }) => !tables.has(oid) || !repairs.hasEvents(tables.get(oid)!));
    const held = new Set(copies.length === 0 ? [] : this.#last.heldTopics);
    let isCopying = plan.hasOverlaps || (copies.length > 0 && this.#last.obstacles.includes('copy'));
    for (const { oid, isFirstCopy, repair } of copies) {
      const table = tables.get(oid);
      const isFirst = isFirstCopy === true && repair === undefined && oid <= this.#releasedOid;
      isCopying ||= !isFirst || table === undefined;
      if (isCopying) break;
      const topic = this.#toTopic(table!);
      held.add(topic);
      isCopying = held.size > MAX_HELD_TOPICS || (!this.#emptyTopics.has(topic) && this.#hasRecords(topic));
    }
    const obstacles: Obstacle[] = [];
    if (isCopying) obstacles.push('copy');
    if (position.lsn < this.#replayLsn) obstacles.push('replay');
    if (position.isInTransaction) obstacles.push('transaction');
    if (lateValues.isInDoubt) obstacles.push('values');
    if (!this.#guard.isClear) obstacles.push('check');
    return { obstacles, heldTopics: isCopying ? [] : [...held] };
  }

  #listDifferences(): TableDifference[] {
    const { plan, position, clock } = this.#session;
    const { divergences } = plan;
    const earlier = new Map(this.#last.differences.map(({ topic, sinceMs }) => [topic, sinceMs]));
    const hasSetAside = plan.pending.some(({ oid }) => plan.isSetAside(oid));
    if (divergences.size === 0 && earlier.size === 0 && !hasSetAside) return [];
    // A repair can fail, so the difference lasts until its end.
    const repaired = new Set(plan.pending.flatMap(({ oid, isSample }) => (isSample === true ? [] : oid)));
    const differs = (table: CapturedTable): boolean =>
      plan.isSetAside(table.oid) ||
      divergences.has(qualify(table)) ||
      (repaired.has(table.oid) && earlier.has(this.#toTopic(table)));
    const sinceMs = position.commitMicros === undefined ? clock.now() : position.commitMicros / 1000;
    return plan.tables
      .filter(differs)
      .map((table) => this.#toTopic(table))
      .map((topic) => ({ topic, sinceMs: earlier.get(topic) ?? sinceMs }))
      .sort((a, b) => a.sinceMs - b.sinceMs)
      .slice(0, MAX_DIFFERENCES);
  }

  #toTopic(table: CapturedTable): string {
    return this.#session.topics.findDestination(this.#session.config.topicOf(table));
  }
}
