// Implements `sendMany()`: sends the records of an iterable with backpressure.
//
// Invariants:
// - Unacknowledged records never exceed the producer's buffer memory.
// - It yields to the event loop at least every YIELD_AFTER_BYTES, so that responses and other work are
//   processed.

import type { Clock } from '@moldau/runtime';

import { abortedError, clientError } from '../errors/kafka-error.ts';
import type { AnyTopic } from '../topic.ts';
import type { RecordGroup } from './batch/record-group.ts';
import { withAbort } from './or-aborted.ts';
import type { AnyRecord } from './record-bytes.ts';

/** Counts key and value bytes. */
const YIELD_AFTER_BYTES = 1024 * 1024;
/** A second limit, because small records also take time. */
const YIELD_AFTER_RECORDS = 4096;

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
        throwIfFailed(group, signal);
        const wait = sink.offer(topic, record, group);
        if (wait !== undefined) await withAbort(wait, signal, 'sendMany');
      }
    } else {
      let yieldAt = YIELD_AFTER_BYTES;
      let count = 0;
      for (const record of records) {
        throwIfFailed(group, signal);
        const wait = sink.offer(topic, record, group);
        if (wait !== undefined) await withAbort(wait, signal, 'sendMany');
        else if (group.bytes >= yieldAt || ++count % YIELD_AFTER_RECORDS === 0) {
          yieldAt = group.bytes + YIELD_AFTER_BYTES;
          await new Promise<void>((resolve) => clock.defer(resolve));
        }
      }
    }
  } finally {
    await withAbort(group.settled(), signal, 'sendMany');
  }
  if (group.failure !== undefined) throw group.failure;
}

function isIterable(records: unknown): boolean {
  const object = Object(records) as object;
  return Symbol.asyncIterator in object || Symbol.iterator in object;
}

/** Iterates over `records` until `signal` is aborted, even if the iterable is blocked. */
async function* untilAborted<R>(records: AsyncIterable<R>, signal: AbortSignal): AsyncGenerator<R> {
  const iterator = records[Symbol.asyncIterator]();
  let suspended = false;
  try {
    for (;;) {
      const next = await withAbort(iterator.next(), signal, 'sendMany');
      if (next.done === true) return;
      suspended = true;
      yield next.value;
      suspended = false;
    }
  } finally {
    // Do not await `return()` after an abort. A blocked iterator handles it only after its next record.
    if (signal.aborted) iterator.return?.().catch(() => {});
    else if (suspended) await iterator.return?.();
  }
}

function throwIfFailed(group: RecordGroup, signal: AbortSignal | undefined): void {
  if (group.failure !== undefined) throw group.failure;
  if (signal?.aborted === true) throw abortedError(signal, 'sendMany');
}
