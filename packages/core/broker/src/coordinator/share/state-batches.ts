// State batches store the delivery state of a share partition. A batch is a range of adjacent offsets with
// the same state and delivery count. Offsets between batches have no stored state. A write contains only
// changes and overlays the stored batches (`x1` is the delivery count):
//   stored  [0-9 available x1]          [15-19 acknowledged]
//   write          [5-14 acknowledged          ]               start offset 2
//   result    [2-4 available x1][5-19 acknowledged         ]

/** The delivery states that are stored, with their wire values. Only workers' locks are stored. */
export const StoredDeliveryState = {
  AVAILABLE: 0,
  ACQUIRED: 1,
  ACKNOWLEDGED: 2,
  ARCHIVING: 3,
  ARCHIVED: 4,
} as const;
export type StoredDeliveryState = (typeof StoredDeliveryState)[keyof typeof StoredDeliveryState];

export interface StateBatch {
  readonly firstOffset: number;
  readonly lastOffset: number;
  readonly deliveryState: number;
  readonly deliveryCount: number;
}

/** Overlays `newer` on `stored`. Returns batches sorted by offset, with nothing below `startOffset`. */
export function combineBatches(
  stored: readonly StateBatch[],
  newer: readonly StateBatch[],
  startOffset: number,
): readonly StateBatch[] {
  const batches: StateBatch[] = [];
  for (const batch of mergeSorted(stored, flatten(newer))) {
    if (batch.lastOffset < startOffset) continue;
    const firstOffset = Math.max(batch.firstOffset, startOffset);
    const last = batches.at(-1);
    if (last !== undefined && canCoalesce(last, batch))
      batches[batches.length - 1] = { ...last, lastOffset: batch.lastOffset };
    else batches.push(firstOffset === batch.firstOffset ? batch : { ...batch, firstOffset });
  }
  return batches;
}

const canCoalesce = (last: StateBatch, next: StateBatch): boolean =>
  last.lastOffset + 1 === next.firstOffset &&
  last.deliveryState === next.deliveryState &&
  last.deliveryCount === next.deliveryCount;

/**
 * Returns the batches sorted by offset and without overlaps. Where two overlap, the one that comes later in
 * `batches` takes precedence. Uses merge sort to avoid quadratic time.
 */
function flatten(batches: readonly StateBatch[]): readonly StateBatch[] {
  if (batches.length <= 1) return batches;
  const half = batches.length >>> 1;
  return mergeSorted(flatten(batches.slice(0, half)), flatten(batches.slice(half)));
}

/** Merges two sorted lists. Where they overlap, `over` takes precedence. */
function mergeSorted(under: readonly StateBatch[], over: readonly StateBatch[]): readonly StateBatch[] {
  const result: StateBatch[] = [];
  let at = 0;
  let old = under[0];
  for (const batch of over) {
    for (; old !== undefined && old.lastOffset < batch.firstOffset; old = under[++at]) result.push(old);
    if (old !== undefined && old.firstOffset < batch.firstOffset)
      result.push({ ...old, lastOffset: batch.firstOffset - 1 });
    result.push(batch);
    while (old !== undefined && old.lastOffset <= batch.lastOffset) old = under[++at];
    if (old !== undefined && old.firstOffset <= batch.lastOffset)
      old = { ...old, firstOffset: batch.lastOffset + 1 };
  }
  for (; old !== undefined; old = under[++at]) result.push(old);
  return result;
}
