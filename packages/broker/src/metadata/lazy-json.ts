// Lazy JSON encoding, one element at a time, so that the writer of a large document can yield to the event
// loop.

/** Fragments that form valid JSON when concatenated. */
export type Texts = Iterable<string>;

export function value(small: unknown): Texts {
  return [JSON.stringify(small)];
}

export function* list(elements: Iterable<unknown>): Texts {
  yield '[';
  let comma = '';
  for (const element of elements) {
    yield comma + JSON.stringify(element);
    comma = ',';
  }
  yield ']';
}

export function* object(members: Iterable<readonly [string, Texts]>): Texts {
  yield '{';
  let comma = '';
  for (const [name, texts] of members) {
    yield `${comma}${JSON.stringify(name)}:`;
    yield* texts;
    comma = ',';
  }
  yield '}';
}
