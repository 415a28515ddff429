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

interface OutputPartition {
  /** The number of records read, by source. */
  readonly next: Map<number, number>;
  readonly known: Map<number, string>;
  stable: number;
}

export const AUDIT = 'audit/0';
export const copyPartitionName = (source: number): string => `copy/${source}`;

export class CopyHistory {
  readonly #attempts = new Map<number, Attempt>();
  readonly #targets = new Map<string, OutputPartition>();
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
    for (const { source, number } of attempt.positions) this.#advanceCommitted(source, number + 1);
    return [];
  }

  /** Records that the attempt never requested a commit, or that the broker reported it as aborted. */
  aborted(id: number): string[] {
    const attempt = this.#attempt(id);
    attempt.outcome = 'aborted';
    this.abortedAttempts += 1;
    return attempt.seen.size === 0 ? [] : [`${describeAttempt(attempt)} was read but is aborted`];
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
    const violations =
      offset < before
        ? [`offset ${offset} of source ${source} was fetched after ${before} had been committed`]
        : [];
    this.#advanceCommitted(source, offset);
    return violations;
  }

  /** Checks the offsets that a read_committed fetch reported for an output partition. */
  stableOffset(partition: string, stable: number, highWatermark: number): string[] {
    const target = this.#target(partition);
    const violations: string[] = [];
    if (stable < target.stable)
      violations.push(`the last stable offset of ${partition} went back from ${target.stable} to ${stable}`);
    if (stable > highWatermark)
      violations.push(
        `the last stable offset ${stable} of ${partition} is above its high watermark ${highWatermark}`,
      );
    target.stable = Math.max(target.stable, stable);
    return violations;
  }

  /** Checks a record that a read_committed consumer received for the first time. */
  read(partition: string, offset: number, value: string): string[] {
    const target = this.#target(partition);
    target.known.set(offset, value);
    const { source, number, attempt } = parse(value);
    const violations: string[] = [];
    const writer = this.#attempt(attempt);
    const description = `${partition} has record ${source}.${number} of ${describeAttempt(writer)} at offset ${offset}`;
    if (writer.outcome === 'open' || writer.outcome === 'aborted')
      violations.push(`${description}, which is ${writer.outcome}`);
    const expected = target.next.get(source) ?? 0;
    if (number < expected) violations.push(`${description}, which is a duplicate`);
    else if (number > expected) violations.push(`${description}, expected ${source}.${expected}`);
    target.next.set(source, number + 1);
    writer.seen.set(partition, (writer.seen.get(partition) ?? 0) + 1);
    return violations;
  }

  /** Returns how many of the source's records were read from the partition. */
  copied(partition: string, source: number): number {
    return this.#target(partition).next.get(source) ?? 0;
  }

  /** Checks the final read of an output partition against the earlier reads. */
  verifyReadBack(
    partition: string,
    records: readonly { readonly offset: number; readonly value: string }[],
  ): string[] {
    const before = this.#target(partition).known;
    const violations: string[] = [];
    for (const { offset, value } of records) {
      if (before.get(offset) !== value)
        violations.push(
          `${partition} has ${value} at offset ${offset}, where ${before.get(offset)} was read before`,
        );
    }
    if (records.length !== before.size)
      violations.push(`${partition} has ${records.length} records; ${before.size} were read before`);
    return violations;
  }

  /** Checks the atomicity of every attempt, once everything has been read. */
  finish(): string[] {
    return [...this.#attempts.values()].flatMap((attempt) => {
      const expectedCounts = new Map<string, number>([[AUDIT, attempt.positions.length]]);
      for (const { source } of attempt.positions)
        expectedCounts.set(
          copyPartitionName(source),
          (expectedCounts.get(copyPartitionName(source)) ?? 0) + 1,
        );
      const counts = [...expectedCounts].map(([partition, count]) => ({
        partition,
        count,
        seen: attempt.seen.get(partition) ?? 0,
      }));
      if (counts.every(({ seen }) => seen === 0))
        return attempt.outcome === 'committed'
          ? [`${describeAttempt(attempt)} was acknowledged but is missing`]
          : [];
      return counts
        .filter(({ count, seen }) => seen !== count)
        .map(
          ({ partition, count, seen }) =>
            `${describeAttempt(attempt)} has only ${seen} of ${count} records in ${partition}`,
        );
    });
  }

  #attempt(id: number): Attempt {
    const attempt = this.#attempts.get(id);
    if (attempt === undefined) throw new RangeError(`unknown attempt ${id}`);
    return attempt;
  }

  #target(partition: string): OutputPartition {
    let target = this.#targets.get(partition);
    if (target === undefined)
      this.#targets.set(partition, (target = { next: new Map(), known: new Map(), stable: 0 }));
    return target;
  }

  #advanceCommitted(source: number, offset: number): void {
    this.#committed.set(source, Math.max(this.committedOffset(source), offset));
  }
}

const describeAttempt = ({ id, copier }: Attempt): string => `attempt ${id} by ${copier}`;

export const encodeCopiedValue = ({ source, number }: Position, attempt: number): string =>
  `${source}.${number}.${attempt}`;

function parse(value: string): Position & { readonly attempt: number } {
  const [source, number, attempt] = value.split('.').map(Number);
  return { source: source ?? -1, number: number ?? -1, attempt: attempt ?? -1 };
}
