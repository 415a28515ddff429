// Recognizes the changes that an idle application keeps making, so that they do not cost a point each.
//
// Sinks and Java consumers commit the same offsets again and again. A CDC source commits the position of a
// database whose captured tables are quiet, in a transaction. A restore that lacks those records loses
// nothing.
//
// Invariant: a record of any other topic, and a commit that moves an offset, are never renewals.
import { hash } from 'node:crypto';
import { batchIsControl, batchLastOffset, batchPositions, openBatch } from '@moldau/protocol/records';
import { GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC } from '../config/internal-topics.ts';
import { readGroupRecord } from '../coordinator/group/group-records.ts';
import type { PartitionPoint } from '../partition/consistent-point.ts';
import type { PartitionLog } from '../storage/partition-log.ts';

/** A transaction or a source position that matters comes with records or markers in other topics. */
const POSITION_TOPICS: ReadonlySet<string> = new Set([TRANSACTION_STATE_TOPIC, 'connect-offsets']);
/** More commits than this in one interval are not inspected. */
const MAX_READ_BYTES = 256 * 1024;
const MAX_KEYS_PER_LOG = 2000;

interface InspectedLog {
  endOffset: number;
  /** The hash of each last committed offset and its metadata, by the hash of the record's key. */
  readonly offsets: Map<string, string>;
}

export class Renewals {
  readonly #logs = new WeakMap<PartitionLog, InspectedLog>();

  /**
   * Returns true if the partitions have only got renewals since the last call.
   * @throws LogError
   */
  async explain(changes: readonly PartitionPoint[]): Promise<boolean> {
    const others = changes.filter(({ partition }) => !POSITION_TOPICS.has(partition.id.topic));
    if (others.some(({ partition }) => partition.id.topic !== GROUP_METADATA_TOPIC)) return false;
    let areRenewals = true;
    for (const change of others) if (!(await this.#inspect(change))) areRenewals = false;
    return areRenewals;
  }

  async #inspect({ partition: { log }, startOffset, endOffset }: PartitionPoint): Promise<boolean> {
    const known = this.#logs.get(log);
    if (known?.endOffset === endOffset) return true;
    // What is known stays valid only if all records since then are read.
    this.#logs.set(log, { endOffset, offsets: new Map() });
    if (known === undefined || known.endOffset < startOffset || known.offsets.size > MAX_KEYS_PER_LOG)
      return false;
    const limits = { maxBytes: MAX_READ_BYTES, atLeastOneBatch: true, upToOffset: endOffset };
    const { buffers, memory = [] } = await log.read(known.endOffset, limits);
    let changes = 0;
    try {
      for (const bytes of buffers)
        for (const position of batchPositions(bytes)) {
          changes += applyBatch(known.offsets, bytes, position);
          known.endOffset = batchLastOffset(bytes, position) + 1;
        }
    } finally {
      for (const buffer of memory) buffer.release();
    }
    if (known.endOffset !== endOffset) return false;
    this.#logs.set(log, known);
    return changes === 0;
  }
}

/** Returns the number of records that are no renewals. */
function applyBatch(offsets: Map<string, string>, bytes: Uint8Array, position: number): number {
  if (batchIsControl(bytes, position)) {
    // The marker can have aborted commits.
    offsets.clear();
    return 1;
  }
  let changes = 0;
  for (const cursor = openBatch(bytes, position); cursor.next();) {
    const { key, value } = cursor;
    if (key === null) continue;
    const name = hash('sha1', key);
    const record = readGroupRecord({ key, value });
    const commit = record.kind === 'offset' ? record.offset : undefined;
    const offset = commit && hash('sha1', `${commit.offset} ${commit.metadata}`);
    if (offset === undefined || offset !== offsets.get(name)) changes += 1;
    if (offset === undefined) offsets.delete(name);
    else offsets.set(name, offset);
  }
  return changes;
}
