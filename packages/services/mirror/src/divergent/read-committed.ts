// Reads the committed records of a partition. It reads the log twice, because a `read_committed` fetch would
// stop at the first open transaction.
import type { CallOptions } from '@moldau/client/admin';
import type { RecordBytes } from '@moldau/client/record-lines';
import { partitionKey } from '@moldau/primitives';
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
  readEndTransactionMarker,
  readRecords,
} from '@moldau/protocol/records';
import { invalidRequest } from '../finding.ts';
import { readBatches, type Site } from '../site/site.ts';

interface CommittedBatch {
  readonly batch: Uint8Array;
  readonly records: readonly RecordBytes[];
}

/** Starts with the batch that contains `from`. @throws MirrorError or KafkaError */
export async function* readCommitted(
  site: Site,
  { topic, partition, from }: { readonly topic: string; readonly partition: number; readonly from: number },
  call: CallOptions,
): AsyncGenerator<CommittedBatch> {
  const at = (await site.metadata([topic], call)).topics.get(topic)?.partitions[partition];
  if (at === undefined) throw invalidRequest(`${topic}-${partition} does not exist. Create it first.`);
  const range = (await site.ranges([at], call)).get(partitionKey(at))!;
  if (!range.ok) throw invalidRequest(`${topic}-${partition} cannot be read. ${range.message}`);
  const read = () => readBatches(site.reader(at, call), Math.max(from, range.start), range.end);
  const uncommitted = await findUncommitted(read());
  const skippedProducers = new Set<number>();
  for await (const batch of read()) {
    const producerId = batchProducerId(batch, 0);
    if (batchIsControl(batch, 0)) {
      skippedProducers.delete(producerId);
      continue;
    }
    if (uncommitted.has(batchBaseOffset(batch, 0))) skippedProducers.add(producerId);
    if (skippedProducers.has(producerId)) continue;
    const records = Array.from(readRecords(batch), ({ offset, timestamp, key, value, headers }) => ({
      topic,
      partition,
      offset,
      timestamp,
      key,
      value,
      headers: headers.map((each) => [each.key, each.value] as const),
    }));
    yield { batch, records };
  }
}

/** Returns the first offsets of the transactions that are aborted or open. */
async function findUncommitted(batches: AsyncIterable<Uint8Array>): Promise<Set<number>> {
  const uncommitted = new Set<number>();
  const firstOffsets = new Map<number, number>();
  for await (const batch of batches) {
    const producerId = batchProducerId(batch, 0);
    const firstOffset = firstOffsets.get(producerId);
    if (batchIsControl(batch, 0)) {
      firstOffsets.delete(producerId);
      const [marker] = readRecords(batch);
      const isCommit = marker && readEndTransactionMarker(marker.key, marker.value)?.type === 'commit';
      if (isCommit === true && firstOffset !== undefined) uncommitted.delete(firstOffset);
    } else if (batchIsTransactional(batch, 0) && firstOffset === undefined) {
      firstOffsets.set(producerId, batchBaseOffset(batch, 0));
      uncommitted.add(batchBaseOffset(batch, 0));
    }
  }
  return uncommitted;
}
