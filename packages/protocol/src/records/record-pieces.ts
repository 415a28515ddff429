// The `records` field of a response. It may be several buffers when encoding, and is always one buffer after
// decoding.

export type RecordPieces = Uint8Array | readonly Uint8Array[];

/** Returns the batches as one buffer, which is empty for null. Copies only if there are several buffers. */
export function inOnePiece(records: RecordPieces | null): Uint8Array {
  if (records === null) return new Uint8Array(0);
  if (records instanceof Uint8Array) return records;
  const [only] = records;
  if (only !== undefined && records.length === 1) return only;
  const whole = new Uint8Array(records.reduce((length, piece) => length + piece.length, 0));
  let at = 0;
  for (const piece of records) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}
