// Implements `sendMany()`: sends the records of an iterable with backpressure.
//
// Invariants:
// - Unacknowledged records never exceed the producer's buffer memory.
// - It yields to the event loop at least every YIELD_AFTER_BYTES, so that responses and other work are
//   processed.

import type { Clock } from '@moldau/runtime';

import { aborted, clientError } from '../errors/kafka-error.ts';
import type { AnyTopic } from '../topic.ts';
import type { RecordGroup } from './batch/record-group.ts';
import { orAborted } from './or-aborted.ts';
import type { AnyRecord } from './record-bytes.ts';

/** Counts key and value bytes. */
const TURN_AFTER = 1024 * 1024;
/** A second limit, because small records also take time. */
const TURN_AFTER_RECORDS = 4096;

/** Accepts records one by one. `offer()` returns a promise if the record has to wait. */
export interface RecordSink {
  offer(topic: AnyTopic | string, record: AnyRecord, group: RecordGroup): Promise<void> | undefined;
}

/**
 * Resolves when all records are acknowledged.
 *
 * @throws the first failure, after outstanding records complete. ABORTED is thrown immediately, and
 *   outstanding records may still be stored.
 */
export async function sendAll(
  sink: RecordSink,
  topic: AnyTopic | string,
  records: Iterable<AnyRecord> | AsyncIterable<AnyRecord>,
  group: RecordGroup,
  clock: Clock,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (!isIterable(records))
    throw clientError('INVALID_ARGUMENT', 'the records argument is not iterable', {
      hint: 'Pass an array, generator or other iterable of `{ key, value }` objects. Use `send()` for a ' + 'single record.',
    });
  try {
    if (Symbol.asyncIterator in records) {
      for await (const record of signal === undefined ? records : untilAborted(records, signal)) {
        check(group, signal);
        const wait = sink.offer(topic, record, group);
        if (wait !== undefined) await orAborted(wait, signal, 'sendMany');
      }
    } else {
      let turnAt = TURN_AFTER;
      let count = 0;
      for (const record of records) {
        check(group, signal);
        const wait = sink.offer(topic, record, group);
        if (wait !== undefined) await orAborted(wait, signal, 'sendMany');
        else if (group.bytes >= turnAt || ++count % TURN_AFTER_RECORDS === 0) {
          turnAt = group.bytes + TURN_AFTER;
          await new Promise<void>((resolve) => clock.defer(resolve));
        }
      }
    }
  } finally {
    await orAborted(group.settled(), signal, 'sendMany');
  }
  if (group.failure !== undefined) throw group.failure;
}

function isIterable(records: unknown): boolean {
  const given = Object(records) as object;
  return Symbol.asyncIterator in given || Symbol.iterator in given;
}

/** Iterates over `records` until `signal` is aborted, even if the iterable is blocked. */
async function* untilAborted<R>(records: AsyncIterable<R>, signal: AbortSignal): AsyncGenerator<R> {
  const iterator = records[Symbol.asyncIterator]();
  let goesOn = false;
  try {
    for (;;) {
      const next = await orAborted(iterator.next(), signal, 'sendMany');
      if (next.done === true) return;
      goesOn = true;
      yield next.value;
      goesOn = false;
    }
  } finally {
    // Do not await `return()` after an abort. A blocked iterator handles it only after its next record.
    if (signal.aborted) iterator.return?.().catch(() => {});
    else if (goesOn) await iterator.return?.();
  }
}

function check(group: RecordGroup, signal: AbortSignal | undefined): void {
  if (group.failure !== undefined) throw group.failure;
  if (signal?.aborted === true) throw aborted(signal, 'sendMany');
}
