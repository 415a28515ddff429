// JSON that is made as it is read, element by element: whoever writes a large document can let others in between.

/** One behind the other they are JSON. */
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
