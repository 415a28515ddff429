// Remembers which partitions of a fetch or a session are idle, so that a fetch visits only the others. See
// docs/decisions/idle-partitions.md.
//
//                 a fetch finds that the reader is at the partition's end
//   new --> active ------------------------------------------------------> idle
//              ^------------------------------------------------------------+
//                 the partition, the fetch parameters or the scope change
//
// Invariants:
// - An entry stays active until `setIdle`. A failed, shortened or withheld response therefore loses nothing.
// - An idle entry is registered with its partition.
// - A removed entry, and every entry of a closed tracker, is registered with no partition.
import type { PartitionWaiter } from './partition.ts';

/** A partition or a share partition. */
interface Watchable {
  addWaiter(waiter: PartitionWaiter): void;
  removeWaiter(waiter: PartitionWaiter): void;
}

/** Orders the starts of waits and the wakeups of all trackers. */
let lastTurn = 0;

export class ChangeTracker<Entry extends TrackedPartition<Watchable>> {
  /** Whether a partition has woken this tracker since `startPass`. */
  wasWoken = false;
  /** The turn at which a fetch started to wait, or Infinity if none waits. */
  waitingSince = Infinity;
  readonly #all: () => Iterable<Entry>;
  readonly #waiters = new Set<PartitionWaiter>();
  /**
   * The active entries, and some that no longer are. A Set grows in one step, which would block the event
   * loop for 50 ms at 300,000 partitions.
   */
  #listed: Entry[] = [];
  #removals = 0;
  #nextPosition = 0;
  #scope: readonly unknown[] | undefined;
  #closed = false;

  /** @param all lists the entries that have been added and not removed */
  constructor(all: () => Iterable<Entry>) {
    this.#all = all;
  }

  get closed(): boolean {
    return this.#closed;
  }

  add(entry: Entry): void {
    this.rotate(entry);
    this.activate(entry);
  }

  remove(entry: Entry): void {
    entry.source?.removeWaiter(entry);
    entry.state = 'removed';
    // A client can add and remove partitions without ever fetching.
    if (++this.#removals > this.#listed.length / 2) this.#dropInactive();
  }

  /** Moves the entry to the back of the read order. */
  rotate(entry: Entry): void {
    entry.position = this.#nextPosition++;
  }

  activate(entry: Entry): void {
    if (entry.state === 'removed') return;
    entry.state = 'active';
    if (!entry.isListed) this.#listed.push(entry);
    entry.isListed = true;
  }

  /**
   * Returns the entries that a fetch must visit, in read order.
   * @param scope all that decides a read apart from the partition, such as the metadata image and the
   *   principal. If an element differs from that of the previous pass, every entry becomes active.
   */
  startPass(scope: readonly unknown[]): Entry[] {
    if (this.#closed || this.#scope?.some((value, index) => value !== scope[index]))
      for (const entry of this.#all()) this.activate(entry);
    this.#scope = scope;
    this.wasWoken = false;
    return this.active();
  }

  /** Returns a copy of the active entries, in read order. */
  active(): Entry[] {
    this.#dropInactive();
    const listed = this.#listed;
    if (listed.some(({ position }, index) => index > 0 && position < listed[index - 1]!.position))
      listed.sort((a, b) => a.position - b.position);
    return listed.slice();
  }

  addWaiter(waiter: PartitionWaiter): void {
    this.#waiters.add(waiter);
    this.waitingSince = ++lastTurn;
  }

  removeWaiter(waiter: PartitionWaiter): void {
    this.#waiters.delete(waiter);
    if (this.#waiters.size === 0) this.waitingSince = Infinity;
  }

  /** Wakes the waiting fetch, if there is one. */
  wake(): void {
    this.wasWoken = true;
    for (const waiter of this.#waiters) waiter.wake();
  }

  /** Stops watching the partitions. A waiting fetch is woken, and must not wait again. */
  close(): void {
    this.#closed = true;
    for (const entry of this.#all()) entry.source?.removeWaiter(entry);
    this.wake();
  }

  #dropInactive(): void {
    for (const entry of this.#listed) entry.isListed = entry.state === 'active';
    this.#listed = this.#listed.filter(({ isListed }) => isListed);
    this.#removals = 0;
  }
}

/** One partition of a ChangeTracker. Only this module writes the fields. */
export class TrackedPartition<Source extends Watchable> implements PartitionWaiter {
  state: 'active' | 'idle' | 'removed' = 'active';
  /** The place in the read order. Before any rotation or removal, the positions are 0, 1, 2 and so on. */
  position = 0;
  isListed = false;
  /** The partition that the latest visit has found. */
  source: Source | undefined;
  readonly #tracker: ChangeTracker<TrackedPartition<Watchable>>;
  #wokenAt = 0;

  constructor(tracker: ChangeTracker<TrackedPartition<Watchable>>) {
    this.#tracker = tracker;
  }

  /** Lowest for the fetch that has waited longest for this partition. Infinity if no fetch waits. */
  get turn(): number {
    return Math.max(this.#tracker.waitingSince, this.#wokenAt);
  }

  /** Registers with `source` instead of the previous partition. */
  watch(source: Source | undefined): void {
    if (source === this.source || this.state === 'removed' || this.#tracker.closed) return;
    this.source?.removeWaiter(this);
    this.source = source;
    source?.addWaiter(this);
    this.activate();
  }

  /** Omits this entry from the next passes. The caller must have checked the partition in the same step. */
  setIdle(): void {
    if (this.state === 'active' && this.source !== undefined) this.state = 'idle';
  }

  /** Includes this entry in the next pass, without waking a fetch. */
  activate(): void {
    this.#tracker.activate(this);
  }

  wake(): void {
    this.#wokenAt = ++lastTurn;
    this.activate();
    this.#tracker.wake();
  }
}
