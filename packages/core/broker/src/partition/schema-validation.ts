// Prepares the batches of topics that validate schemas. It calls the injected SchemaValidator, and turns the
// verdict into a rejection, metrics and log lines. See docs/guides/schemas/validation.md.
//
//   topic without rules --> BatchPreparer
//   topic with rules    --> SchemaValidator --scan--> BatchPreparer --> reject, or count and log
//
// Invariants:
// - The validator is loaded by the first batch that needs it.
// - A batch that could not be checked is never rejected as invalid. It gets a retriable error, or is accepted
//   if the topic only logs violations.
// - A batch that waits for the validator holds no decompressed or recompressed copy.
// - A log line contains no part of a key, value or header, except the schema id.
import assert from 'node:assert/strict';
import { ErrorCode } from '@moldau/protocol';
import { batchRecordCount } from '@moldau/protocol/records';
import type {
  RecordVisitor,
  SchemaRules,
  SchemaValidator,
  SchemaVerdict,
  SchemaViolation,
} from '@moldau/protocol/records/schema-validator';
import type { Clock } from '@moldau/runtime';
import { canReject } from '../config/schema-rules.ts';
import type { TopicConfig } from '../config/topic-config.ts';
import type { Logger } from '../instrumentation/logger.ts';
import { SchemaValidationCounts, type TopicTraffic } from '../instrumentation/metrics/topic-traffic.ts';
import type { PartitionId } from '../storage/partition-log.ts';
import type { BatchValidationError } from './append-result.ts';
import type { BatchPreparer, PreparedBatch, Preparer, ProducedBatch } from './batch-preparer.ts';
import { findRecompression } from './log-validator.ts';

/** Each topic logs each event at most once in this interval, so that one topic does not hide the others. */
const LOG_INTERVAL_MS = 30_000;

export interface SchemaValidationOptions {
  readonly preparer: BatchPreparer;
  /** Undefined if the process has no schema registry. */
  readonly loadValidator: (() => Promise<SchemaValidator>) | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A batch of a topic that has rules. */
interface Check {
  readonly id: PartitionId;
  readonly counts: SchemaValidationCounts;
  readonly batch: ProducedBatch;
  readonly config: TopicConfig;
  readonly rules: SchemaRules;
  /** The result of the latest scan. */
  scanned: PreparedBatch | undefined;
}

const unavailable = (cause: string): SchemaVerdict => ({
  violations: [],
  unavailable: { level: 'id', cause },
});

export class SchemaValidation {
  readonly #options: SchemaValidationOptions;
  #validator: SchemaValidator | undefined;
  #loading: Promise<SchemaValidator> | undefined;
  #isClosed = false;

  constructor(options: SchemaValidationOptions) {
    this.#options = options;
  }

  /** Returns the preparer of one partition. */
  forPartition(id: PartitionId, traffic: TopicTraffic): Preparer {
    return new PartitionPreparer(this, id, traffic);
  }

  prepare(
    { id, traffic }: PartitionPreparer,
    batch: ProducedBatch,
    config: TopicConfig,
  ): PreparedBatch | Promise<PreparedBatch> {
    const rules = config.schemaRules;
    if (rules === undefined) return this.#options.preparer.prepare(batch, config);
    const counts = (traffic.schemaValidation ??= new SchemaValidationCounts());
    const check: Check = { id, counts, batch, config, rules, scanned: undefined };
    const verdict = this.#validate(check);
    if (!(verdict instanceof Promise)) return this.#finish(check, verdict);
    return verdict
      .catch((error: Error) => unavailable(error.message))
      .then((settled) => this.#finish(check, settled));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const validator = await this.#loading?.catch(() => undefined);
    await validator?.close();
  }

  #validate(check: Check): SchemaVerdict | Promise<SchemaVerdict> {
    const { loadValidator } = this.#options;
    if (this.#isClosed) return unavailable('the broker is shutting down');
    if (loadValidator === undefined) return unavailable('the schema registry is disabled on this broker');
    if (this.#validator === undefined)
      return (this.#loading ??= loadValidator()).then(
        (validator) => {
          this.#validator = validator;
          return this.#validate(check);
        },
        (error: Error) => {
          this.#loading = undefined;
          return unavailable(`the validator failed to load: ${error.message}`);
        },
      );
    const { id, batch, rules } = check;
    return this.#validator.validate({
      topic: id.topic,
      rules,
      bytes: batch.records,
      owner: batch.owner,
      scan: (visit) => this.#scan(check, visit),
    });
  }

