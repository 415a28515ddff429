// Aggregates records in tumbling or hopping windows. A window includes its start and excludes its end.
//
//   start          end       end + grace                 start + retention
//     |------------|-------------|-----------------------------|------------> event time
//      accepts records           closed: queries only           deleted
//
//   w START KEY --> aggregate      every window, or only the closed ones if final results are emitted
//   o START KEY --> aggregate      the open windows whose final result is yet to be emitted
//
// Invariant: each final result is emitted exactly once, because it leaves `o` in the same transaction.

import type { AnyTopic } from '@moldau/client';
import { decodeKey, decodeValue, encodeValue } from '../state/encoding.ts';
import type { Entry } from '../state/state-database.ts';
import type { Forward, Node, StoreDefinition } from '../topology/node.ts';
import { copy } from './copies.ts';
import { EventClock } from './event-clock.ts';
import type { Combine } from './tables.ts';
import { TimeQueue } from './time-queue.ts';
import { discard, writeTo } from './topics.ts';

/** The options that all windows have. Durations are in ms. */
export interface WindowConfig {
  readonly grace: number;
  readonly retention: number;
  readonly isFinal: boolean;
  readonly idleTimeout: number | undefined;
  readonly late: AnyTopic | undefined;
}

export interface TimeWindowConfig extends WindowConfig {
  readonly size: number;
  readonly advance: number;
}

export const TIME_WINDOW_PREFIXES = ['w', 'o'] as const;

export function timeWindowNode(
  label: string,
  parent: Node,
  definition: StoreDefinition,
  config: TimeWindowConfig,
  add: Combine,
): Node {
  const { size, advance, grace, retention, isFinal, idleTimeout, late } = config;
  const node: Node = {
    label,
    parents: [parent],
    stores: [definition],
    sinks: late ? [late.name] : [],
    create(context, forward = discard) {
      const store = context.store(definition.name);
      const retained = new TimeQueue(context, store, TIME_WINDOW_PREFIXES[0]);
      const open = isFinal ? new TimeQueue(context, store, TIME_WINDOW_PREFIXES[1]) : retained;
      const nextDue = (): number => open.earliest + (isFinal ? size + grace : retention);
      const clock = new EventClock(context, store, { node, idleTimeout }, nextDue);
      const onLate = late ? writeTo(context, late) : discard;
      const close = (start: number, id: string, { value, timestamp }: Entry): void => {
        if (start + retention > clock.time) retained.add(start, id, value, timestamp);
        const key = { key: decodeKey(id), start, end: start + size };
        context.isolate(store, key, decodeValue(value), timestamp, forward);
      };
      const resume = (): void => {
        if (isFinal) open.drain(clock.time - size - grace, close);
        retained.drain(clock.time - retention);
      };
      const input: Forward = (key, value, timestamp) => {
        if (key === null) return context.count('dropped');
        clock.observe(timestamp);
        const id = store.keyOf(key);
        const first = Math.floor(Math.max(0, timestamp - size + advance) / advance) * advance;
        for (let start = first; start <= timestamp; start += advance) {
          if (start + size + grace <= clock.time) continue;
          const storeKey = open.keyOf(start, id);
          const entry = store.get(storeKey);
          const result = add(
            entry === undefined ? null : decodeValue(entry.value),
            advance < size ? copy(value) : value,
            key,
          );
          const latest = Math.max(timestamp, entry?.timestamp ?? 0);
          if (result === null) context.delete(store, storeKey);
          else open.put(storeKey, start, encodeValue(result), latest);
          if (!isFinal) forward({ key, start, end: start + size }, result, latest);
        }
        if (first + size + grace <= clock.time) {
          context.count('late');
          onLate(key, value, timestamp);
        }
        resume();
      };
      return { inputs: [input], resume, clock };
    },
  };
  return node;
}
