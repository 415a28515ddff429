// Implements streams and tables. Each method validates its arguments and adds nodes to the graph. The types
// of keys and values exist only in api/streams-and-tables.ts.
//
// Invariant: a stream whose key may have changed is repartitioned before it reaches a store or a join.

import type { AnyTopic } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import { PROCESSOR_STORE_KIND } from '@moldau/store-format/description';
import { encodeKey } from '@moldau/store-format/encoding';
import type {
  AsyncOptions,
  Expiring,
  Named,
  OrderOptions,
  RepartitionOptions,
  SessionOptions,
  StreamJoinOptions,
  TimeWindowOptions,
} from '../api/options.ts';
import type { Processor } from '../api/processor.ts';
import {
  checkFunction,
  checkInteger,
  checkName,
  checkOptions,
  checkTopic,
  invalidArgument,
} from '../arguments.ts';
import { asyncMapNode } from '../operators/async-map.ts';
import { withBackfill } from '../operators/backfill.ts';
import { rejectPromise } from '../operators/callbacks.ts';
import { copy } from '../operators/copies.ts';
import { foreignKeyJoin } from '../operators/foreign-key-join.ts';
import { processorNode } from '../operators/processor.ts';
import { withRowExpiry } from '../operators/row-expiry.ts';
import { sessionWindowNode } from '../operators/session-windows.ts';
import { withOrderCheck } from '../operators/sort.ts';
import { streamJoinNode } from '../operators/stream-join.ts';
import {
  aggregateNode,
  type Combine,
  type JoinKind,
  lookupJoinNode,
  storedTableNode,
  tableJoinNode,
  type TableNode,
  toAggregator,
  viewNode,
} from '../operators/tables.ts';
import { timeWindowNode } from '../operators/time-windows.ts';
import { discard, passThrough, routerNode, sinkNode } from '../operators/topics.ts';
import {
  ASYNC_STORE_KIND,
  EXPIRY_STORE_KIND,
  type Forward,
  type Node,
  type TaskContext,
} from '../topology/node.ts';
import { repartitionTopic } from '../topology/topology.ts';
import { aggregateMethods, appendOnlyMethods, type ResultStore } from './aggregates.ts';
import type { Graph } from './graph.ts';
import { checkOrderOptions, ORDER_RULES } from './ordering.ts';
import { sessionQueries, tableQueries, windowQueries } from './queries.ts';
import { resolveSessions, resolveStreamJoin, resolveTimeWindows } from './window-options.ts';

type Callback = (first: unknown, second: unknown, third?: unknown) => unknown;
type CreateForward = (next: Forward, context: TaskContext) => Forward;
/** Passes a record to `target` if it belongs to that branch. */
type Offer = (branch: number, target: Forward) => void;
type TableJoinOptions = Partial<Named> & OrderOptions;
interface KeyValue {
  readonly key?: unknown;
  readonly value?: unknown;
}

const DEFAULT_CONCURRENCY = 16;
const DEFAULT_CALL_TIMEOUT_MS = 30_000;

export class DslStream {
  readonly #graph: Graph;
  readonly #node: Node;
  /** Whether the records of one key can be in several partitions. */
  readonly #isRekeyed: boolean;

  constructor(graph: Graph, node: Node, isRekeyed = false) {
    this.#graph = graph;
    this.#node = graph.add(node);
    this.#isRekeyed = isRekeyed;
  }

