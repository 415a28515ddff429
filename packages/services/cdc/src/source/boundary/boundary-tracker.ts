// Decides for each Kafka transaction of the source whether it ends at a boundary: a point at which the topics
// are a state that the database had. A replica commits only there. It does no I/O.
//
// A new table is held, and the others continue. Any other copy holds all tables, because the table that it
// replaces is already visible.
//
// Invariants:
// - The tables of one copy appear together, also after a restart.
// - A source that can be repeating changes has no boundary until it has passed all that it can have published.

import type { SourceOffset, TableDifference } from '@moldau/connect/toolkit';
import { qualify } from '../capture-config.ts';
import type { CapturedTable } from '../server/publication.ts';
import type { SessionContext } from '../session-context.ts';
import {
  type BoundaryState,
  type Obstacle,
  parseBoundaryFields,
  toBoundaryFields,
} from './boundary-fields.ts';

type Session = Pick<SessionContext, 'clock' | 'config' | 'plan' | 'position' | 'repairs' | 'topics'>;

export interface BoundaryStart {
  readonly stored: SourceOffset | undefined;
  readonly isFresh: boolean;
  /** True after a restore, a failover or a move of the brokers. A replica can then be ahead of the topics. */
  readonly hasNewOwner: boolean;
  /** The end of the WAL. */
  readonly endLsn: number;
}

/** Every position repeats these lists. More new tables than this hold all tables. */
const MAX_HELD_TOPICS = 100;
const MAX_DIFFERENCES = 20;

export class BoundaryTracker {
  readonly #session: Session;
  readonly #replayLsn: number;
  #last: Omit<BoundaryState, 'timeMs'>;

  constructor(session: Session, { stored, isFresh, hasNewOwner, endLsn }: BoundaryStart) {
    this.#session = session;
    const last = isFresh ? undefined : parseBoundaryFields(stored);
    this.#last = last ?? { obstacles: ['copy', 'replay'], heldTopics: [], differences: [] };
    // The position does not show the deletes that a split transaction has published for a truncate.
    const isReplaying = hasNewOwner || this.#last.obstacles.some((each) => each !== 'copy');
    this.#replayLsn = isReplaying ? endLsn : 0;
  }

  /** True if a commit without events would end the wait of a replica. */
  get isChanged(): boolean {
    return this.#last.obstacles.length > 0 && this.#describe().obstacles.length === 0;
  }

  /** Call it once for each Kafka transaction, after its last event. */
  toOffset(): SourceOffset {
    this.#last = { ...this.#describe(), differences: this.#listDifferences() };
    return toBoundaryFields({ ...this.#last, timeMs: this.#session.clock.now() });
  }

  #describe(): Pick<BoundaryState, 'heldTopics' | 'obstacles'> {
    const { plan, position, repairs } = this.#session;
    const pending = plan.pending.filter(({ oid, isSample }) => isSample !== true && !plan.isSetAside(oid));
    const tables = new Map(pending.length === 0 ? [] : plan.tables.map((table) => [table.oid, table]));
    const copies = pending.filter(({ oid }) => !tables.has(oid) || !repairs.hasEvents(tables.get(oid)!));
    const held = new Set(copies.length === 0 ? [] : this.#last.heldTopics);
    let isCopying = plan.hasOverlaps || (copies.length > 0 && this.#last.obstacles.includes('copy'));
    for (const { oid, isFirstCopy, repair } of copies) {
      const table = tables.get(oid);
      if (isFirstCopy !== true || repair !== undefined || table === undefined) isCopying = true;
      else if (!isCopying) held.add(this.#toTopic(table));
    }
    isCopying ||= held.size > MAX_HELD_TOPICS;
    const obstacles: Obstacle[] = [];
    if (isCopying) obstacles.push('copy');
    if (position.lsn < this.#replayLsn) obstacles.push('replay');
    if (position.isInTransaction) obstacles.push('transaction');
    return { obstacles, heldTopics: isCopying ? [] : [...held] };
  }

  #listDifferences(): TableDifference[] {
    const { plan, position, clock } = this.#session;
    const { divergences } = plan;
    if (divergences.size === 0 && !plan.pending.some(({ oid }) => plan.isSetAside(oid))) return [];
    const earlier = new Map(this.#last.differences.map(({ topic, sinceMs }) => [topic, sinceMs]));
    const sinceMs = position.commitMicros === undefined ? clock.now() : position.commitMicros / 1000;
    return plan.tables
      .filter((table) => plan.isSetAside(table.oid) || divergences.has(qualify(table)))
      .map((table) => this.#toTopic(table))
      .map((topic) => ({ topic, sinceMs: earlier.get(topic) ?? sinceMs }))
      .sort((a, b) => a.sinceMs - b.sinceMs)
      .slice(0, MAX_DIFFERENCES);
  }

  #toTopic(table: CapturedTable): string {
    return this.#session.topics.findDestination(this.#session.config.topicOf(table));
  }
}
