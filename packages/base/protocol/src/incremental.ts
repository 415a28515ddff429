// Support for decoding and encoding very large messages incrementally. A message with 500,000 array elements
// would otherwise block the event loop for hundreds of milliseconds.
//
//   generated codec           runs synchronously, and throws `TooManyElements` above an element limit
//   generated/incremental/    generators that yield every few hundred elements
//
// Invariants:
// - Both forms produce the same bytes and the same messages.
// - An incremental codec is loaded only when the first large message needs it.
import { within } from './protocol-error.ts';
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

/** The function that reads a struct is a generator only if the struct contains an array. */
type StructReader<T> = (reader: Reader, version: number) => Generator<undefined, T> | T;

/** For generated code: the incremental form of `readArray` in codec.ts. */
export function* readArray<T extends object>(
  reader: Reader,
  version: number,
  read: StructReader<T>,
  length: number,
  field: string,
): Generator<undefined, T[]> {
  const array: T[] = [];
  try {
    for (let i = 0; i < length; i++) {
      const result = read(reader, version);
      array.push(Symbol.iterator in result ? yield* result : result);
      if (reader.shouldYield()) yield;
    }
  } catch (error) {
    throw within(error, field, array.length);
  }
  return array;
}

/** For generated code: like `readArray`, but a negative length means null. */
export function* readArrayOrNull<T extends object>(
  reader: Reader,
  version: number,
  read: StructReader<T>,
  length: number,
  field: string,
): Generator<undefined, T[] | null> {
  return length < 0 ? null : yield* readArray(reader, version, read, length, field);
}

/** For generated code: the incremental form of `writeArray` in codec.ts. */
export function* writeArray<T>(
  writer: Writer,
  version: number,
  write: (writer: Writer, struct: T, version: number) => Generator<undefined, void> | void,
  array: readonly T[],
  field: string,
): Generator<undefined, void> {
  let i = 0;
  try {
    for (; i < array.length; i++) {
      const steps = write(writer, array[i]!, version);
      if (steps !== undefined) yield* steps;
      if (writer.shouldYield()) yield;
    }
  } catch (error) {
    throw within(error, field, i);
  }
}