  #scan(check: Check, visit: RecordVisitor): boolean | Promise<boolean> {
    const isWellFormed = (scanned: PreparedBatch): boolean => (check.scanned = scanned) instanceof Uint8Array;
    const scanned = this.#options.preparer.prepare(check.batch, check.config, visit);
    return scanned instanceof Promise ? scanned.then(isWellFormed) : isWellFormed(scanned);
  }

  #finish(check: Check, verdict: SchemaVerdict): PreparedBatch | Promise<PreparedBatch> {
    const { batch, config, scanned } = check;
    if (scanned !== undefined && !(scanned instanceof Uint8Array)) return scanned;
    assert(scanned !== undefined || verdict.unavailable !== undefined, 'the validator did not scan');
    const error = this.#applyRules(check, verdict);
    if (error !== undefined) return error;
    const isPrepared = scanned !== undefined && findRecompression(batch.records, config) === undefined;
    return isPrepared ? scanned : this.#options.preparer.prepare(batch, config);
  }

  #applyRules(check: Check, verdict: SchemaVerdict): BatchValidationError | undefined {
    const { counts, rules, batch } = check;
    if (verdict.unavailable === undefined) counts.records += batchRecordCount(batch.records, 0);
    else {
      const { level, cause } = verdict.unavailable;
      const isRetried = canReject(rules, level);
      this.#reportUnavailable(check, cause, isRetried ? 'retry' : 'skip');
      // Every client retries this code, and knows that the batch was not stored. KIP-890 uses it likewise.
      if (isRetried)
        return {
          error: ErrorCode.NOT_ENOUGH_REPLICAS,
          message: `The broker cannot validate the records' schemas now: ${cause}.`,
          isSchemaError: true,
        };
    }
    if (verdict.violations.length === 0) return undefined;
    const rejecting = verdict.violations.filter(({ part, level }) => rules[part]?.[level] === 'reject');
    for (const violation of verdict.violations)
      this.#reportViolation(check, violation, rejecting.includes(violation) ? 'reject' : 'log');
    return rejecting.length === 0 ? undefined : toRejection(rejecting);
  }

  #reportViolation({ id, counts, batch }: Check, violation: SchemaViolation, action: string): void {
    const { part, reason, schemaId, count } = violation;
    counts.addViolations(part, reason, action, count);
    const nowMs = this.#options.clock.monotonic();
    if (nowMs < counts.violationLoggedMs + LOG_INTERVAL_MS) return;
    counts.violationLoggedMs = nowMs;
    const source = { topic: id.topic, partition: id.partition, clientId: batch.clientId };
    this.#options.logger.warn(
      { event: 'schema_validation.failed', ...source, part, reason, schemaId, records: count, action },
      'produced records failed schema validation',
    );
  }

  #reportUnavailable({ id, counts }: Check, cause: string, action: 'retry' | 'skip'): void {
    counts.uncheckedBatches[action] += 1;
    const nowMs = this.#options.clock.monotonic();
    if (nowMs < counts.unavailableLoggedMs + LOG_INTERVAL_MS) return;
    counts.unavailableLoggedMs = nowMs;
    this.#options.logger.warn(
      { event: 'schema_validation.unavailable', topic: id.topic, cause, action },
      'produced records could not be validated',
    );
  }
}

/** Lists each record once, in the order of the batch (KIP-467). */
function toRejection(violations: readonly SchemaViolation[]): BatchValidationError {
  const messages = new Map<number, string>();
  for (const { records } of violations)
    for (const { index, message } of records)
      messages.set(index, messages.has(index) ? `${messages.get(index)} ${message}` : message);
  const records = [...messages]
    .map(([index, message]) => ({ index, message }))
    .sort((a, b) => a.index - b.index);
  const first = records[0]!;
  return {
    error: ErrorCode.INVALID_RECORD,
    message: `Record ${first.index} of the batch failed schema validation: ${first.message}`,
    records,
    isSchemaError: true,
  };
}

/** This class takes a quarter of the memory of a closure, and each partition has an instance. */
class PartitionPreparer implements Preparer {
  readonly id: PartitionId;
  readonly traffic: TopicTraffic;
  readonly #validation: SchemaValidation;

  constructor(validation: SchemaValidation, id: PartitionId, traffic: TopicTraffic) {
    this.#validation = validation;
    this.id = id;
    this.traffic = traffic;
  }

  prepare(batch: ProducedBatch, config: TopicConfig): PreparedBatch | Promise<PreparedBatch> {
    return this.#validation.prepare(this, batch, config);
  }
}
