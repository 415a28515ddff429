// Strict UTF-8. TextDecoder and TextEncoder would silently replace invalid input with U+FFFD.

import { DataError, describeValue } from './data-error.ts';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Keeps a leading byte order mark. @throws DataError if the bytes are not valid UTF-8 */
export function decodeUtf8(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch (error) {
    throw new DataError('The bytes are not valid UTF-8.', { cause: error });
  }
}

/**
 * Encodes text as UTF-8.
 *
 * @throws DataError if the text has an unpaired surrogate
 */
export function encodeUtf8(text: string): Uint8Array {
  if (text.isWellFormed()) return Buffer.from(text);
  throw new DataError(`UTF-8 cannot encode the unpaired surrogate in ${describeValue(text)}.`);
}
