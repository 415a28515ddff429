// The public types of the low-level processor.

import type { KeyRange, QueryableTable, Row } from './queries.ts';

/**
 * An operator with its own state and timers, for `stream.process()`. Its functions are synchronous. Keep all
 * state in stores: a variable is neither restored after a failure nor moved with its partition.
 */
export interface Processor<K, V, KOut, VOut> {
  /** Names the store of the timers. It must be unique in the application. */
  readonly name: string;
  /** The stores that the processor uses, from `app.store()`. Several processors can share one. */
  readonly stores?: readonly StoreName[];
  /**
   * How long a record or a timer waits for out-of-order and delayed records, in ms of event time. Default: it
   * waits only for those that have been produced.
   */
  readonly grace?: number;
  /** After this time in ms without a record, event time follows the wall clock. Default: never. */
  readonly idleTimeout?: number;
  readonly onRecord: (record: ProcessorRecord<K, V>, context: ProcessorContext<K, KOut, VOut>) => void;
  readonly onTimer?: (timer: Timer<K>, context: ProcessorContext<K, KOut, VOut>) => void;
}

export interface ProcessorRecord<K, V> extends Row<K, V> {
  readonly headers: Iterable<readonly [name: string, value: Uint8Array | null]>;
}

export interface Timer<K> {
  readonly key: K;
  /** The time for which the timer was set, in ms since the Unix epoch. */
  readonly time: number;
  /** `event` timers fire when the event time reaches `time`, and `wall` timers when the wall clock does. */
  readonly clock: 'event' | 'wall';
}

/** It is valid only during the call that received it. */
export interface ProcessorContext<K, KOut, VOut> {
  /** The processor's event time in this partition, in ms since the Unix epoch, or -1 at the start. */
  readonly eventTime: number;
  /** The wall clock, in ms since the Unix epoch. The test driver controls it. */
  readonly wallTime: number;
  /** Emits a record. `timestamp` defaults to that of the current record or timer. */
  forward(key: KOut, value: VOut, timestamp?: number | Date): void;
  /** Returns this partition of a store that is listed in the processor's `stores`. */
  store<SK, SV>(store: KeyValueStore<SK, SV>): StateStore<SK, SV>;
  /**
   * Sets the key's timer on a clock, and replaces its previous one. The timer survives restarts, and fires
   * once. `clock` defaults to `event`.
   */
  setTimer(key: K, time: number | Date, clock?: Timer<K>['clock']): void;
  cancelTimer(key: K, clock?: Timer<K>['clock']): void;
}

interface StoreName {
  readonly name: string;
}

/**
 * A store for processors, from `app.store()`. Its queries find a key in the partition of the same record key.
 */
export interface KeyValueStore<K, V> extends QueryableTable<K, V>, StoreName {}

/** One partition of a store. It includes the changes that are not committed yet. */
export interface StateStore<K, V> {
  /** Returns a copy of the value. Call `put()` to store a modification. */
  get(key: K): V | undefined;
  put(key: K, value: V): void;
  delete(key: K): void;
  /** Iterates over this partition's rows in the order of their keys. */
  range(bounds?: KeyRange<K>): Iterable<Row<K, V>>;
}
