// The public types of streams and tables. They have the semantics of Kafka Streams' KStream and KTable.
//
// Callbacks receive the value first. They are synchronous, except in `mapAsync()`. Keys and values that reach
// a store or a repartition must be plain data: primitives, plain objects, arrays, Date, Map, Set and bytes.

import type { Topic } from '@moldau/client';
import type {
  AggregateOptions,
  AsyncOptions,
  CdcOptions,
  Expiring,
  Named,
  OrderOptions,
  OutputTopic,
  RepartitionOptions,
  SessionAggregateOptions,
  SessionOptions,
  SourceOptions,
  StreamJoinOptions,
  TableAggregateOptions,
  TimeWindowOptions,
  TopOptions,
  Versioned,
} from './options.ts';
import type { KeyValueStore, Processor } from './processor.ts';
import type { QueryableSessions, QueryableTable, QueryableWindows, Windowed } from './queries.ts';

/** Defines a topology. Both an application and the test driver have these methods. */
export interface TopologyBuilder {
  /** Reads a topic as a stream of events. */
  stream<K, V>(topic: Topic<string, K, V>, options?: SourceOptions<K, V>): Stream<K, V>;
  /**
   * Reads a topic as a table that has the latest value of each key. A null value deletes the key. `name`
   * defaults to the topic's name, with hyphens in place of periods.
   */
  table<K, V>(
    topic: Topic<string, K, V>,
    options?: SourceOptions<K, NonNullable<V>> & Partial<Named> & Expiring,
  ): StoredTable<NonNullable<K>, NonNullable<V>>;
  /**
   * Like `table()`, but every instance has all partitions. A stream can join it by any key, without a
   * repartition. Its changes are not synchronized with the stream's event time.
   */
  globalTable<K, V>(
    topic: Topic<string, K, V>,
    options?: Partial<Named>,
  ): GlobalTable<NonNullable<K>, NonNullable<V>>;
  /**
   * Reads the change events of `moldau cdc` or Debezium as a table of rows. Given only its name, the topic
   * must hold JSON.
   *
   *     const customers = app.cdcTable('shop.public.customers', { key: (row: Customer) => row.id });
   */
  cdcTable<K, V extends object>(
    topic: string | { readonly name: string },
    options: CdcOptions<K, V>,
  ): StoredTable<K, V>;
  /** Defines a store for the processors of `stream.process()`. */
  store<K, V>(name: string, options?: Versioned<V>): KeyValueStore<K, V>;
  /** Returns the topology as a Mermaid flowchart. */
  toMermaid(): string;
}

/**
 * A sequence of events. After an operator that can change the key, the next join or aggregate repartitions
 * the stream through an internal topic. Those operators ignore and count a record whose key is null.
 */
export interface Stream<K, V> {
  /** Exists only as a type. It makes the compiler name the key when a join has the wrong one. */
  readonly keyType?: K;
  filter<W extends V>(predicate: (value: V, key: K) => value is W): Stream<K, W>;
  filter(predicate: (value: V, key: K) => boolean): Stream<K, V>;
  mapValues<W>(map: (value: V, key: K) => W): Stream<K, W>;
  map<L, W>(map: (value: V, key: K) => { readonly key: L; readonly value: W }): Stream<L, W>;
  selectKey<L>(select: (value: V, key: K) => L): Stream<L, V>;
  flatMapValues<W>(map: (value: V, key: K) => Iterable<W>): Stream<K, W>;
  flatMap<L, W>(map: (value: V, key: K) => Iterable<{ readonly key: L; readonly value: W }>): Stream<L, W>;
  /**
   * Maps values with an asynchronous function, such as an HTTP lookup. The calls for one key run one after
   * the other, and the results keep the order of the input. After a failure or a rebalance, a call can be
   * repeated.
   */
  mapAsync<W>(
    map: (value: V, key: K, signal: AbortSignal) => PromiseLike<W>,
    options: AsyncOptions,
  ): Stream<K, W>;
  /** Calls a function for its side effect. After a failure, it can be called again for the same record. */
  peek(callback: (value: V, key: K, timestamp: number) => void): Stream<K, V>;
  /** Sends each record to the first branch whose predicate accepts it, or else to `rest`. */
  branch<Name extends string>(
    predicates: Readonly<Record<Name, (value: V, key: K) => boolean>>,
  ): Record<Name | 'rest', Stream<K, V>>;
  merge<W>(other: Stream<K, W>): Stream<K, V | W>;
  /** Passes the records through an internal topic, which can have another number of partitions. */
  repartition(options: RepartitionOptions): Stream<K, V>;
  /** Runs a low-level processor. Name its output types: `process<string, Reminder>({ ... })`. */
  process<L, W>(processor: Processor<K, V, L, W>): Stream<L, W>;

