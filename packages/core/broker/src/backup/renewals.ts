// Recognizes the changes that an idle application keeps making, so that they do not cost a point each.
//
// Sinks and Java consumers commit the same offsets again and again. A CDC source commits the position of a
// database whose captured tables are quiet, in a transaction. A restore that lacks those records loses
// nothing.
//
// Invariant: a record of any other topic, and a commit that moves an offset, are never renewals.
import { hash } from 'node:crypto';
import { CompressionError } from '@moldau/protocol/compression';
import {
  batchIsControl,
  batchLastOffset,
  batchPositions,
  openBatch,
  RecordError,
} from '@moldau/protocol/records';
import { GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC } from '../config/internal-topics.ts';
import { readGroupRecord } from '../coordinator/group/group-records.ts';
import type { PartitionPoint } from '../partition/consistent-point.ts';
import type { PartitionLog } from '../storage/partition-log.ts';

const SOURCE_OFFSETS_TOPIC = 'connect-offsets';
const INSPECTED_TOPICS: ReadonlySet<string> = new Set([GROUP_METADATA_TOPIC, SOURCE_OFFSETS_TOPIC]);
/** A replication slot retains the WAL after the backup's position, so each new segment is worth a point. */
const WAL_SEGMENT_BYTES = 16 * 1024 * 1024;
/** More commits than this in one interval are not inspected. */
const MAX_READ_BYTES = 256 * 1024;
const MAX_KEYS_PER_LOG = 2000;

interface InspectedLog {
  endOffset: number;
  /** The last result of `identifyOffset`, by the hash of the record's key. */
  readonly offsets: Map<string, string>;
}

export class Renewals {
  readonly #logs = new WeakMap<PartitionLog, InspectedLog>();

  /**
   * Returns true if the partitions have only got renewals since the last call.
   * @throws LogError
   */
  async explain(changes: readonly PartitionPoint[]): Promise<boolean> {
    // A transaction that matters comes with records or markers in other topics.
    const others = changes.filter(({ partition }) => partition.id.topic !== TRANSACTION_STATE_TOPIC);
    if (others.some(({ partition }) => !INSPECTED_TOPICS.has(partition.id.topic))) return false;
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
          changes += applyBatch(log.id.topic, known.offsets, bytes, position);
          known.endOffset = batchLastOffset(bytes, position) + 1;
        }
    } catch (error) {
      // Any client can write to the topic of the source offsets. Its records must not stop the backup.
      if (error instanceof RecordError || error instanceof CompressionError) return false;
      throw error;
    } finally {
      for (const buffer of memory) buffer.release();
    }
    if (known.endOffset !== endOffset) return false;
    this.#logs.set(log, known);
    return changes === 0;
  }
}

/** Returns the number of records that are no renewals. */
function applyBatch(
  topic: string,
  offsets: Map<string, string>,
  bytes: Uint8Array,
  position: number,
): number {
  if (batchIsControl(bytes, position)) {
    if (topic === SOURCE_OFFSETS_TOPIC) return 0;
    // The marker can have aborted commits.
    offsets.clear();
    return 1;
  }
  let changes = 0;
  for (const cursor = openBatch(bytes, position); cursor.next();) {
    const { key, value } = cursor;
    const name = hash('sha1', key ?? '');
    const offset = key === null || value === null ? undefined : identifyOffset(topic, key, value);
    if (offset === undefined || offset !== offsets.get(name)) changes += 1;
    if (offset === undefined) offsets.delete(name);
    else offsets.set(name, offset);
  }
  return changes;
}

/** Returns a short text that a renewal does not change, or undefined if the record is no offset. */
function identifyOffset(topic: string, key: Uint8Array, value: Uint8Array): string | undefined {
  if (topic === SOURCE_OFFSETS_TOPIC) {
    const lsn = /"lsn":(\d+)/.exec(new TextDecoder().decode(value))?.[1];
    return lsn === undefined ? hash('sha1', value) : String(Math.floor(Number(lsn) / WAL_SEGMENT_BYTES));
  }
  const record = readGroupRecord({ key, value });
  const commit = record.kind === 'offset' ? record.offset : undefined;
  return commit && hash('sha1', `${commit.offset} ${commit.metadata}`);
}
