// Remembers the source's last record in each partition, and finds the partitions that have lost it. The
// failover of a mirror can keep the position of a transaction, but lose or abort its records.
//
//     committed        orders-0: offset 41, producer 7     position: LSN 500
//     after failover   orders-0: ends at offset 38         position: LSN 500, so the source would continue
//
// Comparing the end offset is not enough, because another producer can have written offset 41 again. The
// source therefore fetches that record when the leader epoch has changed, and compares its producer id.
//
// Each position carries the recently written partitions. Once repeating them costs more than storing all
// partitions, they move to offsets of their own.
//
// A record that retention or compaction has removed cannot be checked. The source therefore notes which
// records are removed while it runs. If another one is missing after a failover, it assumes a loss.
//
// Invariants:
// - The offsets of a transaction name its last record in each partition.
// - The range of a loss starts at or before the first lost record.

import type { TopicPartition } from '@moldau/client';
import {
  ConnectorFailure,
  type PartitionEnd,
  RetriableError,
  type SourceOffset,
  type SourceTopics,
  type WrittenRecord,
} from '@moldau/connect/toolkit';
import { partitionKey } from '@moldau/primitives';
import { MAX_PAGE_BYTES, toPages } from '../stored-states.ts';
import type { StreamPosition } from '../stream-position.ts';

/** This many partitions can stay in the position, so that a small source needs no further offset. */
const FEW_PARTITIONS = 8;
const MAX_MARKS = 3;
const MARK_SPACING_MS = 5 * 60 * 1000;
/** A running source checks every ten seconds, so it fetches each record at most once per hour. */
const CHECKS_PER_ROUND = 360;
const FETCHES_PER_CHECK = 20;
/** Replaces the producer id of a record that was removed before any failover. */
const CLEANED = -1;

/** A record, and the position after its transaction. The time is 0 until the stream has seen a commit. */
type Mark = readonly [offset: number, producerId: number, lsn: number, timeMs: number];

/** The last record comes first. Earlier ones only narrow the range of lost events. */
type Entry = readonly [topic: string, partition: number, leaderEpoch: number, ...marks: Mark[]];

export interface PartitionLoss {
  readonly topic: string;
  /** With `denied` and `cleaned`, the source could not find out whether the records are lost. */
  readonly cause: 'lost' | 'denied' | 'cleaned';
  /** The partition has the transactions before this position. */
  readonly fromLsn: number;
  readonly fromTimeMs: number | undefined;
}

export interface StoredPartitions {
  /** A field of the position. It is text, because Kafka Connect allows only flat offsets. */
  readonly recent: unknown;
  /** One offset for each page. */
  readonly all: readonly SourceOffset[] | undefined;
}

/** A session is `recovering` if it starts after what can have been a failover. */
export type SessionPhase = 'restarting' | 'recovering' | 'running';

export class WrittenPartitions {
  /** True until the next call of `toOffsets`, if a check has changed an entry. */
  isChanged = false;
  readonly #topics: Pick<SourceTopics, 'checkRecords'>;
  readonly #entries = new Map<string, Entry>();
  readonly #recent = new Map<string, Entry>();
  /** How many entries the positions have carried since all entries were stored. */
  #carriedCount = 0;
  /** The partitions in which this session has found a loss, and has not written since. */
  readonly #lost = new Map<string, TopicPartition>();
  /** The partitions whose records the current round has not fetched yet. */
  #unfetched: string[] = [];
  #checksUntilRound = 0;

  /** @throws ConnectorFailure if the stored offsets are malformed */
  constructor(topics: Pick<SourceTopics, 'checkRecords'>, { recent = '[]', all }: StoredPartitions) {
    this.#topics = topics;
    try {
      for (const { entries } of all ?? []) for (const entry of entries as Entry[]) this.#set(entry);
      this.#recent.clear();
      for (const entry of JSON.parse(recent as string) as Entry[]) this.#set(entry);
    } catch (cause) {
      throw new ConnectorFailure('The stored list of written partitions is malformed. Reset the offsets.', {
        cause,
      });
    }
  }

  /** Records the last record of the open transaction in a partition. */
  add(
    record: WrittenRecord,
    position: Pick<StreamPosition, 'lsn' | 'commitMicros'>,
    hasEvents: boolean,
  ): void {
    const { topic, partition, leaderEpoch, offset, producerId } = record;
    const mark: Mark = [offset, producerId, position.lsn, Math.floor((position.commitMicros ?? 0) / 1000)];
    const known = this.#entries.get(partitionKey(record));
    const earlier = hasEvents && known !== undefined ? thinMarks(marksOf(known)) : [];
    this.#set([topic, partition, leaderEpoch, mark, ...earlier]);
    this.#lost.delete(partitionKey(record));
  }

