// Builds `count()`, `reduce()` and `aggregate()` for grouped streams, windows and tables, and
// `countDistinct()` and `top()` for grouped streams and time windows.

import type {
  AggregateOptions,
  Expiring,
  Named,
  OrderOptions,
  TopOptions,
  Versioned,
} from '../api/options.ts';
import { checkFunction, checkInteger, checkName, checkOptions, invalidArgument } from '../arguments.ts';
import { checkAggregate, rejectPromise } from '../operators/callbacks.ts';
import { copy } from '../operators/copies.ts';
import { memberCounts, type Summary } from '../operators/member-counts.ts';
import { type Aggregator, type Combine, toAggregator } from '../operators/tables.ts';
import { shapeOf } from '../state/value-format.ts';
import type { Graph, StoreTraits } from './graph.ts';
import { ORDER_RULES } from './ordering.ts';
import { resolveVersion, VERSION_RULES } from './versions.ts';

/** The store of an aggregation's results. */
export interface ResultStore {
  readonly label: 'count' | 'reduce' | 'aggregate' | 'countDistinct' | 'top';
  readonly name: string;
  readonly retention?: number | undefined;
  /** Undefined if the result does not depend on the order of the records. */
  readonly order?: OrderOptions;
  readonly traits?: StoreTraits;
}

export interface Aggregation extends ResultStore {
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
const AGGREGATE_RULES = { ...VERSION_RULES, name: true, initial: true, add: true } as const;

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
  const unwindowed = expiry.retention && { ...expiry, ...ORDER_RULES };
  return {
    count(options: Named & Expiring): T {
      checkOptions<Named>('count()', options, { ...expiry, name: true });
      return build({
        label: 'count',
        retention: options.retention,
        name: options.name,
        add: incrementCount,
        other: other === 'merge' ? sumCounts : decrementCount,
      });
    },
    reduce(reducer: Callback, ...rest: unknown[]): T {
      const [second, last] = other === 'subtract' ? rest : [reducer, ...rest];
      const options = last as Named & Expiring & OrderOptions & Versioned<unknown>;
      checkOptions<Named>('reduce()', options, { ...VERSION_RULES, ...unwindowed, name: true });
      const reduce = checked('the reducer', reducer);
      const add: Combine = (old, value, key) => (old === null ? value : reduce(old, value, key));
      return build({
        label: 'reduce',
        retention: options.retention,
        name: options.name,
        traits: { values: resolveVersion(options.name, options) },
        order: options,
        add,
        other: checked('`subtract`', second),
      });
    },
    aggregate(
      options: AnyAggregateOptions & Expiring & OrderOptions & { merge?: unknown; subtract?: unknown },
    ): T {
      checkOptions<AnyAggregateOptions>('aggregate()', options, {
        ...AGGREGATE_RULES,
        ...unwindowed,
        ...(other && { [other]: true }),
      });
      const { name, initial } = options;
      checkFunction('`initial`', initial);
      let shape: string | undefined;
      const combine = checked('`add`', options.add);
      const add: Combine = (old, value, key) => combine(old ?? copy(initial()), value, key);
      return build({
        label: 'aggregate',
        retention: options.retention,
        name,
        traits: { values: resolveVersion(name, options), shape: () => (shape ??= shapeOf(initial())) },
        order: options,
        add,
        other: other ? checked(`\`${other}\``, options[other]) : add,
      });
    },
  };
}

/** Returns the methods of a group whose records are never subtracted or merged. */
export function appendOnlyMethods<T>(
  graph: Graph,
  build: (store: ResultStore, aggregator: Aggregator) => T,
  expiry?: ExpiryRules,
) {
  const summarize = (label: ResultStore['label'], select: Callback, name: string, summary: Summary): T => {
    checkFunction(`the first argument of ${label}()`, select);
    // A longer list would lack the members that the shorter one has dropped.
    const kind = summary.kind === 'top' ? `the counts for a top list of ${summary.limit}` : 'distinct values';
    const members = graph.defineStore(`${checkName(name)}-members`, kind);
    return build(
      { label, name },
      memberCounts(members, (value, key) => rejectPromise(select(value, copy(key))), summary),
    );
  };
  return {
    ...aggregateMethods(
      undefined,
      (aggregation) => build(aggregation, toAggregator(aggregation.add)),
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

const incrementCount: Combine = (count) => ((count as number | null) ?? 0) + 1;
const decrementCount: Combine = (count) => (count as number) - 1;
const sumCounts: Combine = (earlier, later) => (earlier as number) + (later as number);

function checked(name: string, callback: unknown): Combine {
  checkFunction(name, callback);
  return (old, value, key) => checkAggregate((callback as Callback)(old, value, copy(key)));
}
