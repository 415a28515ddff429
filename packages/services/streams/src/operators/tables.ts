// The operators that produce tables: stored tables, aggregates, views and joins by key. They follow Kafka
// Streams' KTable, including the timestamps of their results.
//
//   ENCODED KEY --> value, timestamp
//
// Invariant: a table forwards each change with the key's previous value, which downstream aggregates
// subtract.

import { forwardNotBefore } from '../time/backdating.ts';
import type { Forward, Lookup, Node, Operator, StoreDefinition, TaskContext } from '../topology/node.ts';
import { copy } from './copies.ts';
import { HistoryReader, TableRows } from './table-rows.ts';
import { discard } from './topics.ts';

export interface TableNode extends Node {
  lookup(context: TaskContext): Lookup;
  /** The stores from which `lookup` reads. */
  readonly roots: readonly string[];
}

/** Returns the new value of a key, or null to delete it. `old` is null for a new key. */
export type Combine = (old: unknown, value: unknown, key: unknown) => unknown;
export type Joiner = (left: unknown, right: unknown, key: unknown) => unknown;
export type JoinKind = 'inner' | 'left' | 'outer';

export interface LookupJoinConfig {
  readonly kind: 'inner' | 'left';
  /** Returns the table key of a record. */
  readonly keyOf: (value: unknown, key: unknown) => unknown;
  readonly joiner: Joiner;
  /** Empty for a global table, of which a record meets the current row. */
  readonly histories: readonly StoreDefinition[];
  readonly grace: number;
}

/** How records become an aggregate. */
export interface Aggregator {
  /** The stores that it needs beside that of the aggregates. */
  readonly stores: readonly StoreDefinition[];
  open(context: TaskContext): {
    /** Like `Combine`. `start` is that of the window, or 0. */
    readonly add: (old: unknown, value: unknown, key: unknown, start: number) => unknown;
    /** Called when the windows that start at or before `lastStart` accept no more records. */
    readonly close?: (lastStart: number) => void;
  };
}

/** Keeps the latest value of each key. */
export function storedTableNode(parent: Node, definition: StoreDefinition): TableNode {
  return withStore('table', parent, definition, (context, forward) => {
    const { name, values } = definition;
    const rows = new TableRows(context, name);
    const { store } = rows;
    const input: Forward = (key, value, timestamp) => {
      if (key === null) return context.count('dropped');
      const id = store.keyOf(key);
      const entry = forward === undefined ? undefined : store.get(id);
      const old = entry === undefined ? null : values.decode(entry.value);
      rows.set(id, value === null ? undefined : values.encode(value), timestamp);
      forward?.(key, value, timestamp, old);
    };
    return { inputs: [input] };
  });
}

/** Combines each record with its key's aggregate. */
export function aggregateNode(
  label: string,
  parent: Node,
  definition: StoreDefinition,
  aggregator: Aggregator,
): TableNode {
  const node = withStore(label, parent, definition, (context, forward) => {
    const { add } = aggregator.open(context);
    const { name, values } = definition;
    const rows = new TableRows(context, name);
    const { store } = rows;
    const input: Forward = (key, value, timestamp) => {
      if (key === null || value === null) return context.count('dropped');
      const id = store.keyOf(key);
      const entry = store.get(id);
      const result = add(entry === undefined ? null : values.decode(entry.value), value, key, 0);
      const latest = Math.max(timestamp, entry?.timestamp ?? 0);
      rows.set(id, result === null ? undefined : values.encodeAggregate(result), latest);
      if (forward === undefined) return;
      const next = forwardNotBefore(context, entry?.timestamp ?? 0, forward);
      // `add` may have modified the previous value, so it is decoded again.
      next(key, result, latest, entry === undefined ? null : values.decode(entry.value));
    };
    return { inputs: [input] };
  });
  return { ...node, stores: [definition, ...aggregator.stores] };
}

export function toAggregator(add: Combine): Aggregator {
  return { stores: [], open: () => ({ add }) };
}

/**
 * Maps the values of a table without storing them.
 *
 * @param map returns null to omit the row
 */
export function viewNode(
  label: 'filter' | 'mapValues',
  parent: TableNode,
  map: (value: unknown, key: unknown) => unknown,
): TableNode {
  const apply = (value: unknown, key: unknown): unknown => (value === null ? null : map(value, key));
  return {
    label,
    parents: [parent],
    roots: parent.roots,
    values: label === 'filter' ? parent.values : undefined,
    create(_context, forward) {
      if (forward === undefined) return { inputs: [discard] };
      const input: Forward = (key, value, timestamp, old) => {
        const next = apply(value, key);
        const previous = apply(old, key);
        if (next !== null || previous !== null || label !== 'filter') forward(key, next, timestamp, previous);
      };
      return { inputs: [input] };
    },
    lookup(context) {
      const lookup = parent.lookup(context);
      return (key, asOf) => {
        const row = lookup(key, asOf);
        const value = row === undefined ? null : map(row.value, key);
        return value === null ? undefined : { value, timestamp: row!.timestamp };
      };
    },
  };
}

