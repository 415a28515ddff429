// The marks that say which version of an application, or which schema, has written a stored value.
//
//   VALUE                 version 1, in the encoding of encoding.ts
//   ^VERSION VALUE        a later version
//   #SCHEMA VALUE         the value of an input, and a hash of the schema that has decoded it
//   #SCHEMA:RECORD VALUE  with its records, if the value omits some of their fields (see omitted-fields.ts)

import { decodeValue, type Encoded } from './encoding.ts';

export const FIRST_VERSION = 1;
const VERSION_MARK = '^';
const SCHEMA_MARK = '#';

export function markVersion(encoded: Encoded, version: number): Encoded {
  return version > FIRST_VERSION ? `${VERSION_MARK}${version} ${encoded}` : encoded;
}

export function markSchema(encoded: Encoded, hash: string | undefined, record: string | undefined): Encoded {
  if (record !== undefined) return `${SCHEMA_MARK}${hash ?? ''}:${record} ${encoded}`;
  return hash === undefined ? encoded : `${SCHEMA_MARK}${hash} ${encoded}`;
}

/** Returns whether a value has the mark of a schema whose hash starts with `hash`. */
export function hasSchemaMark(encoded: Encoded, hash = ''): boolean {
  return typeof encoded === 'string' && encoded[0] === SCHEMA_MARK && encoded.startsWith(hash, 1);
}

/** Returns a value of any format without a conversion. */
export function decodeAsStored(encoded: Encoded): unknown {
  const hasMark = typeof encoded === 'string' && (encoded[0] === VERSION_MARK || encoded[0] === SCHEMA_MARK);
  return decodeValue(hasMark ? encoded.slice(encoded.indexOf(' ') + 1) : encoded);
}

/** Returns the version with which a value was written. */
export function readVersion(encoded: Encoded): number {
  const hasMark = typeof encoded === 'string' && encoded[0] === VERSION_MARK;
  return hasMark ? Number(encoded.slice(1, encoded.indexOf(' '))) : FIRST_VERSION;
}

/** Returns the records in the mark of a schema. */
export function readRecord(encoded: Encoded): string | undefined {
  if (typeof encoded === 'number' || encoded[0] !== SCHEMA_MARK) return undefined;
  const mark = encoded.slice(0, encoded.indexOf(' '));
  const colon = mark.indexOf(':');
  return colon < 0 ? undefined : mark.slice(colon + 1);
}
