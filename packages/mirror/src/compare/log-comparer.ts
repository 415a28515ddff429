// Checks that a log of this cluster is a prefix of the source's, although each was compacted on its own.
// Leader epochs cannot show that, because a source that was restored from a backup uses them again.
//
//   own      [ a ][ b ][ c ]|
//   source   [ a ]          |[ y ][ z ]
//                 ^         ^
//             commonEnd    end
//
// 1. Find the latest batch before `end` that both logs have, and compare it.
// 2. The later records, such as b and c, are in only one log. Compaction explains that only if the logs still
//    agree on each key, here because y and z have the keys of b and c.
// 3. If keys remain, compare their whole history, because one log may just have removed their tombstones.
//    Do that for all keys if one log lacks a transaction marker, or can have removed a tombstone that the
//    other never had.
//
// Invariants:
// - The first step needs a number of requests that is logarithmic in the distance to that batch.
// - Only one comparison at a time has more than `SMALL_SIZE` versions of keys in memory, or a batch that
//   decompresses to more than `SMALL_BATCH_BYTES`.
import { hash } from 'node:crypto';
import { CooperativeScheduler, Mutex } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { CompressionError } from '@moldau/protocol/compression';
import { MirrorError } from '@moldau/protocol/mirror';
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
  openBatchAsync,
  readEndTransactionMarker,
  type RecordCursor,
} from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';
import type { ReadLog } from '../site/site.ts';
import { batchIdentity, compareBatches } from './batch-identity.ts';
import { KeyComparison, type Side } from './key-comparison.ts';

/** After this many batches that only the source has, the keys of the whole logs are compared. */
const MAX_CANDIDATES = 10;
const SCAN_BYTES = 1024 * 1024;
const SMALL_SIZE = 5000;
const SMALL_BATCH_BYTES = 4 * 1024 * 1024;
/** A version of a key needs about 300 bytes. */
const MAX_SIZE = 500_000;
/** While it reads ahead, a comparison checks its keys again after this many bytes for each of them. */
const BYTES_PER_CHECK = 100;
const SIDES = ['own', 'source'] as const;

export interface LogPair {
  readonly own: ReadLog;
  readonly source: ReadLog;
  /** The later of the two log start offsets. */
  readonly start: number;
  /** An offset that both logs have reached. */
  readonly end: number;
  /** The own log still has every tombstone that was written after this time, in ms since the Unix epoch. */
  readonly tombstonesSinceMs: number;
  /** True if the source can have written and removed a tombstone since the logs were last the same. */
  readonly mayLackTombstones?: boolean;
}

export interface Comparison {
  /** The end of the latest batch that is the same in both logs, or undefined if none was found. */
  readonly commonEnd: number | undefined;
  /** True if the last offsets have no record that both logs have. */
  readonly isEndRemoved: boolean;
  /** True if the logs agree on all keys from their start, so that the own log lacks no tombstone. */
  readonly hasAllTombstones?: boolean;
  /**
   * - `batch`: the logs have different batches at `offset`.
   * - `own`, `source`: only that log has the record at `offset`, and nothing replaces it.
   * - `limit`: the logs have too many keys from `offset` on to compare them.
   */
  readonly difference?: { readonly kind: 'batch' | Side | 'limit'; readonly offset: number } | undefined;
}

/** Waits until the comparison may use much memory. Returns undefined if it already may. */
type Reserve = () => Promise<unknown> | undefined;

export class LogComparer {
  readonly #scheduler: CooperativeScheduler;
  readonly #large = new Mutex();
  readonly #maxSize: number;

  constructor(clock: Clock, maxSize = MAX_SIZE) {
    this.#maxSize = maxSize;
    this.#scheduler = new CooperativeScheduler(clock);
  }

  /** @throws KafkaError or MirrorError if a log cannot be read */
  async compare(logs: LogPair): Promise<Comparison> {
    let unlock: (() => void) | undefined;
    const reserve: Reserve = () =>
      unlock === undefined ? this.#large.acquire().then((release) => (unlock = release)) : undefined;
    try {
      return await this.#compare(logs, reserve);
    } finally {
      unlock?.();
    }
  }

