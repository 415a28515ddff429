// Builds `count()`, `reduce()` and `aggregate()` for grouped streams, windows and tables.

import type { AggregateOptions, Named } from '../api/options.ts';
import { checkFunction, checkOptions } from '../arguments.ts';
import { checkAggregate } from '../operators/callbacks.ts';
import { copy } from '../operators/copies.ts';
import type { Combine } from '../operators/tables.ts';

export interface Aggregation {
  readonly label: 'count' | 'reduce' | 'aggregate';
  readonly name: string;
  readonly add: Combine;
  /** Merges two sessions, or subtracts a row from its group. Only those aggregations have it. */
  readonly other: Combine;
}

type Callback = (...parameters: unknown[]) => unknown;
type AnyAggregateOptions = AggregateOptions<unknown, unknown, unknown>;

const AGGREGATE_RULES = { name: true, initial: true, add: true } as const;

/**
 * Returns the three methods, which pass their aggregation to `build`.
 *
 * @param other the additional callback that the aggregation needs
 */
export function aggregateMethods<T>(
  other: 'merge' | 'subtract' | undefined,
  build: (aggregation: Aggregation) => T,
) {
  return {
    count(options: Named): T {
      checkOptions('count()', options, { name: true });
      const combine: Combine = (a, b) => (a as number) + (other === 'merge' ? (b as number) : -1);
      return build({
        label: 'count',
        name: options.name,
        add: (count) => (count as number) + 1,
        other: combine,
      });
    },
    reduce(reducer: Callback, ...rest: unknown[]): T {
      const [second, options] = other === 'subtract' ? rest : [reducer, ...rest];
      checkOptions('reduce()', options as Named, { name: true });
      const reduce = checked('the reducer', reducer);
      const add: Combine = (old, value, key) => (old === null ? value : reduce(old, value, key));
      return build({
        label: 'reduce',
        name: (options as Named).name,
        add,
        other: checked('`subtract`', second),
      });
    },
    aggregate(options: AnyAggregateOptions & { merge?: unknown; subtract?: unknown }): T {
      checkOptions<AnyAggregateOptions>('aggregate()', options, {
        ...AGGREGATE_RULES,
        ...(other && { [other]: true }),
      });
      const { name, initial } = options;
      checkFunction('`initial`', initial);
      const combine = checked('`add`', options.add);
      const add: Combine = (old, value, key) => combine(old ?? copy(initial()), value, key);
      return build({
        label: 'aggregate',
        name,
        add,
        other: other ? checked(`\`${other}\``, options[other]) : add,
      });
    },
  };
}

function checked(name: string, callback: unknown): Combine {
  checkFunction(name, callback);
  return (old, value, key) => checkAggregate((callback as Callback)(old, value, copy(key)));
}