  filter(predicate: Callback): DslStream {
    const accepts = checked('filter()', predicate);
    return this.#pass('filter', (next) => (key, value, time) => {
      if (accepts(value, key)) next(key, value, time);
    });
  }

  mapValues(callback: Callback): DslStream {
    const map = checked('mapValues()', callback);
    return this.#then('mapValues', (next) => (key, value, time) => next(key, map(value, key), time));
  }

  map(callback: Callback): DslStream {
    const map = checked('map()', callback);
    return this.#then('map', (next) => (key, value, time) => forwardPair(next, map(value, key), time), true);
  }

  selectKey(callback: Callback): DslStream {
    const select = checked('selectKey()', callback);
    return this.#pass(
      'selectKey',
      (next) => (key, value, time) => next(copy(select(value, key)), value, time),
      true,
    );
  }

  flatMapValues(callback: Callback): DslStream {
    const map = checked('flatMapValues()', callback);
    return this.#then('flatMapValues', (next) => (key, value, time) => {
      for (const each of map(value, key) as Iterable<unknown>) next(key, copy(each ?? null), time);
    });
  }

  flatMap(callback: Callback): DslStream {
    const map = checked('flatMap()', callback);
    const create =
      (next: Forward): Forward =>
      (key, value, time) => {
        for (const pair of map(value, key) as Iterable<unknown>) forwardPair(next, copy(pair), time);
      };
    return this.#then('flatMap', create, true);
  }

  mapAsync(map: Callback, options: AsyncOptions): DslStream {
    checkFunction('the first argument of mapAsync()', map);
    checkOptions('mapAsync()', options, { name: true, concurrency: true, timeout: 'duration' });
    const concurrency = checkInteger('concurrency', options.concurrency ?? DEFAULT_CONCURRENCY, 1);
    const timeout = checkInteger('timeout', options.timeout ?? DEFAULT_CALL_TIMEOUT_MS, 1);
    const store = this.#graph.defineStore(options.name, ASYNC_STORE_KIND);
    const node = asyncMapNode(this.#node, store, { map, concurrency, timeout });
    return new DslStream(this.#graph, node, this.#isRekeyed);
  }

  peek(callback: Callback): DslStream {
    const peek = checked('peek()', callback);
    return this.#pass('peek', (next) => (key, value, time) => {
      peek(value, key, time);
      next(key, value, time);
    });
  }

  branch(predicates: Readonly<Record<string, Callback>>): Record<string, DslStream> {
    const names = Object.keys(predicates);
    if (names.includes('rest'))
      throw invalidArgument('branch() reserves the name `rest` for the other records.');
    const tests = names.map((name) => checked('branch()', predicates[name]!));
    const tagged = this.#then('branch', (next) => (key, value, time) => {
      const index = tests.findIndex((accepts) => accepts(copy(value), key));
      const chosen = index < 0 ? names.length : index;
      // Only one branch receives the value. Unlike data, a function is not copied for each of them.
      const offer: Offer = (branch, target) => {
        if (branch === chosen) target(key, value, time);
      };
      next(key, offer, time);
    });
    const select = (name: string, index: number): DslStream => {
      const label = name.replaceAll(/[^\w -]/g, '_');
      const node = statelessNode(
        label,
        tagged.#node,
        (next) => (_key, offer) => (offer as Offer)(index, next),
      );
      return new DslStream(this.#graph, { ...node, values: this.#node.values }, this.#isRekeyed);
    };
    return Object.fromEntries([...names, 'rest'].map((name, index) => [name, select(name, index)]));
  }

  merge(other: DslStream): DslStream {
    this.#checkOther('merge()', other);
    const values = this.#node.values?.merge(other.#node.values);
    const node = { label: 'merge', parents: [this.#node, other.#node], values, create: passThrough };
    return new DslStream(this.#graph, node, this.#isRekeyed || other.#isRekeyed);
  }

  repartition(options: RepartitionOptions): DslStream {
    checkOptions('repartition()', options, { name: true, partitions: true });
    const { name, partitions } = options;
    if (partitions !== undefined) checkInteger('partitions', partitions, 1);
    return new DslStream(this.#graph, this.#graph.repartition(this.#node, checkName(name), partitions));
  }

  process(processor: Processor<unknown, unknown, unknown, unknown>): DslStream {
    checkOptions('process()', processor, {
      name: true,
      stores: 'opaque',
      ...ORDER_RULES,
      onRecord: true,
      onTimer: true,
    });
    checkFunction('`onRecord`', processor.onRecord);
    if (processor.onTimer !== undefined) checkFunction('`onTimer`', processor.onTimer);
    if (processor.grace !== undefined) checkInteger('grace', processor.grace, 0);
    if (processor.idleTimeout !== undefined) checkInteger('idleTimeout', processor.idleTimeout, 1);
    const graph = this.#graph;
    const own = (processor.stores ?? []).map(({ name }) => graph.findStore(name));
    if (!own.every((store) => store?.kind === PROCESSOR_STORE_KIND))
      throw invalidArgument('`stores` takes only the results of store() of the same application.');
    const timers = graph.defineStore(processor.name, "a processor's timers");
    const stores = [timers, ...own.filter((store) => store !== undefined)];
    const node = graph.add(processorNode(this.#partitioned(timers.name), stores, processor));
    graph.ordering.sortRecords(node, timers.name, processor);
    return new DslStream(graph, node, true);
  }

  groupBy(select: Callback) {
    return this.selectKey(select).groupByKey();
  }

  groupByKey() {
    const graph = this.#graph;
    const defineStore = ({ name, traits }: ResultStore, kind: string) =>
      [this.#keyed(checkName(name)), graph.defineStore(name, kind, traits)] as const;
    const windowed = (node: Node, { name, order }: ResultStore, isFinal: boolean, omitsNull: boolean) => {
      const results = new DslStream(graph, node, true);
      // A final result waits for the watermark in any case, so a sort does not delay it.
      if (isFinal && order !== undefined) graph.ordering.sortRecords(node, name, {});
      return {
        toStream: (): DslStream => (omitsNull ? results.filter((value) => value !== null) : results),
        to: (topic: AnyTopic): void => addSink(graph, node, topic, true),
      };
    };
    return {
      ...appendOnlyMethods(
        graph,
        (result, aggregator) => {
          const { label, retention, order } = result;
          const node = aggregateNode(label, ...defineStore(result, `the result of ${label}()`), aggregator);
          return order ? orderedTable(graph, node, retention, order) : storedTable(graph, node, retention);
        },
        { retention: 'duration' },
      ),
      window(options: TimeWindowOptions<unknown, unknown>) {
        const config = resolveTimeWindows(options);
        const { layout, isFinal } = config;
        return appendOnlyMethods(graph, (result, aggregator) => {
          const { label } = result;
          const kind = `the ${isFinal ? 'final ' : ''}results of ${label}() for ${layout.description}`;
          const node = timeWindowNode(`window ${label}`, ...defineStore(result, kind), config, aggregator);
          return {
            ...windowed(node, result, isFinal, label !== 'count'),
            ...windowQueries(graph.reader, node.stores![0]!, layout),
          };
        });
      },
      session(options: SessionOptions<unknown, unknown>) {
        const config = resolveSessions(options);
        return aggregateMethods('merge', (aggregation) => {
          const { label, add, other: merge } = aggregation;
          const kind = `the results of ${label}() for sessions with a gap of ${config.gap} ms`;
          const node = sessionWindowNode(`session ${label}`, ...defineStore(aggregation, kind), config, {
            add,
            merge,
          });
          return {
            ...windowed(node, aggregation, config.isFinal, false),
            ...sessionQueries(graph.reader, node.stores![0]!),
          };
        });
      },
    };
  }

  toTable(options: Named & Expiring & OrderOptions): DslTable {
    checkOptions('toTable()', options, { name: true, retention: 'duration', ...ORDER_RULES });
    const store = this.#graph.defineStore(options.name, 'a table', { values: this.#node.values });
    const node = storedTableNode(this.#keyed(store.name), store);
    return orderedTable(this.#graph, node, options.retention, options);
  }

  join(table: DslTable, joiner: Callback, options?: TableJoinOptions): DslStream {
    return this.#joinTable('inner', table, joiner, options);
  }

  leftJoin(table: DslTable, joiner: Callback, options?: TableJoinOptions): DslStream {
    return this.#joinTable('left', table, joiner, options);
  }

  joinGlobal(table: DslGlobalTable, select: Callback, joiner: Callback): DslStream {
    return this.#joinGlobal('inner', table, select, joiner);
  }

  leftJoinGlobal(table: DslGlobalTable, select: Callback, joiner: Callback): DslStream {
    return this.#joinGlobal('left', table, select, joiner);
  }

  joinStream(other: DslStream, joiner: Callback, options: StreamJoinOptions<unknown, unknown>): DslStream {
    return this.#joinStream('inner', other, joiner, options);
  }

  leftJoinStream(
    other: DslStream,
    joiner: Callback,
    options: StreamJoinOptions<unknown, unknown>,
  ): DslStream {
    return this.#joinStream('left', other, joiner, options);
  }

  outerJoinStream(
    other: DslStream,
    joiner: Callback,
    options: StreamJoinOptions<unknown, unknown>,
  ): DslStream {
    return this.#joinStream('outer', other, joiner, options);
  }

  to(target: AnyTopic | Callback): void {
    const graph = this.#graph;
    if (typeof target !== 'function') return addSink(graph, this.#node, target, false);
    graph.add(routerNode(this.#node, checked('to()', target), (topic) => graph.checkChosenTopic(topic)));
  }

  #then(label: string, create: CreateForward, isRekeyed = this.#isRekeyed): DslStream {
    return new DslStream(this.#graph, statelessNode(label, this.#node, create), isRekeyed);
  }

  /** Like `#then()`, for an operator that leaves the values as they are. */
  #pass(label: string, create: CreateForward, isRekeyed = this.#isRekeyed): DslStream {
    const node = { ...statelessNode(label, this.#node, create), values: this.#node.values };
    return new DslStream(this.#graph, node, isRekeyed);
  }

  /** Returns a node that has all records of a key in one partition. */
  #partitioned(name: string): Node {
    return this.#isRekeyed
      ? this.#graph.repartition(this.#node, name)
      : this.#graph.requirePlacement(this.#node);
  }

  /** Like `#partitioned()`, for an operator that ignores records without a key. */
  #keyed(name: string): Node {
    if (!this.#isRekeyed) return this.#partitioned(name);
    const withKeys = this.#pass(
      'filter',
      (next, context) => (key, value, time) =>
        key === null ? context.count('dropped') : next(key, value, time),
    );
    return withKeys.#partitioned(name);
  }

  #joinTable(
    kind: 'inner' | 'left',
    table: DslTable,
    joiner: Callback,
    options: TableJoinOptions = {},
  ): DslStream {
    if (!(table instanceof DslTable) || table.graph !== this.#graph)
      throw invalidArgument(
        'join() needs a table of the same application. See also joinStream() and joinGlobal().',
      );
    checkOptions('join()', options, { name: true, ...ORDER_RULES });
    checkOrderOptions(options);
    const name = options.name === undefined ? `${table.node.roots[0]}-join` : checkName(options.name);
    const stream = kind === 'inner' ? this.#keyed(name) : this.#partitioned(name);
    const graph = this.#graph;
    const node = lookupJoinNode(stream, table.node, {
      kind,
      keyOf: (_, key) => key,
      joiner: checkedJoiner('join()', joiner),
      histories: graph.ordering.historiesOf(table.node),
      grace: options.grace ?? 0,
    });
    graph.ordering.awaitRows(graph.add(node), table.node, name, options);
    return new DslStream(graph, node);
  }

  #joinGlobal(kind: 'inner' | 'left', table: DslGlobalTable, select: Callback, joiner: Callback): DslStream {
    if (!table?.isGlobal || table.graph !== this.#graph)
      throw invalidArgument('joinGlobal() needs a global table of the same application.');
    const keyOf = checked('joinGlobal()', select);
    const join = checkedJoiner('joinGlobal()', joiner);
    return new DslStream(
      this.#graph,
      lookupJoinNode(this.#node, table.node, { kind, keyOf, joiner: join, histories: [], grace: 0 }),
      this.#isRekeyed,
    );
  }

  #joinStream(
    kind: JoinKind,
    other: DslStream,
    joiner: Callback,
    options: StreamJoinOptions<unknown, unknown>,
  ): DslStream {
    this.#checkOther('joinStream()', other);
    const config = { kind, ...resolveStreamJoin(options) };
    const description = `the records of a join (${kind}) from -${config.before} ms to +${config.after} ms`;
    const store = this.#graph.defineStore(options.name, description);
    const parents = [
      this.#partitioned(`${store.name}-left`),
      other.#partitioned(`${store.name}-right`),
    ] as const;
    return new DslStream(
      this.#graph,
      streamJoinNode(parents, store, config, checkedJoiner('joinStream()', joiner)),
    );
  }

  #checkOther(method: string, other: DslStream): void {
    if (!(other instanceof DslStream) || other.#graph !== this.#graph)
      throw invalidArgument(`${method} needs a stream of the same application.`);
  }
}

export interface DslGlobalTable {
  readonly isGlobal: true;
  readonly graph: Graph;
  readonly node: TableNode;
}

export class DslTable {
  readonly graph: Graph;
  readonly node: TableNode;

  constructor(graph: Graph, node: TableNode) {
    this.graph = graph;
    this.node = graph.add(node);
  }

  filter(predicate: Callback): DslTable {
    const accepts = checked('filter()', predicate);
    return new DslTable(
      this.graph,
      viewNode('filter', this.node, (value, key) => (accepts(value, key) ? value : null)),
    );
  }

  mapValues(map: Callback): DslTable {
    return new DslTable(this.graph, viewNode('mapValues', this.node, checked('mapValues()', map)));
  }

  groupBy(callback: Callback) {
    const select = checked('groupBy()', callback);
    const { graph } = this;
    // Each record holds the value to add and the value to subtract.
    const create =
      (next: Forward): Forward =>
      (key, value, time, old) => {
        invariant(old !== undefined, 'table forwards a change without the previous value');
        const oldGroup = old === null ? null : select(old, key);
        const newGroup = value === null ? null : select(value, key);
        if (oldGroup !== null && newGroup !== null && encodeKey(oldGroup) === encodeKey(newGroup))
          return next(newGroup, [value, old], time);
        if (oldGroup !== null) next(oldGroup, [null, old], time);
        if (newGroup !== null) next(newGroup, [value, null], time);
      };
    return aggregateMethods('subtract', ({ label, name, traits, add, other: subtract }) => {
      const kind = `the result of ${label}() on a table`;
      const store = graph.defineStore(name, kind, traits);
      const values = this.node.values?.inside((rows: unknown[], convert) => rows.map(convert));
      const grouped = { ...statelessNode('groupBy', this.node, create), values };
      const changes = graph.repartition(graph.add(withBackfill(grouped, this.node, store.name)), store.name);
      const apply: Combine = (aggregate, change, key) => {
        const [added, removed] = change as [unknown, unknown];
        const rest = removed === null || aggregate === null ? aggregate : subtract(aggregate, removed, key);
        return added === null ? rest : add(rest, added, key);
      };
      return storedTable(graph, aggregateNode(label, changes, store, toAggregator(apply)));
    });
  }

  join(other: DslTable, joiner: Callback): DslTable {
    return this.#join('inner', other, joiner);
  }

  leftJoin(other: DslTable, joiner: Callback): DslTable {
    return this.#join('left', other, joiner);
  }

  outerJoin(other: DslTable, joiner: Callback): DslTable {
    return this.#join('outer', other, joiner);
  }

  joinByForeignKey(other: DslTable, foreignKey: Callback, joiner: Callback, options: Named): DslTable {
    return this.#joinByForeignKey('inner', other, { foreignKey, joiner }, options);
  }

  leftJoinByForeignKey(other: DslTable, foreignKey: Callback, joiner: Callback, options: Named): DslTable {
    return this.#joinByForeignKey('left', other, { foreignKey, joiner }, options);
  }

  toStream(): DslStream {
    const { graph, node } = this;
    return new DslStream(graph, {
      label: 'toStream',
      parents: [node],
      values: node.values,
      create: passThrough,
    });
  }

  to(topic: AnyTopic): void {
    checkTopic('to()', topic);
    const { graph, node } = this;
    graph.add(
      withBackfill(sinkNode(node, topic, true), node, graph.nameOutputBackfill(node.roots, topic.name)),
    );
  }

  #join(kind: JoinKind, other: DslTable, joiner: Callback): DslTable {
    this.#checkOther(other);
    // Each change would arrive on both sides, with two different previous values.
    const shared = this.node.roots.find((root) => other.node.roots.includes(root));
    if (shared !== undefined)
      throw invalidArgument(`both sides of a join come from the table ${shared}. Use mapValues() instead.`);
    return new DslTable(
      this.graph,
      tableJoinNode(kind, this.node, other.node, checkedJoiner('join()', joiner)),
    );
  }

  #joinByForeignKey(
    kind: 'inner' | 'left',
    other: DslTable,
    callbacks: { readonly foreignKey: Callback; readonly joiner: Callback },
    options: Named,
  ): DslTable {
    this.#checkOther(other);
    checkOptions('joinByForeignKey()', options, { name: true });
    const { graph } = this;
    const foreignKeyOf = checked('joinByForeignKey()', callbacks.foreignKey);
    const joiner = checkedJoiner('joinByForeignKey()', callbacks.joiner);
    const result = graph.defineStore(options.name, `the result of a foreign-key join (${kind})`);
    const nodes = foreignKeyJoin({
      kind,
      left: this.node,
      right: other.node,
      foreignKeyOf,
      joiner,
      result,
      subscriptions: graph.defineStore(
        `${result.name}-subscriptions`,
        'the subscriptions of a foreign-key join',
      ),
      requestTopic: repartitionTopic(graph.id, `${result.name}-requests`),
      responseTopic: repartitionTopic(graph.id, `${result.name}-responses`),
    });
    for (const node of nodes) graph.add(node);
    const table = nodes.at(-1) as TableNode;
    graph.ordering.sortResponses(table, this.node);
    return storedTable(graph, table);
  }

  #checkOther(other: DslTable): void {
    if (!(other instanceof DslTable) || other.graph !== this.graph)
      throw invalidArgument('a table can be joined only with a table of the same application.');
  }
}

/** Returns a table with the queries of its store. */
export function storedTable(graph: Graph, table: TableNode, retention?: number): DslTable {
  let node = table;
  if (retention !== undefined) {
    checkInteger('retention', retention, 1);
    const index = graph.defineStore(`${table.roots[0]}-expiries`, EXPIRY_STORE_KIND);
    node = withRowExpiry(table, index, retention);
  }
  return Object.assign(new DslTable(graph, node), tableQueries(graph.reader, node.stores![0]!));
}

/** Like `storedTable()`, for a table whose rows depend on the order of a stream's records. */
function orderedTable(
  graph: Graph,
  node: TableNode,
  retention: number | undefined,
  order: OrderOptions,
): DslTable {
  checkOrderOptions(order);
  const table = storedTable(graph, withOrderCheck(node), retention);
  graph.ordering.sortRecords(table.node, node.roots[0]!, order);
  return table;
}

function statelessNode(label: string, parent: Node, create: CreateForward): Node {
  return {
    label,
    parents: [parent],
    create: (context, next = discard) => ({ inputs: [create(next, context)] }),
  };
}

function addSink(graph: Graph, parent: Node, topic: AnyTopic, isTable: boolean): void {
  checkTopic('to()', topic);
  graph.add(sinkNode(parent, topic, isTable));
}

function checked(method: string, callback: Callback): Callback {
  checkFunction(`the callback of ${method}`, callback);
  return (value, key, timestamp) => rejectPromise(callback(value, copy(key), timestamp));
}

function checkedJoiner(method: string, joiner: Callback): Callback {
  checkFunction(`the callback of ${method}`, joiner);
  return (left, right, key) => rejectPromise(joiner(left, right, copy(key)));
}

function forwardPair(next: Forward, pair: unknown, timestamp: number): void {
  if (typeof pair !== 'object' || pair === null || !('key' in pair && 'value' in pair))
    throw new TypeError('the callback must return records as { key, value }');
  next(copy((pair as KeyValue).key ?? null), (pair as KeyValue).value ?? null, timestamp);
}
