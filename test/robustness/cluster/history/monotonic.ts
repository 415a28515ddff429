// Checks that a value such as a high watermark or a committed offset never decreases. A response must not be
// lower than any response received before its request was sent.
//
//   client A   [request ... response 100]
//   client B                               [request ... response 90]    violation
//   client C               [request .......... response 95]             allowed: concurrent with A

export interface Observation {
  /**
   * When the request was sent. -Infinity if the value is only a lower bound, such as an acknowledgement that
   * may arrive late.
   */
  readonly requestedAt: number;
  readonly receivedAt: number;
  readonly value: number;
}

/** Returns the first observation that is lower than an earlier one, together with the earlier one. */
export function findDecrease(
  observations: readonly Observation[],
): { readonly from: Observation; readonly to: Observation } | undefined {
  const byResponseTime = observations.toSorted((a, b) => a.receivedAt - b.receivedAt);
  const byRequestTime = observations.toSorted((a, b) => a.requestedAt - b.requestedAt);
  let largest: Observation | undefined;
  let next = 0;
  for (const observation of byRequestTime) {
    for (
      ;
      next < byResponseTime.length && byResponseTime[next]!.receivedAt < observation.requestedAt;
      next++
    ) {
      const before = byResponseTime[next]!;
      if (largest === undefined || before.value > largest.value) largest = before;
    }
    if (largest !== undefined && observation.value < largest.value) return { from: largest, to: observation };
  }
  return undefined;
}
