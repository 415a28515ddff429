// Matches the regular expressions of `pattern` and `patternProperties` within a StepBudget.
//
//   ECMAScript source --regexpp--> syntax tree --+--> RE2 syntax --> re2js, in linear time
//                                                +--> backtracker.ts, if RE2 cannot express the pattern
//
// Invariants:
// - The result equals that of `new RegExp(source, 'u').test(text)`. The flag is omitted for a pattern that is
//   valid only without it, such as `[\w-.]`.
// - As in Java and Python, a pattern can start with the flags `i`, `m` and `s`, such as `(?i)`.
// - JavaScript's own engine, which cannot be interrupted, never runs a whole pattern.

import { type AST, RegExpParser } from '@eslint-community/regexpp';
import { RE2JS } from 're2js';
import type { StepBudget } from '../step-budget.ts';
import { compileBacktracker, type Matcher } from './backtracker.ts';

const MAX_PATTERN_LENGTH = 10_000;
const MAX_GROUP_DEPTH = 50;
/** RE2's worst case is proportional to the size of the program. Larger patterns use the backtracker. */
const MAX_RE2_SIZE = 400;
/** RE2 executes about this many instructions in the time of one step, because few are active at once. */
const RE2_INSTRUCTIONS_PER_STEP = 16;
/** With the flag `i`, RE2 compiles a range by looking up each of its code points, up to this one. */
const MAX_CASED_CODE_POINT = 0x1_e9_43;
const CASE_LOOKUPS_PER_STEP = 8;

const LEADING_FLAGS = /^\(\?([ims]+)\)/;
const SURROGATE = /[\ud800-\udfff]/;

const parser = new RegExpParser({ ecmaVersion: 2024 });

export class Pattern {
  readonly source: string;
  readonly syntax: AST.Pattern;
  readonly isUnicode: boolean;
  /** True if RE2 can express the pattern, so that matching takes linear time. */
  readonly isLinear: boolean;
  readonly #flags: string;
  readonly #compileSteps: number;
  /** Every budget pays for the compilation once, so that the count does not depend on earlier calls. */
  #chargedBudget: StepBudget | undefined;
  #re2: Matcher | undefined;
  #backtracker: Matcher | undefined;

  /** @throws SyntaxError if the pattern is invalid or exceeds a limit */
  constructor(source: string) {
    if (source.length > MAX_PATTERN_LENGTH)
      throw new SyntaxError(`It is longer than ${MAX_PATTERN_LENGTH} characters`);
    checkGroupDepth(source);
    this.source = source;
    const [prefix = '', flags = ''] = LEADING_FLAGS.exec(source) ?? [];
    this.#flags = flags;
    try {
      this.syntax = parser.parsePattern(source, prefix.length, source.length, { unicode: true });
      this.isUnicode = true;
    } catch {
      this.syntax = parser.parsePattern(source, prefix.length, source.length, { unicode: false });
      this.isUnicode = false;
    }
    this.isLinear = re2Size(this.syntax) <= MAX_RE2_SIZE;
    if (flags !== '' && !this.isLinear)
      throw new SyntaxError('Flags require a short pattern without lookarounds and backreferences');
    this.#compileSteps = flags.includes('i')
      ? Math.floor(caseLookups(this.syntax) / CASE_LOOKUPS_PER_STEP)
      : 0;
  }

