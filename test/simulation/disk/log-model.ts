// A model of a partition log, used to check that the log store keeps its durability guarantees.
//
// For each partition, the model holds every batch ever appended at each offset (the candidates), the
// acknowledged batches, and the start offset.
//
//   acknowledged: must be stored byte for byte       after that: nothing, or a batch once appended there
//   [a][b][c][d]                                     [e?][f?]
import assert from 'node:assert/strict';

import { LogError, type AppendedBatch, type PartitionId, type PartitionLog } from '@moldau/broker/storage';
import type { LogObserver } from '@moldau/broker/test-support/internals';
import {
  BATCH_LEADER_EPOCH_AT,
  BATCH_MAGIC_AT,
  batchBaseOffset,
  batchCrc,
  batchLastOffset,
  batchSizeInBytes,
  crc32c,
} from '@moldau/protocol/records';

/**
 * The observer's derived state: a rolling checksum that shows whether exactly the right batches were
 * replayed.
 */
interface Digest {
  readonly offset: number;
  readonly sum: number;
}

const EMPTY_DIGEST: Digest = { offset: 0, sum: 0 };

export class ModelPartition implements LogObserver {
  readonly id: PartitionId;
  log: PartitionLog | undefined;
  acknowledgedEnd = 0;
  acknowledgedStart = 0;
  /** The highest start offset that the log may have moved to. */
  possibleStart = 0;
  /** True while a retention limit is set, which also applies to new batches. */
  hasRetention = false;
  appended = 0;
  /** A deletion was started and may have completed. */
  mayBeRemoved = false;
  /** False once this observer's simulated process has crashed. */
  alive = true;
  /** True once the shutdown or the deletion has begun. A read may then return nothing. */
  isClosing = false;
  readonly #candidates = new Map<number, AppendedBatch[]>();
  #acknowledgedBatches: AppendedBatch[] = [];
  #pending: AppendedBatch[] = [];
  /**
   * The digest at the log end. Undefined if it is unknown because earlier records were deleted and no
   * snapshot remains.
   */
  #digest: Digest | undefined = EMPTY_DIGEST;

  constructor(id: PartitionId) {
    this.id = id;
  }

  append(batches: readonly AppendedBatch[]): void {
    const log = this.log!;
    // Append first. A snapshot taken during the append must exclude these batches, as a partition's producer
    // state does.
    log.append(batches);
    if (this.hasRetention) this.possibleStart = Math.max(this.possibleStart, log.endOffset);
    for (const batch of batches) {
      const candidates = this.#candidates.get(batch.baseOffset) ?? [];
      candidates.push(batch);
      this.#candidates.set(batch.baseOffset, candidates);
      this.#pending.push(batch);
      this.appended += 1;
      this.#updateDigest(batch.baseOffset, batch.lastOffset, batchCrc(batch.bytes, 0));
    }
  }

  /** The acknowledged batches that no deletion may have removed. */
  get retainedBatches(): AppendedBatch[] {
    return this.#acknowledgedBatches.filter(({ baseOffset }) => baseOffset >= this.possibleStart);
  }

  /** False if recovery has found neither a snapshot nor the first batch. */
  get hasState(): boolean {
    return this.#digest !== undefined;
  }

  stableEndOffset(): number {
    return Infinity;
  }

  lastRecordForProducer(): undefined {}

