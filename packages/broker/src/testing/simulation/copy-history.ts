// The model that checks exactly-once copying.
//
// Records 0, 1, 2 ... of each source partition are copied to the output partition with the same index and to
// a single audit partition. The same transaction commits the source offsets. Each value is
// `source.number.attempt`, where an attempt is one transaction of one copier.
//
//   open --EndTxn(commit) sent--> committing --acknowledged--> committed
//     |                               +--fenced: outcome unknown, stays committing
//     +--aborted or abandoned--> aborted
//
// Checked invariants:
// - No record is read from an attempt that is open or aborted.
// - Each partition has each source's records once, in order and without gaps, at offsets that never change.
// - An attempt is atomic across all partitions and offsets. An acknowledged commit is visible.
// - Neither committed offsets nor the last stable offset go backwards.

export interface Position {
  readonly source: number;
  readonly number: number;
}

type Outcome = 'open' | 'committing' | 'committed' | 'aborted';

interface Attempt {
  readonly id: number;
  readonly copier: string;
  readonly positions: readonly Position[];
  outcome: Outcome;
  /** The number of this attempt's records that were read, by output partition. */
  readonly seen: Map<string, number>;
}

interface Target {
  /** The number of records read, by source. */
  readonly next: Map<number, number>;
  readonly known: Map<number, string>;
  stable: number;
}

export const AUDIT = 'audit/0';
export const copyOf = (source: number): string => `copy/${source}`;

export class CopyHistory {
  readonly #attempts = new Map<number, Attempt>();
  readonly #targets = new Map<string, Target>();
  /** The highest committed offset that was observed, by source. */
  readonly #committed = new Map<number, number>();
  committedAttempts = 0;
  abortedAttempts = 0;
  fencedAttempts = 0;

  /** Records the start of a transaction that copies these records. Returns its attempt ID. */
  begin(copier: string, positions: readonly Position[]): number {
    const id = this.#attempts.size;
    this.#attempts.set(id, { id, copier, positions, outcome: 'open', seen: new Map() });
    return id;
  }

  /** Records that the commit was sent. The records may be read from now on. */
  committing(id: number): void {
    this.#attempt(id).outcome = 'committing';
  }

  /** Records that the commit was acknowledged. */
  committed(id: number): string[] {
    const attempt = this.#attempt(id);
    attempt.outcome = 'committed';
    this.committedAttempts += 1;
    for (const { source, number } of attempt.positions) this.#raise(source, number + 1);
    return [];
  }

  /** Records that the attempt never requested a commit, or that the broker reported it as aborted. */
  aborted(id: number): string[] {
    const attempt = this.#attempt(id);
    attempt.outcome = 'aborted';
    this.abortedAttempts += 1;
    return attempt.seen.size === 0 ? [] : [`${name(attempt)} was read but is aborted`];
  }

  /**
   * Returns the highest known committed offset. Read it before sending the request that will be checked
   * against it.
   */
  committedOffset(source: number): number {
    return this.#committed.get(source) ?? 0;
  }

  /** Checks a fetched stable offset against `before`, the known offset when the request was sent. */
  fetched(source: number, offset: number, before: number): string[] {
    const problems =
      offset < before
        ? [`offset ${offset} of source ${source} was fetched after ${before} had been committed`]
        : [];
    this.#raise(source, offset);
    return problems;
  }

  /** Checks the offsets that a read_committed fetch reported for an output partition. */
  stableOffset(partition: string, stable: number, highWatermark: number): string[] {
    const target = this.#target(partition);
    const problems: string[] = [];
    if (stable < target.stable)
      problems.push(`the last stable offset of ${partition} went back from ${target.stable} to ${stable}`);
    if (stable > highWatermark)
      problems.push(`the last stable offset ${stable} of ${partition} is above its high watermark ${highWatermark}`);
    target.stable = Math.max(target.stable, stable);
    return problems;
  }

  /** Checks a record that a read_committed consumer received for the first time. */
  read(partition: string, offset: number, value: string): string[] {
    const target = this.#target(partition);
    target.known.set(offset, value);
    const { source, number, attempt } = parse(value);
    const problems: string[] = [];
    const of = this.#attempt(attempt);
    const what = `${partition} has record ${source}.${number} of ${name(of)} at offset ${offset}`;
    if (of.outcome === 'open' || of.outcome === 'aborted') problems.push(`${what}, which is ${of.outcome}`);
    const expected = target.next.get(source) ?? 0;
    if (number < expected) problems.push(`${what}, which is a duplicate`);
    else if (number > expected) problems.push(`${what}, expected ${source}.${expected}`);
    target.next.set(source, number + 1);
    of.seen.set(partition, (of.seen.get(partition) ?? 0) + 1);
    return problems;
  }

  /** Returns how many of the source's records were read from the partition. */
  copied(partition: string, source: number): number {
    return this.#target(partition).next.get(source) ?? 0;
  }

  /** Checks the final read of an output partition against the earlier reads. */
  readAgain(
    partition: string,
    records: readonly { readonly offset: number; readonly value: string }[],
  ): string[] {
    const before = this.#target(partition).known;
    const problems: string[] = [];
    for (const { offset, value } of records) {
      if (before.get(offset) !== value)
        problems.push(
          `${partition} has ${value} at offset ${offset}, where ${before.get(offset)} was read before`,
        );
    }
    if (records.length !== before.size)
      problems.push(`${partition} has ${records.length} records; ${before.size} were read before`);
    return problems;
  }

  /** Checks the atomicity of every attempt, once everything has been read. */
  finish(): string[] {
    return [...this.#attempts.values()].flatMap((attempt) => {
      const wanted = new Map<string, number>([[AUDIT, attempt.positions.length]]);
      for (const { source } of attempt.positions)
        wanted.set(copyOf(source), (wanted.get(copyOf(source)) ?? 0) + 1);
      const there = [...wanted].map(([partition, count]) => ({
        partition,
        count,
        seen: attempt.seen.get(partition) ?? 0,
      }));
      if (there.every(({ seen }) => seen === 0))
        return attempt.outcome === 'committed' ? [`${name(attempt)} was acknowledged but is missing`] : [];
      return there
        .filter(({ count, seen }) => seen !== count)
        .map(
          ({ partition, count, seen }) =>
            `${name(attempt)} has only ${seen} of ${count} records in ${partition}`,
        );
    });
  }

  #attempt(id: number): Attempt {
    const attempt = this.#attempts.get(id);
    if (attempt === undefined) throw new RangeError(`unknown attempt ${id}`);
    return attempt;
  }

  #target(partition: string): Target {
    let target = this.#targets.get(partition);
    if (target === undefined)
      this.#targets.set(partition, (target = { next: new Map(), known: new Map(), stable: 0 }));
    return target;
  }

  #raise(source: number, offset: number): void {
    this.#committed.set(source, Math.max(this.committedOffset(source), offset));
  }
}

const name = ({ id, copier }: Attempt): string => `attempt ${id} by ${copier}`;

export const valueOf = ({ source, number }: Position, attempt: number): string =>
  `${source}.${number}.${attempt}`;

function parse(value: string): Position & { readonly attempt: number } {
  const [source, number, attempt] = value.split('.').map(Number);
  return { source: source ?? -1, number: number ?? -1, attempt: attempt ?? -1 };
}
