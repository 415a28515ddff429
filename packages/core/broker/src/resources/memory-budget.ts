// Divides the memory that the process holds on behalf of clients (`moldau.memory.max.bytes`) into categories.
// Each category has its own limit, so one category cannot starve another. A limit is enforced by delaying or
// evicting the client that uses the most memory in that category.
//   requests   3/8   requests being received, queued or processed   network/connection-memory-pools.ts
//   responses  2/8   responses that clients have not read           network/unsent-responses.ts
//   fetches    1/8   fetch sessions and delayed fetches             api/fetch/
//   groups     1/8   members and their protocol metadata            coordinator/group/member-memory.ts
//   producers  1/16  idempotent producer state                      partition/producer-state-manager.ts
//   rates      1/32  quota rates                                    security/quotas/tracked-clients.ts
//   metrics    1/32  pushed client metrics                          instrumentation/client-metrics/
// `maxResidentBytes` is the limit on the resident set size that docs/operations/sizing.md documents and that
// tests verify.
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

const MB = 1024 * 1024;

/** Fixed process overhead: code, threads and the young generation of the heap. */
const PROCESS_BYTES = 130 * MB;
/**
 * Fixed storage overhead: recent log data kept in memory, the read cache, data awaiting a checkpoint, and the
 * buffer pool.
 */
const LOG_BYTES = 110 * MB;
/** The allowance for garbage that has not been collected yet, as a fraction of the live bytes. */
const GARBAGE_RATIO = 0.5;

const MIN_BYTES = 64 * MB;
const MAX_BYTES = 512 * MB;

/** The limit for each category, in bytes. */
export interface MemoryBudget {
  readonly requests: number;
  readonly responses: number;
  readonly fetches: number;
  readonly groups: number;
  readonly producers: number;
  readonly rates: number;
  readonly metrics: number;
}

export interface MemoryConfig {
  /**
   * `moldau.memory.max.bytes`. If it is -1, the limit is derived from the machine's memory and the heap size.
   */
  readonly memoryMaxBytes: number;
  /** `queued.max.request.bytes`. If it is -1, requests get their default fraction of the budget. */
  readonly queuedMaxRequestBytes: number;
  readonly socketRequestMaxBytes: number;
}

export function createMemoryBudget(config: MemoryConfig): MemoryBudget {
  const eighth = Math.floor(memoryMaxBytes(config) / 8);
  const queued = config.queuedMaxRequestBytes;
  return {
    requests: queued > 0 ? queued : 3 * eighth,
    responses: 2 * eighth,
    fetches: eighth,
    groups: eighth,
    producers: eighth / 2,
    rates: eighth / 4,
    metrics: eighth / 4,
  };
}

/** Divides a budget equally among the brokers of a process. */
export function perBrokerBudget(budget: MemoryBudget, brokerCount: number): MemoryBudget {
  const { requests, responses, fetches, groups, producers, rates, metrics } = budget;
  return {
    requests: requests / brokerCount,
    responses: responses / brokerCount,
    fetches: fetches / brokerCount,
    groups: groups / brokerCount,
    producers: producers / brokerCount,
    rates: rates / brokerCount,
    metrics: metrics / brokerCount,
  };
}

/**
 * Returns an upper bound for the resident set size, in bytes, regardless of client behaviour. The bound
 * includes one request of the maximum size, even if the pool for large requests (a third of `requests`) is
 * smaller than that.
 */
export function maxResidentBytes(config: MemoryConfig): number {
  const { requests, responses, fetches, groups, producers, rates, metrics } = createMemoryBudget(config);
  const largeRequestBytes = Math.max(requests / 3, config.socketRequestMaxBytes);
  const clientBytes =
    (requests * 2) / 3 + largeRequestBytes + responses + fetches + groups + producers + rates + metrics;
  return PROCESS_BYTES + LOG_BYTES + Math.ceil(clientBytes * (1 + GARBAGE_RATIO));
}

/**
 * Returns the limits on persistent coordinator state, in bytes, across all brokers and partitions of the
 * process. The limits depend on the heap size, because all of that state is loaded at startup.
 *
 * - `offsets` (1/8 of the heap) limits groups and their committed offsets.
 * - `transactions` (1/16 of the heap) limits transactional IDs. The share coordinator uses the same value as
 *   its own limit.
 */
export function coordinatorStateLimits(heapBytes: number = getHeapStatistics().heap_size_limit): {
  readonly offsets: number;
  readonly transactions: number;
} {
  return { offsets: Math.floor(heapBytes / 8), transactions: Math.floor(heapBytes / 16) };
}

/** Returns the memory for the job ids of all queues of the process, which is an eighth of the heap. */
export function jobIdsLimit(): number {
  return Math.floor(getHeapStatistics().heap_size_limit / 8);
}

/** Memory used by an open, empty partition that this process leads. */
const PARTITION_BYTES = 4096;

/**
 * Returns how many partitions fit in a quarter of the heap. With more partitions, the process could run out
 * of memory, and would do so again on every restart.
 */
export function maxPartitionsForHeap(heapBytes: number = getHeapStatistics().heap_size_limit): number {
  return Math.floor(heapBytes / 4 / PARTITION_BYTES);
}

/** Returns `moldau.memory.max.bytes`, or the default for this machine if it is not set. */
export function memoryMaxBytes({ memoryMaxBytes: configured }: MemoryConfig): number {
  if (configured > 0) return configured;
  const containerBytes = process.constrainedMemory();
  const memory = containerBytes > 0 ? Math.min(containerBytes, totalmem()) : totalmem();
  return defaultMemoryLimit(memory, getHeapStatistics().heap_size_limit);
}

/**
 * Returns the smaller of two values: an eighth of the machine's or container's memory, and half of the heap.
 * The result is clamped to between 64 and 512 MB.
 */
export function defaultMemoryLimit(machineBytes: number, heapBytes: number): number {
  return Math.max(MIN_BYTES, Math.min(MAX_BYTES, Math.floor(machineBytes / 8), Math.floor(heapBytes / 2)));
}
