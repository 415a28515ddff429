// What the producers have scheduled, and what has reached the target. These are the safety checks:
//
// - A scheduled record is stored in the target at most once, never early, unchanged and in its key's
//   partition.
// - A record is never delivered if its transaction aborted, or if it was replaced or canceled before it was
//   due.
//
// `findUndelivered` is the progress check: an acknowledged record that is due is owed, unless another change
// of its id may have followed it.
import { type ConsumerRecord, murmur2 } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import type { Journal } from '../applications/journal.ts';

export const PARTITIONS = 3;

/** A schedule or a cancellation. `started` and `ended` order the changes, because the wall clock can jump. */
export interface Change {
  readonly number: number;
  readonly id: string;
  /** The earliest time at which the record is due. Undefined for a cancellation. */
  readonly dueMs: number | undefined;
  readonly started: number;
  ended: number;
  /** The latest time that the wall clock had shown when the change was acknowledged. */
  acknowledgedAtMs: number;
  state: 'pending' | 'acknowledged' | 'failed' | 'aborted';
  /** The position in the target, once it was read there. */
  stored?: string;
  /** True if the record may have been deleted with its topic. */
  isExcused?: boolean;
  /** True if the record was deleted with its topic before it was due. */
  isDeleted?: boolean;
}

export class ScheduleLedger {
  readonly changes: Change[] = [];
  readonly #clock: Clock;
  readonly #journal: Journal;
  #sequence = 0;
  #latestMs = 0;

  constructor(clock: Clock, journal: Journal) {
    this.#clock = clock;
    this.#journal = journal;
  }

  /** The latest time that the wall clock has shown. It must be read before the clock jumps back. */
  get latestMs(): number {
    return (this.#latestMs = Math.max(this.#latestMs, this.#clock.now()));
  }

  start(id: string, dueMs: number | undefined): Change {
    const change: Change = {
      number: this.changes.length,
      id,
      dueMs,
      started: this.#sequence++,
      ended: Infinity,
      acknowledgedAtMs: Infinity,
      state: 'pending',
    };
    this.changes.push(change);
    return change;
  }

  end(change: Change, state: Change['state']): void {
    change.state = state;
    // A failed change can still be stored at any time.
    if (state !== 'failed') change.ended = this.#sequence++;
    if (state === 'acknowledged') change.acknowledgedAtMs = this.latestMs;
  }

  /** Checks a record that a `read_committed` consumer has read from the target. */
  checkDelivery(record: ConsumerRecord<string, string, number>): void {
    const change = this.changes[record.value]!;
    const fail = (kind: string, text: string): void =>
      this.#journal.fail(`${kind}: record ${change.number} ${text}`);
    const position = `${record.partition}@${record.offset} of ${record.timestamp}`;
    if (change.stored !== undefined && change.stored !== position)
      fail('delivered twice', `is at ${change.stored} and at ${position}`);
    change.stored = position;
    if (change.dueMs! > this.latestMs) fail('early', `is due in ${change.dueMs! - this.latestMs} ms`);
    if (change.isDeleted === true) fail('deleted record', 'was delivered to a later topic');
    if (change.state === 'aborted') fail('aborted record', 'was delivered');
    if (
      record.key !== change.id ||
      record.headers.text('number') !== `${change.number}` ||
      record.headers.size !== 1
    )
      fail('changed', 'has another key or other headers');
    if (record.partition !== (murmur2(Buffer.from(record.key)) & 0x7fffffff) % PARTITIONS)
      fail('wrong partition', `is in partition ${record.partition}`);
    const later = this.#sameId(change).find(
      (other) => other.started > change.ended && other.acknowledgedAtMs < change.dueMs!,
    );
    if (later !== undefined)
      fail('superseded record', `was delivered although change ${later.number} ended it`);
  }

  /** Describes a record that is owed and has not been delivered, if there is one. */
  findUndelivered(graceMs: number): string | undefined {
    const missing = this.changes.find(
      (change) =>
        change.state === 'acknowledged' &&
        (change.dueMs ?? Infinity) + graceMs <= this.#clock.now() &&
        change.stored === undefined &&
        change.isExcused !== true &&
        this.#sameId(change).every(({ state, ended }) => state === 'aborted' || ended < change.started),
    );
    return missing && `not delivered: record ${missing.number} with the id ${missing.id}`;
  }

  #sameId(change: Change): Change[] {
    return this.changes.filter((other) => other !== change && other.id === change.id);
  }
}
