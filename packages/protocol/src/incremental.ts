// Support for decoding and encoding very large messages incrementally. A message with 500,000 array elements
// would otherwise block the event loop for hundreds of milliseconds.
//
//   generated codec           runs synchronously, and throws `TooManyElements` above an element limit
//   generated/incremental/    generators that yield every few hundred elements
//
// Invariants:
// - Both forms produce the same bytes and the same messages.
// - An incremental codec is loaded only when the first large message needs it.
import type { Reader } from './reader.ts';
import type { Writer } from './writer.ts';

/**
 * The maximum number of array elements to process without yielding. Processing that many takes about 2 ms.
 */
export const MAX_SYNC_ELEMENTS = 5000;

/**
 * The server-side incremental codec of one API. `readRequest` is undefined if the request has no arrays, and
 * `writeResponse` is undefined if the response has none.
 */
export interface IncrementalCodec {
  readonly readRequest: ((reader: Reader, version: number) => Generator<undefined, object>) | undefined;
  readonly writeResponse:
    | ((writer: Writer, response: never, version: number) => Generator<undefined, void>)
    | undefined;
}

/** For generated code: reads an array of primitives in chunks. `read` reads the given number of elements. */
export function* readElements<Element>(
  length: number,
  read: (length: number) => Element[],
): Generator<undefined, Element[]> {
  const array: Element[] = [];
  while (array.length < length) {
    for (const element of read(Math.min(ELEMENTS_PER_CHUNK, length - array.length))) array.push(element);
    if (array.length < length) yield;
  }
  return array;
}

/** Like `readElements`, but returns null if `length` is negative. */
export function* readElementsOrNull<Element>(
  length: number,
  read: (length: number) => Element[],
): Generator<undefined, Element[] | null> {
  return length < 0 ? null : yield* readElements(length, read);
}

export function* writeElements<Element>(
  array: readonly Element[],
  write: (array: readonly Element[]) => void,
): Generator<undefined, void> {
  for (let from = 0; from < array.length; from += ELEMENTS_PER_CHUNK) {
    write(array.slice(from, from + ELEMENTS_PER_CHUNK));
    yield;
  }
}

const ELEMENTS_PER_CHUNK = 500;
