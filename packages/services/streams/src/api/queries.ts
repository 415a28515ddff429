// The public types of queries. A query reads committed state. Only `range()` can ask other instances.

export interface Row<K, V> {
  readonly key: K;
  readonly value: V;
  /** The event time of the row, in ms since the Unix epoch. */
  readonly timestamp: number;
}

/**
 * A key with its window, in ms since the Unix epoch. A time window excludes `end`. A session includes it.
 */
export interface Windowed<K> {
  readonly key: K;
  readonly start: number;
  readonly end: number;
}

export interface WindowRow<K, V> extends Windowed<K> {
  readonly value: V;
}

/**
 * Both bounds are inclusive. Strings, numbers, bigints and bytes have their natural order. Arrays sort by
 * their elements.
 */
export interface KeyRange<K> {
  readonly from?: K;
  readonly to?: K;
}

/** Selects the windows that overlap this period. Both bounds are inclusive, and default to no bound. */
export interface TimeRange {
  readonly from?: number | Date;
  readonly to?: number | Date;
}

export interface QueryOptions {
  /** How long to wait for a rebalance or a restoration, in ms. Default: 10,000. */
  readonly timeout?: number;
}

export interface ScanOptions extends QueryOptions {
  /** Reads only the partitions of this instance. Default: false. */
  readonly local?: boolean;
}

/** The instance that processes a key's partition. */
export interface KeyLocation {
  readonly partition: number;
  /** Whether it is this instance. */
  readonly isLocal: boolean;
  /** The `endpoint` option of that instance. */
  readonly endpoint: string | undefined;
  /** Whether this instance has a standby replica of the partition. */
  readonly hasStandby: boolean;
}

export interface Locatable<K> {
  /**
   * Finds the instance that can query a key.
   *
   * @throws StreamsError TIMED_OUT during a long rebalance, or INVALID_STATE if the application is not
   *   running
   */
  locate(key: K, options?: QueryOptions): Promise<KeyLocation>;
}

export interface QueryableTable<K, V> extends Locatable<K> {
  /**
   * Returns a key's value, or undefined if it has none.
   *
   * @throws StreamsError NOT_LOCAL if another instance has the key, TIMED_OUT or INVALID_STATE
   */
  get(key: K, options?: QueryOptions): Promise<V | undefined>;
  /**
   * Iterates over rows in the order of their keys. A long iteration also sees later commits.
   *
   * @throws StreamsError NOT_LOCAL if another instance has a partition and `sendQuery` is not set, TIMED_OUT
   *   or INVALID_STATE
   */
  range(options?: KeyRange<K> & ScanOptions): AsyncIterable<Row<K, V>>;
}

export interface QueryableSessions<K, V> extends Locatable<K> {
  /**
   * Returns a key's open and retained windows, in the order of their start.
   *
   * @throws StreamsError NOT_LOCAL if another instance has the key, TIMED_OUT or INVALID_STATE
   */
  get(key: K, options?: TimeRange & QueryOptions): Promise<WindowRow<K, V>[]>;
}

export interface QueryableWindows<K, V> extends QueryableSessions<K, V> {
  /**
   * Iterates over the windows of all keys, in the order of their start and their key.
   *
   * @throws StreamsError NOT_LOCAL if another instance has a partition and `sendQuery` is not set, TIMED_OUT
   *   or INVALID_STATE
   */
  range(options?: TimeRange & ScanOptions): AsyncIterable<WindowRow<K, V>>;
}
