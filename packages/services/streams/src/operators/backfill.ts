// Passes the existing rows of a table to an operator that a deployment has added: an aggregate, a foreign-key
// join or an output. The task commits the position of the scan with its offsets.
//
//   keys of the table:   | passed on, and so are their changes | the scan will read their latest rows |
//                                                              ^ from
//
// Invariant: the operator receives each row once as an insertion, and then every later change of it.

import { AFTER_ALL, decodeKey, SEPARATOR } from '@moldau/store-format/encoding';
import type { Store, Undoable } from '../state/store.ts';
import { withBackdating } from '../time/backdating.ts';
import type { BackfillState, Forward, Node } from '../topology/node.ts';
import type { TableNode } from './tables.ts';
import { RESULTS_PER_STEP } from './time-queue.ts';

/**
 * @param node has the table as its only parent, and no work of its own
 * @param id the name of the store that the node feeds, or from `Graph.nameOutputBackfill()`
 */
export function withBackfill(node: Node, table: TableNode, id: string): Node {
  return {
    ...node,
    backfill: { id, roots: table.roots },
    create(context, forward) {
      const operator = node.create(context, forward);
      const { backfills } = context;
      if (backfills.get(id)?.state !== 'scanning') return operator;
      const target = operator.inputs[0]!;
      const stores = table.roots.map((name) => context.store(name));
      const lookup = table.lookup(context);
      const position: Undoable = { undo: (previous) => backfills.set(id, previous as BackfillState) };
      const moveTo = (next: BackfillState): void => {
        context.remember(position, backfills.get(id));
        backfills.set(id, next);
      };
      const insert: Forward = (key) => {
        const row = lookup(key);
        if (row === undefined) return;
        if (row.timestamp > 0) return target(key, row.value, row.timestamp, null);
        // The store does not have the timestamp of a row that is backdated to 0.
        const timestamp = Math.floor(context.now);
        context.headers = withBackdating(undefined, { kind: 'assumed', since: 0, timestamp });
        target(key, row.value, timestamp, null);
      };
      const resume = (): void => {
        const current = backfills.get(id)!;
        if (current.state === 'done' || context.isPaused) return;
        const keys = nextKeys(stores, current.from);
        if (keys.length === 0) return moveTo({ state: 'done' });
        context.requestResume();
        for (const text of keys) {
          const key = decodeKey(text);
          context.isolate(stores[0]!, key, null, 0, insert);
          moveTo({ state: 'scanning', from: text + SEPARATOR });
          if (context.isStepFull) return;
        }
      };
      const input: Forward = (key, value, timestamp, old) => {
        const current = backfills.get(id)!;
        if (current.state === 'done' || stores[0]!.keyOf(key) < current.from)
          target(key, value, timestamp, old);
      };
      return { inputs: [input], resume };
    },
  };
}

/** Returns the first keys that any of the stores has. A join of tables has several stores. */
function nextKeys(stores: readonly Store[], from: string): string[] {
  const pages = stores.map((store) => store.prefetch(from, AFTER_ALL, RESULTS_PER_STEP.value));
  // A store can have further keys after the end of its page.
  const last = pages.flatMap((page) => page.at(-1) ?? []).sort()[0] ?? '';
  return [...new Set(pages.flat())].filter((key) => key <= last).sort();
}