  groupByKey(): GroupedStream<NonNullable<K>, V>;
  groupBy<L>(select: (value: V, key: K) => L): GroupedStream<NonNullable<L>, V>;
  /** Keeps the latest value of each key. A null value deletes the key. */
  toTable(options: Named & Expiring & OrderOptions): StoredTable<NonNullable<K>, NonNullable<V>>;

  /**
   * Joins each record with the row that its key had at the record's timestamp, and omits it if there is
   * none. `name` is needed only to distinguish the internal topics of two streams that join one table.
   */
  join<R, W>(
    table: Table<NonNullable<K>, R>,
    joiner: (value: NonNullable<V>, row: R, key: K) => W,
    options?: Partial<Named> & OrderOptions,
  ): Stream<K, W>;
  /** Like `join()`, but passes null for a missing row. */
  leftJoin<R, W>(
    table: Table<NonNullable<K>, R>,
    joiner: (value: NonNullable<V>, row: R | null, key: K) => W,
    options?: Partial<Named> & OrderOptions,
  ): Stream<K, W>;
  /** Joins each record with the row whose key `select` returns, and omits it if there is none. */
  joinGlobal<L, R, W>(
    table: GlobalTable<L, R>,
    select: (value: NonNullable<V>, key: K) => NoInfer<L> | null | undefined,
    joiner: (value: NonNullable<V>, row: R, key: K) => W,
  ): Stream<K, W>;
  /** Like `joinGlobal()`, but passes null for a missing row. */
  leftJoinGlobal<L, R, W>(
    table: GlobalTable<L, R>,
    select: (value: NonNullable<V>, key: K) => NoInfer<L> | null | undefined,
    joiner: (value: NonNullable<V>, row: R | null, key: K) => W,
  ): Stream<K, W>;
  /** Emits a result for each pair of records that have the same key and are close in event time. */
  joinStream<R, W>(
    other: Stream<K, R>,
    joiner: (left: NonNullable<V>, right: NonNullable<R>, key: K) => W,
    options: StreamJoinOptions<K, V | R>,
  ): Stream<K, W>;
  /** Like `joinStream()`. A record of this stream without a match is emitted when its window closes. */
  leftJoinStream<R, W>(
    other: Stream<K, R>,
    joiner: (left: NonNullable<V>, right: NonNullable<R> | null, key: K) => W,
    options: StreamJoinOptions<K, V | R>,
  ): Stream<K, W>;
  /** Like `leftJoinStream()`, for the records of both streams. */
  outerJoinStream<R, W>(
    other: Stream<K, R>,
    joiner: (left: NonNullable<V> | null, right: NonNullable<R> | null, key: K) => W,
    options: StreamJoinOptions<K, V | R>,
  ): Stream<K, W>;

  /**
   * Writes the records to a topic, with their event time and the headers of their input record. A function
   * chooses the topic for each record. The record fails if that topic is an input or an internal topic, or is
   * missing and not created automatically.
   */
  to(topic: OutputTopic<K, V> | ((value: V, key: K) => OutputTopic<K, V>)): void;
}

/** Aggregates without windows ignore and count a record whose value is null. */
export interface GroupedStream<K, V> {
  count(options: Named & Expiring): StoredTable<K, number>;
  reduce(
    reducer: (aggregate: NonNullable<V>, value: NonNullable<V>, key: K) => NonNullable<V> | null,
    options: Named & Expiring & OrderOptions & Versioned<NonNullable<V>>,
  ): StoredTable<K, NonNullable<V>>;
  aggregate<A>(options: AggregateOptions<K, NonNullable<V>, A> & Expiring & OrderOptions): StoredTable<K, A>;
  /** Counts the different results of `select` exactly. They are compared like keys, and null is ignored. */
  countDistinct(select: (value: NonNullable<V>, key: K) => unknown, options: Named): StoredTable<K, number>;
  /** Lists the most frequent results of `select`, apart from null. Ties are sorted like keys. */
  top<M>(
    select: (value: NonNullable<V>, key: K) => M,
    options: TopOptions,
  ): StoredTable<K, TopEntry<NonNullable<M>>[]>;
  /** Groups the records into tumbling windows, or into hopping windows if `advance` is set. */
  window(options: TimeWindowOptions<K, V>): TimeWindowedStream<K, V>;
  /** Groups the records into periods of activity. */
  session(options: SessionOptions<K, V>): SessionStream<K, V>;
}

