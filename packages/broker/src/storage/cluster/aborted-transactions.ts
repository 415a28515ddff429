// The aborted transactions of one partition. They are stored in PostgreSQL, and the newest are also kept in
// memory.
//
//   entries in marker order:  ... PostgreSQL only ... | ... PostgreSQL and memory ... | ... memory only ...
//                                                #recentFrom                      #savedCount
//
// Entries are saved together with each producer snapshot. A new leader rebuilds the later entries by
// replaying the log from the snapshot.
//
// Invariants:
// - Every abort marker that is visible to consumers has an entry.
// - Memory holds the entries since the last snapshot, plus at most RECENT_ENTRIES older ones.
import { type AbortedTransaction, AbortedTransactionSearch } from '../aborted-transaction.ts';
import type { FollowedPartition, Sequencer } from './sequencer/sequencer.ts';

/** The number of saved entries to keep in memory, so that reads near the end of the log need no query. */
const RECENT_ENTRIES = 256;

export class AbortedTransactions {
  readonly #sequencer: Pick<Sequencer, 'aborted'>;
  readonly #logId: number;
  #recent: AbortedTransaction[] = [];
  #recentFrom: number;
  /** The number of entries at the front of `#recent` that have been saved. */
  #savedCount = 0;

  /** The caller must `add` the transactions that were aborted after the partition's producer snapshot. */
  constructor(sequencer: Pick<Sequencer, 'aborted'>, { logId, snapshot }: FollowedPartition) {
    this.#sequencer = sequencer;
    this.#logId = logId;
    this.#recentFrom = snapshot?.offset ?? 0;
  }

  /** The number of entries in memory. */
  get recent(): number {
    return this.#recent.length;
  }

  add(aborted: AbortedTransaction): void {
    this.#recent.push(aborted);
  }

  /** Returns the unsaved entries whose markers are below `offset`. */
  unsavedBelow(offset: number): readonly AbortedTransaction[] {
    const entries = this.#recent.slice(this.#savedCount);
    const next = entries.findIndex(({ lastOffset }) => lastOffset >= offset);
    return next === -1 ? entries : entries.slice(0, next);
  }

  /** Records that all entries with markers below `offset` have been saved. */
  markSaved(offset: number): void {
    this.#savedCount += this.unsavedBelow(offset).length;
    const count = this.#savedCount - RECENT_ENTRIES;
    if (count <= 0) return;
    this.#recentFrom = this.#recent[count - 1]!.lastOffset + 1;
    this.#recent.splice(0, count);
    this.#savedCount -= count;
  }

  /**
   * Updates the entries after the offsets [from, to) have been compacted. `markers` lists the offsets of the
   * markers that survived compaction.
   */
  onCompacted(from: number, to: number, markers: readonly number[]): void {
    const surviving = new Set(markers);
    const survives = ({ lastOffset }: AbortedTransaction): boolean =>
      lastOffset < from || lastOffset >= to || surviving.has(lastOffset);
    const saved = this.#recent.slice(0, this.#savedCount).filter(survives);
    this.#recent = [...saved, ...this.#recent.slice(this.#savedCount).filter(survives)];
    this.#savedCount = saved.length;
  }

  /** Returns the aborted transactions that have records in [fromOffset, upToOffset), in marker order. */
  find(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const recent = new AbortedTransactionSearch(fromOffset, upToOffset);
    recent.visitAll(this.#recent);
    return fromOffset >= this.#recentFrom
      ? recent.found
      : this.#findAll(fromOffset, upToOffset, recent.found);
  }

  async #findAll(
    fromOffset: number,
    upToOffset: number,
    recent: readonly AbortedTransaction[],
  ): Promise<readonly AbortedTransaction[]> {
    const search = new AbortedTransactionSearch(fromOffset, upToOffset);
    search.visitAll(await this.#sequencer.aborted(this.#logId, fromOffset, this.#recentFrom, upToOffset));
    return search.complete ? search.found : [...search.found, ...recent];
  }
}
