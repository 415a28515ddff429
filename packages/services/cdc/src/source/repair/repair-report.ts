// Reports how the topics can differ from the database, where the source cannot correct that. It logs
// each finding, and keeps a warning for the connector's status.
//
// A log line is not enough. After a failover at night, the source is `running` again within seconds, and only
// the user can write the lost outbox events again. `Repairs` therefore stores the warnings with its state,
// and they stay in the status for a week.

import type { Logger } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import { type CaptureConfig, qualify, type TableName } from '../capture-config.ts';
import { formatLsn } from '../server/pgoutput.ts';
import type { RepeatedEvents } from './repeat-check.ts';

/** The status keeps a warning for this long, also across restarts. */
const WARNING_MS = 7 * 24 * 60 * 60 * 1000;
export const MAX_WARNINGS = 10;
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

/** The transactions that commit between two LSNs. */
export interface LsnRange {
  readonly fromLsn: number;
  readonly toLsn: number;
}

/** The transactions that the topics can lack, because the slot no longer sends them. */
export interface LostRange extends LsnRange {
  /** When the last transaction before the range has committed, in ms since the Unix epoch. */
  readonly fromTimeMs: number | undefined;
}

export interface Warning {
  /** The qualified name, or the topic if no repair ends the warning. Undefined if it is about events. */
  readonly table?: string | undefined;
  readonly text: string;
  readonly timeMs: number;
}

interface RepairReportOptions {
  readonly config: CaptureConfig;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  /** Returns whether the source publishes outbox events or logical messages. */
  readonly publishesEvents: () => boolean;
}

export class RepairReport {
  /** True until the next call of `toStored`. */
  isChanged = false;
  readonly #options: RepairReportOptions;
  #warnings: readonly Warning[] = [];

  constructor(options: RepairReportOptions) {
    this.#options = options;
  }

  /** The warnings that have not expired. */
  get texts(): string[] {
    const nowMs = this.#options.clock.now();
    const texts = this.#warnings.filter(({ timeMs }) => nowMs - timeMs < WARNING_MS).map(({ text }) => text);
    if (texts.length === MAX_WARNINGS) texts.push('The log can have further warnings.');
    return texts;
  }

  restore(stored: readonly Warning[]): void {
    this.#warnings = stored.map(({ table, text, timeMs }) => ({ table, text, timeMs }));
  }

  toStored(): readonly Warning[] {
    this.isChanged = false;
    return this.#warnings;
  }

  /** Returns how the copies of the table with this qualified name can differ from it. */
  findWarning(name: string): string | undefined {
    const nowMs = this.#options.clock.now();
    return this.#warnings.find(({ table, timeMs }) => table === name && nowMs - timeMs < WARNING_MS)?.text;
  }

  /** Called when a table's repair begins. The repair reports again what it cannot restore. */
  forgetTable(table: TableName): void {
    this.#warnings = this.#warnings.filter((warning) => warning.table !== qualify(table));
    this.isChanged = true;
  }

