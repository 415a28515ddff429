// Counts the pending and the failed schedules of a topic in bounded memory. An exact count would need every
// id, because any record can replace an earlier one. The counter therefore tracks only the ids whose hashes
// end in a number of zero bits, and raises that number when it has too many (Gibbons' distinct sampling).
//
// Invariant: the count is exact until more than MAX_SAMPLE schedules have been pending at once. Its standard
// error is then about 2 % while the count stays near its maximum.

import { invariant } from '@moldau/primitives';
import type { RecordCursor } from '@moldau/protocol/records';
import type { RecordKind } from './schedule-window.ts';

const MAX_SAMPLE = 4096;
const MAX_FAILED = 1000;
const MAX_MASK = 2 ** 30 - 1;

export class ScheduleCounter {
  readonly #sample = new Map<string, { readonly hash: number; readonly isExcluded: boolean }>();
  readonly #failed = new Set<string>();
  /** The bits of a hash that must be zero. */
  #mask = 0;

  get pending(): number {
    return this.#sample.size * (this.#mask + 1);
  }

  /** The number of schedules that could not be delivered, up to MAX_FAILED. */
  get failed(): number {
    return this.#failed.size;
  }

  /** Whether a schedule is still pending although the window's floor has excluded it. */
  get hasExcluded(): boolean {
    return this.#sample.values().some(({ isExcluded }) => isExcluded);
  }

  apply(record: RecordCursor, hash: number, kind: RecordKind): void {
    this.#countFailed(record, kind);
    if (!this.#isSampled(hash)) return;
    const id = toText(record.key!);
    if (kind === 'tombstone' || kind === 'failed') {
      this.#sample.delete(id);
      return;
    }
    // Only ids that were chosen to collide can fill the sample at the largest mask.
    if (this.#mask === MAX_MASK && this.#sample.size >= MAX_SAMPLE) return;
    this.#sample.set(id, { hash, isExcluded: kind === 'excluded' });
    if (this.#sample.size > MAX_SAMPLE) this.#halveSample();
  }

  /** The key is copied only if necessary, because this runs for every record. */
  #countFailed(record: RecordCursor, kind: RecordKind): void {
    if (kind === 'failed') {
      if (this.#failed.size < MAX_FAILED) this.#failed.add(toText(record.key!));
    } else if (this.#failed.size > 0) {
      this.#failed.delete(toText(record.key!));
    }
  }

  #isSampled(hash: number): boolean {
    return (hash & this.#mask) === 0;
  }

  #halveSample(): void {
    invariant(this.#mask < MAX_MASK, 'the sample has grown at the largest mask');
    this.#mask = this.#mask * 2 + 1;
    for (const [id, { hash }] of this.#sample) if (!this.#isSampled(hash)) this.#sample.delete(id);
  }
}

/** Returns a string with one character for each byte. */
export function toText(id: Uint8Array): string {
  return Buffer.from(id.buffer, id.byteOffset, id.length).toString('latin1');
}
