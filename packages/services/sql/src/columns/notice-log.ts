// Collects the records that make a table inexact, as one notice for each problem.
//
// Invariant: a record counts once for a problem, however often and in whichever order it is scanned. That
// takes one bit for each offset near an affected record.

import type { Notice } from '../query.ts';

export interface Position {
  readonly partition: number;
  readonly offset: number;
}

export interface Problem {
  readonly kind: Notice['kind'];
  /** Continues "3 records of the topic", as in "could not be decoded". It identifies the problem. */
  readonly summary: string;
  /** A sentence that says what to do. */
  readonly remedy: string;
}

interface Entry {
  readonly problem: Problem;
  /** Bit sets of offsets, by partition and page. */
  readonly pages: Map<string, Uint8Array>;
  count: number;
  first: Position & { readonly detail: string };
}

const PAGE_OFFSETS = 4096;

export class NoticeLog {
  readonly #topic: string;
  readonly #entries = new Map<string, Entry>();

  constructor(topic: string) {
    this.#topic = topic;
  }

  /** @param detail a sentence about this record */
  add(problem: Problem, { partition, offset }: Position, detail: string): void {
    const first = { partition, offset, detail };
    const entry: Entry = this.#entries.get(problem.summary) ?? { problem, pages: new Map(), count: 0, first };
    this.#entries.set(problem.summary, entry);
    if ((partition - entry.first.partition || offset - entry.first.offset) < 0) entry.first = first;
    const pageKey = `${partition}:${Math.floor(offset / PAGE_OFFSETS)}`;
    const page = entry.pages.get(pageKey) ?? new Uint8Array(PAGE_OFFSETS / 8);
    entry.pages.set(pageKey, page);
    const index = (offset % PAGE_OFFSETS) >> 3;
    const mask = 1 << (offset % 8);
    if ((page[index]! & mask) === 0) entry.count++;
    page[index]! |= mask;
  }

  list(): Notice[] {
    return Array.from(this.#entries.values(), ({ problem, count, first }) => ({
      kind: problem.kind,
      topic: this.#topic,
      count,
      message:
        `${count} ${count === 1 ? 'record' : 'records'} of "${this.#topic}" ${problem.summary}. ` +
        `The first is at partition ${first.partition}, offset ${first.offset}. ${first.detail} ${problem.remedy}`,
    }));
  }
}
