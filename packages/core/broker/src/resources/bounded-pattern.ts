// Compiles regular expressions from clients, with limits on their cost.
//
// RE2's matching time is proportional to both the input length and the compiled program size. A short
// expression can compile to a large program. For example, matching `(a?){1000}` against a 240-character topic
// name takes 150 ms, and a cluster can have a million topics. The program size and the input length are
// therefore both limited.
import { RE2JS } from 're2js';

export interface BoundedPattern {
  matches(text: string): boolean;
}

/**
 * Maximum expression length. Compiling takes up to 0.1 ms per character. For comparison, a topic name has at
 * most 249 characters.
 */
const MAX_LENGTH = 1000;
/** Maximum number of instructions in the compiled program. `[0-9a-f]{8}-service-(a|b)-.*` has 30. */
const MAX_PROGRAM_SIZE = 250;
/** Maximum expression length after expanding repetitions. This bounds the compilation cost. */
const MAX_EXPANDED_LENGTH = 200_000;
/**
 * Maximum product of program size and input length. A match at this limit takes about 30 ms. If the product
 * is larger, the input is treated as not matching.
 */
const MAX_WORK = 100_000;

/**
 * Compiles the expression. Returns undefined if it is invalid or too large.
 *
 * @param flags RE2JS flags
 * @param isLongLived true if the pattern outlives the request. Such a pattern does not use RE2's DFA cache,
 *   which speeds up matching but can grow to 8 MB.
 */
export function compileBoundedPattern(
  expression: string,
  flags?: number,
  isLongLived = false,
): BoundedPattern | undefined {
  if (expression.length > MAX_LENGTH) return undefined;
  let repeats = 1;
  for (const [, min, max] of expression.matchAll(/\{(\d+),?(\d*)\}/g)) repeats += Number(max || min);
  // `repeats` is squared because repetitions can be nested.
  if (expression.length * repeats * repeats > MAX_EXPANDED_LENGTH) return undefined;
  try {
    const compiled = RE2JS.compile(expression, flags);
    const size = compiled.programSize();
    if (size > MAX_PROGRAM_SIZE) return undefined;
    const matches = (text: string): boolean =>
      isLongLived ? compiled.matcher(text).matches() : compiled.matches(text);
    return { matches: (text) => text.length * size <= MAX_WORK && matches(text) };
  } catch {
    return undefined;
  }
}