  durable(endOffset: number): void {
    if (!this.alive) return;
    assert(endOffset >= this.acknowledgedEnd, 'the durable end offset decreased');
    while (this.#pending.length > 0 && this.#pending[0]!.baseOffset < endOffset)
      this.#acknowledgedBatches.push(this.#pending.shift()!);
    this.acknowledgedEnd = endOffset;
  }

  discarded(endOffset: number, error: LogError): void {
    if (!this.alive) return;
    assert(error instanceof LogError);
    assert.equal(
      endOffset,
      this.acknowledgedEnd,
      'the log was truncated to an offset other than the durable end offset',
    );
    this.#pending = [];
    this.#digest = this.#acknowledgedDigest();
  }

  startMoved(startOffset: number): void {
    if (!this.alive) return;
    assert(startOffset >= this.acknowledgedStart, 'the start offset decreased');
    this.acknowledgedStart = startOffset;
    this.possibleStart = Math.max(this.possibleStart, startOffset);
  }

  takeSnapshot(offset: number): Uint8Array | undefined {
    if (this.#digest === undefined || this.#digest.offset === 0) return undefined;
    assert.equal(this.#digest.offset, offset, 'a snapshot must be taken at the log end offset');
    const body = Buffer.from(JSON.stringify(this.#digest));
    const crc = Buffer.alloc(4);
    crc.writeUInt32BE(crc32c(body));
    return Buffer.concat([crc, body]);
  }

  restore(snapshot: Uint8Array | undefined, offset: number): boolean {
    if (snapshot === undefined) {
      this.#digest = offset === 0 ? EMPTY_DIGEST : undefined;
      return true;
    }
    const bytes = Buffer.from(snapshot);
    if (bytes.length < 4 || bytes.readUInt32BE(0) !== crc32c(bytes, 4)) return false;
    this.#digest = JSON.parse(bytes.toString('utf8', 4)) as Digest;
    assert.equal(this.#digest.offset, offset, 'the snapshot is for a different offset');
    return true;
  }

  replay(bytes: Uint8Array, at: number): void {
    if (this.#digest !== undefined)
      assert.equal(batchBaseOffset(bytes, at), this.#digest.offset, 'replayed out of order');
    this.#updateDigest(batchBaseOffset(bytes, at), batchLastOffset(bytes, at), batchCrc(bytes, at));
  }

  /**
   * After a restart, reads the whole log and checks it against the model. Unacknowledged batches that
   * survived are treated as acknowledged from then on.
   * @param skipsReads checks only the offsets and the state, unless such batches have survived
   */
  async verify(skipsReads: boolean): Promise<void> {
    const log = this.log!;
    const label = `${this.id.topic}-${this.id.partition}`;
    assert(
      log.endOffset >= this.acknowledgedEnd,
      `${label} ends at ${log.endOffset}: acknowledged up to ${this.acknowledgedEnd}`,
    );
    assert.equal(log.durableEndOffset, log.endOffset);
    if (log.offlineError !== undefined) throw log.offlineError;
    assert(
      log.startOffset >= this.acknowledgedStart &&
        log.startOffset <= Math.max(this.possibleStart, this.acknowledgedStart),
      `${label} starts at ${log.startOffset}, expected between ${this.acknowledgedStart} and ` +
        `${this.possibleStart}`,
    );
    const isKnown = skipsReads && log.endOffset === this.acknowledgedEnd;
    const recovered = isKnown
      ? this.#acknowledgedBatches.filter((batch) => batch.lastOffset >= log.startOffset)
      : [];
    let offset = isKnown ? log.endOffset : log.startOffset;
    while (offset < log.endOffset) {
      const slice = await log.read(offset, {
        maxBytes: 10_000,
        atLeastOneBatch: true,
        upToOffset: log.endOffset,
      });
      assert(slice.byteLength > 0, `${label} has nothing at ${offset}, before its end ${log.endOffset}`);
      for (const bytes of splitBatches(slice.buffers)) {
        recovered.push(this.#check(bytes, offset, label));
        offset = batchLastOffset(bytes, 0) + 1;
      }
    }
    assert.equal(offset, log.endOffset, `${label}: the last batch does not end at the log's end`);
    const deleted = this.#acknowledgedBatches.filter((batch) => batch.lastOffset < log.startOffset);
    this.#acknowledgedBatches = [...deleted, ...recovered];
    this.#pending = [];
    this.acknowledgedEnd = log.endOffset;
    this.acknowledgedStart = log.startOffset;
    if (this.#digest !== undefined) {
      assert.deepEqual(
        this.#digest,
        this.#acknowledgedDigest(),
        `${label}: the state from the snapshot and replay differs from the state of all batches`,
      );
    }
  }

  /** Checks a read at the given offset while the store is running. */
  async spotCheck(offset: number): Promise<void> {
    const log = this.log!;
    const durable = log.durableEndOffset;
    const slice = await log.read(offset, { maxBytes: 5_000, atLeastOneBatch: true, upToOffset: durable });
    if (!this.alive) return;
    for (const bytes of splitBatches(slice.buffers)) {
      this.#check(bytes, batchBaseOffset(bytes, 0), 'a read');
      assert(
        batchLastOffset(bytes, 0) < this.acknowledgedEnd,
        'a batch was served before it was acknowledged',
      );
    }
    if (slice.byteLength === 0 && !this.isClosing)
      assert(offset >= durable || offset < log.startOffset, `nothing to read at ${offset}`);
  }

  #check(bytes: Uint8Array, offset: number, label: string): AppendedBatch {
    const base = batchBaseOffset(bytes, 0);
    assert(
      base <= offset && batchLastOffset(bytes, 0) >= offset,
      `${label}: the batch at ${base} does not contain offset ${offset}`,
    );
    const acknowledged =
      base < this.acknowledgedEnd
        ? this.#acknowledgedBatches.find((batch) => batch.baseOffset === base)
        : undefined;
    const candidates = acknowledged === undefined ? (this.#candidates.get(base) ?? []) : [acknowledged];
    const found = candidates.find((batch) => sameBatch(batch.bytes, bytes));
    assert(
      found !== undefined,
      `${label}: the batch at ${base} matches no batch that was ` +
        (acknowledged === undefined ? 'appended' : 'acknowledged'),
    );
    return found;
  }

  #updateDigest(baseOffset: number, lastOffset: number, crc: number): void {
    if (this.#digest !== undefined) this.#digest = digestWith(this.#digest, baseOffset, lastOffset, crc);
  }

  #acknowledgedDigest(): Digest | undefined {
    if (this.#digest === undefined) return undefined;
    let digest = EMPTY_DIGEST;
    for (const batch of this.#acknowledgedBatches)
      digest = digestWith(digest, batch.baseOffset, batch.lastOffset, batchCrc(batch.bytes, 0));
    return digest;
  }
}

function digestWith(digest: Digest, baseOffset: number, lastOffset: number, crc: number): Digest {
  return { offset: lastOffset + 1, sum: (Math.imul(digest.sum, 31) + Math.imul(crc, baseOffset + 1)) >>> 0 };
}

function splitBatches(buffers: readonly Uint8Array[]): Uint8Array[] {
  const batches: Uint8Array[] = [];
  for (const buffer of buffers) {
    for (let at = 0; at < buffer.length;) {
      const size = batchSizeInBytes(buffer, at);
      batches.push(buffer.subarray(at, at + size));
      at += size;
    }
  }
  return batches;
}

/** Compares batches, ignoring the leader epoch. As in Kafka, no checksum in a segment covers that field. */
function sameBatch(a: Uint8Array, b: Uint8Array): boolean {
  return (
    a.length === b.length &&
    Buffer.compare(a.subarray(0, BATCH_LEADER_EPOCH_AT), b.subarray(0, BATCH_LEADER_EPOCH_AT)) === 0 &&
    Buffer.compare(a.subarray(BATCH_MAGIC_AT), b.subarray(BATCH_MAGIC_AT)) === 0
  );
}
