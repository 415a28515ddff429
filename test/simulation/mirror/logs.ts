// The logs of a cluster as a consumer sees them, and the comparisons of a copy with its source.
//
// Invariant: a `check` function throws the first violated guarantee.
import { partitionKey } from '@moldau/primitives';
import {
  batchBaseOffset,
  batchEnd,
  batchIsControl,
  batchIsTransactional,
  batchLeaderEpoch,
  batchNextOffset,
  batchProducerId,
  readRecords,
} from '@moldau/protocol/records';

export const COMPACTED = 'state';

export interface StoredRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
}

export interface Batch {
  readonly bytes: Uint8Array;
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly leaderEpoch: number;
  readonly producerId: number;
  readonly isMarker: boolean;
  /** Empty for a marker. */
  readonly records: readonly StoredRecord[];
}

export interface Log {
  readonly topic: string;
  readonly partition: number;
  readonly start: number;
  readonly end: number;
  readonly stable: number;
  readonly leaderEpoch: number;
  readonly batches: readonly Batch[];
  /** What a `read_committed` consumer receives. */
  readonly visible: readonly StoredRecord[];
}

/** The logs by `partitionKey`. */
export type Logs = ReadonlyMap<string, Log>;

export const nameOf = ({ topic, partition }: Pick<Log, 'topic' | 'partition'>): string =>
  `${topic}-${partition}`;

export const toText = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString();

export function parseBatches(response: Uint8Array): Batch[] {
  const batches: Batch[] = [];
  for (let at = 0, end; (end = batchEnd(response, at)) >= 0; at = end) {
    const bytes = Uint8Array.from(response.subarray(at, end));
    const isMarker = batchIsControl(bytes, 0);
    batches.push({
      bytes,
      baseOffset: batchBaseOffset(bytes, 0),
      nextOffset: batchNextOffset(bytes, 0),
      leaderEpoch: batchLeaderEpoch(bytes, 0),
      producerId: batchProducerId(bytes, 0),
      isMarker,
      records: Array.from(isMarker ? [] : readRecords(bytes), ({ offset, key, value }) => ({
        offset,
        key: toText(key),
        value: toText(value),
      })),
    });
  }
  return batches;
}

/** Drops the records of aborted transactions, as a consumer does. */
export function selectCommitted(
  batches: readonly Batch[],
  aborted: readonly { readonly producerId: number; readonly firstOffset: number }[],
): StoredRecord[] {
  const ended = new Map<number, number>();
  return batches.flatMap(({ bytes, producerId, baseOffset, nextOffset, isMarker, records }) => {
    if (isMarker) ended.set(producerId, baseOffset);
    const isAborted = aborted.some(
      (each) =>
        each.producerId === producerId &&
        each.firstOffset < nextOffset &&
        each.firstOffset > (ended.get(producerId) ?? -1),
    );
    return isAborted && batchIsTransactional(bytes, 0) ? [] : records;
  });
}

/**
 * Checks that `copy` is a prefix of `source`, which was read later.
 * @param end where the copied batches end, if the copy has batches of its own
 */
export function checkPrefix(copy: Log, source: Log, end = copy.end): void {
  const fail = (what: string, detail: unknown): never => {
    throw new Error(`${what}: ${nameOf(copy)} ${JSON.stringify(detail)}`);
  };
  if (end > source.end) fail('the copy is longer than its source', [end, source.end]);
  const start = Math.max(copy.start, source.start);
  const [ours, theirs] = [copy, source].map(({ batches }) =>
    batches.filter(({ baseOffset }) => baseOffset >= start && baseOffset < end),
  ) as [Batch[], Batch[]];
  if (end === copy.end && copy.stable > source.stable) fail('an open transaction is visible', source.stable);
  const stable = Math.min(copy.stable, source.stable, end);
  const [ourVisible, theirVisible] = [copy, source].map(({ visible }) =>
    visible.filter(({ offset }) => offset >= start && offset < stable),
  ) as [StoredRecord[], StoredRecord[]];
  if (copy.topic !== COMPACTED) {
    for (let index = 0; index < Math.max(ours.length, theirs.length); index++)
      if (!ours[index] || !theirs[index] || Buffer.compare(ours[index]!.bytes, theirs[index]!.bytes) !== 0)
        fail('a batch differs', [ours[index]?.baseOffset, theirs[index]?.baseOffset]);
    // A transaction that the failover has aborted can be committed in the source.
    if (end === copy.end && JSON.stringify(ourVisible) !== JSON.stringify(theirVisible))
      fail('read_committed differs', [ourVisible, theirVisible]);
    return;
  }
  // Each cluster compacts at its own times, so only the records that both still have can be compared.
  const stored = new Map(theirs.flatMap(({ records }) => records.map((each) => [each.offset, each])));
  for (const record of ours.flatMap(({ records }) => records))
    if (JSON.stringify(stored.get(record.offset) ?? record) !== JSON.stringify(record))
      fail('a record differs', [record, stored.get(record.offset)]);
  const committed = new Set(theirVisible.map(({ offset }) => offset));
  const aborted = ourVisible.find(({ offset }) => stored.has(offset) && !committed.has(offset));
  if (aborted !== undefined) fail('an aborted record is visible', aborted);
}

/** Returns what the copies still lack, or undefined if they have caught up. */
export function findLag(copies: Logs, sources: Logs): string | undefined {
  for (const source of sources.values()) {
    const copy = copies.get(partitionKey(source));
    if (copy === undefined) return `a partition is not copied: ${nameOf(source)}`;
    const offsets = [copy, source].map(({ start, stable, end }) => `${start}..${stable}..${end}`);
    if (copy.end !== source.end || copy.stable !== source.stable || copy.start < source.start)
      return `the copy does not catch up: ${nameOf(source)} has ${offsets.join(', and its source ')}`;
    const [ours, theirs] = [copy, source].map(describeLatestValues);
    if (source.topic === COMPACTED && ours !== theirs)
      return `the latest values differ: ${nameOf(source)} has ${ours}, and its source ${theirs}`;
  }
  return undefined;
}

function describeLatestValues({ visible }: Log): string {
  const latest = new Map(visible.map(({ key, value }) => [key, value]));
  return [...latest]
    .flatMap(([key, value]) => (value === null ? [] : `${key}=${value}`))
    .sort()
    .join();
}
