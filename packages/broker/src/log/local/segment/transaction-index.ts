// A segment's index of aborted transactions, in Kafka's `.txnindex` format. It has one entry per abort
// marker. A segment without abort markers has no file.
//
//   int16  version = 0
//   int64  producer ID
//   int64  first offset of the transaction
//   int64  last offset (the marker)
//   int64  last stable offset immediately after the marker
//
// Invariants: last offsets increase.
import type { AbortedTransaction } from '../../aborted-transaction.ts';

export const ABORTED_ENTRY_BYTES = 34;
const VERSION = 0;

export function encodeAborted(entries: readonly AbortedTransaction[]): Uint8Array {
  const bytes = Buffer.alloc(entries.length * ABORTED_ENTRY_BYTES);
  let at = 0;
  for (const entry of entries) {
    at = bytes.writeInt16BE(VERSION, at);
    at = bytes.writeBigInt64BE(BigInt(entry.producerId), at);
    at = bytes.writeBigInt64BE(BigInt(entry.firstOffset), at);
    at = bytes.writeBigInt64BE(BigInt(entry.lastOffset), at);
    at = bytes.writeBigInt64BE(BigInt(entry.lastStableOffset), at);
  }
  return bytes;
}

/** Decodes the entry at `at`. Returns undefined if it is invalid or its marker is before `fromOffset`. */
export function decodeAborted(
  bytes: Uint8Array,
  at: number,
  fromOffset: number,
): AbortedTransaction | undefined {
  if (at + ABORTED_ENTRY_BYTES > bytes.length) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, ABORTED_ENTRY_BYTES);
  if (view.getInt16(0) !== VERSION) return undefined;
  const entry = {
    producerId: Number(view.getBigInt64(2)),
    firstOffset: Number(view.getBigInt64(10)),
    lastOffset: Number(view.getBigInt64(18)),
    lastStableOffset: Number(view.getBigInt64(26)),
  };
  const { producerId, firstOffset, lastOffset, lastStableOffset } = entry;
  const plausible =
    producerId >= 0 &&
    firstOffset >= 0 &&
    firstOffset < lastOffset &&
    lastOffset >= fromOffset &&
    Number.isSafeInteger(lastOffset) &&
    lastStableOffset >= 0 &&
    lastStableOffset <= lastOffset + 1;
  return plausible ? entry : undefined;
}
