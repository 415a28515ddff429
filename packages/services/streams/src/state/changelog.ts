// Writes the changes of a store to its changelog, and restores the store from it.

import {
  formatEntry,
  formatHeader,
  type Header,
  HEADER_KEY,
  parseEntry,
  parseHeader,
} from '@moldau/store-format/changelog';
import type { SealedChanges, Store } from './store.ts';
import type { ValueFormat } from './value-format.ts';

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
    const value = entry === undefined ? null : formatEntry(entry);
    yield { partition, key: slots[index]!.key, value };
  }
  yield { partition, key: HEADER_KEY, value: formatHeader({ ...header, inputs }) };
}

/** A record that another program wrote never throws. The store then fails its check against the header. */
export function applyChangelogRecord(store: Store, key: string, value: string | null): void {
  if (key === HEADER_KEY) {
    const header = parseHeader(value);
    return header === undefined ? store.invalidateHeader() : store.restoreHeader(header);
  }
  store.restore(key, value === null ? undefined : parseEntry(value));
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
