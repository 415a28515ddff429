// Remembers the source's last record in each partition, and finds the partitions that have lost it. A
// failover without a consistent point can keep the position of a transaction, but lose or abort its records.
//
// Each position carries the recently written partitions. Once repeating them costs more than storing all
// partitions, they move to an offset of their own.
//
// Invariants:
// - The offsets of a transaction name its last record in each partition, up to MAX_STORED_BYTES.
// - The range of a loss starts at or before the first lost record.

import { partitionKey } from '@moldau/primitives';
import {
  ConnectorFailure,
  RetriableError,
  type SourceOffset,
  type SourceTopics,
  type WrittenRecord,
} from '../../../connector.ts';
import type { StreamPosition } from '../stream-position.ts';

/** Less than the default of `max.message.bytes`. The least recently written partitions are forgotten. */
const MAX_STORED_BYTES = 768 * 1024;
/** This many partitions can stay in the position, so that a small source needs no further offset. */
const FEW_PARTITIONS = 8;
const MAX_MARKS = 3;
const MARK_SPACING_MS = 5 * 60 * 1000;

/** A record, and the position after its transaction. The time is 0 until the stream has seen a commit. */
type Mark = readonly [offset: number, producerId: number, lsn: number, timeMs: number];

/** The last record comes first. Earlier ones only narrow the range of lost events. */
type Entry = readonly [topic: string, partition: number, leaderEpoch: number, ...marks: Mark[]];

export interface PartitionLoss {
  readonly topic: string;
  /** With `denied`, the source could not find out whether the records are lost. */
  readonly cause: 'lost' | 'denied';
  /** The partition has the transactions before this position. */
  readonly fromLsn: number;
  readonly fromTimeMs: number | undefined;
}

export interface StoredPartitions {
  /** A field of the position. It is text, because Kafka Connect allows only flat offsets. */
  readonly recent: unknown;
  readonly all: SourceOffset | undefined;
}

export class WrittenPartitions {
  /** True until the next call of `toOffsets`, if a check has changed an entry. */
  isChanged = false;
  readonly #topics: Pick<SourceTopics, 'checkRecords'>;
  /** The least recently written partition comes first. */
  readonly #entries = new Map<string, Entry>();
  readonly #recent = new Map<string, Entry>();
  /** How many entries the positions have carried since all entries were stored. */
  #carriedCount = 0;

  /** @throws ConnectorFailure if the stored offsets are malformed */
  constructor(topics: Pick<SourceTopics, 'checkRecords'>, { recent = '[]', all }: StoredPartitions) {
    this.#topics = topics;
    try {
      for (const entry of (all?.entries ?? []) as Entry[]) this.#set(entry);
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
  }

  /**
   * Returns each loss once. The caller must store its response together with `toOffsets`.
   *
   * A session cannot commit after a failover. While it is `running`, a missing topic was therefore deleted on
   * purpose, and a record that it may not read has only got another leader.
   *
   * @throws RetriableError or KafkaError
   */
  async findLosses(session: 'starting' | 'running'): Promise<PartitionLoss[]> {
    const entries = [...this.#entries.values()];
    const checks = await this.#topics.checkRecords(entries.map(toLastRecord));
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
      if (state === 'present' || state === 'cleaned' || (state === 'denied' && session === 'running')) {
        this.#entries.set(key, [topic, partition, leaderEpoch, ...marks]);
        this.isChanged ||= leaderEpoch !== knownEpoch;
        continue;
      }
      this.#entries.delete(key);
      this.isChanged = true;
      if (state === 'no-topic' && session === 'running') continue;
      const [, , fromLsn = 0, timeMs] = (await this.#findPresentMark(entry)) ?? [];
      const cause = state === 'denied' ? 'denied' : 'lost';
      losses.push({ topic, cause, fromLsn, fromTimeMs: timeMs || undefined });
    }
    return losses;
  }

  /** Call it once for each transaction. `all` is undefined if the stored offset stays. */
  toOffsets(): StoredPartitions {
    this.#carriedCount += Math.max(0, this.#recent.size - FEW_PARTITIONS);
    const recent = JSON.stringify([...this.#recent.values()]);
    if (!this.isChanged && this.#carriedCount <= this.#entries.size && recent.length <= MAX_STORED_BYTES)
      return { recent, all: undefined };
    let bytes = 0;
    for (const [key, entry] of [...this.#entries].toReversed()) {
      bytes += JSON.stringify(entry).length + 1;
      if (bytes > MAX_STORED_BYTES) this.#entries.delete(key);
    }
    this.isChanged = false;
    this.#carriedCount = 0;
    this.#recent.clear();
    return { recent: undefined, all: { entries: [...this.#entries.values()] } };
  }

  #set(entry: Entry): void {
    const key = partitionKey(toLastRecord(entry));
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    this.#recent.set(key, entry);
  }

  async #findPresentMark([topic, partition, , , ...earlier]: Entry): Promise<Mark | undefined> {
    const records = earlier.map((mark) => toLastRecord([topic, partition, -1, mark]));
    const checks = await this.#topics.checkRecords(records);
    return earlier.find((_, index) => checks[index]!.state === 'present');
  }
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
