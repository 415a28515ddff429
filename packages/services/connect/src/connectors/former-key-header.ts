// The header of a delete or a tombstone that removes a key which a migration has replaced. The row's new key
// can belong to another partition, so a sink can receive this record before or after the row.

import { FORMER_KEY_HEADER } from '@moldau/client/service';
import type { SinkRecord } from '../api/writer-api.ts';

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
