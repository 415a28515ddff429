// Distinct counts and top lists. Each member has its own entry in a second store, so the cost of a record
// does not depend on the number of members.
//
//   m START KEY SEPARATOR MEMBER --> how often the member has occurred; START is 0 without windows
//
// Invariants:
// - Counts never decrease, so only the member of the current record can enter a top list.
// - A tie is decided by the order of the members, and never by the order of the records.

import { SEPARATOR } from '@moldau/store-format/encoding';
import type { TopEntry } from '../api/streams-and-tables.ts';
import type { Store } from '../state/store.ts';
import type { StoreDefinition } from '../topology/node.ts';
import type { Aggregator } from './tables.ts';
import { TimeQueue } from './time-queue.ts';

export type Summary = { readonly kind: 'distinct' } | { readonly kind: 'top'; readonly limit: number };

/** @param select returns a record's member, or null if it has none */
export function memberCounts(
  definition: StoreDefinition,
  select: (value: unknown, key: unknown) => unknown,
  summary: Summary,
): Aggregator {
  return {
    stores: [definition],
    open(context) {
      const store = context.store(definition.name);
      const members = new TimeQueue(context, store, 'm');
      return {
        add(old, value, key, start) {
          const aggregate = old ?? (summary.kind === 'distinct' ? 0 : []);
          const member = select(value, key);
          if (member === null) return aggregate;
          const id = members.keyOf(start, store.keyOf(key) + SEPARATOR + store.keyOf(member));
          const count = Number(store.get(id)?.value ?? 0) + 1;
          if (summary.kind === 'distinct' && count > 1) return aggregate;
          members.put(id, start, count, 0);
          if (summary.kind === 'distinct') return (aggregate as number) + 1;
          return rank(store, aggregate as TopEntry<unknown>[], { value: member, count }, summary.limit);
        },
        close: (lastStart) => void members.drain(lastStart),
      };
    },
  };
}

/** Returns the top list after the count of `entry` has increased by one. */
function rank(
  store: Store,
  top: TopEntry<unknown>[],
  entry: TopEntry<unknown>,
  limit: number,
): TopEntry<unknown>[] {
  const id = store.keyOf(entry.value);
  // If the list has the member, it has its previous count. That check avoids encoding most other members.
  const others = top.filter(({ value, count }) => count !== entry.count - 1 || store.keyOf(value) !== id);
  const lastBetter = others.findLastIndex(
    ({ value, count }) => count > entry.count || (count === entry.count && store.keyOf(value) < id),
  );
  others.splice(lastBetter + 1, 0, entry);
  return others.slice(0, limit);
}
