// Keeps Node's streams from reading a consumer. A record counts as processed when the next one is requested,
// but a stream requests records for its buffer, before it has written the earlier ones.
//
// The iterator protocol does not say who iterates: pipeline() runs an ordinary `for await` loop. Only the
// caller of [Symbol.asyncIterator]() shows the difference, so this module reads it once for each loop.
//
// Invariants: a loop of the application is never rejected, even if it starts in a stream's callback.

import { clientError } from '../../errors/kafka-error.ts';

/** Enough for a stream and five generators between it and the consumer. */
const MAX_FRAMES = 11;
const STREAM_FRAME = /(?:node:|ext:deno_node\/)internal\/(?:web)?streams\/|\(internal:streams\//;
/** The frame between a generator and the code that has requested its next value. */
const GENERATOR_FRAME = /\.next \(<anonymous>\)$/;

/**
 * Call this from the [Symbol.asyncIterator]() of `iterable`.
 *
 * @param onRejected ends a loop that has already been created
 * @throws KafkaError INVALID_STATE if a stream is the caller, directly or through generators
 */
export function rejectPipe(iterable: AsyncIterable<unknown>, onRejected?: () => void): void {
  const frames = callersOf(iterable[Symbol.asyncIterator]);
  let at = 0;
  while (GENERATOR_FRAME.test(frames[at + 1] ?? '')) at += 2;
  if (!STREAM_FRAME.test(frames[at] ?? '')) return;
  onRejected?.();
  throw clientError(
    'INVALID_STATE',
    'a consumer of a group cannot be piped, because a stream reads ahead, and records would count as ' +
      'processed before they are written',
    {
      hint:
        'Await each write in a loop: `for await (const record of consumer) await write(record)`. ' +
        'For more throughput, use `consumer.batches()` or `consumer.run()`.',
    },
  );
}

function callersOf(method: () => unknown): string[] {
  const { stackTraceLimit } = Error;
  const trace: { stack?: unknown } = {};
  // Unlike an assignment, Reflect.set() does not throw with --frozen-intrinsics.
  Reflect.set(Error, 'stackTraceLimit', MAX_FRAMES);
  Error.captureStackTrace(trace, method);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return typeof trace.stack === 'string' ? trace.stack.split('\n').slice(1) : [];
}
