// Follows the matching schedules of one schedule topic. The next record with the same id ends a schedule:
//
//   a tombstone before the due time    canceled
//   a later tombstone                  removed ──┬──> delivered, once the target has the record
//   another schedule                   replaced ─┘    (a delivery replaces a repeating schedule)
//
// Invariants:
// - A schedule is listed if it existed at any time in the period.
// - A schedule is `pending` only if the topic was read to its end.
import type { RecordBytes } from '@moldau/client/record-lines';
import {
  decodeSchedule,
  MAX_SCHEDULE_ID_BYTES,
  SCHEDULE_ERROR_HEADER,
  scheduleTargetOf,
} from '@moldau/protocol/records/schedule';
import { type Delivery, digestOf, type Findings } from './findings.ts';
import { headerText, type RecordInspector } from './record-inspector.ts';
import type { ScheduleStatus, TimelineEntry } from './timeline-contract.ts';

export class ScheduleHistory {
  readonly #inspector: RecordInspector;
  readonly #findings: Findings;
  readonly #followed = new Map<TimelineEntry, Delivery & { readonly id: string }>();
  /** The schedules that have not ended, by id. */
  readonly #open = new Map<string, TimelineEntry>();

  constructor(inspector: RecordInspector, findings: Findings) {
    this.#inspector = inspector;
    this.#findings = findings;
  }

  visit(record: RecordBytes): Promise<undefined> | undefined {
    const inspector = this.#inspector;
    // Apache Kafka does not validate the records of a schedule topic.
    if ((record.key?.length ?? 0) > MAX_SCHEDULE_ID_BYTES)
      return inspector.reportUndecodable(record, 'The id of the schedule is too long.');
    const id = Buffer.from(record.key ?? []).toString();
    this.#end(id, record);
    if (record.value === null || record.timestamp > this.#findings.search.to) return undefined;
    const decoded = decodeSchedule(
      record.value,
      record.headers.map(([key, value]) => ({ key, value })),
    );
    if (!decoded.ok) return inspector.reportUndecodable(record, decoded.message);
    const { key, value, due, timestamp } = decoded.schedule;
    const content = { ...record, topic: scheduleTargetOf(record.topic)!, key, value };
    return inspector.withSchemas(content, () => {
      const match = inspector.match(content, id);
      if (match === undefined) return;
      const error = headerText(record, SCHEDULE_ERROR_HEADER);
      const schedule: ScheduleStatus = {
        target: content.topic,
        dueMs: 'atMs' in due ? due.atMs : record.timestamp + due.delayMs,
        state: error === undefined ? 'unknown' : 'failed',
        error,
      };
      const entry = { ...inspector.describe(content, match), schedule };
      this.#followed.set(entry, { id, schedule, digest: digestOf(content), timestamp });
      this.#open.set(id, entry);
      const dropped = this.#findings.add(entry);
      if (dropped !== undefined) this.#forget(dropped);
    });
  }

  /** Call it after the last record of the topic. */
  finish(): void {
    for (const { schedule, digest, timestamp } of this.#followed.values()) {
      if (schedule.state === 'unknown') schedule.state = 'pending';
      const { endedMs = -1, dueMs, error } = schedule;
      if (endedMs >= dueMs && error === undefined)
        this.#findings.expectDelivery({ schedule, digest, timestamp });
    }
  }

  #end(id: string, { value, timestamp }: RecordBytes): void {
    const entry = this.#open.get(id);
    if (entry === undefined) return;
    this.#open.delete(id);
    const schedule = entry.schedule!;
    schedule.endedMs = timestamp;
    if (value !== null) schedule.state = 'replaced';
    else schedule.state = timestamp < schedule.dueMs || schedule.state === 'failed' ? 'canceled' : 'removed';
    if (timestamp >= this.#findings.search.from) return;
    this.#findings.remove(entry);
    this.#forget(entry);
  }

  #forget(entry: TimelineEntry): void {
    const { id } = this.#followed.get(entry)!;
    if (this.#open.get(id) === entry) this.#open.delete(id);
    this.#followed.delete(entry);
  }
}
