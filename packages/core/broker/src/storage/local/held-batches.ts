// HeldBatches keeps the batches that the WAL replay has found, for as long as they may be carried over (see
// carry-over.ts). It needs no log, which would take several times the time and memory.
//
// Invariants: the batches of a partition continue its checkpoint entry without a gap.
import type { AppendedBatch, PartitionId } from '../partition-log.ts';

export class HeldBatches {
  readonly partitions = new Map<string, HeldPartition>();
  bytes = 0;
  /** The partitions whose batches can be views of a frame. Each keeps its whole frame in memory. */
  readonly #withViews = new Set<HeldPartition>();

  /**
   * Adds the batches after the partition's end offset. Returns false, and changes nothing, if they leave a
   * gap.
   * @param checkpointedEnd the end offset in the partition's checkpoint entry
   */
  add(key: string, id: PartitionId, checkpointedEnd: number, replayed: CarriedBatch[]): boolean {
    const held = this.partitions.get(key) ?? { id, batches: [], endOffset: checkpointedEnd, bytes: 0 };
    const isNew = ({ lastOffset }: CarriedBatch): boolean => lastOffset >= held.endOffset;
    // The result of `filter` has 16 spare slots.
    const batches = replayed.every(isNew) ? replayed : replayed.filter(isNew);
    let { endOffset } = held;
    let bytes = 0;
    for (const batch of batches) {
      if (batch.baseOffset !== endOffset) return false;
      endOffset = batch.lastOffset + 1;
      bytes += batch.bytes.length;
    }
    if (held.batches.length === 0) held.batches = batches;
    else for (const batch of batches) held.batches.push(batch);
    held.endOffset = endOffset;
    held.bytes += bytes;
    this.bytes += bytes;
    this.partitions.set(key, held);
    this.#withViews.add(held);
    return true;
  }

  /** Removes and returns the partition's batches. */
  take(key: string): readonly CarriedBatch[] {
    const held = this.partitions.get(key);
    if (held === undefined) return [];
    this.partitions.delete(key);
    this.#withViews.delete(held);
    this.bytes -= held.bytes;
    return held.batches;
  }

  /** Returns the number of segments that a flush of all partitions would write to. */
  countSegments(): number {
    let count = this.partitions.size;
    for (const { batches } of this.partitions.values())
      for (let i = 1; i < batches.length; i++) count += Number(batches[i]!.beginsSegment);
    return count;
  }

  /** Returns the largest partitions, without which at most `maxBytes` would remain. */
  findExcess(maxBytes: number): PartitionId[] {
    const largest: PartitionId[] = [];
    let { bytes } = this;
    for (const held of [...this.partitions.values()].sort((a, b) => b.bytes - a.bytes)) {
      if (bytes <= maxBytes) break;
      bytes -= held.bytes;
      largest.push(held.id);
    }
    return largest;
  }

  /** Copies the batches that are views of frames, so that the frames can be freed. */
  releaseFrames(): void {
    for (const held of this.#withViews) {
      const copy = Buffer.concat(held.batches.map(({ bytes }) => bytes));
      let end = 0;
      held.batches = held.batches.map((batch) => ({
        ...batch,
        bytes: copy.subarray(end, (end += batch.bytes.length)),
      }));
    }
    this.#withViews.clear();
  }
}

export interface CarriedBatch extends AppendedBatch {
  readonly beginsSegment: boolean;
}

/** The replayed batches of a partition that continue its checkpoint entry. */
export interface HeldPartition {
  readonly id: PartitionId;
  batches: CarriedBatch[];
  endOffset: number;
  bytes: number;
}
