// The header of a delete or a tombstone that removes a key which a migration has replaced. The row's new key
// can belong to another partition, so a sink can receive this record before or after the row.

import type { SinkRecord } from '../sink/writer-api.ts';

export const FORMER_KEY_HEADER = '__moldau.formerkey';
/** A JSON array: the former key and, if a row matches it, that row's former and current key columns. */
export const KEY_VALUES_HEADER = '__moldau.keyvalues';
/** The value of the former key's last record, so that a reader can decode the key as it did then. */
export const FORMER_VALUE_HEADER = '__moldau.formervalue';
/** On every event from then on: when the source began to replace the keys, in ms since the Unix epoch. */
export const KEY_VERSION_HEADER = '__moldau.keyversion';

/**
 * - `reencoded`: a row has the same key in other bytes, for example with another schema id.
 * - `replaced`: a row has the same values, but its key has other columns, names or types.
 * - `unmatched`: no row has these values.
 */
const KINDS = ['reencoded', 'replaced', 'unmatched'] as const;

export type FormerKeyKind = (typeof KINDS)[number];

/** Returns undefined for any other record. */
export function readFormerKeyKind({ headers }: SinkRecord): FormerKeyKind | undefined {
  if (!headers.has(FORMER_KEY_HEADER)) return undefined;
  return KINDS.find((kind) => kind === headers.text(FORMER_KEY_HEADER));
}