  /** Called with a table that needs a repair, which the config does not allow. */
  onSkippedRepair(table: TableName, reason: string): void {
    this.#reportTable(
      table,
      `The topic of ${qualify(table)} can lack changes. ${reason} To add them, ${REQUEST}.`,
    );
  }

  onMissingDeletes(table: TableName, cause: keyof typeof MISSING_DELETES): void {
    this.#reportTable(
      table,
      `Copies of ${qualify(table)} can keep deleted rows, because ${MISSING_DELETES[cause]}`,
    );
  }

  /** Called when only a truncate event can remove a table's earlier rows. */
  onReplaced(table: TableName, hasSeveralPartitions: boolean): void {
    const { config, logger } = this.#options;
    const topic = config.topicOf(table);
    const sent = hasSeveralPartitions ? 'unordered' : 'ordered';
    const effect = TRUNCATE_EFFECTS[config.skippedOperations.includes('t') ? 'skipped' : sent];
    const reason = `The table ${qualify(table)} is copied again, and its former keys are unknown. ${effect}`;
    logger.warn(
      { event: 'postgres.table_replaced', table: qualify(table), topic, reason },
      'the topic no longer matches its table, which is copied again',
    );
    this.add(topic, reason);
  }

  onSetAside(table: TableName): void {
    const { config } = this.#options;
    if (!config.skippedOperations.includes('d')) return;
    this.add(
      config.topicOf(table),
      `The topic of ${qualify(table)} lacks the last changes of any row that was deleted while it was set aside. ` +
        'To stop the source instead, set "event.processing.failure.handling.mode" to fail.',
    );
  }

  /** Called with an outbox of which the stream can have missed inserts. */
  onUnstreamedOutbox(table: TableName, cause: string | undefined): void {
    const name = qualify(table);
    const reason =
      `Outbox events may be lost if they were written to ${name} before ` +
      `${new Date(this.#options.clock.now()).toISOString()}, while it was not captured. ` +
      `Check your consumers, and write the missing events again.${cause === undefined ? '' : ` ${cause}`}`;
    this.#options.logger.warn(
      { event: 'postgres.events_lost', table: name, reason },
      'outbox events may be lost',
    );
    this.add(undefined, reason);
  }

  onRejectedEvent(): void {
    const topic = this.#options.config.rejectedTopic;
    this.add(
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
    this.add(undefined, reason);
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
    this.add(undefined, reason);
  }

  /** Called when the source publishes to a topic that a failover has left ahead of the position. */
  onRepeats({ topic, ranges, ...replayed }: RepeatedEvents): void {
    if (ranges === undefined) {
      const reason = `the source cannot check whether a failover has kept them in ${topic}.`;
      return this.onRepeatedEvents(replayed, reason, { topic });
    }
    const places = ranges.map(
      ({ partition, firstOffset, lastOffset }) => `${firstOffset} to ${lastOffset} of ${topic}-${partition}`,
    );
    const more = places.length > MAX_LISTED_RANGES ? ' The log lists further partitions.' : '';
    const reason =
      'a failover has kept them, but not the position of the source. Their first copies are at the offsets ' +
      `${places.slice(0, MAX_LISTED_RANGES).join(', ')}.${more}`;
    this.onRepeatedEvents(replayed, reason, { topic, offsets: places.join(', ') });
  }

  /** Reports the events of the range as possibly lost, if the source publishes any. */
  onLostEvents(range: LostRange): void {
    const { clock, logger } = this.#options;
    if (!this.#options.publishesEvents()) return;
    const fromLsn = formatLsn(range.fromLsn);
    const toLsn = formatLsn(range.toLsn);
    const fromTime = range.fromTimeMs === undefined ? undefined : new Date(range.fromTimeMs).toISOString();
    const toTime = new Date(clock.now()).toISOString();
    logger.warn(
      { event: 'postgres.events_lost', fromLsn, toLsn, fromTime, toTime },
      'outbox events may be lost',
    );
    const period = fromTime === undefined ? `before ${toTime}` : `between ${fromTime} and ${toTime}`;
    this.add(
      undefined,
      `Outbox events may be lost if their transactions committed between LSN ${fromLsn} and ${toLsn}, ` +
        `which was ${period}. The source does not publish them again.`,
    );
  }

  /** Reports the events of the range as possibly repeated, if the source publishes any. */
  onRepeatedEvents(range: LsnRange, reason: string, fields: object = {}): void {
    if (!this.#options.publishesEvents() || range.fromLsn >= range.toLsn) return;
    const fromLsn = formatLsn(range.fromLsn);
    const toLsn = formatLsn(range.toLsn);
    this.#options.logger.warn(
      { event: 'postgres.events_repeated', ...fields, fromLsn, toLsn },
      'outbox events may be published twice',
    );
    this.add(
      undefined,
      `Outbox events may be published twice if their transactions committed between LSN ${fromLsn} and ` +
        `${toLsn}, because ${reason}`,
    );
  }

  /** Adds a warning to the status, without logging it. See `Warning` for `table`. */
  add(table: string | undefined, text: string): void {
    const timeMs = this.#options.clock.now();
    const recent = this.#warnings.filter((each) => each.text !== text && timeMs - each.timeMs < WARNING_MS);
    // Lost events come first, so that many tables cannot displace them.
    this.#warnings = [{ table, text, timeMs }, ...recent]
      .toSorted((a, b) => Number(a.table !== undefined) - Number(b.table !== undefined))
      .slice(0, MAX_WARNINGS);
    this.isChanged = true;
  }

  #reportTable(table: TableName, reason: string): void {
    this.#options.logger.warn(
      { event: 'postgres.repair_incomplete', table: qualify(table), reason },
      'copies of a table can differ from it',
    );
    this.add(qualify(table), reason);
  }
}
