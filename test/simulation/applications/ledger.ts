// What the writer has sent, and what each reader has received. These are the safety checks:
//
// - An idempotent writer stores a record once, in order, and in the partition of its key.
// - No reader receives an aborted record, or receives a record again after its offset was committed.
// - A reader with ordered delivery never skips a record that it is owed.
//
// A reader is owed every acknowledged record, with Kafka's exceptions: retention, compaction or the deletion
// of its topic may have removed it, or the reader starts at `latest` and had no offset for its partition.
// The last exception does not apply to a partition that was added while the reader was running.
import { murmur2 } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import { MINUTE } from '../world.ts';
import type { Journal } from './journal.ts';
import type { Plan } from './plan.ts';

/** A producer may use a topic's former partition count for `metadata.max.age.ms`, plus time to refresh. */
const STALE_METADATA_MS = 6 * MINUTE;

export interface Position {
  readonly partition: number;
  readonly offset: number;
}

export interface Entry {
  readonly id: number;
  readonly topic: string;
  readonly key: string;
  /** The host of the sending process. */
  readonly sender: string;
  readonly sentAtMs: number;
  /** A `failed` record may or may not be stored. */
  state: 'pending' | 'acknowledged' | 'failed' | 'aborted';
  position: Position | undefined;
  /** The number of transactions that have sent the record. All but the last one were aborted. */
  transactions: number;
}

interface PartitionCount {
  readonly count: number;
  /** When the topic stopped having this count, or Infinity. */
  untilMs: number;
}

export const partitionName = (topic: string, partition: number): string => `${topic}-${partition}`;

const describe = ({ id, topic, position }: Entry): string =>
  `record ${id} (${position ? `${partitionName(topic, position.partition)}@${position.offset}` : topic})`;

export class Ledger {
  /** The records of existing topics, by id. */
  readonly entries = new Map<number, Entry>();
  readonly #counts = new Map<string, PartitionCount[]>();
  readonly #plan: Plan;
  readonly #clock: Clock;
  readonly #journal: Journal;
  #nextId = 0;

  constructor(plan: Plan, clock: Clock, journal: Journal) {
    this.#plan = plan;
    this.#clock = clock;
    this.#journal = journal;
  }

  /** The id of the next record. */
  get nextId(): number {
    return this.#nextId;
  }

  get topics(): string[] {
    return [...this.#counts.keys()];
  }

  get pending(): Entry[] {
    return [...this.entries.values()].filter(({ state }) => state === 'pending');
  }

  /** KafkaJS's producer is not idempotent by default. */
  get #isIdempotent(): boolean {
    return this.#plan.writer !== 'kafkajs-producer';
  }

  countPartitions(topic: string): number {
    return this.#counts.get(topic)!.at(-1)!.count;
  }

  setPartitions(topic: string, count: number): void {
    const counts = this.#counts.get(topic) ?? [];
    if (counts.length > 0) counts.at(-1)!.untilMs = this.#clock.monotonic();
    this.#counts.set(topic, [...counts, { count, untilMs: Infinity }]);
  }

  /** Stops checking the records of a topic that is being deleted. */
  forgetTopic(topic: string): void {
    for (const entry of this.entries.values()) if (entry.topic === topic) this.entries.delete(entry.id);
  }

  add(topic: string, key: string, sender: string): Entry {
    const sentAtMs = this.#clock.monotonic();
    const entry: Entry = {
      id: this.#nextId++,
      topic,
      key,
      sender,
      sentAtMs,
      state: 'pending',
      position: undefined,
      transactions: 0,
    };
    this.entries.set(entry.id, entry);
    return entry;
  }

