// Encodes byte strings in PostgreSQL's binary `bytea[]` format, which avoids escaping. All numbers are
// big-endian int32.
//
//   dimensions 1 | has nulls 0 | element type 17 | count | lower bound 1 | length, bytes | length, bytes ...

const HEADER_BYTES = 20;
const BYTEA = 17;

export function encodeByteArrays(list: readonly Uint8Array[]): Buffer {
  const size = list.reduce((sum, bytes) => sum + 4 + bytes.length, HEADER_BYTES);
  const encoded = Buffer.allocUnsafe(size);
  let at = 0;
  for (const value of [1, 0, BYTEA, list.length, 1]) at = encoded.writeInt32BE(value, at);
  for (const bytes of list) {
    at = encoded.writeInt32BE(bytes.length, at);
    encoded.set(bytes, at);
    at += bytes.length;
  }
  return encoded;
}
