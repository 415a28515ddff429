// Joins a table with the rows of another table that its values refer to (KIP-213).
//
// Order 7 refers to customer 3, but the two rows are in different partitions. The order therefore subscribes
// at the customer's partition, which responds now and after each change of the customer. If the order moves
// to customer 4 meanwhile, the response for customer 3 can arrive last, and must be ignored.
//
//   left table --> subscribe --[requests, by foreign key]--> respond <-- right table
//        |                                                      |
//        +------------> resolve <--[responses, by origin]-------+
//
// The store of `respond` has the subscriptions. The store of `resolve` has the result.
//
//   s FOREIGN-KEY SEPARATOR KEY --> the partition of the left row
//   p FOREIGN-KEY               --> the next subscription to notify of a change of the right row
//   b FOREIGN-KEY               --> the backdating of that change, if it has one
//
// Invariants:
// - A response counts only if the left row still has its foreign key. It is joined with the current left row,
//   so responses from different partitions can arrive in any order.
// - If a stream joins the result, the responses are sorted, and each is joined with the left row of its time.
// - Every subscription gets a response, so a result never outlives its rows.

import { decodeKey, decodeValue, encodeKey, encodeValue, SEPARATOR } from '@moldau/store-format/encoding';
import { forwardNotBefore, readBackdating, withBackdating } from '../time/backdating.ts';
import type { Backdating, Forward, Node, StoreDefinition } from '../topology/node.ts';
import { withBackfill } from './backfill.ts';
import { HistoryReader, TableRows } from './table-rows.ts';
import { type Joiner, storeLookup, type TableNode } from './tables.ts';
import { RESULTS_PER_STEP } from './time-queue.ts';
import { discard, repartitionNodes } from './topics.ts';

export interface ForeignKeyJoin {
  readonly kind: 'inner' | 'left';
  readonly left: TableNode;
  readonly right: TableNode;
  readonly foreignKeyOf: (value: unknown, key: unknown) => unknown;
  readonly joiner: Joiner;
  readonly result: StoreDefinition;
  readonly subscriptions: StoreDefinition;
  readonly requestTopic: string;
  readonly responseTopic: string;
}

/** The encoded foreign key that the left row had when it was joined, or null if the row was deleted. */
type Expected = string | null;
/** Without `expected`, the request needs no response. */
type Request = [isSubscribed: boolean, key: unknown, partition: number, expected?: Expected];
type Response = [partition: number, expected: Expected, right: unknown];

/** Returns the nodes of the join. The last one is the resulting table. */
export function foreignKeyJoin(join: ForeignKeyJoin): [...Node[], TableNode] {
  const subscribe = withBackfill(subscribeNode(join), join.left, join.result.name);
  const requests = repartitionNodes(subscribe, join.requestTopic, { responseTopic: join.responseTopic });
  const respond = respondNode(join, requests[1], () =>
    resolve.stores!.some(({ historyOf }) => historyOf !== undefined),
  );
  const partitionOf = ([partition]: Response): number => partition;
  const responses = repartitionNodes(respond, join.responseTopic, { partitionOf });
  const resolve: TableNode = resolveNode(join, responses[1]);
  return [subscribe, ...requests, respond, ...responses, resolve];
}

function subscribeNode({ kind, left, foreignKeyOf }: ForeignKeyJoin): Node {
  return {
    label: 'subscribe',
    parents: [left],
    create({ partition }, forward = discard) {
      const input: Forward = (key, value, timestamp, old) => {
        if (value === null && old === null) return;
        const previous = old === null ? null : foreignKeyOf(old, key);
        const next = value === null ? null : foreignKeyOf(value, key);
        const expected = value === null ? null : encodeKey(next);
        const send = (foreignKey: unknown, request: Request): void => forward(foreignKey, request, timestamp);
        // As in Kafka Streams, the tombstone of an inner join is at least as new as the row that it had
        // joined.
        if (next === null && kind === 'inner') return send(previous, [false, key, partition, expected]);
        if (previous !== null && encodeKey(previous) !== expected) send(previous, [false, key, partition]);
        send(next, [next !== null, key, partition, expected]);
      };
      return { inputs: [input] };
    },
  };
}