  /** @param disturbedUntilMs the end of the last fault, before which the writer could not refresh metadata */
  acknowledge(entry: Entry, position: Position, disturbedUntilMs: number): void {
    entry.state = 'acknowledged';
    if (!this.entries.has(entry.id)) return;
    if (position.offset >= 0) this.locate(entry, position);
    const hash = murmur2(Buffer.from(entry.key)) & 0x7fffffff;
    const couldRefresh = (sinceMs: number): boolean =>
      entry.sentAtMs > sinceMs + STALE_METADATA_MS &&
      (disturbedUntilMs < sinceMs || entry.sentAtMs > disturbedUntilMs + MINUTE);
    const expected = this.#counts
      .get(entry.topic)!
      .filter(({ untilMs }) => !couldRefresh(untilMs))
      .map(({ count }) => hash % count);
    if (!expected.includes(position.partition))
      this.#journal.fail(
        `wrong partition: the key of ${describe(entry)} belongs in partition ${expected.at(-1)}`,
      );
  }

  /**
   * Returns whether the writer may have chosen a partition that the recreated topic lacks. As with Java's
   * producer, such a send fails after its delivery timeout.
   */
  mayTargetRemovedPartition({ topic, key, sentAtMs }: Entry): boolean {
    const hash = murmur2(Buffer.from(key)) & 0x7fffffff;
    const isRemoved = ({ count, untilMs }: PartitionCount): boolean =>
      sentAtMs <= untilMs + STALE_METADATA_MS && hash % count >= this.countPartitions(topic);
    return this.#counts.get(topic)!.some(isRemoved);
  }

  /** Records where the writer or a reader has seen the record. */
  locate(entry: Entry, { partition, offset }: Position): void {
    if (!this.#isIdempotent) return void (entry.position ??= { partition, offset });
    if (entry.position !== undefined) {
      if (entry.position.partition !== partition || entry.position.offset !== offset)
        this.#journal.fail(`stored twice: ${describe(entry)} is also in partition ${partition} at ${offset}`);
      return;
    }
    entry.position = { partition, offset };
    for (const other of this.entries.values())
      if (
        other.sender === entry.sender &&
        other.key === entry.key &&
        other.id < entry.id &&
        isBefore(entry, other)
      )
        this.#journal.fail(`reordered: ${describe(entry)} is stored before ${describe(other)}`);
  }

  /** Returns whether retention or compaction may have removed the record. */
  mayBeRemoved({ id, topic, key, sentAtMs }: Entry): boolean {
    if (!this.#plan.compacted) return this.#clock.monotonic() - sentAtMs > this.#plan.retentionMs;
    return this.entries
      .values()
      .some(
        (other) => other.id > id && other.key === key && other.topic === topic && other.state !== 'aborted',
      );
  }
}

function isBefore({ topic, position }: Entry, other: Entry): boolean {
  if (position === undefined || other.position === undefined || topic !== other.topic) return false;
  return position.partition === other.position.partition && position.offset < other.position.offset;
}

interface Guarantees {
  /** `once`: no record is delivered twice. `ordered`: at least once, in order. `unordered`: at least once. */
  readonly delivery: 'once' | 'ordered' | 'unordered';
  readonly from: Plan['from'];
  /** False for a share group, whose default isolation level is `read_uncommitted`. */
  readonly hidesAborted: boolean;
  reads(topic: string): boolean;
}

/** The records that one reader has received. */
export class Inbox {
  readonly #name: string;
  readonly #guarantees: Guarantees;
  readonly #ledger: Ledger;
  readonly #journal: Journal;
  readonly #received = new WeakSet<Entry>();
  #committed = new WeakSet<Entry>();
  /** For each partition with a committed offset, the id of the first record that was sent afterwards. */
  readonly #owedFrom = new Map<string, number>();
  /** The names of the partitions that were added while all current processes of the reader were running. */
  readonly addedPartitions = new Set<string>();

  constructor(name: string, guarantees: Guarantees, ledger: Ledger, journal: Journal) {
    this.#name = name;
    this.#guarantees = guarantees;
    this.#ledger = ledger;
    this.#journal = journal;
  }

  /** Checks a record that is being passed to the application. */
  checkDelivery(id: number, position: Position): void {
    const entry = this.#ledger.entries.get(id);
    if (entry === undefined) return;
    const mayBeAbortedCopy = entry.transactions > 1 && !this.#guarantees.hidesAborted;
    if (!mayBeAbortedCopy) this.#ledger.locate(entry, position);
    const fail = (kind: string, text: string): void => this.#journal.fail(`${kind}: ${this.#name} ${text}`);
    if (entry.state === 'aborted' && this.#guarantees.hidesAborted)
      fail('aborted record', `received ${describe(entry)}`);
    if (this.#committed.has(entry) && entry.position?.offset === position.offset)
      fail('repeated', `received ${describe(entry)} again after its offset was committed`);
    if (this.#guarantees.delivery === 'unordered') return;
    const skipped = this.missing.find((other) => isBefore(other, entry));
    if (skipped !== undefined) fail('skipped', `received ${describe(entry)}, but not ${describe(skipped)}`);
  }

  receive(id: number): void {
    const entry = this.#ledger.entries.get(id);
    if (entry === undefined) return;
    this.#received.add(entry);
    if (this.#guarantees.delivery === 'once') this.#committed.add(entry);
  }

  /** The records that the reader is owed and has not received. */
  get missing(): Entry[] {
    return [...this.#ledger.entries.values()].filter(
      (entry) => !this.#received.has(entry) && this.#isOwed(entry) && !this.#ledger.mayBeRemoved(entry),
    );
  }

  /** Describes the missing records, or returns undefined if there are none. */
  describeMissing(): string | undefined {
    const { missing } = this;
    if (missing.length === 0) return undefined;
    return `not delivered: ${this.#name} lacks ${missing.length} records, the first is ${describe(missing[0]!)}`;
  }

  /**
   * Takes the group's committed offsets, by partition name. Returns undefined if they cover all received
   * records, which must then never be delivered again. Otherwise describes what is not committed.
   */
  confirmCommitted(offsets: ReadonlyMap<string, number>): string | undefined {
    const ledger = this.#ledger;
    const received = [...ledger.entries.values()].filter(
      (entry) => this.#received.has(entry) && entry.position !== undefined && !ledger.mayBeRemoved(entry),
    );
    const uncommitted = received.find(
      ({ topic, position }) =>
        (offsets.get(partitionName(topic, position!.partition)) ?? 0) <= position!.offset,
    );
    if (uncommitted !== undefined)
      return `not committed: ${this.#name} has processed ${describe(uncommitted)}`;
    for (const entry of received) this.#committed.add(entry);
    if (this.#guarantees.from === 'earliest') return undefined;
    for (const topic of ledger.topics.filter((name) => this.#guarantees.reads(name)))
      for (let partition = 0; partition < ledger.countPartitions(topic); partition++) {
        const name = partitionName(topic, partition);
        if (this.#owedFrom.has(name)) continue;
        if (!offsets.has(name)) return `no start offset: ${this.#name} has committed nothing for ${name}`;
        this.#owedFrom.set(name, ledger.nextId);
      }
    return undefined;
  }

  /** Called when the group may have lost its offsets for a legitimate reason. */
  forgetOffsets(): void {
    this.#owedFrom.clear();
    this.addedPartitions.clear();
    this.#committed = new WeakSet();
  }

  #isOwed({ id, topic, state, position }: Entry): boolean {
    if (state !== 'acknowledged' || !this.#guarantees.reads(topic)) return false;
    if (this.#guarantees.from === 'earliest') return true;
    if (position === undefined) return false;
    const name = partitionName(topic, position.partition);
    return this.addedPartitions.has(name) || id >= (this.#owedFrom.get(name) ?? Infinity);
  }
}