/** Joins two tables by their keys. */
export function tableJoinNode(kind: JoinKind, left: TableNode, right: TableNode, joiner: Joiner): TableNode {
  const join = (key: unknown, leftValue: unknown, rightValue: unknown): unknown =>
    hasResult(kind, leftValue !== null, rightValue !== null) ? joiner(leftValue, rightValue, key) : null;
  return {
    label: kind === 'inner' ? 'join' : `${kind}Join`,
    parents: [left, right],
    lookups: [left, right],
    roots: [...left.roots, ...right.roots],
    create(context, forward) {
      if (forward === undefined) return { inputs: [discard, discard] };
      const side = (lookupOther: Lookup, isLeft: boolean): Forward => {
        const needsOther = kind === 'inner' || (kind === 'left' && !isLeft);
        return (key, value, timestamp, old) => {
          const row = lookupOther(key);
          if (row === undefined && (needsOther || (value === null && old === null))) return;
          const other = row === undefined ? null : row.value;
          const result = (own: unknown, match: unknown): unknown =>
            isLeft ? join(key, own, match) : join(key, match, own);
          const next = forwardNotBefore(context, row?.timestamp ?? 0, forward);
          next(key, result(value, copy(other)), Math.max(timestamp, row?.timestamp ?? 0), result(old, other));
        };
      };
      return { inputs: [side(right.lookup(context), true), side(left.lookup(context), false)] };
    },
    lookup(context) {
      const lookupLeft = left.lookup(context);
      const lookupRight = right.lookup(context);
      return (key, asOf) => {
        const l = lookupLeft(key, asOf);
        const r = lookupRight(key, asOf);
        const value = join(key, l === undefined ? null : l.value, r === undefined ? null : r.value);
        return value === null
          ? undefined
          : { value, timestamp: Math.max(l?.timestamp ?? 0, r?.timestamp ?? 0) };
      };
    },
  };
}

/**
 * Joins each record of a stream with the row of its time. A record that is out of order by more than the
 * grace period meets the row at the start of that period.
 */
export function lookupJoinNode(stream: Node, table: TableNode, config: LookupJoinConfig): Node {
  const { kind, keyOf, joiner, histories, grace } = config;
  const node: Node = {
    label: kind === 'inner' ? 'join' : 'leftJoin',
    parents: [stream],
    lookups: [table],
    stores: histories,
    create(context, forward = discard) {
      const reader = new HistoryReader(context, node, grace);
      const lookup = table.lookup(context);
      let newest = 0;
      const lookUpAt = (key: unknown, timestamp: number): ReturnType<Lookup> => {
        newest = Math.max(newest, timestamp);
        const asOf = timestamp === newest ? timestamp : Math.max(timestamp, reader.horizon);
        const row = lookup(key, asOf);
        const isMissed =
          row === undefined ? reader.canMissDeletedRow(timestamp, asOf) : row.timestamp > timestamp;
        if (isMissed || reader.canBeCompacted(timestamp)) context.count('unsorted', table.roots[0]!);
        return row;
      };
      const find = reader.isActive ? lookUpAt : (key: unknown) => lookup(key);
      const input: Forward = (key, value, timestamp) => {
        if (value === null) return context.count('dropped');
        const tableKey = keyOf(value, key);
        const row = tableKey === null ? undefined : find(tableKey, timestamp);
        if (row !== undefined) forward(key, joiner(value, row.value, key), timestamp);
        else if (kind === 'left') forward(key, joiner(value, null, key), timestamp);
        else if (tableKey === null) context.count('dropped');
        else context.count('joinMisses', table.roots[0]!);
      };
      return { inputs: [input], resume: () => reader.prune() };
    },
  };
  return node;
}

/** Reads the rows of a store. */
export function storeLookup(context: TaskContext, { name, values }: StoreDefinition): Lookup {
  const rows = new TableRows(context, name);
  return (key, asOf) => {
    const entry = rows.get(rows.store.keyOf(key), asOf);
    return entry && { value: values.decode(entry.value), timestamp: entry.timestamp };
  };
}

function hasResult(kind: JoinKind, hasLeft: boolean, hasRight: boolean): boolean {
  if (kind === 'inner') return hasLeft && hasRight;
  return kind === 'left' ? hasLeft : hasLeft || hasRight;
}

function withStore(
  label: string,
  parent: Node,
  definition: StoreDefinition,
  create: (context: TaskContext, forward: Forward | undefined) => Operator,
): TableNode {
  const { name } = definition;
  const lookup = (context: TaskContext): Lookup => storeLookup(context, definition);
  return {
    label,
    parents: [parent],
    stores: [definition],
    roots: [name],
    values: definition.values,
    lookup,
    create,
  };
}
