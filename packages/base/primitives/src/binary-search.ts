// The binary search of all packages. It works on indexes, so the items need not be in an array.

/**
 * Returns the first index in [`from`, `to`) for which `isBefore` is false, or `to` if there is none.
 * `isBefore` must be true for all indexes before that one, and false for all after it. The bounds can be any
 * safe integers, such as timestamps.
 *
 *     const offsets = [10, 20, 20, 30];
 *     binarySearch(0, 4, (index) => offsets[index] < 20);    // 1: the first offset that is at least 20
 *     binarySearch(0, 4, (index) => offsets[index] <= 20);   // 3: the number of offsets up to 20
 */
export function binarySearch(from: number, to: number, isBefore: (index: number) => boolean): number;
/** Passes `items` and `key` to `isBefore`, so that a search for each record needs no closure. */
export function binarySearch<Items, Key>(
  from: number,
  to: number,
  isBefore: (index: number, items: Items, key: Key) => boolean,
  items: Items,
  key: Key,
): number;
export function binarySearch(
  from: number,
  to: number,
  isBefore: (index: number, items: unknown, key: unknown) => boolean,
  items?: unknown,
  key?: unknown,
): number {
  let low = from;
  let high = to;
  while (low < high) {
    // A shift would truncate to 32 bits.
    const middle = low + Math.floor((high - low) / 2);
    if (isBefore(middle, items, key)) low = middle + 1;
    else high = middle;
  }
  return low;
}
