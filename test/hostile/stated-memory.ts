// The broker's documented memory limit. See docs/reference/limits.md.
import { maxResidentBytes } from '../../packages/broker/src/fairness/memory-plan.ts';

const MB = 2 ** 20;

/** Returns the limit in bytes for the default configs, assuming that the heap is the scarcest resource. */
export function documentedMemoryLimit(heapMb: number): number {
  return maxResidentBytes({
    memoryMaxBytes: (heapMb * MB) / 2,
    queuedMaxRequestBytes: -1,
    socketRequestMaxBytes: 100 * MB,
  });
}
