// Keeps a record whose decoded value omits some of its fields, because the application's schema lacks them.
// A later schema reads those fields from the record, and so does not give them their defaults.
//
//   source --notes the record--> value --ValueFormat.encode()--> store or repartition topic, with the record
//
// A change event can have a placeholder instead of a large column. Its row then also keeps the earlier record
// that has the value. After the third event below, the row keeps the third record and the first:
//
//   { name: 'a', photo: LARGE }   { name: 'b', photo: PLACEHOLDER }   { name: 'c', photo: PLACEHOLDER }
//
// Invariant: a field that a stored value has is never replaced, and gets no part of a placeholder.

import { isPlaceholder } from '@moldau/change-events';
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

interface KeptRecord {
  readonly base64: string;
  /** The fields for which the record has only a placeholder. */
  readonly unavailable: readonly string[];
}

/**
 * The records of each value that omits fields, until the value is stored. The text is `RECORD[:UNAVAILABLE]`
 * for each record, from the newest, separated by commas. Both parts are Base64.
 */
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

/** Notes the fields for which the row's record has only a placeholder. */
export function noteUnavailableFields(row: object, base64: string, unavailable: readonly string[]): void {
  SOURCE_RECORDS.set(row, formatRecords([{ base64, unavailable }]));
}

/**
 * Gives `row` its `own` records, and those `earlier` ones that have the values of their placeholders. Returns
 * the fields whose values it has found.
 */
export function inheritRecords(row: object, own: string | undefined, earlier: string | undefined): string[] {
  if (own === undefined) return [];
  const [newest, ...older] = parseRecords(earlier === undefined ? own : `${own},${earlier}`);
  const kept = [newest!];
  const missing = new Set(newest!.unavailable);
  for (const record of older) {
    const found = missing.difference(new Set(record.unavailable));
    if (found.size > 0) kept.push(record);
    for (const name of found) missing.delete(name);
  }
  SOURCE_RECORDS.set(row, formatRecords(kept));
  return newest!.unavailable.filter((name) => !missing.has(name));
}

/**
 * Adds the fields that `serde` finds in the row's records. It modifies the row.
 *
 * @throws SerdeNotReadyError
 */
export function addOmittedFields(source: RowSource, row: unknown, records: string): void {
  const [newest, ...older] = parseRecords(records);
  const whole = decodeRow(source, newest!, row);
  const missing = listUnavailable(newest!, whole);
  if (missing.size === 0 || !hasFields(row)) return addMissing(row, whole);
  const fields = new Map(Object.entries(whole));
  for (const record of older) {
    const earlier = decodeRow(source, record, row);
    for (const name of missing.difference(listUnavailable(record, earlier))) {
      missing.delete(name);
      if (Object.hasOwn(earlier, name)) fields.set(name, earlier[name]);
    }
  }
  for (const name of missing) if (Object.hasOwn(row, name)) fields.delete(name);
  addMissing(row, Object.fromEntries(fields));
}

export function getSourceRecord(value: unknown): string | undefined {
  return typeof value === 'object' && value !== null ? SOURCE_RECORDS.get(value) : undefined;
}

function decodeRow(
  { topic, serde, select, wrap }: RowSource,
  { base64 }: KeptRecord,
  stored: unknown,
): Fields {
  const bytes = Buffer.from(base64, 'base64');
  const decode = (): unknown => select(serde.deserialize(bytes, topic, 'value'));
  // The new schema can reject the record. If the row failed too, no later record could replace it. A default
  // would falsify the row, so such a field gets its value as it was written.
  const decodeRejected = (): unknown =>
    replaceValues(
      select(serde.applyDefaults?.(wrap(structuredClone(stored)))),
      select(serde.deserializeAll?.(bytes)?.value),
    );
  for (const attempt of [decode, decodeRejected])
    try {
      const row = attempt();
      return hasFields(row) ? row : {};
    } catch (error) {
      if (error instanceof SerdeNotReadyError) throw error;
    }
  return {};
}

/** Returns the fields of `value`, with the values that `written` has for them. */
function replaceValues(value: unknown, written: unknown): unknown {
  if (written === undefined) return value;
  if (!hasFields(value) || !hasFields(written) || Object.keys(value).length === 0) return written;
  if (Array.isArray(written)) return written.map((item, index) => replaceValues(value[index], item));
  return Object.fromEntries(
    Object.keys(value).map((name) => [name, replaceValues(value[name], written[name])]),
  );
}

/** If the row lacks a listed field, the serde can have renamed it. */
function listUnavailable({ unavailable }: KeptRecord, row: Fields): Set<string> {
  if (unavailable.every((name) => Object.hasOwn(row, name))) return new Set(unavailable);
  return new Set([...unavailable, ...Object.keys(row).filter((name) => isPlaceholder(row[name]))]);
}

function formatRecords(records: readonly KeptRecord[]): string {
  const format = ({ base64, unavailable }: KeptRecord): string =>
    unavailable.length === 0
      ? base64
      : `${base64}:${Buffer.from(JSON.stringify(unavailable)).toString('base64')}`;
  return records.map(format).join(',');
}

function parseRecords(text: string): KeptRecord[] {
  return text.split(',').map((record) => {
    const [base64 = '', names] = record.split(':');
    const json = names === undefined ? '[]' : Buffer.from(names, 'base64').toString();
    return { base64, unavailable: JSON.parse(json) as string[] };
  });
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