/** @param isJoined returns whether a stream joins the result, so that each of its versions matters */
function respondNode(
  { right, subscriptions }: ForeignKeyJoin,
  requests: Node,
  isJoined: () => boolean,
): Node {
  return {
    label: 'respond',
    parents: [requests, right],
    stores: [subscriptions],
    values: right.values?.inside(([partition, expected, row]: Response, convert): Response => [
      partition,
      expected,
      convert(row),
    ]),
    create(context, forward = discard) {
      const store = context.store(subscriptions.name);
      const lookup = right.lookup(context);
      const checksOrder = context.ordering === 'time' && isJoined();
      const onRequest: Forward = (foreignKey, request, timestamp) => {
        const [isSubscribed, key, partition, expected] = request as Request;
        const subscription = `s${encodeKey(foreignKey)}${SEPARATOR}${encodeKey(key)}`;
        if (isSubscribed) context.put(store, subscription, partition, 0);
        else context.delete(store, subscription);
        if (expected === undefined) return;
        const row = foreignKey === null ? undefined : lookup(foreignKey);
        if (checksOrder && isSubscribed && (row?.timestamp ?? 0) > timestamp)
          context.count('unsorted', subscriptions.name);
        const response: Response = [partition, expected, isSubscribed ? (row?.value ?? null) : null];
        const rowTime = row?.timestamp ?? 0;
        forwardNotBefore(context, rowTime, forward)(key, response, Math.max(timestamp, rowTime));
      };
      /** A row can have millions of subscriptions, so they are notified in steps. */
      const notify = (id: string, from: string, value: unknown, timestamp: number): void => {
        const rows = store.scan(`s${id}${SEPARATOR}${from}`, `s${id}\u0002`, RESULTS_PER_STEP.value + 1);
        for (const [index, [subscription, { value: partition }]] of rows.entries()) {
          const key = subscription.slice(id.length + 2);
          if (index === RESULTS_PER_STEP.value || context.isStepFull) {
            context.put(store, `p${id}`, key, timestamp);
            const backdating = readBackdating(context.headers, timestamp);
            if (backdating !== undefined) context.put(store, `b${id}`, encodeValue(backdating), timestamp);
            return context.requestResume();
          }
          forward(decodeKey(key), [partition as number, id, value] satisfies Response, timestamp);
        }
      };
      const resume = (): void => {
        for (const [key, { value: from, timestamp }] of store.scan('p', 'q', 1)) {
          context.delete(store, key);
          context.requestResume();
          const id = key.slice(1);
          const saved = store.get(`b${id}`);
          if (saved !== undefined) context.delete(store, `b${id}`);
          context.isolate(store, decodeKey(id), null, timestamp, (foreignKey) => {
            if (saved?.timestamp === timestamp)
              context.headers = withBackdating(undefined, decodeValue(saved.value) as Backdating);
            notify(id, from as string, lookup(foreignKey)?.value ?? null, timestamp);
          });
        }
      };
      const onChange: Forward = (key, value, timestamp) => notify(encodeKey(key), '', value, timestamp);
      return { inputs: [onRequest, onChange], resume };
    },
  };
}

function resolveNode(
  { kind, left, foreignKeyOf, joiner, result }: ForeignKeyJoin,
  responses: Node,
): TableNode {
  const node: TableNode = {
    label: kind === 'inner' ? 'joinByForeignKey' : 'leftJoinByForeignKey',
    parents: [responses],
    lookups: [left],
    stores: [result],
    roots: [result.name],
    lookup: (context) => storeLookup(context, result),
    create(context, forward) {
      const reader = new HistoryReader(context, node, 0);
      const rows = new TableRows(context, result.name);
      const lookup = left.lookup(context);
      const update: Forward = (key, value, timestamp) => {
        const id = rows.store.keyOf(key);
        const old = rows.get(id);
        if (value === null && old === undefined) return;
        rows.set(id, value === null ? undefined : encodeValue(value), timestamp);
        forward?.(key, value, timestamp, old === undefined ? null : decodeValue(old.value));
      };
      const input: Forward = (key, response, timestamp) => {
        const [, expected, right] = response as Response;
        const row = lookup(key, reader.isActive ? context.order : undefined);
        if (expected !== (row === undefined ? null : encodeKey(foreignKeyOf(row.value, key)))) return;
        const exists = row !== undefined && (right !== null || kind === 'left');
        const value = exists ? joiner(row.value, right, key) : null;
        forwardNotBefore(context, row?.timestamp ?? 0, update)(key, value, timestamp);
      };
      return { inputs: [input], resume: () => reader.prune() };
    },
  };
  return node;
}