  async #compare(logs: LogPair, reserve: Reserve): Promise<Comparison> {
    const { own, source, start } = logs;
    for (let end = logs.end, round = 0; round < MAX_CANDIDATES; round++) {
      const theirs = await findLastBatch(source, start, end);
      if (theirs === undefined) break;
      end = batchBaseOffset(theirs, 0);
      const [ours] = (await own(Math.max(start, end), 1)).batches;
      const outcome = ours === undefined ? 'unknown' : await this.#compareBatches(ours, theirs, reserve);
      if (outcome === 'same') return await this.#compareKeys(logs, theirs, reserve);
      if (outcome === 'different')
        return { commonEnd: undefined, isEndRemoved: false, difference: { kind: 'batch', offset: end } };
    }
    return await this.#compareKeys(logs, undefined, reserve);
  }

  async #compareBatches(
    ours: Uint8Array,
    theirs: Uint8Array,
    reserve: Reserve,
  ): Promise<'same' | 'different' | 'unknown'> {
    const identity = batchIdentity(ours);
    if (identity === undefined || identity.baseOffset >= batchNextOffset(theirs, 0)) return 'unknown';
    let outcome = compareBatches(identity, batchIdentity(theirs)!);
    if (outcome !== 'unknown') return outcome;
    const digests = new Map<number, string>();
    const digest = ({ timestamp, key, value }: RecordCursor): string =>
      [timestamp, key && toDigest(key), value && toDigest(value)].join();
    await this.#forEachRecord(ours, reserve, (record) => {
      if (digests.size < SMALL_SIZE) digests.set(record.offset, digest(record));
    });
    await this.#forEachRecord(theirs, reserve, (record) => {
      if (outcome === 'unknown' && digests.has(record.offset))
        outcome = digests.get(record.offset) === digest(record) ? 'same' : 'different';
    });
    return outcome;
  }

  /** @param common the latest batch that both logs have */
  async #compareKeys(logs: LogPair, common: Uint8Array | undefined, reserve: Reserve): Promise<Comparison> {
    const { start, end } = logs;
    const commonEnd = common && batchNextOffset(common, 0);
    const result = { commonEnd, isEndRemoved: (commonEnd ?? start) < end };
    const from = result.isEndRemoved && logs.mayLackTombstones === true ? start : (commonEnd ?? start);
    let keys = await this.#findUnsettled(logs, from, undefined, reserve);
    if (keys !== undefined && from > start) {
      const hasOldGap =
        keys.ownRecordCount < end - from && batchMaxTimestamp(common!, 0) < logs.tombstonesSinceMs;
      if (keys.hasSingleMarker || hasOldGap)
        keys = await this.#findUnsettled(logs, start, undefined, reserve);
      else if (!keys.isEmpty) keys = await this.#findUnsettled(logs, start, keys, reserve);
    }
    if (keys === undefined) return { ...result, difference: { kind: 'limit', offset: from } };
    for (const kind of SIDES) {
      const offset = keys.findOffset(kind);
      if (offset !== undefined) return { ...result, difference: { kind, offset } };
    }
    return { ...result, hasAllTombstones: from === logs.start };
  }

  /**
   * Resolves to the keys on which the logs disagree from `from` on, or to undefined if there are too many
   * keys. The source's records from `logs.end` on extend both logs.
   */
  async #findUnsettled(
    logs: LogPair,
    from: number,
    only: KeyComparison | undefined,
    reserve: Reserve,
  ): Promise<KeyComparison | undefined> {
    const { start, end } = logs;
    const keys = new KeyComparison(from === start);
    const addAll = async (batches: readonly Uint8Array[], to: Side | 'both'): Promise<void> => {
      const [low, high, sides, filter] =
        to === 'both' ? [end, Infinity, SIDES, keys] : [from, end, [to], only];
      for (const batch of batches)
        await this.#forEachRecord(batch, reserve, (record) => {
          if (record.offset >= low && record.offset < high && keys.size <= this.#maxSize) {
            if (to === 'own') keys.ownRecordCount += 1;
            addRecord(keys, sides, batch, record, filter);
          }
          return keys.size > SMALL_SIZE ? reserve() : undefined;
        });
    };
    const settle = () => this.#scheduler.forEach(this, keys.keys(), (key) => keys.settle(key));
    for (const side of SIDES)
      for await (const batches of scan(logs[side], from, end)) {
        await addAll(batches, side);
        if (keys.size > this.#maxSize) return undefined;
      }
    await settle();
    let uncheckedBytes = 0;
    for await (const batches of scan(logs.source, end, keys.isEmpty ? end : Infinity)) {
      await addAll(batches, 'both');
      if (keys.size > this.#maxSize) return undefined;
      for (const { length } of batches) uncheckedBytes += length;
      if (uncheckedBytes < keys.size * BYTES_PER_CHECK) continue;
      uncheckedBytes = 0;
      await settle();
      if (keys.isEmpty) break;
    }
    if (uncheckedBytes > 0) await settle();
    return keys;
  }

  /** Waits for each promise that `visit` returns. */
  async #forEachRecord(
    batch: Uint8Array,
    reserve: Reserve,
    visit: (record: RecordCursor) => Promise<unknown> | void,
  ): Promise<void> {
    try {
      for (const cursor = await openRecords(batch, reserve); cursor.next();) {
        const pause = visit(cursor) ?? this.#scheduler.yieldIfNeeded(this);
        if (pause !== undefined) await pause;
      }
    } catch (cause) {
      const message = `The records at offset ${batchBaseOffset(batch, 0)} cannot be compared: ${String(cause)}`;
      throw new MirrorError(ErrorCode.CORRUPT_MESSAGE, message, { cause });
    }
  }
}