  /**
   * Returns whether the pattern matches anywhere in `text`.
   *
   * @throws StepLimitError
   */
  test(text: string, budget: StepBudget): boolean {
    if (this.#chargedBudget !== budget) budget.spend(this.#compileSteps);
    this.#chargedBudget = budget;
    // RE2 matches code points. Without the Unicode flag, ECMAScript matches code units.
    const usesRe2 = this.isLinear && (this.isUnicode || this.#flags !== '' || !SURROGATE.test(text));
    const matcher = usesRe2
      ? (this.#re2 ??= compileRe2(this.syntax, this.#flags))
      : (this.#backtracker ??= compileBacktracker(this.syntax, this.isUnicode));
    return matcher(text, budget);
  }

  /** Returns true if the literal prefixes, as in `^s_` and `^i_`, prove that no text matches both. */
  isDisjointFrom(other: Pattern): boolean {
    if (this.#flags !== '' || other.#flags !== '') return false;
    const [a, b] = [literalPrefix(this.syntax), literalPrefix(other.syntax)];
    return !a.startsWith(b) && !b.startsWith(a);
  }
}

/** The parser and the compilers are recursive, so the depth is checked first. */
function checkGroupDepth(source: string): void {
  let depth = 0;
  let isInClass = false;
  for (let index = 0; index < source.length; index++) {
    const character = source[index];
    if (character === '\\') index++;
    else if (isInClass) isInClass = character !== ']';
    else if (character === '[') isInClass = true;
    else if (character === ')') depth--;
    else if (character === '(' && ++depth > MAX_GROUP_DEPTH)
      throw new SyntaxError(`Its groups are nested more than ${MAX_GROUP_DEPTH} levels deep`);
  }
}

function literalPrefix({ alternatives }: AST.Pattern): string {
  const [first, ...rest] = alternatives[0]!.elements;
  if (alternatives.length > 1 || first?.raw !== '^') return '';
  let prefix = '';
  for (const element of rest) {
    if (element.type !== 'Character') break;
    prefix += String.fromCodePoint(element.value);
  }
  return prefix;
}

function compileRe2(syntax: AST.Pattern, flags: string): Matcher {
  const body = flags.includes('s') ? toRe2(syntax).replaceAll(ANY_EXCEPT_NEWLINE, '.') : toRe2(syntax);
  const compiled = RE2JS.compile(`(?${flags}:${body})`);
  const stepsPerCharacter = Math.ceil(re2Size(syntax) / RE2_INSTRUCTIONS_PER_STEP);
  return (text, budget) => {
    budget.spend((text.length + 1) * stepsPerCharacter);
    // Unlike test(), a matcher does not use the DFA cache, which can grow to 8 MB for each pattern.
    return compiled.matcher(text).find();
  };
}

/** Estimates the number of RE2 instructions. Returns Infinity if RE2 cannot express the node. */
function re2Size(node: AST.Node): number {
  const sum = (nodes: readonly AST.Node[]): number => nodes.reduce((total, item) => total + re2Size(item), 0);
  if (node.type === 'Assertion') return 'alternatives' in node ? Infinity : 1;
  if ('alternatives' in node) return sum(node.alternatives) + node.alternatives.length;
  if (node.type === 'Alternative') return sum(node.elements);
  if (node.type === 'CharacterClass')
    return node.elements.length > 0 && sum(node.elements) < Infinity ? 1 : Infinity;
  if (node.type === 'Quantifier')
    return (re2Size(node.element) + 1) * Math.max(1, node.max === Infinity ? node.min : node.max);
  // RE2 has fewer Unicode properties than ECMAScript. It also finds a lone surrogate inside a pair.
  if (node.type === 'Character') return node.value >= 0xd8_00 && node.value <= 0xdf_ff ? Infinity : 1;
  return node.type === 'Backreference' || (node.type === 'CharacterSet' && node.kind === 'property')
    ? Infinity
    : 1;
}

/** Estimates the number of code points whose other cases RE2 looks up. */
function caseLookups(node: AST.Node): number {
  const sum = (nodes: readonly AST.Node[]): number =>
    nodes.reduce((total, item) => total + caseLookups(item), 0);
  if ('alternatives' in node) return sum(node.alternatives);
  if ('elements' in node) return sum(node.elements);
  if (node.type === 'Quantifier') return caseLookups(node.element);
  if (node.type === 'CharacterClassRange')
    return Math.max(0, Math.min(node.max.value, MAX_CASED_CODE_POINT) - node.min.value);
  const isNonSpace = node.type === 'CharacterSet' && node.kind === 'space' && node.negate;
  return isNonSpace && node.parent.type === 'CharacterClass' ? MAX_CASED_CODE_POINT : 0;
}

/** ECMAScript's `\s` and `\S`, as the contents of an RE2 character class. */
const SPACE = String.raw`\t-\r \xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}`;
const NON_SPACE =
  String.raw`\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}` +
  String.raw`\x{2030}-\x{205e}\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`;
const ANY_EXCEPT_NEWLINE = String.raw`[^\n\r\x{2028}\x{2029}]`;

function toRe2(node: AST.Node): string {
  if ('alternatives' in node) return `(?:${node.alternatives.map(toRe2).join('|')})`;
  if (node.type === 'Alternative') return node.elements.map(toRe2).join('');
  if (node.type === 'Quantifier')
    return `(?:${toRe2(node.element)}){${node.min},${node.max === Infinity ? '' : node.max}}`;
  if (node.type === 'CharacterClass')
    return `[${node.negate ? '^' : ''}${node.elements.map(toRe2).join('')}]`;
  if (node.type === 'CharacterClassRange') return `${toRe2(node.min)}-${toRe2(node.max)}`;
  if (node.type === 'Character') return `\\x{${node.value.toString(16)}}`;
  if (node.type !== 'CharacterSet') return node.raw;
  if (node.kind === 'any') return ANY_EXCEPT_NEWLINE;
  if (node.kind !== 'space') return node.raw;
  if (node.parent.type === 'CharacterClass') return node.negate ? NON_SPACE : SPACE;
  return `[${node.negate ? '^' : ''}${SPACE}]`;
}