  /** Returns, by partition, the offset after the records that the stored position includes. */
  findEnds(topic: string): Map<number, number> {
    const ends = new Map<number, number>();
    for (const [name, partition, , mark] of this.#entries.values())
      if (name === topic) ends.set(partition, mark![0] + 1);
    for (const lost of this.#lost.values()) if (lost.topic === topic) ends.set(lost.partition, Infinity);
    return ends;
  }

  /**
   * Returns each loss once. The caller must store its response together with `toOffsets`.
   *
   * A session cannot commit after a failover. While it is `running`, a missing topic was therefore deleted on
   * purpose. Unless it is `recovering`, a record that it may not read has only got another leader epoch.
   *
   * @throws RetriableError or KafkaError
   */
  async findLosses(session: SessionPhase): Promise<PartitionLoss[]> {
    const entries = [...this.#entries.values()];
    const fetched = new Set(session === 'running' ? this.#takeUnfetched() : []);
    // An unknown leader epoch forces the fetch, which shows whether retention has removed the record.
    const records = entries
      .map(toLastRecord)
      .map((record) => (fetched.has(partitionKey(record)) ? { ...record, leaderEpoch: -1 } : record));
    const checks = await this.#topics.checkRecords(records);
    const losses: PartitionLoss[] = [];
    for (const [index, { state, leaderEpoch }] of checks.entries()) {
      const entry = entries[index]!;
      const [topic, partition, knownEpoch, ...marks] = entry;
      const key = partitionKey({ topic, partition });
      if (state === 'undecided') {
        if (session === 'running') continue;
        throw new RetriableError(
          `The source cannot check its last record in ${topic}-${partition} until an open transaction ends.`,
        );
      }
      const [offset, producerId, ...position] = marks[0]!;
      // Only after a failover can a record that cannot be checked be a lost one.
      const isInDoubt = session === 'recovering';
      const wasCleanedBefore = producerId === CLEANED;
      if (state === 'cleaned' && (!isInDoubt || wasCleanedBefore)) {
        this.#entries.set(key, [topic, partition, leaderEpoch, [offset, CLEANED, ...position]]);
        this.isChanged ||= !wasCleanedBefore;
        continue;
      }
      if (state === 'present' || (state === 'denied' && !isInDoubt)) {
        this.#entries.set(key, [topic, partition, leaderEpoch, ...marks]);
        this.isChanged ||= leaderEpoch !== knownEpoch;
        continue;
      }
      this.#entries.delete(key);
      this.isChanged = true;
      if (state === 'no-topic' && session === 'running') continue;
      const [, , fromLsn = 0, timeMs] = (await this.#findPresentMark(entry)) ?? [];
      const cause = state === 'denied' || state === 'cleaned' ? state : 'lost';
      if (cause === 'lost') this.#lost.set(key, { topic, partition });
      losses.push({ topic, cause, fromLsn, fromTimeMs: timeMs || undefined });
    }
    return losses;
  }

  /** Call it once for each transaction. `all` is undefined if the stored pages stay. */
  toOffsets(): StoredPartitions {
    this.#carriedCount += Math.max(0, this.#recent.size - FEW_PARTITIONS);
    const recent = JSON.stringify([...this.#recent.values()]);
    if (!this.isChanged && this.#carriedCount <= this.#entries.size && recent.length <= MAX_PAGE_BYTES)
      return { recent, all: undefined };
    this.isChanged = false;
    this.#carriedCount = 0;
    this.#recent.clear();
    return { recent: undefined, all: toPages(this.#entries.values()).map((entries) => ({ entries })) };
  }

  #takeUnfetched(): string[] {
    if (--this.#checksUntilRound <= 0 && this.#unfetched.length === 0) {
      this.#unfetched = [...this.#entries.keys()];
      this.#checksUntilRound = CHECKS_PER_ROUND;
    }
    return this.#unfetched.splice(0, FETCHES_PER_CHECK);
  }

  #set(entry: Entry): void {
    const key = partitionKey(toLastRecord(entry));
    this.#entries.set(key, entry);
    this.#recent.set(key, entry);
  }

  async #findPresentMark([topic, partition, , , ...earlier]: Entry): Promise<Mark | undefined> {
    const records = earlier.map((mark) => toLastRecord([topic, partition, -1, mark]));
    const checks = await this.#topics.checkRecords(records);
    return earlier.find((_, index) => checks[index]!.state === 'present');
  }
}

/** Returns the offset after the last record in each partition of a page. It omits what is malformed. */
export function listEnds({ entries }: SourceOffset): PartitionEnd[] {
  return (Array.isArray(entries) ? (entries as unknown[]) : []).flatMap((entry) => {
    const [topic, partition, , mark] = Array.isArray(entry) ? (entry as unknown[]) : [];
    const offset: unknown = Array.isArray(mark) ? mark[0] : undefined;
    if (typeof topic !== 'string' || !isIndex(partition) || !isIndex(offset)) return [];
    return { topic, partition, end: offset + 1 };
  });
}

/** Like `listEnds`, for the partitions that a position carries. */
export function listRecentEnds({ moldau_partitions: recent = '[]' }: SourceOffset): PartitionEnd[] {
  try {
    return listEnds({ entries: JSON.parse(recent as string) });
  } catch {
    return [];
  }
}

function isIndex(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function marksOf([, , , ...marks]: Entry): Mark[] {
  return marks;
}

function toLastRecord([topic, partition, leaderEpoch, mark]: Entry): WrittenRecord {
  const [offset, producerId] = mark!;
  return { topic, partition, leaderEpoch, offset, producerId };
}

/** Makes room for a new mark. The oldest one stays until the next one is old enough to replace it. */
function thinMarks(marks: readonly Mark[]): readonly Mark[] {
  if (marks.length < MAX_MARKS) return marks;
  const [lastMs, previousMs] = marks.map(([, , , timeMs]) => timeMs);
  return lastMs! - previousMs! >= MARK_SPACING_MS ? marks.slice(0, -1) : marks.slice(1);
}