async function openRecords(batch: Uint8Array, reserve: Reserve): Promise<RecordCursor> {
  try {
    return await openBatchAsync(batch, 0, { maxDecompressedSize: SMALL_BATCH_BYTES });
  } catch (error) {
    if (!(error instanceof CompressionError && error.code === 'TOO_LARGE')) throw error;
    await reserve();
    return await openBatchAsync(batch);
  }
}

const toDigest = (bytes: Uint8Array): string => hash('sha256', bytes, 'binary');

function addRecord(
  keys: KeyComparison,
  sides: readonly Side[],
  batch: Uint8Array,
  record: RecordCursor,
  only: KeyComparison | undefined,
): void {
  const producerId = batchIsTransactional(batch, 0) ? batchProducerId(batch, 0) : undefined;
  if (batchIsControl(batch, 0)) {
    const marker = readEndTransactionMarker(record.key, record.value);
    if (marker !== undefined) keys.addMarker(sides, producerId ?? -1, marker.type);
    return;
  }
  // Compaction removes every record without a key.
  if (!record.hasKey) return;
  const [key, { offset, timestamp }] = [toDigest(record.key!), record];
  if (only?.has(key) === false) return;
  for (const side of sides)
    keys.addRecord(side, { key, offset, timestamp, isTombstone: !record.hasValue, producerId });
}

/** Yields the batches of each response, up to `to` or the end of the log. */
async function* scan(
  read: ReadLog,
  from: number,
  to: number,
  maxBytes = SCAN_BYTES,
): AsyncGenerator<readonly Uint8Array[]> {
  for (let offset = from, end = to; offset < end;) {
    const { batches, endOffset } = await read(offset, maxBytes);
    if (batches.length === 0) return;
    yield batches.filter((batch) => batchBaseOffset(batch, 0) < to);
    offset = Math.max(batchNextOffset(batches.at(-1)!, 0), offset + 1);
    end = Math.min(to, endOffset);
  }
}

/** Finds the last batch with records. It searches backwards in growing steps, and then by bisection. */
async function findLastBatch(read: ReadLog, start: number, end: number): Promise<Uint8Array | undefined> {
  let last: Uint8Array | undefined;
  // Any later batch than `last` has an offset in `low..high`.
  for (let [low, high, step] = [start, end, 1]; low < high; step *= 2) {
    const offset = Math.max(high - step, Math.floor((low + high) / 2));
    let found: Uint8Array | undefined;
    for await (const batches of scan(read, offset, high, 1))
      if ((found = batches.find((batch) => batchRecordCount(batch, 0) > 0)) !== undefined) break;
    if (found === undefined) high = offset;
    else [last, low] = [found, Math.max(batchNextOffset(found, 0), offset + 1)];
  }
  return last;
}
