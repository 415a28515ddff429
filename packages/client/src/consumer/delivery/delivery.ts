// Tracks a loop's progress through one polled slice of records.
//
//     slice    r0 r1 r2 │   r3    │ r4 r5 r6
//              processed  current   undelivered
//
// Invariants:
// - A record counts as processed only when the next one is requested.
// - Undelivered records return to the buffer when the partition is paused or revoked, or when the loop ends.
// - A revocation waits only while the application holds a record of that partition.

import type { AssignedPartition } from '../assigned-partition.ts';
import type { TopicPartition } from '../../record.ts';
import type { FetchedRecord } from '../fetch/fetched-record.ts';
import { OwnedPosition } from '../owned-position.ts';
import type { OwnedPartition } from '../record-source.ts';
import type { BufferedSource, Taken } from './buffered-source.ts';

const NONE: readonly FetchedRecord[] = [];

export class Delivery {
  readonly #source: BufferedSource;
  readonly #only: AssignedPartition | undefined;
  #taken: Taken | undefined;
  /** The deliverable records of `#slice`. `deliveredCount` of them have been delivered. */
  records: readonly FetchedRecord[] = NONE;
  given = 0;
  /** The offset after the current record, if the slice was interrupted. */
  #interruptedAt: number | undefined;
  /** Whether the slice was delivered as one batch. */
  #whole = false;
  #freed: (() => void)[] = [];
  #over = false;
  readonly #stop: () => void;

  constructor(source: BufferedSource, only: AssignedPartition | undefined) {
    this.#source = source;
    this.#only = only;
    this.#stop = source.onRevoke((partitions, deadline) => this.#revoked(partitions, deadline));
  }

  get taken(): Taken | undefined {
    return this.#taken;
  }

  /** Marks the delivered records as processed. */
  finish(): void {
    const taken = this.#taken;
    if (taken !== undefined) {
      this.#taken = undefined;
      this.#source.done(taken.partition, this.#interruptedAt ?? taken.nextOffset);
    }
    this.#clear();
  }

  /** Returns the next slice if one is buffered. */
  takeNow(max: number): Taken | undefined {
    if (this.#only !== undefined || this.#over) return undefined;
    return this.#begin(this.#source.takeNow(max));
  }

  async take(max: number, signal: AbortSignal | undefined): Promise<Taken | undefined> {
    while (!this.#over) {
      const taken = await this.#source.takeOf(this.#only, max, signal);
      // The partition may have been paused or revoked while the promise was resolving.
      if (taken === undefined || this.#counts(taken)) return this.#begin(taken);
    }
    return undefined;
  }

  /** Records that the slice was delivered as one batch. */
  handedOut(): void {
    this.#whole = true;
  }

  /** Marks the records before the current one as processed. */
  report(): void {
    if (this.#whole) return;
    const inHand = this.given > 0 ? this.records[this.given - 1] : undefined;
    if (this.#taken !== undefined && inHand !== undefined)
      this.#source.done(this.#taken.partition, inHand.offset);
  }

  /** Returns the next offset to deliver if the slice belongs to this partition. */
  nextOf(at: TopicPartition): number | undefined {
    const taken = this.#taken;
    if (taken?.partition.topic !== at.topic || taken.partition.partition !== at.partition || this.#whole) {
      return undefined;
    }
    return this.records[this.given]?.offset;
  }

  /** Returns this partition's undelivered records to its buffer. */
  interrupt(partition: AssignedPartition): void {
    const taken = this.#taken;
    if (taken?.partition.of !== partition || this.#interruptedAt !== undefined || this.#whole) return;
    this.report();
    const inHand = this.records[this.given - 1];
    this.#putBack(taken, this.given);
    this.records = NONE;
    if (inHand === undefined) {
      this.#taken = undefined;
      this.#clear();
    } else {
      this.#interruptedAt = inHand.offset + 1;
      this.given = 0;
    }
  }

  /** Ends the loop. The current record stays unprocessed. */
  end(): void {
    this.#over = true;
    const taken = this.#taken;
    if (taken !== undefined && taken.partition.counts) {
      this.report();
      if (this.#whole) this.#putBack(taken, 0);
      else if (this.#interruptedAt === undefined) this.#putBack(taken, Math.max(0, this.given - 1));
      else {
        const { doneOffset } = taken.partition.of;
        this.#source.rewind(taken.partition, Math.max(this.#interruptedAt - 1, doneOffset));
      }
    }
    this.#taken = undefined;
    this.#clear();
    this.#stop();
  }

  /** Returns whether the slice may be delivered. If not, its valid records go back to the buffer. */
  #counts(taken: Taken): boolean {
    if (!taken.partition.counts) return false;
    const { paused, revoking } = taken.partition.of;
    if (!paused && !revoking && !this.#over) return true;
    this.#putBack(taken, 0);
    return false;
  }

  #putBack(taken: Taken, from: number): void {
    const { read } = taken;
    const partition = taken.partition.of;
    const done = partition.doneOffset;
    const records = read.records.slice(from).filter(({ offset }) => offset >= done);
    if (records.length === 0 || !taken.partition.counts) return;
    partition.putBack({ ...read, records });
    this.#source.offer(partition);
  }

  #begin(taken: Taken | undefined): Taken | undefined {
    this.#taken = taken;
    this.#interruptedAt = undefined;
    this.given = 0;
    this.records = taken?.read.records ?? NONE;
    return taken;
  }

  #clear(): void {
    this.records = NONE;
    this.given = 0;
    this.#interruptedAt = undefined;
    this.#whole = false;
    for (const freed of this.#freed.splice(0)) freed();
  }

  async #revoked(partitions: readonly OwnedPartition[], deadline: AbortSignal): Promise<void> {
    const partition = this.#taken?.partition.of;
    // Wait even after a seek, so that the next owner does not process the current record concurrently.
    if (partition === undefined || !partitions.some((owned) => isOf(owned, partition))) return;
    this.interrupt(partition);
    if (this.#taken === undefined || deadline.aborted) return;
    await new Promise<void>((resolve) => {
      this.#freed.push(resolve);
      deadline.addEventListener('abort', () => resolve(), { once: true });
    });
  }
}

function isOf(owned: OwnedPartition, partition: AssignedPartition): boolean {
  return owned instanceof OwnedPosition && owned.of === partition;
}
