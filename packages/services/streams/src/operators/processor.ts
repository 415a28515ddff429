// Runs an application's own processor, with key-value stores and durable timers.
//
//   e TIME KEY, w TIME KEY   --> a timer in event time or wall-clock time
//   E KEY, W KEY             --> the time of the key's timer
//
// Invariants:
// - A key has at most one timer of each kind. A timer is removed in the transaction of its results.
// - The event-time timers that are due at a record's time fire before that record.

import { InternalLimit, MoldauError } from '@moldau/primitives';
import { decodeKey, encodeKey, toKeyRange } from '@moldau/store-format/encoding';
import type { ProcessorContext, Processor, StateStore, Timer } from '../api/processor.ts';
import type { Store } from '../state/store.ts';
import { readBackdating } from '../time/backdating.ts';
import { holdAt } from '../topology/times.ts';
import type { Forward, Node, StoreDefinition, TaskContext } from '../topology/node.ts';
import { rejectPromise, toTimestamp } from './callbacks.ts';
import { copy } from './copies.ts';
import { EventClock } from './event-clock.ts';
import { TimeQueue } from './time-queue.ts';
import { discard } from './topics.ts';

type AnyProcessor = Processor<unknown, unknown, unknown, unknown>;

/** @param stores the store of the timers, followed by the processor's own */
export function processorNode(
  parent: Node,
  stores: readonly StoreDefinition[],
  processor: AnyProcessor,
): Node {
  const node: Node = {
    label: `process ${processor.name}`,
    parents: [parent],
    stores,
    choosesTimestamps: true,
    delay: processor.onTimer === undefined ? undefined : 'event time',
    create(context, forward = discard) {
      const store = context.store(stores[0]!.name);
      const queues = { event: new TimeQueue(context, store, 'e'), wall: new TimeQueue(context, store, 'w') };
      const { idleTimeout, grace = 0 } = processor;
      const clock = new EventClock(context, store, { node, idleTimeout, grace }, () => queues.event.earliest);
      const views = new Map(stores.slice(1).map((own) => [own.name, storeView(context, own, () => current)]));
      /** The timestamp of the record or timer that is being processed. */
      let current: number | undefined;
      const checkActive = (): void => {
        if (current === undefined)
          throw new MoldauError('INVALID_STATE', 'the context is valid only during a call of the processor');
      };
      const timeKey = (id: string, kind: Timer<unknown>['clock']): string =>
        (kind === 'event' ? 'E' : 'W') + id;
      const cancel = (id: string, kind: Timer<unknown>['clock']): void => {
        checkActive();
        if (kind !== 'event' && kind !== 'wall')
          throw new MoldauError('INVALID_ARGUMENT', "a timer's clock is 'event' or 'wall'");
        const entry = store.get(timeKey(id, kind));
        if (entry === undefined) return;
        queues[kind].delete(entry.timestamp, id);
        context.delete(store, timeKey(id, kind));
      };
      const api: ProcessorContext<unknown, unknown, unknown> = {
        get eventTime() {
          return clock.time;
        },
        get wallTime() {
          return context.now;
        },
        forward(key, value, timestamp) {
          checkActive();
          forward(
            copy(key ?? null),
            copy(value ?? null),
            timestamp === undefined ? current! : toTimestamp(timestamp),
          );
        },
        store({ name }) {
          checkActive();
          if (!views.has(name))
            throw new MoldauError('INVALID_ARGUMENT', `add the store ${name} to the processor's \`stores\``);
          return views.get(name) as never;
        },
        setTimer(key, at, kind = 'event') {
          if (processor.onTimer === undefined)
            throw new MoldauError('INVALID_ARGUMENT', 'the processor has no `onTimer`');
          const id = encodeKey(key);
          const time = toTimestamp(at);
          cancel(id, kind);
          queues[kind].add(time, id);
          context.put(store, timeKey(id, kind), 0, time);
          if (time <= context.now) context.requestResume();
        },
        cancelTimer: (key, kind = 'event') => cancel(encodeKey(key), kind),
      };
      const call = (timestamp: number, callback: () => unknown): void => {
        current = timestamp;
        try {
          rejectPromise(callback());
        } finally {
          current = undefined;
        }
      };
      const fire = (kind: Timer<unknown>['clock']) => (time: number, id: string) => {
        context.delete(store, timeKey(id, kind));
        context.isolate(store, decodeKey(id), null, time, (key) =>
          call(time, () => processor.onTimer?.({ key, time, clock: kind }, api)),
        );
      };
      const onEventTime = fire('event');
      const onWallTime = fire('wall');
      const resume = (): void => {
        queues.event.drain(clock.time, onEventTime);
        queues.wall.drain(context.now, onWallTime);
        queues.event.findEarliest();
      };
      /** If more timers are due than fit into a step, the key's own must still precede its record. */
      const fireTimersBefore = (key: unknown): void => {
        if (queues.event.drain(clock.time, onEventTime)) return;
        const id = encodeKey(key);
        const time = store.get(timeKey(id, 'event'))?.timestamp ?? Infinity;
        if (time > clock.time) return;
        queues.event.delete(time, id);
        onEventTime(time, id);
      };
      const input: Forward = (key, value, timestamp) => {
        const isUnsorted = context.isOverdue && timestamp < Math.max(clock.time, store.progress.observed);
        // A row that a snapshot only repeats has no turn to miss.
        if (isUnsorted && readBackdating(context.headers, timestamp)?.kind !== 'assumed')
          context.count('unsorted', processor.name);
        clock.observe(timestamp);
        clock.passQuietInputs();
        fireTimersBefore(key);
        const headers = context.headers ?? [];
        call(timestamp, () => processor.onRecord({ key: copy(key), value, timestamp, headers }, api));
        queues.event.drain(clock.time, onEventTime);
      };
      return { inputs: [input], resume, clock, hold: () => holdAt(queues.event.earliest) };
    },
  };
  return node;
}

/** The rows that `range()` reads at once. */
const PAGE_ROWS = new InternalLimit('streams.range-rows', 256);

function storeView(
  context: TaskContext,
  { name, values }: StoreDefinition,
  timestamp: () => number | undefined,
): StateStore<unknown, unknown> {
  const store: Store = context.store(name);
  const put = (key: unknown, value: unknown): void => {
    const at = timestamp();
    if (at === undefined)
      throw new MoldauError('INVALID_STATE', 'a store can be changed only during a call of the processor');
    if (value === null) context.delete(store, store.keyOf(key));
    else context.put(store, store.keyOf(key), values.encodeAggregate(value), at);
  };
  return {
    get(key) {
      const entry = store.get(store.keyOf(key));
      return entry && values.decode(entry.value);
    },
    put,
    delete: (key) => put(key, null),
    *range(bounds = {}) {
      const [first, to] = toKeyRange(bounds);
      let rows = store.scan(first, to, PAGE_ROWS.value);
      while (rows.length > 0) {
        for (const [key, { value, timestamp }] of rows)
          yield { key: decodeKey(key), value: values.decode(value), timestamp };
        rows = store.scan(`${rows.at(-1)![0]}\u0001`, to, PAGE_ROWS.value);
      }
    },
  };
}
