// Reads a topic that holds state, in two steps, so that no value stays in memory:
//
//   readHistory() --> KeyIndex --> selectLatest() --> readSelected(), for each scan
//
// Compaction can replace a record by one after the ends of the query, and does not say when it has done so.
// The history of a compacted partition therefore extends to the end that the partition has while it is read.
//
// Invariant: a selected record is either read, or has a notice.

import { crc32 } from 'node:zlib';
import { FORMER_KEY_HEADER } from '@moldau/change-events';
import { binarySearch } from '@moldau/primitives';
import { isText } from '@moldau/schemas/client/record-decoder';
import { DataError } from '@moldau/schemas/data/data-error';
import { NoticeLog, type Position, type Problem } from '../../columns/notice-log.ts';
import { readRecords, type TopicRecord } from '../read-records.ts';
import { readableText, type TopicDecoder } from '../topic-decoder.ts';
import type { ScanBounds, TableContext } from '../table.ts';
import { compareVersions, type KeyIndex, type KeyVersion } from './key-index.ts';

/** Ascending offsets, by partition. */
export type Selection = ReadonlyMap<number, readonly number[]>;

const REMOVED: Problem = {
  kind: 'missing-records',
  summary: 'disappeared during the query',
  remedy: 'Run the query again. A min.compaction.lag.ms that exceeds its duration prevents this.',
};
const UNORDERED: Problem = {
  kind: 'misfit',
  summary: 'may not be the latest for the key',
  remedy: 'Write the key again.',
};

export class StateTopic {
  readonly name: string;
  readonly notices: NoticeLog;
  readonly #context: Pick<TableContext, 'source' | 'addProgress'>;

  constructor(name: string, context: Pick<TableContext, 'source' | 'addProgress'>) {
    this.name = name;
    this.notices = new NoticeLog(name);
    this.#context = context;
  }

  async *readHistory(bounds: Pick<ScanBounds, 'partitions'> = {}): AsyncGenerator<TopicRecord[]> {
    yield* readRecords({
      context: this.#context,
      topic: this.name,
      notices: this.notices,
      ranges: (await this.#context.source.describeTopic(this.name)).ranges,
      bounds,
      followsCompaction: true,
    });
  }

  /** Selects the latest record of each key that exists. */
  selectLatest(index: KeyIndex, exists: (latest: KeyVersion) => boolean = () => true): Selection {
    const { notices } = this;
    function* listPositions(): Generator<Position> {
      for (const [latest, other] of index.values()) {
        if (latest === undefined || !exists(latest)) continue;
        if (
          other !== undefined &&
          compareVersions(latest, other) === 0 &&
          [latest.effect, other.effect].includes('put')
        )
          notices.add(UNORDERED, latest, `Partition ${other.partition} has the key with the same timestamp.`);
        if (latest.effect === 'put') yield latest;
      }
    }
    return toSelection(listPositions());
  }

  /** It ignores bounds on time, because a record that they omit would look like a removed one. */
  async *readSelected(selection: Selection, bounds: ScanBounds = {}): AsyncGenerator<TopicRecord[]> {
    const { partitions, minOffset = 0, maxOffset = Infinity } = bounds;
    const ranges = [...selection]
      .filter(([partition]) => partitions?.includes(partition) ?? true)
      .map(([partition, offsets]) => ({
        partition,
        start: offsets[countBefore(offsets, minOffset)] ?? Infinity,
        end: Math.min(offsets.at(-1) ?? -1, maxOffset) + 1,
      }));
    const unread = new Map(
      ranges.map(({ partition, start }) => [partition, countBefore(selection.get(partition)!, start)]),
    );
    /** Returns whether the position is selected, and reports the unread ones before it. */
    const advanceTo = ({ partition, offset }: Position): boolean => {
      const offsets = selection.get(partition)!;
      let index = unread.get(partition)!;
      for (; index < offsets.length && offsets[index]! < offset; index++)
        this.notices.add(
          REMOVED,
          { partition, offset: offsets[index]! },
          'Compaction or retention has removed it.',
        );
      const isSelected = offsets[index] === offset;
      unread.set(partition, isSelected ? index + 1 : index);
      return isSelected;
    };
    const groups = readRecords({
      context: this.#context,
      topic: this.name,
      notices: this.notices,
      ranges,
      adjust(rest) {
        const offsets = selection.get(rest.partition)!;
        return { ...rest, start: offsets[countBefore(offsets, rest.start)] ?? rest.end };
      },
    });
    for await (const records of groups) yield records.filter(advanceTo);
    for (const { partition, end } of ranges) advanceTo({ partition, offset: end });
  }
}

/** @param positions distinct ones */
export function toSelection(positions: Iterable<Position>): Selection {
  const selection = new Map<number, number[]>();
  for (const { partition, offset } of positions) {
    if (!selection.has(partition)) selection.set(partition, []);
    selection.get(partition)!.push(offset);
  }
  for (const offsets of selection.values()) offsets.sort((a, b) => a - b);
  return selection;
}

export function countSelected(selection: Selection): number {
  return selection.values().reduce((sum, { length }) => sum + length, 0);
}

/** Returns a text that is equal for equal keys, whatever their schema ids, or null if there is no key. */
export function identifyKey(keys: TopicDecoder, record: TopicRecord): string | null {
  let text: string | null;
  try {
    text = keys.toText(record);
  } catch (error) {
    if (!(error instanceof DataError)) throw error;
    // The bytes identify a key that cannot be decoded, as they do in compaction.
    text = readableText(record.key!);
  }
  // The text "0x00" reads like the byte 0.
  return text?.startsWith('0x') === true && isText(record.key!) ? `\0${text}` : text;
}

export function toKeyVersion(
  record: TopicRecord,
  isDeletion = record.value === null,
  sequence = 0,
): KeyVersion {
  const { partition, offset, timestamp, key, headers } = record;
  let effect: KeyVersion['effect'] = 'put';
  if (isDeletion) effect = headers.some((header) => header.key === FORMER_KEY_HEADER) ? 'forget' : 'delete';
  return { partition, offset, timestamp, sequence, effect, encoding: crc32(key ?? '') | 0 };
}

function countBefore(offsets: readonly number[], offset: number): number {
  return binarySearch(0, offsets.length, (index) => offsets[index]! < offset);
}
