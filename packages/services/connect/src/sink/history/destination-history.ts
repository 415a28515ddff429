// The history of one destination's partition while a writer is open. It decides which records of a batch the
// writer gets, and under which ids. recovery/check-history.ts has compared it with the log before.
//
// Invariant: the stored text covers every record that the destination can have.

import {
  findBaseVersion,
  findRecordId,
  formatHistory,
  joinMarks,
  type LogPosition,
  markRepeated,
  type SinkHistory,
} from '@moldau/client/service';
import { invariant } from '@moldau/primitives';
import type { AdmittedRecords, RawConsumerRecord } from '../convert-records.ts';
import { isAtChange } from '../recovery/check-history.ts';
import { DeliveryLog } from './delivery-log.ts';
import type { Redrives, SelectedRecords } from './redrives.ts';

export interface ReadBatch {
  readonly records: readonly RawConsumerRecord[];
  /** The position after the batch. */
  readonly end: LogPosition;
  /** The destination's offset. It has the records before that. */
  readonly writerPosition: number;
  /** No record before this offset can be rejected any more. */
  readonly durable: number;
}

interface DestinationHistoryOptions {
  readonly redrives: Pick<Redrives, 'select'>;
  readonly isReplica: boolean;
}

export class DestinationHistory {
  /** The history as it was checked against the log. */
  readonly checked: SinkHistory;
  readonly baseVersion: bigint;
  readonly #options: DestinationHistoryOptions;
  readonly #deliveries: DeliveryLog;
  #current: SinkHistory;

  constructor(checked: SinkHistory, options: DestinationHistoryOptions) {
    this.checked = checked;
    this.baseVersion = findBaseVersion(checked);
    this.#options = options;
    this.#deliveries = new DeliveryLog(checked.deliveries);
    this.#current = checked;
  }

  /**
   * True from a change of the log until its first new record. Until then, the position must not pass a
   * transaction marker, because it shows the next task that the change is still to be handled.
   */
  get awaitsRecord(): boolean {
    return isAtChange(this.#current);
  }

  /**
   * Notes that a batch was read, and returns the records that the destination lacks. Each of them counts as
   * stored unless `reject` is called. After a failure, call it again with the same batch.
   *
   * @throws RetriableError
   */
  async admit(batch: ReadBatch, signal: AbortSignal): Promise<AdmittedRecords> {
    const { records, end, writerPosition, durable } = batch;
    const { redrives, isReplica } = this.#options;
    const deliveries = this.#deliveries;
    deliveries.startAt(Math.max(durable, writerPosition));
    deliveries.onDurable(durable);
    const unread = records.filter(({ offset }) => offset >= writerPosition);
    // A replica needs the records that an undeletion has moved, because they must replace the older ones of
    // the same keys. It also needs every redriven copy, because compaction removes the original.
    const selected: SelectedRecords = isReplica
      ? { records: unread }
      : await redrives.select(deliveries.omitMoved(unread), deliveries, signal);
    for (const offset of selected.repeated ?? [])
      this.#current = markRepeated(this.#current, { start: offset, end: offset + 1 });
    this.#advance(end);
    const { baseVersion } = this;
    const findId = baseVersion === 0n ? undefined : (offset: number) => findRecordId(this.checked, offset);
    return { ...selected, baseVersion, findId };
  }

  /** Notes that the destination lacks an admitted record. */
  reject(offset: number): void {
    this.#deliveries.markMissing(offset);
  }

  /** Returns the text to store. See `WriterStart.history`. */
  format(next: number, written = 0): string {
    // A destination without an offset notes how far it has come only while it gets its records again.
    const rereadEnd = written < this.checked.position.offset ? written : 0;
    const deliveries = { ...this.#deliveries.snapshot(next), next: next || rereadEnd };
    const { position } = this.#current;
    // A refill can move the writer to the start of the log before any batch.
    const offset = Math.max(position.offset, next);
    invariant(
      offset === position.offset || this.#current.position === this.checked.position,
      'a writer stores an offset that the sink has not read',
    );
    return formatHistory({ ...this.#current, position: { ...position, offset }, deliveries });
  }

  #advance({ offset, topicId, marks }: LogPosition): void {
    const { position, epochs } = this.#current;
    if (offset <= position.offset) return;
    this.#current = {
      ...this.#current,
      position: { offset, topicId, marks: joinMarks(this.checked.position, marks) },
      epochs: epochs && { owner: epochs.owner, writer: epochs.owner },
    };
  }
}
