// Test support: generates text with any code point.
import fc from 'fast-check';

const FIRST_SURROGATE = 0xd800;
const SURROGATES = 0x800;

/**
 * Use this instead of fast-check's unit `binary`. That builds a map of all code points, which takes two
 * seconds and 90 MB, and slows every later garbage collection of the process.
 */
export function unicodeText(constraints: fc.StringSharedConstraints = {}): fc.Arbitrary<string> {
  return fc.string({ ...constraints, unit: fc.nat(0x10_ffff - SURROGATES).map(toCharacter, toIndex) });
}

function toCharacter(index: number): string {
  return String.fromCodePoint(index < FIRST_SURROGATE ? index : index + SURROGATES);
}

/** With the inverse function, fast-check also generates its dangerous strings, such as `__proto__`. */
function toIndex(character: unknown): number {
  const code = String(character).codePointAt(0)!;
  const index = code < FIRST_SURROGATE ? code : code - SURROGATES;
  if (toCharacter(index) !== character) throw new Error('expected one code point');
  return index;
}
