// The records of a store's changelog topic. They are text, so any consumer can show them.
//
//   key          value
//   STORE KEY    TIMESTAMP SPACE ENCODED-VALUE      an entry
//   STORE KEY    null                               a deletion
//   !            JSON                               the header, which ends each transaction
//
// The topic is compacted and has no retention time. Expired windows are deleted with tombstones, so no state
// is lost while an application is idle.

import type { Entry } from './state-database.ts';
import type { Header, SealedChanges, Store } from './store.ts';
import type { ValueFormat } from './value-format.ts';

/** No store key has this text. */
export const HEADER_KEY = '!';

interface ChangelogRecord {
  readonly partition: number;
  readonly key: string;
  readonly value: string | null;
}

export function* toChangelogRecords(
  changes: SealedChanges,
  partition: number,
  inputs?: Header['inputs'],
): Generator<ChangelogRecord> {
  const { slots, entries, header } = changes;
  for (let index = 0; index < slots.length; index++) {
    const entry = entries[index];
    const value = entry === undefined ? null : `${entry.timestamp} ${entry.value}`;
    yield { partition, key: slots[index]!.key, value };
  }
  yield { partition, key: HEADER_KEY, value: JSON.stringify({ ...header, inputs }) };
}

/** A record that another program wrote never throws. The store then fails its check against the header. */
export function applyChangelogRecord(store: Store, key: string, value: string | null): void {
  if (key === HEADER_KEY) {
    const header = parseHeader(value);
    return header === undefined ? store.invalidateHeader() : store.restoreHeader(header);
  }
  store.restore(key, value === null ? undefined : parseEntry(value));
}

export function parseEntry(value: string): Entry {
  const space = value.indexOf(' ');
  const text = value.slice(space + 1);
  const isNumber = text[0] === '-' || (text[0]! >= '0' && text[0]! <= '9');
  return { value: isNumber ? Number(text) : text, timestamp: Number(value.slice(0, space)) || 0 };
}

/**
 * A global table has no changelog. Its own topic restores it.
 *
 * @throws MoldauError if the record is not plain data
 */
export function applyGlobalRecord(
  store: Store,
  values: ValueFormat,
  { key, value, timestamp }: { readonly key: unknown; readonly value: unknown; readonly timestamp: number },
): void {
  if (key !== null)
    store.restore(store.keyOf(key), value === null ? undefined : { value: values.encode(value), timestamp });
}

export function parseHeader(text: string | null): Header | undefined {
  try {
    const { version, entries, checksum, observed, time, sequence, head, inputs, arrayOrder } = JSON.parse(
      text!,
    ) as Header;
    const header = { version, entries, checksum, observed, time, sequence, head };
    return Object.values(header).every(Number.isSafeInteger)
      ? { ...header, arrayOrder: arrayOrder === 'elements' ? arrayOrder : 'text', ...(inputs && { inputs }) }
      : undefined;
  } catch {
    return undefined;
  }
}
