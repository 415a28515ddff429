// Keeps a record whose decoded value omits some of its fields, because the application's schema lacks them.
// A later schema reads those fields from the record, and so does not give them their defaults.
//
//   source --notes the record--> value --ValueFormat.encode()--> store or repartition topic, with the record
//
// Invariant: a field that a stored value has is never replaced.

import { type Serde, SerdeNotReadyError } from '@moldau/client';

/** How the rows that the operators of an input store relate to the values of its serde. */
export interface RowMapping {
  /** Returns the row of a value. */
  readonly select: (value: unknown) => unknown;
  /** Returns a value that has the row, for `Serde.applyDefaults()`. */
  readonly wrap: (row: unknown) => unknown;
  /** Whether the serde could reject the result of `wrap`, so that only the record yields the defaults. */
  readonly needsRecord?: (value: unknown, serde: Serde<unknown>) => boolean;
}

export interface RowSource extends RowMapping {
  readonly topic: string;
  readonly serde: Serde<unknown>;
}

type Fields = Record<string, unknown>;

/** The record of each value that omits fields, in Base64, until the value is stored. */
export const SOURCE_RECORDS = new WeakMap<object, string>();

/** Notes the record from which `serde` has decoded `value`, if the value's row omits some of its fields. */
export function noteOmittedFields(
  { serde, select, needsRecord }: RowSource,
  value: unknown,
  bytes: Uint8Array,
  headers: Parameters<Serde<unknown>['deserialize']>[3],
): void {
  const row = select(value);
  if (!hasFields(row)) return;
  let record = bytes;
  try {
    const whole = serde.deserializeAll!(bytes, headers);
    if (whole === undefined) return;
    if (needsRecord?.(value, serde) !== true && !omitsFields(row, select(whole.value))) return;
    record = whole.bytes;
  } catch (error) {
    // A field that the application does not read must not fail the record.
    if (error instanceof SerdeNotReadyError) throw error;
  }
  const { buffer, byteOffset, byteLength } = record;
  SOURCE_RECORDS.set(row, Buffer.from(buffer, byteOffset, byteLength).toString('base64'));
}

/**
 * Adds the fields that `serde` finds in the row's record. It modifies the row.
 *
 * @throws SerdeNotReadyError
 */
export function addOmittedFields({ topic, serde, select }: RowSource, row: unknown, record: string): void {
  try {
    addMissing(row, select(serde.deserialize(Buffer.from(record, 'base64'), topic, 'value')));
  } catch (error) {
    // The new schema rejects the record. If the row failed too, no later record could replace it.
    if (error instanceof SerdeNotReadyError) throw error;
  }
}

export function getSourceRecord(value: unknown): string | undefined {
  return typeof value === 'object' && value !== null ? SOURCE_RECORDS.get(value) : undefined;
}

function omitsFields(value: unknown, whole: unknown): boolean {
  if (!hasFields(whole)) return false;
  if (!hasFields(value)) return true;
  for (const name in whole)
    if (!Object.hasOwn(value, name) || omitsFields(value[name], whole[name])) return true;
  return false;
}

function addMissing(value: unknown, whole: unknown): void {
  if (!hasFields(value) || !hasFields(whole)) return;
  for (const [name, field] of Object.entries(whole))
    if (Object.hasOwn(value, name) && value[name] !== undefined) addMissing(value[name], field);
    // An assignment to `__proto__` would change the prototype.
    else
      Object.defineProperty(value, name, {
        value: field,
        enumerable: true,
        writable: true,
        configurable: true,
      });
}

function hasFields(value: unknown): value is Fields {
  return (
    typeof value === 'object' && value !== null && !ArrayBuffer.isView(value) && !(value instanceof Date)
  );
}
