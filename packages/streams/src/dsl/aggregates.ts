// Builds `count()`, `reduce()` and `aggregate()` for grouped streams, windows and tables, and
// `countDistinct()` and `top()` for grouped streams and time windows.

import type { AggregateOptions, Expiring, Named, TopOptions } from '../api/options.ts';
import { checkFunction, checkInteger, checkName, checkOptions, invalidArgument } from '../arguments.ts';
import { checkAggregate, rejectPromise } from '../operators/callbacks.ts';
import { copy } from '../operators/copies.ts';
import { memberCounts, type Summary } from '../operators/member-counts.ts';
import { type Aggregator, type Combine, toAggregator } from '../operators/tables.ts';
import type { Graph } from './graph.ts';

export interface Aggregation {
  readonly label: 'count' | 'reduce' | 'aggregate';
  readonly name: string;
  readonly retention: number | undefined;
  readonly add: Combine;
  /** Merges two sessions, or subtracts a row from its group. Only those aggregations have it. */
  readonly other: Combine;
}

type Callback = (...parameters: unknown[]) => unknown;
type AnyAggregateOptions = AggregateOptions<unknown, unknown, unknown>;
/** Empty for the aggregates whose rows cannot expire. */
type ExpiryRules = { readonly retention?: 'duration' };

/** Each record rewrites its top list. */
const MAX_TOP_LIMIT = 1000;
const AGGREGATE_RULES = { name: true, initial: true, add: true } as const;

/**
 * Returns the three methods, which pass their aggregation to `build`.
 *
 * @param other the additional callback that the aggregation needs
 */
export function aggregateMethods<T>(
  other: 'merge' | 'subtract' | undefined,
  build: (aggregation: Aggregation) => T,
  expiry: ExpiryRules = {},
) {
  return {
    count(options: Named & Expiring): T {
      checkOptions<Named>('count()', options, { ...expiry, name: true });
      const combine: Combine = (a, b) => (a as number) + (other === 'merge' ? (b as number) : -1);
      return build({
        label: 'count',
        retention: options.retention,
        name: options.name,
        add: (count) => (count as number) + 1,
        other: combine,
      });
    },
    reduce(reducer: Callback, ...rest: unknown[]): T {
      const [second, options] = other === 'subtract' ? rest : [reducer, ...rest];
      checkOptions('reduce()', options as Named, { ...expiry, name: true });
      const reduce = checked('the reducer', reducer);
      const add: Combine = (old, value, key) => (old === null ? value : reduce(old, value, key));
      return build({
        label: 'reduce',
        retention: (options as Expiring).retention,
        name: (options as Named).name,
        add,
        other: checked('`subtract`', second),
      });
    },
    aggregate(options: AnyAggregateOptions & Expiring & { merge?: unknown; subtract?: unknown }): T {
      checkOptions<AnyAggregateOptions>('aggregate()', options, {
        ...AGGREGATE_RULES,
        ...expiry,
        ...(other && { [other]: true }),
      });
      const { name, initial } = options;
      checkFunction('`initial`', initial);
      const combine = checked('`add`', options.add);
      const add: Combine = (old, value, key) => combine(old ?? copy(initial()), value, key);
      return build({
        label: 'aggregate',
        retention: options.retention,
        name,
        add,
        other: other ? checked(`\`${other}\``, options[other]) : add,
      });
    },
  };
}

/** Returns the methods of a group whose records are never subtracted or merged. */
export function appendOnlyMethods<T>(
  graph: Graph,
  build: (label: string, name: string, aggregator: Aggregator, retention?: number) => T,
  expiry?: ExpiryRules,
) {
  const summarize = (label: string, select: Callback, name: string, summary: Summary): T => {
    checkFunction(`the first argument of ${label}()`, select);
    // A longer list would lack the members that the shorter one has dropped.
    const kind = summary.kind === 'top' ? `the counts for a top list of ${summary.limit}` : 'distinct values';
    const members = graph.defineStore(`${checkName(name)}-members`, kind);
    return build(
      label,
      name,
      memberCounts(members, (value, key) => rejectPromise(select(value, copy(key))), summary),
    );
  };
  return {
    ...aggregateMethods(
      undefined,
      ({ label, name, add, retention }) => build(label, name, toAggregator(add), retention),
      expiry,
    ),
    countDistinct(select: Callback, options: Named): T {
      checkOptions('countDistinct()', options, { name: true });
      return summarize('countDistinct', select, options.name, { kind: 'distinct' });
    },
    top(select: Callback, options: TopOptions): T {
      checkOptions('top()', options, { name: true, limit: true });
      const limit = checkInteger('limit', options.limit, 1);
      if (limit > MAX_TOP_LIMIT)
        throw invalidArgument(`\`limit\` must be at most ${MAX_TOP_LIMIT}, got ${limit}.`);
      return summarize('top', select, options.name, { kind: 'top', limit });
    },
  };
}

function checked(name: string, callback: unknown): Combine {
  checkFunction(name, callback);
  return (old, value, key) => checkAggregate((callback as Callback)(old, value, copy(key)));
}
