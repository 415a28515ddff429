/**
 * Returns `bytes`, for serdes whose type excludes null.
 *
 * @throws TypeError if it is null
 */
export function presentBytes(bytes: Uint8Array | null): Uint8Array {
  if (bytes === null) {
    throw new TypeError(
      'the record has null here, which the topic does not expect: declare the topic with `tombstones: true`, or the key with nullable()',
    );
  }
  return bytes;
}
