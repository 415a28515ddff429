// Counts the groups with committed offsets in `__consumer_offsets`, for the summary of `adopt`.
import type { Disk } from '@moldau/runtime';
import { DecodeError, Reader } from '@moldau/protocol';
import { CompressionError } from '@moldau/protocol/compression';
import { offsetCommitKey } from '@moldau/protocol/messages/records/offset-commit';
import { batchIsControl, openBatch, RecordError } from '@moldau/protocol/records';
import { parseOffsetName, scanBatches } from '@moldau/broker/storage';

/** Key types 0 and 1 are offset commits. Higher types are group metadata. */
const MAX_OFFSET_KEY_TYPE = 1;

export class CommittedGroups {
  /** Maps each group ID to the partitions for which the group has a committed offset. */
  readonly #commits = new Map<string, Set<string>>();

  get count(): number {
    return this.#commits.size;
  }

  /**
   * Reads the segments of one partition in offset order. If a record cannot be decoded, the rest of its batch
   * is skipped.
   */
  async read(disk: Disk, directory: string): Promise<void> {
    if (!(await disk.exists(directory))) return;
    const segmentNames = (await disk.list(directory))
      .filter(({ name }) => parseOffsetName(name)?.suffix === 'log')
      .map(({ name }) => name)
      .sort();
    for (const name of segmentNames) {
      const file = await disk.open(`${directory}/${name}`, { mode: 'read' });
      try {
        await scanBatches(file, (bytes, at) => this.addBatch(bytes, at));
      } finally {
        await file.close();
      }
    }
  }

  /**
   * Applies the offset commits and tombstones in a batch. Call it with a partition's batches in offset order.
   */
  addBatch(bytes: Uint8Array, at: number): void {
    if (batchIsControl(bytes, at)) return;
    try {
      for (const cursor = openBatch(bytes, at); cursor.next();) this.#applyRecord(cursor.key, cursor.value);
    } catch (error) {
      const isDecodeError =
        error instanceof RecordError || error instanceof CompressionError || error instanceof DecodeError;
      if (!isDecodeError) throw error;
    }
  }

  #applyRecord(key: Uint8Array | null, value: Uint8Array | null): void {
    if (key === null) return;
    const reader = new Reader(key);
    if (reader.int16('kind') > MAX_OFFSET_KEY_TYPE) return;
    const { group, topic, partition } = offsetCommitKey.decode(reader, 0);
    const commits = this.#commits.get(group) ?? new Set();
    if (value === null) commits.delete(`${topic}-${partition}`);
    else commits.add(`${topic}-${partition}`);
    if (commits.size > 0) this.#commits.set(group, commits);
    else this.#commits.delete(group);
  }
}
