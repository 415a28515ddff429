// The interface through which the broker checks produced records against a schema registry. The broker calls
// it, and @moldau/registry implements it. It is declared here because neither package may import the other.
//
// Invariant: the validator only reports. The broker decides whether to reject a batch, counts and logs.

import type { RecordCursor } from './record-reader.ts';

export type RecordPart = 'key' | 'value';

/** The validation configs of a topic's keys or values. */
export interface PartRules {
  readonly strategy: 'topic' | 'record' | 'topic-record';
  /** The action for a record whose schema id is not registered under its subject. */
  readonly id: 'reject' | 'log';
  /** The action for a record that has a valid schema id, but does not match that schema. */
  readonly payload: 'reject' | 'log' | 'off';
  /** If the subject's latest version is a JSON Schema, records must match it as JSON without a schema id. */
  readonly isPlainJson?: boolean;
}

export interface SchemaRules {
  /** Undefined if keys are not validated. */
  readonly key: PartRules | undefined;
  /** Undefined if values are not validated. */
  readonly value: PartRules | undefined;
  /** The registry context, with its leading dot. The default context is `.`. */
  readonly context: string;
}

/** Receives each record in order. `record.offset` is the record's index in its batch. */
export type RecordVisitor = (record: RecordCursor) => void;

export interface BatchToValidate {
  readonly topic: string;
  readonly rules: SchemaRules;
  /** The batch as the producer sent it. The bytes are valid until `validate` settles. */
  readonly bytes: Uint8Array;
  /** The connection that sent the batch. Waiting work is served round-robin by owner. */
  readonly owner: object;
  /**
   * Decompresses the batch, checks its structure and calls `visit` for each record. The visitor must not
   * retain the record's bytes. Returns false if the batch is malformed, in which case the broker rejects it
   * and ignores the verdict. The validator must call this method at least once, unless it reports that it is
   * unavailable.
   */
  scan(visit: RecordVisitor): boolean | Promise<boolean>;
}

type IdReason = 'missing_id' | 'unknown_id' | 'wrong_subject' | 'deleted_version';
type PayloadReason = 'invalid_payload' | 'unusable_schema' | 'limit_exceeded';

/** The records of one batch whose key or value failed for the same reason. */
export interface SchemaViolation {
  readonly part: RecordPart;
  readonly level: 'id' | 'payload';
  readonly reason: IdReason | PayloadReason;
  readonly count: number;
  /** The schema id or GUID of the first record, if it has one. */
  readonly schemaId: number | string | undefined;
  /**
   * The first of the records, at least one. A message can quote the record, so it is sent to the producer
   * but never logged.
   */
  readonly records: readonly { readonly index: number; readonly message: string }[];
}

export interface SchemaVerdict {
  readonly violations: readonly SchemaViolation[];
  /** Set if a transient failure prevented this level from completing. `cause` contains no record data. */
  readonly unavailable?: { readonly level: 'id' | 'payload'; readonly cause: string };
}

export interface SchemaValidator {
  /** Returns synchronously if possible. Settles within a bounded time. */
  validate(batch: BatchToValidate): SchemaVerdict | Promise<SchemaVerdict>;
  close(): Promise<void>;
}
