// Tracks which clients hold the entries of a shared, bounded pool, and picks the entry to evict when the pool
// is full.
//
// A holder is a path such as [principal, host, connection]. Usage is compared level by level, so opening more
// connections or using more hosts does not increase a principal's share. The caller owns the entries and the
// limit; this class only does the accounting.
//
// Invariants: a node's weight is the sum of its entries' weights; nodes without entries are removed.

/** Identifies the holder of an entry, most general part first. All paths of one pool have the same length. */
export type HolderPath = readonly unknown[];

/** A client connection, which is the usual holder of an entry. */
export interface PoolClient {
  readonly principal: string;
  readonly clientHost: string;
  /** Identifies the connection. All requests of one connection carry the same object. */
  readonly connection: object;
}

export const toHolderPath = ({ principal, clientHost, connection }: PoolClient): HolderPath => [
  principal,
  clientHost,
  connection,
];

/**
 * A top-level holder (usually a principal) is dominant if it holds more than this fraction of the total
 * weight.
 */
const DOMINANT_SHARE = 1 / 16;

interface Entry<Item> {
  readonly path: HolderPath;
  readonly weight: number;
  readonly leaf: Holder<Item>;
}

export class FairPool<Item> {
  readonly #root = new Holder<Item>();
  /** All entries, least recently used first. */
  readonly #entries = new Map<Item, Entry<Item>>();

  /** Total weight of all entries. */
  get weight(): number {
    return this.#root.weight;
  }

  /** Adds the item, or updates its holder and weight. The item becomes the most recently used one. */
  set(item: Item, path: HolderPath, weight = 1): void {
    this.delete(item);
    let node = this.#root;
    node.weight += weight;
    for (const key of path) {
      let child = node.children.get(key);
      if (child === undefined) node.children.set(key, (child = new Holder()));
      child.weight += weight;
      node = child;
    }
    node.items.add(item);
    this.#entries.set(item, { path, weight, leaf: node });
  }

  /** Marks the item as the most recently used one. */
  touch(item: Item): void {
    const entry = this.#entries.get(item);
    if (entry === undefined) return;
    this.#entries.delete(item);
    this.#entries.set(item, entry);
    entry.leaf.items.delete(item);
    entry.leaf.items.add(item);
  }

  delete(item: Item): void {
    const entry = this.#entries.get(item);
    if (entry === undefined) return;
    this.#entries.delete(item);
    entry.leaf.items.delete(item);
    const remove = (node: Holder<Item>, depth: number): void => {
      node.weight -= entry.weight;
      if (depth === entry.path.length) return;
      const child = node.children.get(entry.path[depth]) as Holder<Item>;
      remove(child, depth + 1);
      if (child.items.size === 0 && child.children.size === 0) node.children.delete(entry.path[depth]);
    };
    remove(this.#root, 0);
  }

  /**
   * Returns the item to evict in favour of the requester, which is the holder at `path`. Returns undefined if
   * the requester already has its fair share. Use this for pools that can reject a request.
   *
   * @param justifiesEviction returns true if another holder's weight is large enough, compared with the
   *   requester's weight, to justify an eviction. The default requires a difference of more than 1, so that
   *   two holders do not keep evicting each other's items.
   */
  victimFor(
    path: HolderPath,
    justifiesEviction = (otherWeight: number, requesterWeight: number) => otherWeight > requesterWeight + 1,
  ): Item | undefined {
    let node: Holder<Item> | undefined = this.#root;
    for (const key of path) {
      if (node === undefined) break;
      const largest = node.largestChild;
      node = node.children.get(key);
      if (largest !== undefined && justifiesEviction(largest.weight, node?.weight ?? 0))
        return largest.victim;
    }
    return undefined;
  }

  /**
   * The item to evict from a cache that must admit every new entry. If a top-level holder exceeds
   * DOMINANT_SHARE, the item is the largest holder's `victim`. Otherwise it is the least recently used item
   * of the whole pool. Undefined if the pool is empty.
   */
  get cacheVictim(): Item | undefined {
    const largest = this.#root.largestChild;
    return largest !== undefined && largest.weight > this.weight * DOMINANT_SHARE
      ? largest.victim
      : this.#entries.keys().next().value;
  }
}

class Holder<Item> {
  weight = 0;
  readonly children = new Map<unknown, Holder<Item>>();
  /** The items of this holder, least recently used first. Empty unless the holder is a leaf. */
  readonly items = new Set<Item>();

  get largestChild(): Holder<Item> | undefined {
    let largest: Holder<Item> | undefined;
    for (const child of this.children.values()) if (child.weight > (largest?.weight ?? -1)) largest = child;
    return largest;
  }

  /**
   * The item to evict: the least recently used item of the leaf that is reached by following the largest
   * child at each level.
   */
  get victim(): Item | undefined {
    return this.largestChild?.victim ?? this.items.values().next().value;
  }
}
