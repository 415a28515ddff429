// Deletes the rows of a table that have not changed for a time. A second store sorts them by age.
//
//   x TIME KEY --> the row has this timestamp
//   k KEY      --> the entry's timestamp is the row's time in `x`
//
// Rows expire by the time of the whole task, and not of the table's input. A stream that joins a quiet table
// therefore never meets an expired row.
//
// If a deployment adds the retention, a backfill indexes the existing rows.
//
// Invariant: a row has at most one entry in `x`.

import { decodeKey } from '@moldau/store-format/encoding';
import type { Forward, Node, OperatorClock, StoreDefinition } from '../topology/node.ts';
import { NO_TIME } from '../topology/times.ts';
import { withBackfill } from './backfill.ts';
import { TableRows } from './table-rows.ts';
import type { TableNode } from './tables.ts';
import { TimeQueue } from './time-queue.ts';
import { discard } from './topics.ts';

/** @param table has its own store, and no clock */
export function withRowExpiry(table: TableNode, definition: StoreDefinition, retention: number): TableNode {
  return {
    ...table,
    stores: [...table.stores!, definition],
    backfill: { id: definition.name, roots: table.roots },
    create(context, forward = discard) {
      const rows = new TableRows(context, table.roots[0]!);
      const index = context.store(definition.name);
      const queue = new TimeQueue(context, index, 'x');
      let time = NO_TIME;
      const updateIndex: Forward = (key, value, timestamp) => {
        const id = rows.store.keyOf(key);
        const previous = index.get(`k${id}`);
        if (previous !== undefined) queue.delete(previous.timestamp, id);
        if (value === null) context.delete(index, `k${id}`);
        else {
          context.put(index, `k${id}`, 0, timestamp);
          queue.add(timestamp, id);
        }
      };
      const indexer: Node = { label: 'index', parents: [table], create: () => ({ inputs: [updateIndex] }) };
      const backfill = withBackfill(indexer, table, definition.name).create(context, undefined);
      const onChange: Forward = (key, value, timestamp, old) => {
        updateIndex(key, value, timestamp);
        forward(key, value, timestamp, old);
      };
      const expire = (timestamp: number, id: string): void => {
        context.delete(index, `k${id}`);
        const row = rows.get(id);
        // A deployment without `retention` can have changed the row. A backdated row has an earlier time.
        if (row === undefined || row.timestamp > timestamp) return;
        context.isolate(rows.store, decodeKey(id), null, timestamp + retention, (key, _value, due) => {
          rows.set(id, undefined, due);
          forward(key, null, due, table.stores![0]!.values.decode(row.value));
        });
      };
      const clock: OperatorClock = {
        get nextDue() {
          return queue.earliest + retention;
        },
        poll(order) {
          if (order < clock.nextDue) return false;
          time = order;
          context.requestResume();
          return true;
        },
      };
      const resume = (): void => {
        backfill.resume?.();
        queue.drain(time - retention, expire);
      };
      return { inputs: table.create(context, onChange).inputs, resume, clock };
    },
  };
}
