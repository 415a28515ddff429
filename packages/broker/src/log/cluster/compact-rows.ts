// Compacts one partition of the cluster engine: notes the keys of what is dirty, then writes all rows up to there anew without what is superseded, as the
// embedded engine does with segments.
//
//   rows   | compacted ........ | dirty, fits into the key map | dirty, the next time | not yet: open transactions, young records, no snapshot |
//            written anew -------------------------------^
//
// Must stay true:
//   - only what lies below a saved snapshot is compacted: no new owner has to learn from what is missing;
//   - memory is the key map and one new row (`mergedMaxBytes`); what was not replaced leaves the log as it was;
//   - readers are never given records of an aborted transaction that they are not told of: what memory has of replaced rows is forgotten.
import assert from 'node:assert';
import type { Clock, ObjectStore } from '@moldau/runtime';
import { batchSizeInBytes } from '@moldau/protocol/records/batch-header.ts';

import { DatabaseError } from '../../database/database.ts';
import { BatchCleaner } from '../compaction/batch-cleaner.ts';
import { Scratch, type FilterRules } from '../compaction/batch-filter.ts';
import type { CleanerSettings } from '../compaction/cleaner-settings.ts';
import type { Dirtiness } from '../compaction/compactor.ts';
import { KeyMap } from '../compaction/key-map.ts';
import { Slices } from '../compaction/slices.ts';
import { TransactionFates } from '../compaction/transaction-fates.ts';
import type { LogLogger } from '../log-logger.ts';
import { LogError, type CompactionResult, type LastOfProducer, type LogConfig } from '../partition-log.ts';
import type { AbortedTransactions } from './aborted-transactions.ts';
import { CompactedRow } from './compacted-row.ts';
import { writeObject, type ObjectIds } from './object-ids.ts';
import type { Outage } from './outage.ts';
import type { Owned, Sequencer, Span } from './sequencer.ts';
import type { SharedLogSettings } from './settings.ts';
import type { StoredBatches, StoredPiece } from './stored-batches.ts';
import type { Upkeep } from './upkeep.ts';

export interface CompactionParts {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly upkeep: Upkeep;
  readonly database: Outage;
  readonly objects: ObjectStore;
  readonly ids: ObjectIds;
  readonly stored: StoredBatches;
  readonly settings: Pick<SharedLogSettings, 'mergedMaxBytes' | 'mergedInlineMaxBytes' | 'compactMinBytes'>;
  readonly logger: LogLogger | undefined;
  cleaner(): CleanerSettings;
}

/** A log as its compaction sees it. */
export interface LogToCompact extends Owned {
  readonly name: string;
  readonly config: LogConfig;
  readonly closed: boolean;
  readonly startOffset: number;
  /** The start that is on its way. */
  readonly firstOffset: number;
  readonly openedMs: number;
  /** Nothing from here on is compacted: it may belong to an open transaction, or is in no snapshot. */
  readonly compactableEnd: number;
  readonly aborted: AbortedTransactions;
  lastOfProducer(producerId: number): LastOfProducer | undefined;
  /** The rows from `from` to before `to` were replaced; these markers of aborted transactions are left there. */
  compacted(from: number, to: number, markers: readonly number[], bytes: number): void;
}

const MAX_SPANS = 100_000;
/** The keys of a single row may take so many times the memory that is set. */
const MAX_GROWTH = 8;
/** A merge may put other rows in place of those that are being compacted. Both go by the clock, so it might do so in every round. */
const ATTEMPTS = 3;

interface Cleanable extends Dirtiness {
  readonly spans: readonly Span[];
  readonly firstDirty: number;
  readonly endOffset: number;
}

/** What may be compacted, and whether it is worth it. @throws DatabaseError (rejects) */
export async function cleanableOf(
  { sequencer, settings }: Pick<CompactionParts, 'sequencer' | 'settings'>,
  log: LogToCompact,
  nowMs: number,
): Promise<Cleanable> {
  const { config, startOffset, compactableEnd } = log;
  const spans = await sequencer.spans(log.number, startOffset, MAX_SPANS);
  const clean = spans.findLastIndex(({ level }) => level === 2) + 1;
  const isYoung = ({ maxTimestamp }: Span): boolean =>
    config.minCompactionLagMs > 0 &&
    (maxTimestamp >= 0 ? maxTimestamp : log.openedMs) > nowMs - config.minCompactionLagMs;
  let end = clean;
  while (end < spans.length && spans[end]!.nextOffset <= compactableEnd && !isYoung(spans[end]!)) end += 1;
  const bytesOf = (some: readonly Span[]): number => some.reduce((sum, { length }) => sum + length, 0);
  const dirtyBytes = bytesOf(spans.slice(clean, end));
  const firstDirty = spans[clean - 1]?.nextOffset ?? startOffset;
  const ratio = dirtyBytes === 0 ? 0 : dirtyBytes / (dirtyBytes + bytesOf(spans.slice(0, clean)));
  const oldest =
    spans.slice(clean, end).find(({ maxTimestamp }) => maxTimestamp >= 0)?.maxTimestamp ?? Infinity;
  const isTooOld = oldest < nowMs - Math.max(0, config.maxCompactionLagMs);
  const isMuch = dirtyBytes >= Math.min(settings.compactMinBytes, config.segmentBytes);
  return {
    isDue: dirtyBytes > 0 && (isTooOld || (isMuch && ratio > config.minCleanableDirtyRatio)),
    ratio,
    spans: spans.slice(0, end),
    firstDirty,
    endOffset: spans[end - 1]?.nextOffset ?? startOffset,
  };
}

