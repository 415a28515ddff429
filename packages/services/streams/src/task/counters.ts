// The counters of an instance, which its tasks and its runtime increment.

import type { StreamsCounters } from '../api/application.ts';
import type { OperatorCounter } from '../topology/node.ts';

export type Counters = { -readonly [Name in keyof StreamsCounters]: number };

/** The stores of the operators that have raised a counter since its last warning. */
export type CountedBy = Readonly<Record<OperatorCounter, Set<string>>>;

export function createCounters(): Counters {
  return {
    processed: 0,
    late: 0,
    dropped: 0,
    joinMisses: 0,
    unsorted: 0,
    incomplete: 0,
    failed: 0,
    restored: 0,
    commits: 0,
    failedCommits: 0,
    rebalances: 0,
  };
}

export function createCountedBy(): CountedBy {
  return { late: new Set(), unsorted: new Set(), joinMisses: new Set(), incomplete: new Set() };
}
