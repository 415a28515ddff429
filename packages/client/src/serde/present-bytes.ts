/**
 * Returns `bytes`, for serdes whose type excludes null.
 *
 * @throws TypeError if it is null
 */
export function requireBytes(bytes: Uint8Array | null): Uint8Array {
  if (bytes === null) {
    throw new TypeError(
      'unexpected null; declare the topic with `tombstones: true`, or wrap the key serde in nullable()',
    );
  }
  return bytes;
}