/** The log went away, or its settings changed: what was begun is left. */
class Abandoned extends Error {}

/** @throws LogError, DatabaseError, ObjectStoreError (rejects): the log is as it was, or compacted in part */
export async function compactRows(
  parts: CompactionParts,
  log: LogToCompact,
  nowMs: number,
  attempts = ATTEMPTS,
): Promise<CompactionResult> {
  const { startOffset } = log;
  const cleanable = await cleanableOf(parts, log, nowMs);
  const compaction = new RowCompaction(parts, log, nowMs);
  let foundRows = true;
  try {
    foundRows = await compaction.run(cleanable);
  } catch (error) {
    // Rows that are deleted meanwhile are missed. What is really damaged is so the next time, too.
    const isOvertaken = error instanceof LogError && log.firstOffset > startOffset;
    if (!(error instanceof Abandoned) && !log.closed && !isOvertaken) throw error;
  }
  if (!foundRows && attempts > 1) return compactRows(parts, log, nowMs, attempts - 1);
  return compaction.result(cleanable.firstDirty);
}

class RowCompaction {
  readonly #parts: CompactionParts;
  readonly #log: LogToCompact;
  readonly #nowMs: number;
  readonly #cleaner: BatchCleaner;
  readonly #scratch = new Scratch();
  #bytesBefore = 0;
  #bytesAfter = 0;
  #passes = 0;
  #cleanedTo: number | undefined;

