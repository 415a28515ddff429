// Checks that a value such as a high watermark or a committed offset never decreases. A response must not be
// lower than any response received before its request was sent.
//
//   client A   [request ... response 100]
//   client B                               [request ... response 90]    violation
//   client C               [request .......... response 95]             allowed: concurrent with A

export interface Sight {
  /**
   * When the request was sent. -Infinity if the value is only a lower bound, such as an acknowledgement that
   * may arrive late.
   */
  readonly asked: number;
  readonly told: number;
  readonly value: number;
}

/** Returns the first observation that is lower than an earlier one, together with the earlier one. */
export function wentBack(sights: readonly Sight[]): { readonly from: Sight; readonly to: Sight } | undefined {
  const byEnd = sights.toSorted((a, b) => a.told - b.told);
  const byBegin = sights.toSorted((a, b) => a.asked - b.asked);
  let largest: Sight | undefined;
  let next = 0;
  for (const sight of byBegin) {
    for (; next < byEnd.length && byEnd[next]!.told < sight.asked; next++) {
      const before = byEnd[next]!;
      if (largest === undefined || before.value > largest.value) largest = before;
    }
    if (largest !== undefined && sight.value < largest.value) return { from: largest, to: sight };
  }
  return undefined;
}
