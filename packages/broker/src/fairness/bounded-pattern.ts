// Regular expressions that clients send. RE2's take time in proportion to the text, but also to their own size, and a few characters can ask for a large
// one: `(a?){1000}` takes 150 ms for a name of 240 letters, and there may be a million names. So both have an end.
import { RE2JS } from 're2js';

export interface BoundedPattern {
  matches(text: string): boolean;
}

/** Characters: compiling takes up to a tenth of a millisecond for each. Names have 249 at most. */
const MAX_LENGTH = 1000;
/** Steps of the compiled expression: `[0-9a-f]{8}-service-(a|b)-.*` has 30. */
const MAX_SIZE = 250;
/** Characters, each times as often as it may be repeated: what compiling it costs. */
const MAX_EXPANDED = 200_000;
/** Size times length of a text, about 30 ms. A longer text does not match. */
const MAX_WORK = 100_000;

/**
 * Undefined: it is none, or too large.
 * @param flags of RE2JS
 * @param isKept for longer than a request: it then does without the automaton that makes it quick, which grows with what it sees, to 8 MB
 */
export function boundedPattern(
  expression: string,
  flags?: number,
  isKept = false,
): BoundedPattern | undefined {
  if (expression.length > MAX_LENGTH) return undefined;
  let repeats = 1;
  for (const [, least, most] of expression.matchAll(/\{(\d+),?(\d*)\}/g)) repeats += Number(most || least);
  // Repetitions may lie within each other.
  if (expression.length * repeats * repeats > MAX_EXPANDED) return undefined;
  try {
    const compiled = RE2JS.compile(expression, flags);
    const size = compiled.programSize();
    if (size > MAX_SIZE) return undefined;
    const matches = (text: string): boolean =>
      isKept ? compiled.matcher(text).matches() : compiled.matches(text);
    return { matches: (text) => text.length * size <= MAX_WORK && matches(text) };
  } catch {
    return undefined;
  }
}
