// Implements `sendMany()` and `writable()`, which send the records of an iterable or a stream with
// backpressure.
//
// Invariants:
// - Unacknowledged records never exceed the producer's buffer memory.
// - For a synchronous iterable, `sendMany()` yields to the event loop after every YIELD_AFTER_BYTES bytes, so
//   that responses and other work are processed.
// - A write to the stream completes when its record is in a batch, so the producer's buffer provides the
//   backpressure.
// - The stream's `close()` waits for all acknowledgements.
// - A failed record fails the stream at the next write or at `close()`.

import type { Clock } from '@moldau/runtime';
import { messageWithoutHint } from '../connection/connection-errors.ts';
import { abortedError, clientError, KafkaError } from '../errors/kafka-error.ts';
import { withAbort } from '../errors/with-abort.ts';
import type { AnyTopic } from '../topic.ts';
import type { RecordGroup } from './batch/record-group.ts';
import type { AnyRecord } from './record-serialization.ts';

/** Number of key and value bytes after which `sendMany()` yields to the event loop. */
const YIELD_AFTER_BYTES = 1024 * 1024;
/** Number of records after which `sendMany()` yields, because small records also take time. */
const YIELD_AFTER_RECORDS = 4096;

/** Accepts records one by one. `offer()` returns a promise if the record has to wait. */
export interface RecordSink {
  offer(topic: AnyTopic | string, record: AnyRecord, group: RecordGroup): Promise<void> | undefined;
}

/**
 * Sends the records to `sink` and resolves when all are acknowledged.
 *
 * @throws the first failure, after outstanding records complete. ABORTED is thrown immediately, and
 *   outstanding records might still be stored.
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
      hint:
        'Pass an array, generator or other iterable of `{ key, value }` objects. Use `send()` for a ' +
        'single record.',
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

/**
 * Adds the last connection error, if any, to the message of an ABORTED error. The caller's signal is often a
 * timeout, and the connection error explains the delay.
 */
export function withConnectionError(error: unknown, connectionError: KafkaError | undefined): unknown {
  if (connectionError === undefined || !(error instanceof KafkaError) || error.code !== 'ABORTED')
    return error;
  const message = `${messageWithoutHint(error)}; the last attempt failed with ${messageWithoutHint(connectionError)}`;
  return clientError('ABORTED', message, { cause: error.cause, hint: connectionError.hint });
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
    // Do not await `return()` after an abort. A blocked iterator handles `return()` only after it has
    // produced its next record.
    if (signal.aborted) iterator.return?.().catch(() => {});
    else if (suspended) await iterator.return?.();
  }
}

function throwIfFailed(group: RecordGroup, signal: AbortSignal | undefined): void {
  if (group.failure !== undefined) throw group.failure;
  if (signal?.aborted === true) throw abortedError(signal, 'sendMany');
}

/** Number of records that the stream itself buffers. */
const STREAM_HIGH_WATER_MARK = 1024;

/**
 * Implements `writable()` as a web WritableStream, which `pipeTo()`, `pipeline()` and `Writable.fromWeb()`
 * all accept.
 */
export function recordStream<Record>(
  sink: RecordSink,
  topic: AnyTopic | string,
  group: RecordGroup,
  wakeSender: () => void,
): WritableStream<Record> {
  return new WritableStream<Record>(
    {
      write(record) {
        if (group.failure !== undefined) throw group.failure;
        return sink.offer(topic, record as AnyRecord, group);
      },
      async close() {
        wakeSender();
        await group.settled();
        if (group.failure !== undefined) throw group.failure;
      },
    },
    new CountQueuingStrategy({ highWaterMark: STREAM_HIGH_WATER_MARK }),
  );
}
