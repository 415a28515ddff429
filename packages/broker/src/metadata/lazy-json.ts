// Lazy JSON encoding, one element at a time, so that the writer of a large document can yield to the event
// loop.

/** Fragments that form valid JSON when concatenated. */
export type JsonFragments = Iterable<string>;

export function jsonValue(small: unknown): JsonFragments {
  return [JSON.stringify(small)];
}

export function* jsonArray(elements: Iterable<unknown>): JsonFragments {
  yield '[';
  let comma = '';
  for (const element of elements) {
    yield comma + JSON.stringify(element);
    comma = ',';
  }
  yield ']';
}

export function* jsonObject(members: Iterable<readonly [string, JsonFragments]>): JsonFragments {
  yield '{';
  let comma = '';
  for (const [name, fragments] of members) {
    yield `${comma}${JSON.stringify(name)}:`;
    yield* fragments;
    comma = ',';
  }
  yield '}';
}
