// The `records` field of a response. The encoder accepts one or several buffers. The decoder always returns
// one buffer.

export type RecordBuffers = Uint8Array | readonly Uint8Array[];

/** Returns the batches as one buffer, which is empty for null. Copies only if there are several buffers. */
export function concatRecords(records: RecordBuffers | null): Uint8Array {
  if (records === null) return new Uint8Array(0);
  if (records instanceof Uint8Array) return records;
  const [only] = records;
  if (only !== undefined && records.length === 1) return only;
  const result = new Uint8Array(records.reduce((length, buffer) => length + buffer.length, 0));
  let at = 0;
  for (const buffer of records) {
    result.set(buffer, at);
    at += buffer.length;
  }
  return result;
}