export interface TimeWindowedStream<K, V> {
  count(options: Named): WindowedTable<K, number>;
  reduce(reducer: (aggregate: V, value: V, key: K) => V, options: Named & Versioned<V>): WindowedTable<K, V>;
  aggregate<A>(options: AggregateOptions<K, V, A>): WindowedTable<K, A>;
  /** Counts the different results of `select` exactly. They are compared like keys, and null is ignored. */
  countDistinct(select: (value: V, key: K) => unknown, options: Named): WindowedTable<K, number>;
  /** Lists the most frequent results of `select`, apart from null. Ties are sorted like keys. */
  top<M>(select: (value: V, key: K) => M, options: TopOptions): WindowedTable<K, TopEntry<NonNullable<M>>[]>;
}

/** A value in the result of `top()`, and the number of its records. */
export interface TopEntry<M> {
  readonly value: M;
  readonly count: number;
}

export interface SessionStream<K, V> {
  count(options: Named): SessionTable<K, number>;
  /** `reducer` also merges two sessions. */
  reduce(reducer: (aggregate: V, value: V, key: K) => V, options: Named & Versioned<V>): SessionTable<K, V>;
  aggregate<A>(options: SessionAggregateOptions<K, V, A>): SessionTable<K, A>;
}

/** The latest value of each key. A callback that returns null removes the row from its result. */
export interface Table<K, V> {
  /** Exists only as a type. It makes the compiler name the key when a join has the wrong one. */
  readonly keyType?: K;
  filter<W extends V>(predicate: (value: V, key: K) => value is W): Table<K, W>;
  filter(predicate: (value: V, key: K) => boolean): Table<K, V>;
  /**
   * The function must give the same result for the same row, because it is called for each use of the row.
   */
  mapValues<W>(map: (value: V, key: K) => W): Table<K, NonNullable<W>>;
  /**
   * Groups the rows by another key. A changed row is subtracted from its old group and added to its new one.
   */
  groupBy<L>(select: (value: V, key: K) => L): GroupedTable<NonNullable<L>, V>;

  join<R, W>(other: Table<K, R>, joiner: (left: V, right: R, key: K) => W): Table<K, NonNullable<W>>;
  leftJoin<R, W>(
    other: Table<K, R>,
    joiner: (left: V, right: R | null, key: K) => W,
  ): Table<K, NonNullable<W>>;
  outerJoin<R, W>(
    other: Table<K, R>,
    joiner: (left: V | null, right: R | null, key: K) => W,
  ): Table<K, NonNullable<W>>;
  /**
   * Joins each row with the row of `other` that `foreignKey` names (KIP-213). Changes of both are followed.
   */
  joinByForeignKey<L, R, W>(
    other: Table<L, R>,
    foreignKey: (value: V, key: K) => NoInfer<L> | null | undefined,
    joiner: (left: V, right: R, key: K) => W,
    options: Named,
  ): StoredTable<K, NonNullable<W>>;
  /** Like `joinByForeignKey()`, but passes null for a missing row. */
  leftJoinByForeignKey<L, R, W>(
    other: Table<L, R>,
    foreignKey: (value: V, key: K) => NoInfer<L> | null | undefined,
    joiner: (left: V, right: R | null, key: K) => W,
    options: Named,
  ): StoredTable<K, NonNullable<W>>;

  /** Returns the changes of the table. A deletion has the value null. */
  toStream(): Stream<K, V | null>;
  /** Writes the changes to a topic. A deletion is a tombstone. */
  to(topic: OutputTopic<K, V>): void;
}

/** A table that has its own store, and can therefore be queried. */
export interface StoredTable<K, V> extends Table<K, V>, QueryableTable<K, V> {}

export interface GlobalTable<K, V> extends Pick<QueryableTable<K, V>, 'get' | 'range'> {
  readonly isGlobal: true;
}

export interface GroupedTable<K, V> {
  count(options: Named): StoredTable<K, number>;
  reduce(
    add: (aggregate: V, value: V, key: K) => V,
    subtract: (aggregate: V, value: V, key: K) => V | null,
    options: Named & Versioned<V>,
  ): StoredTable<K, V>;
  aggregate<A>(options: TableAggregateOptions<K, V, A>): StoredTable<K, A>;
}

export interface WindowedTable<K, V> extends QueryableWindows<K, V> {
  /** Returns the updates or the final results. It omits the deletion of an aggregate. */
  toStream(): Stream<Windowed<K>, V>;
  /** Writes the updates or the final results to a topic. The key is `{ key, start, end }`. */
  to(topic: OutputTopic<Windowed<K>, V>): void;
}

export interface SessionTable<K, V> extends QueryableSessions<K, V> {
  /**
   * Returns the updates or the final results. When a session grows, an update deletes it with a null value.
   */
  toStream(): Stream<Windowed<K>, V | null>;
  /** Writes the records of `toStream()` to a topic. The key is `{ key, start, end }`. */
  to(topic: OutputTopic<Windowed<K>, V>): void;
}
