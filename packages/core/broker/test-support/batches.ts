// Builds and reads record batches in tests.
import assert from 'node:assert/strict';
import {
  batchBaseOffset,
  batchComputedCrc,
  batchCrc,
  type BatchOptions,
  batchPositions,
  buildBatch,
  openBatch,
} from '@moldau/protocol/records';

/** 2026-01-01T00:00:00Z, the start of simulated time. */
export const TEST_TIMESTAMP = 1_767_225_600_000;

/** Builds a batch with these values. Keys are null unless `options.keys` is given. */
export function testBatch(
  values: readonly string[],
  options: BatchOptions & { readonly timestamps?: readonly number[]; readonly keys?: readonly string[] } = {},
): Uint8Array {
  return buildBatch({
    ...options,
    records: values.map((value, i) => ({
      timestamp: options.timestamps?.[i] ?? TEST_TIMESTAMP,
      key: options.keys?.[i] === undefined ? null : Buffer.from(options.keys[i]),
      value: Buffer.from(value),
    })),
  });
}

/** Builds a batch from an idempotent producer. */
export function idempotentBatch(
  values: readonly string[],
  producerId: number,
  baseSequence: number,
  producerEpoch = 0,
): Uint8Array {
  return testBatch(values, { producerId, producerEpoch, baseSequence });
}

export interface ReadRecord {
  readonly offset: number;
  readonly value: string;
  readonly timestamp: number;
}

/** Concatenates the `records` field of a fetch response. */
export function concatRecords(records: Uint8Array | readonly Uint8Array[] | null): Uint8Array {
  if (records === null) return new Uint8Array(0);
  return records instanceof Uint8Array ? records : Buffer.concat(records);
}

/** Decodes all records of the complete batches in `records`. */
export function recordsIn(records: Uint8Array | readonly Uint8Array[] | null): ReadRecord[] {
  const bytes = concatRecords(records);
  const read: ReadRecord[] = [];
  for (const at of batchPositions(bytes)) {
    assert.equal(batchCrc(bytes, at), batchComputedCrc(bytes, at), 'batch CRC');
    const cursor = openBatch(bytes, at);
    while (cursor.next())
      read.push({
        offset: cursor.offset,
        value: Buffer.from(cursor.value ?? []).toString(),
        timestamp: cursor.timestamp,
      });
  }
  return read;
}

/** The base offset of each batch in `records`. */
export function batchOffsetsIn(records: Uint8Array | readonly Uint8Array[] | null): number[] {
  const bytes = concatRecords(records);
  return [...batchPositions(bytes)].map((at) => batchBaseOffset(bytes, at));
}
