// An engine-independent digest of a partition: its offsets, its epochs and the bytes of every batch.
import { createHash } from 'node:crypto';
import { isEmptyBatch } from '../log/empty-batches.ts';
import type { AppendedBatch, PartitionLog } from '../log/partition-log.ts';
import { listEpochs, readBatches } from './read-batches.ts';

export interface PartitionDigest {
  /** SHA-256 of the offsets, the epochs and all batches except filler batches. */
  readonly checksum: string;
  readonly startOffset: number;
  readonly endOffset: number;
  readonly bytes: number;
}

/**
 * @param visit called for every batch that is included in the digest
 * @throws LogError
 */
export async function computeDigest(
  log: PartitionLog,
  visit: (batch: AppendedBatch) => void = () => {},
): Promise<PartitionDigest> {
  const { startOffset, durableEndOffset: endOffset } = log;
  const hash = createHash('sha256');
  hash.update(JSON.stringify([startOffset, endOffset, listEpochs(log)]));
  let bytes = 0;
  for await (const batch of readBatches(log, startOffset)) {
    if (isEmptyBatch(batch.bytes, 0)) continue;
    hash.update(batch.bytes);
    bytes += batch.bytes.length;
    visit(batch);
  }
  return { checksum: hash.digest('hex'), startOffset, endOffset, bytes };
}
