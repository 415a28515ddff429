// Running totals of a segment, updated per batch. Each segment has two SegmentProgress objects:
//
// - `planned` counts the appended batches and determines when the segment rolls.
// - `written` counts the batches that are in the file and determines where index entries go.
//
// They are equal once all appended batches have been written.
import type { AppendedBatch } from '../../partition-log.ts';

export interface SegmentProgressState {
  readonly size: number;
  /** The max timestamp of the first batch, or -1. Used for `segment.ms`. */
  readonly firstTimestamp: number;
  readonly maxTimestamp: number;
  /** The last offset of the batch with the largest timestamp. */
  readonly maxTimestampOffset: number;
  readonly bytesSinceIndex: number;
  readonly indexEntries: number;
}

const EMPTY_PROGRESS: SegmentProgressState = {
  size: 0,
  firstTimestamp: -1,
  maxTimestamp: -1,
  maxTimestampOffset: -1,
  bytesSinceIndex: 0,
  indexEntries: 0,
};

export class SegmentProgress implements SegmentProgressState {
  size: number;
  firstTimestamp: number;
  maxTimestamp: number;
  maxTimestampOffset: number;
  bytesSinceIndex: number;
  indexEntries: number;

  constructor(state: SegmentProgressState = EMPTY_PROGRESS) {
    this.size = state.size;
    this.firstTimestamp = state.firstTimestamp;
    this.maxTimestamp = state.maxTimestamp;
    this.maxTimestampOffset = state.maxTimestampOffset;
    this.bytesSinceIndex = state.bytesSinceIndex;
    this.indexEntries = state.indexEntries;
  }

  /** Adds one batch. Returns true if it needs an index entry, by the same rule as Kafka. */
  advance(
    batch: Omit<AppendedBatch, 'bytes' | 'leaderEpoch'>,
    sizeInBytes: number,
    indexIntervalBytes: number,
  ): boolean {
    if (this.size === 0) {
      this.firstTimestamp = batch.maxTimestamp;
    }
    if (batch.maxTimestamp > this.maxTimestamp) {
      this.maxTimestamp = batch.maxTimestamp;
      this.maxTimestampOffset = batch.lastOffset;
    }
    const due = this.bytesSinceIndex > indexIntervalBytes;
    if (due) {
      this.indexEntries += 1;
      this.bytesSinceIndex = 0;
    }
    this.bytesSinceIndex += sizeInBytes;
    this.size += sizeInBytes;
    return due;
  }

  state(): SegmentProgressState {
    const { size, firstTimestamp, maxTimestamp, maxTimestampOffset, bytesSinceIndex, indexEntries } = this;
    return { size, firstTimestamp, maxTimestamp, maxTimestampOffset, bytesSinceIndex, indexEntries };
  }
}