  constructor(parts: CompactionParts, log: LogToCompact, nowMs: number) {
    this.#parts = parts;
    this.#log = log;
    this.#nowMs = nowMs;
    this.#cleaner = new BatchCleaner({
      slices: new Slices(parts.clock, () => parts.cleaner().ioBytesPerSecond),
      goOn: () => this.#goOn(),
      unreadable: ({ message }) =>
        parts.logger?.warn(
          { partition: log.name, reason: message },
          'Compaction leaves a batch as it is: its records cannot be read',
        ),
    });
  }

  result(firstDirty: number): CompactionResult {
    return {
      compacted: this.#cleanedTo !== undefined,
      cleanedTo: this.#cleanedTo ?? firstDirty,
      bytesBefore: this.#bytesBefore,
      bytesAfter: this.#bytesAfter,
      passes: this.#passes,
    };
  }

  /** False when the rows were not there any more. */
  async run({ spans, firstDirty, endOffset }: Cleanable): Promise<boolean> {
    if (firstDirty >= endOffset) return true;
    const { keys, upTo } = await this.#map(spans, firstDirty, endOffset);
    const rules = {
      keys,
      mappedTo: upTo,
      endOffset: upTo,
      nowMs: this.#nowMs,
      // A delete horizon is a timestamp, so it counts from the real wall clock even while deletion lags.
      deleteRetentionMs:
        Math.max(0, this.#log.config.deleteRetentionMs) + (this.#parts.clock.expiryLagMs?.() ?? 0),
      lastOfProducer: (producerId: number) => this.#log.lastOfProducer(producerId),
      scratch: this.#scratch,
    };
    if (!(await this.#rewrite(spans, upTo, rules))) return false;
    this.#cleanedTo = upTo;
    return true;
  }

  /**
   * The keys of as many rows as the map has room for. Whole rows: what is dirty of a row is not remembered, and a tombstone must not go before what it
   * deletes. @throws LogError NO_SPACE
   */
  async #map(
    spans: readonly Span[],
    from: number,
    endOffset: number,
  ): Promise<{ readonly keys: KeyMap; readonly upTo: number }> {
    const { dedupeBufferBytes, dedupeLoadFactor } = this.#parts.cleaner();
    let upTo = endOffset;
    let maxBytes = dedupeBufferBytes;
    for (;;) {
      this.#passes += 1;
      const keys = new KeyMap(maxBytes, dedupeLoadFactor, upTo - from);
      const mappedTo = await this.#fill(keys, from, upTo);
      if (mappedTo >= upTo) return { keys, upTo };
      const fitting = spans.findLast(({ nextOffset }) => nextOffset > from && nextOffset <= mappedTo);
      if (fitting === undefined) maxBytes *= 2;
      if (maxBytes > dedupeBufferBytes * MAX_GROWTH) {
        throw new LogError(
          'NO_SPACE',
          `${this.#log.name} has more keys from offset ${from} on than log.cleaner.dedupe.buffer.size has room for`,
        );
      }
      upTo = (fitting ?? spans.find(({ nextOffset }) => nextOffset > from)!).nextOffset;
    }
  }

  /** Notes the keys from `from` on. Resolves to where the map knows all: `endOffset`, unless it is full before. */
  async #fill(keys: KeyMap, from: number, endOffset: number): Promise<number> {
    const fates = new TransactionFates(await this.#log.aborted.find(from, endOffset));
    let fullAt: number | undefined;
    await this.#read(from, endOffset, async (bytes, at, size) => {
      fullAt = await this.#cleaner.note(bytes, at, size, from, keys, fates);
      return fullAt === undefined;
    });
    return fullAt ?? endOffset;
  }

  /** Writes all rows below `upTo` anew. False when they were not there any more. */
  async #rewrite(spans: readonly Span[], upTo: number, rules: FilterRules): Promise<boolean> {
    const { mergedMaxBytes } = this.#parts.settings;
    const [first] = spans;
    assert(first !== undefined, 'there is something to compact');
    const fates = new TransactionFates(await this.#log.aborted.find(first.baseOffset, upTo));
    let row = new CompactedRow(first.baseOffset);
    for (const span of spans) {
      if (span.baseOffset >= upTo) break;
      if (row.replaces > 0 && row.length + span.length > mergedMaxBytes) {
        if (!(await this.#replace(row))) return false;
        row = new CompactedRow(span.baseOffset);
      }
      await this.#read(span.baseOffset, span.nextOffset, async (bytes, at, size) => {
        const { left, aborted } = await this.#cleaner.filter(bytes, at, size, rules, fates);
        if (aborted !== undefined) row.abortMarkers.push(aborted.lastOffset);
        if (left === 'keep') row.add(bytes.subarray(at, at + size));
        else row.changed = true;
        if (typeof left !== 'string') row.add(left);
        return true;
      });
      row.covers(span);
    }
    return this.#replace(row);
  }

  async #replace(row: CompactedRow): Promise<boolean> {
    this.#bytesBefore += row.lengthBefore;
    this.#bytesAfter += row.length;
    if (!row.isNews) return true;
    const { objects, ids, settings } = this.#parts;
    const id = row.length > settings.mergedInlineMaxBytes ? await ids.take() : undefined;
    if (id !== undefined)
      await writeObject(objects, ids, id, [{ partition: this.#log.number, buffers: row.buffers }]);
    this.#goOn();
    if (!(await this.#replaceInTables(row, id?.id))) return false;
    this.#log.compacted(row.baseOffset, row.nextOffset, row.abortMarkers, row.length - row.lengthBefore);
    return true;
  }

  /** Goes on until it is known: afterwards readers have to be told of other transactions. */
  async #replaceInTables(row: CompactedRow, object: string | undefined): Promise<boolean> {
    const { upkeep, sequencer, database } = this.#parts;
    const replacement = row.replacement(this.#log, object);
    for (let attempt = 1; !this.#log.closed; attempt++) {
      try {
        if ((await upkeep.replace(replacement)) === 'done') return true;
        // Or it was done by an attempt that had no answer.
        const [found] = await sequencer.spans(this.#log.number, row.baseOffset, 1);
        return attempt > 1 && found?.level === 2 && found.nextOffset === row.nextOffset;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        await database.pause(attempt, error);
      }
    }
    throw new Abandoned();
  }

  /** Visits the batches from `from` to before `to`, until the visitor returns false. */
  async #read(
    from: number,
    to: number,
    visit: (bytes: Uint8Array, at: number, size: number) => Promise<boolean>,
  ): Promise<void> {
    let before: StoredPiece | undefined;
    for (let offset = from; offset < to;) {
      const piece = await this.#parts.stored.read(this.#log.number, offset, before);
      this.#goOn();
      if (piece === undefined) return;
      for (const [i, at] of piece.starts.entries()) {
        if (piece.baseOffsets[i]! >= to) return;
        if (!(await visit(piece.bytes, at, batchSizeInBytes(piece.bytes, at)))) return;
      }
      offset = piece.toOffset;
      before = piece;
    }
  }

  #goOn(): void {
    if (this.#log.closed || !this.#log.config.compacts || !this.#parts.cleaner().enabled)
      throw new Abandoned();
  }
}
