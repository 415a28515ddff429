// Collects the records that make a table inexact, as one notice for each problem.
//
// Invariant: a record counts once for a problem, however often and in whichever order it is scanned.

import type { Notice } from '../query.ts';
import { PositionSet } from './position-set.ts';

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
  readonly records: PositionSet;
  first: Position & { readonly detail: string };
}

export class NoticeLog {
  readonly #topic: string;
  readonly #entries = new Map<string, Entry>();

  constructor(topic: string) {
    this.#topic = topic;
  }

  /** @param detail a sentence about this record */
  add(problem: Problem, { partition, offset }: Position, detail: string): void {
    const first = { partition, offset, detail };
    const entry: Entry = this.#entries.get(problem.summary) ?? { problem, records: new PositionSet(), first };
    this.#entries.set(problem.summary, entry);
    if ((partition - entry.first.partition || offset - entry.first.offset) < 0) entry.first = first;
    entry.records.add(partition, offset);
  }

  list(): Notice[] {
    return Array.from(this.#entries.values(), ({ problem, records: { size: count }, first }) => ({
      kind: problem.kind,
      topic: this.#topic,
      count,
      message:
        `${count} ${count === 1 ? 'record' : 'records'} of "${this.#topic}" ${problem.summary}. ` +
        `The first is at partition ${first.partition}, offset ${first.offset}. ${first.detail} ${problem.remedy}`,
    }));
  }
}
