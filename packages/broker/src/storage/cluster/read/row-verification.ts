// Verifies the batches of a row of the PostgreSQL table `batches`.
//
// Invariant: a batch passes only if its checksum matches its object ID and partition (bound-checksum.ts), and
// if its offsets are consistent with the row and the previous batch.
import { batchBaseOffset, batchLastOffset, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';
import type { ObjectStore } from '@moldau/runtime';
import { hasValidCrc, plausibleBatchSize } from '../../batches.ts';
import { LogError, type StorageLogger } from '../../partition-log.ts';
import { maskSeed, toggleMask } from '../bound-checksum.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../config.ts';
import { objectKey } from '../object-ids.ts';
import type { RowLocation, Span } from '../sequencer/sequencer.ts';

/**
 * Returns the verified bytes of a whole row. If verification fails, fetches the bytes from the object again,
 * up to `readAttempts` attempts in total.
 *
 * @param fetched the row's bytes, if the caller has them already. Required for an inline row.
 * @throws LogError `CORRUPT`, or ObjectStoreError
 */
export async function fetchVerifiedRow(
  { objects, logger }: { readonly objects: ObjectStore; readonly logger?: StorageLogger | undefined },
  logId: number,
  row: Span & RowLocation,
  fetched?: Uint8Array,
): Promise<{ readonly bytes: Uint8Array; readonly starts: readonly number[] }> {
  const fetch = (): Promise<Uint8Array> =>
    objects.get(objectKey(row.object!), { start: row.position, length: row.length });
  let bytes = fetched ?? (await fetch());
  for (let attempt = 1; ; attempt++) {
    try {
      return { bytes, starts: verifyRow(logId, row, bytes) };
    } catch (error) {
      if (
        !(error instanceof CorruptRowError) ||
        row.object === undefined ||
        attempt >= DEFAULT_CLUSTER_LOG_CONFIG.readAttempts
      )
        throw error;
      logBadRead(logger, logId, attempt, error);
    }
    bytes = await fetch();
  }
}

/**
 * Verifies the bytes of a whole row and returns the position of each batch. Stored checksums incorporate the
 * object ID (bound-checksum.ts). This function converts them back to Kafka's CRCs in place, so call it only
 * once for the same bytes.
 * @throws LogError CORRUPT
 */
export function verifyRow(logId: number, row: Span & RowLocation, bytes: Uint8Array): readonly number[] {
  if (bytes.length < row.length) throw corruptRowError(row, bytes.length, 'the data is truncated');
  const starts: number[] = [];
  const seed = maskSeed(row.object, logId);
  let next = row.baseOffset;
  for (let at = 0; at < row.length;) {
    const size = verifyBatch(bytes, at, row.length, next, row, at, seed);
    // `bytes` holds the whole row, so an incomplete batch means corruption.
    if (size === undefined) throw corruptRowError(row, at, 'invalid batch header');
    starts.push(at);
    next = batchLastOffset(bytes, at) + 1;
    at += size;
  }
  return starts;
}

/**
 * Verifies one batch and returns its size, or undefined if the batch extends past `end`.
 * @throws LogError `CORRUPT`
 */
export function verifyBatch(
  bytes: Uint8Array,
  at: number,
  end: number,
  expectedOffset: number,
  row: Span & RowLocation,
  position: number,
  seed: number | undefined,
): number | undefined {
  const reachesRowEnd = position + end - at >= row.length;
  const size = plausibleBatchSize(bytes.subarray(0, end), at, expectedOffset);
  if (size === undefined) {
    if (!reachesRowEnd && end - at < RECORD_BATCH_OVERHEAD) return undefined;
    throw corruptRowError(row, position, 'invalid batch header');
  }
  const baseOffset = batchBaseOffset(bytes, at);
  // Level 2 marks a compacted row, which may have gaps between its batches.
  const isExpectedOffset = row.level === 2 ? baseOffset >= expectedOffset : baseOffset === expectedOffset;
  if (!isExpectedOffset || batchLastOffset(bytes, at) >= row.nextOffset)
    throw corruptRowError(row, position, 'unexpected batch offsets');
  if (at + size > end) {
    if (position + size <= row.length) return undefined;
    throw corruptRowError(row, position, 'the batch extends past the end of the row');
  }
  if (seed !== undefined) toggleMask(bytes, at, seed);
  if (!hasValidCrc(bytes, at)) throw corruptRowError(row, position, 'batch checksum mismatch');
  return size;
}

/** A read failed verification. Either the stored data is corrupt, or it was corrupted in transit. */
export class CorruptRowError extends LogError {}

export function logBadRead(
  logger: StorageLogger | undefined,
  partition: number,
  attempt: number,
  err: Error,
): void {
  logger?.warn(
    { event: 'storage.bad_read', partition, attempt, err },
    'read failed verification, will retry',
  );
}

export function corruptRowError(row: Span & RowLocation, position: number, reason: string): LogError {
  const location = row.object === undefined ? 'the inline row' : `object ${objectKey(row.object)}`;
  const at = row.position + position;
  return new CorruptRowError(
    'CORRUPT',
    `Offsets ${row.baseOffset} to ${row.nextOffset - 1} are corrupt at byte ${at} of ${location}: ${reason}.`,
  );
}
