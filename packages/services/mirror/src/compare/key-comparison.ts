// Decides whether two logs that were compacted independently give the same value for each key.
//
// Equal offsets cannot be expected. If both logs once had `a=1` at offset 3 and `a=2` at offset 8, one may
// still have both records and the other only the second. They agree, because a consumer ends up with `a=2`.
//
// Each side keeps the versions of a key that a `read_committed` consumer can end up with: the latest
// committed one, and the later ones in open transactions.
//
// Invariant: compaction does not change the result for whole logs, unless it removes a tombstone that the
// other log lacks.
import { invariant } from '@moldau/primitives';

export type Side = 'target' | 'source';

interface Transaction {
  state: 'open' | 'commit' | 'abort';
}

export interface KeyedRecord {
  readonly key: string;
  readonly offset: number;
  readonly timestamp: number;
  readonly isTombstone: boolean;
  /** Undefined if the record is not transactional. */
  readonly producerId: number | undefined;
}

type Version = Pick<KeyedRecord, 'offset' | 'timestamp' | 'isTombstone'> & {
  readonly transaction: Transaction;
};

const COMMITTED: Transaction = { state: 'commit' };

export class KeyComparison {
  /** True if one log alone has a marker. Its transaction can have begun before the compared offsets. */
  hasUnmatchedMarker = false;
  /** The number of compared offsets at which the target has a record or a marker. */
  targetRecordCount = 0;
  readonly #isWhole: boolean;
  #versionCount = 0;
  readonly #keys = new Map<string, Record<Side, readonly Version[]>>();
  readonly #open = { target: new Map<number, Transaction>(), source: new Map<number, Transaction>() };

  /**
   * @param isWhole true if the logs are read from their start. Only then is a tombstone the same as no
   *   record, because the other log can otherwise have an earlier value.
   */
  constructor(isWhole: boolean) {
    this.#isWhole = isWhole;
  }

  /** The number of versions and transactions in memory. */
  get size(): number {
    return this.#versionCount + this.#open.target.size + this.#open.source.size;
  }

  get isEmpty(): boolean {
    return this.#keys.size === 0;
  }

  /** The keys that may differ. */
  keys(): Iterable<string> {
    return this.#keys.keys();
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  /** Adds the next record of a log. */
  addRecord(side: Side, { key, offset, timestamp, isTombstone, producerId }: KeyedRecord): void {
    const sides = this.#keys.get(key) ?? { target: [], source: [] };
    this.#keys.set(key, sides);
    let transaction = COMMITTED;
    if (producerId !== undefined) {
      transaction = this.#open[side].get(producerId) ?? { state: 'open' };
      this.#open[side].set(producerId, transaction);
    }
    const earlier = sides[side].filter((version) => version.transaction !== transaction);
    const versions = dropObsolete([...earlier, { offset, timestamp, isTombstone, transaction }]);
    this.#versionCount += versions.length - sides[side].length;
    sides[side] = versions;
  }

  addMarker(sides: readonly Side[], producerId: number, type: 'commit' | 'abort'): void {
    this.hasUnmatchedMarker ||= sides.length === 1;
    for (const side of sides) {
      const transaction = this.#open[side].get(producerId);
      if (transaction !== undefined) transaction.state = type;
      this.#open[side].delete(producerId);
    }
  }

  /** Forgets the key if both logs agree on it. Any further record must then be one that both logs get. */
  forgetIfEqual(key: string): void {
    const { target, source } = this.#keys.get(key)!;
    if (JSON.stringify(this.#listVisible(target)) !== JSON.stringify(this.#listVisible(source))) return;
    this.#versionCount -= target.length + source.length;
    invariant(this.#versionCount >= 0, 'a comparison has forgotten more versions than it had');
    this.#keys.delete(key);
  }

  /** Returns the offset of a version of a key that may differ, or undefined if `side` has none. */
  findOffset(side: Side): number | undefined {
    for (const sides of this.#keys.values()) {
      const last = this.#listVisible(sides[side]).at(-1);
      if (last !== undefined) return last.offset;
    }
    return undefined;
  }

  #listVisible(versions: readonly Version[]): Version[] {
    const isIgnored = (version: Version): boolean =>
      this.#isWhole && version.isTombstone && isCommitted(version);
    return dropObsolete(versions).filter((version) => !isIgnored(version));
  }
}

const isCommitted = ({ transaction }: Version): boolean => transaction.state === 'commit';

/** Drops the aborted versions, and those that a committed version has replaced. */
function dropObsolete(versions: readonly Version[]): Version[] {
  const kept = versions.filter(({ transaction }) => transaction.state !== 'abort');
  return kept.slice(Math.max(0, kept.findLastIndex(isCommitted)));
}
