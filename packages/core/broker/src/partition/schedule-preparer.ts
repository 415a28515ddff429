// Prepares the batches of a schedule topic. It rejects a schedule that a direct send to the target would not
// pass, so that its producer gets the error now instead of an operator days later.
//
//   batch --> BatchPreparer --each record--> the schedule's format --> the target's rules, as of the due time
//                                                                        --> the target's schema validation
// Invariants:
// - No rule of the target is repeated here. `validateFutureRecord` applies them all.
// - The uncompressed size of a batch is limited, whatever its records are, because the scheduler reads it.
// - A cancellation is accepted even if the target no longer exists.
// - The batch of the direct send is built only if the target validates schemas, and is never stored.
import { ErrorCode } from '@moldau/protocol';
import { BatchBuilder, batchCodecId, type RecordCursor } from '@moldau/protocol/records';
import {
  affectsRepeats,
  decodeSchedule,
  isFailedSchedule,
  MAX_SCHEDULE_HEADERS,
  MAX_SCHEDULE_ID_BYTES,
  OCCURRENCE_HEADER,
  type ScheduleRecord,
} from '@moldau/protocol/records/schedule';
import type { TopicConfig } from '../config/topic-config.ts';
import type { BatchValidationError } from './append-result.ts';
import type { BatchPreparer, PreparedBatch, Preparer, ProducedBatch } from './batch-preparer.ts';
import { validateFutureRecord } from './log-validator.ts';

/** The uncompressed size that a batch of schedules may have beyond the target's `max.message.bytes`. */
const EXTRA_BATCH_BYTES = 4 * 1024 * 1024;
const TOO_MANY_HEADERS = `A schedule may have at most ${MAX_SCHEDULE_HEADERS} headers.`;

export interface ScheduleTarget {
  readonly name: string;
  readonly partitions: number;
  readonly config: TopicConfig;
  readonly preparer: Preparer;
}

export class SchedulePreparer implements Preparer {
  readonly #preparer: BatchPreparer;
  readonly #findTarget: () => ScheduleTarget | string;

  /** @param findTarget returns the current target, or a sentence that says why it accepts no records */
  constructor(preparer: BatchPreparer, findTarget: () => ScheduleTarget | string) {
    this.#preparer = preparer;
    this.#findTarget = findTarget;
  }

  prepare(batch: ProducedBatch, config: TopicConfig): PreparedBatch | Promise<PreparedBatch> {
    const check = new ScheduleCheck(batch, this.#findTarget());
    const scanned = this.#preparer.prepare(batch, config, (record) => check.visit(record));
    return scanned instanceof Promise ? scanned.then((each) => check.finish(each)) : check.finish(scanned);
  }
}

class ScheduleCheck {
  readonly #batch: ProducedBatch;
  readonly #target: ScheduleTarget | string;
  #direct: BatchBuilder | undefined;
  /** The position in the produced batch of each record of `#direct`. */
  readonly #indexes: number[] = [];
  #bytes = 0;
  #error: BatchValidationError | undefined;

  constructor(batch: ProducedBatch, target: ScheduleTarget | string) {
    this.#batch = batch;
    this.#target = target;
  }

  visit(record: RecordCursor): void {
    if (this.#error !== undefined) return;
    const error = this.#check(record);
    this.#error = typeof error === 'string' ? toRecordError(record.offset, error) : error;
  }

  finish(scanned: PreparedBatch): PreparedBatch | Promise<PreparedBatch> {
    if (!(scanned instanceof Uint8Array)) return scanned;
    // The target can have changed since an earlier copy of the batch was stored.
    if (this.#error !== undefined) return { ...this.#error, isSchemaError: true };
    if (this.#direct === undefined) return scanned;
    const { preparer, config } = this.#target as ScheduleTarget;
    const direct = { ...this.#batch, records: this.#direct.build() };
    const prepared = preparer.prepare(direct, { ...config, compressionType: 'producer' });
    const toResult = (result: PreparedBatch): PreparedBatch => {
      if (result instanceof Uint8Array) return scanned;
      const records = result.records?.map(({ index, message }) => ({
        index: this.#indexes[index]!,
        message,
      }));
      return { ...result, records, isSchemaError: true };
    };
    return prepared instanceof Promise ? prepared.then(toResult) : toResult(prepared);
  }

  #check(record: RecordCursor): BatchValidationError | string | undefined {
    const target = this.#target;
    const { key: id, value } = record;
    if (id === null || id.length === 0 || id.length > MAX_SCHEDULE_ID_BYTES)
      return `The key of a schedule is its id, and must have 1 to ${MAX_SCHEDULE_ID_BYTES} bytes.`;
    this.#bytes += record.sizeInBytes;
    const maxBytes = EXTRA_BATCH_BYTES + (typeof target === 'string' ? 0 : target.config.maxMessageBytes);
    // The scheduler must be able to mark a schedule as failed, whatever the reason.
    if (this.#bytes > maxBytes && this.#batch.isInternal !== true) {
      const message = `A batch of schedules may have at most ${maxBytes} bytes before compression.`;
      return { error: ErrorCode.MESSAGE_TOO_LARGE, message };
    }
    // A failed schedule has one more header, with the reason.
    if (record.headerCount > MAX_SCHEDULE_HEADERS + 1) return TOO_MANY_HEADERS;
    const { authorizeRepeats } = this.#batch;
    const denial = authorizeRepeats !== undefined && affectsRepeats(record) ? authorizeRepeats() : undefined;
    if (denial !== undefined) return denial;
    if (value === null || isFailedSchedule(record)) return undefined;
    if (record.headerCount > MAX_SCHEDULE_HEADERS) return TOO_MANY_HEADERS;
    if (typeof target === 'string') return target;
    const decoded = decodeSchedule(value, record.headers);
    if (!decoded.ok) return decoded.message;
    const { schedule } = decoded;
    const { key, headers, partition = 0 } = schedule;
    const { config } = target;
    if (partition >= target.partitions) return `The topic ${target.name} has no partition ${partition}.`;
    const ruleError = this.#applyRules(schedule, config);
    if (ruleError !== undefined)
      return {
        ...ruleError,
        records: ruleError.records?.map(({ message }) => ({ index: record.offset, message })),
      };
    if (config.schemaRules === undefined) return undefined;
    (this.#direct ??= new BatchBuilder()).append(this.#batch.nowMs, key, schedule.value, headers);
    this.#indexes.push(record.offset);
    return undefined;
  }

  /** Applies the target's rules to the record that the scheduler will produce. */
  #applyRules(schedule: ScheduleRecord, config: TopicConfig): BatchValidationError | undefined {
    const { due, key, value, headers, repeat } = schedule;
    const { nowMs, records } = this.#batch;
    const atMs = Math.floor(Math.max(nowMs, 'atMs' in due ? due.atMs : nowMs + due.delayMs));
    // The scheduler writes the next occurrence before it delivers the current one. A fixed timestamp that is
    // too old for the next one must not fail the current one.
    const record =
      repeat === undefined
        ? { key, value, headers, timestamp: schedule.timestamp ?? atMs }
        : {
            key,
            value,
            headers: [...headers, { key: OCCURRENCE_HEADER, value: Buffer.from(String(atMs)) }],
            timestamp: atMs,
          };
    // The scheduler compresses a record if its schedule was compressed.
    return validateFutureRecord(record, config, { atMs, isCompressed: batchCodecId(records, 0) !== 0 });
  }
}

function toRecordError(index: number, message: string): BatchValidationError {
  return {
    error: ErrorCode.INVALID_RECORD,
    message: `Record ${index} of the batch is not a valid schedule: ${message}`,
    records: [{ index, message }],
  };
}
