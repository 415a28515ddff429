// Matches the patterns that RE2 cannot express, such as those with lookaheads or backreferences. It follows
// the pattern semantics of ECMA-262, in which each element takes a continuation.
//
// Invariant: all work is charged to the StepBudget. JavaScript's own engine tests only single characters.

import type { AST } from '@eslint-community/regexpp';
import type { StepBudget } from '../step-budget.ts';

export type Matcher = (text: string, budget: StepBudget) => boolean;

export type CharacterNode = AST.Character | AST.CharacterClass | AST.CharacterSet;

interface Input {
  /** Code points in Unicode mode, and code units otherwise. */
  readonly codes: readonly number[];
  readonly budget: StepBudget;
  /** The most recent capture. The list is immutable, so that backtracking can restore it. */
  captures: Capture | undefined;
}

interface Capture {
  readonly group: AST.CapturingGroup;
  readonly start: number;
  readonly end: number;
  readonly previous: Capture | undefined;
}

type Continuation = (position: number) => boolean;
type Step = (input: Input, position: number, next: Continuation) => boolean;
/** -1 inside a lookbehind, which matches from right to left. */
type Direction = 1 | -1;

export function isCharacterNode(node: AST.Node): node is CharacterNode {
  return node.type === 'Character' || node.type === 'CharacterClass' || node.type === 'CharacterSet';
}

/** Returns a function that tests whether a code point matches `node`. */
export function characterTest(node: CharacterNode, isUnicode: boolean): (code: number) => boolean {
  if (node.type === 'Character') return (code) => code === node.value;
  const expression = new RegExp(node.raw, isUnicode ? 'u' : '');
  const ascii: boolean[] = [];
  return (code) =>
    code < 128
      ? (ascii[code] ??= expression.test(String.fromCodePoint(code)))
      : expression.test(String.fromCodePoint(code));
}

export function compileBacktracker(syntax: AST.Pattern, isUnicode: boolean): Matcher {
  const step = new Compiler(isUnicode).alternatives(syntax.alternatives, 1);
  const isAnchored = syntax.alternatives.every(({ elements }) => elements[0]?.raw === '^');
  return (text, budget) => {
    budget.spend(text.length + 1);
    const codes = (isUnicode ? Array.from(text) : text.split('')).map((item) => item.codePointAt(0)!);
    const input: Input = { codes, budget, captures: undefined };
    for (let start = 0; start <= (isAnchored ? 0 : codes.length); start++)
      if (step(input, start, () => true)) return true;
    return false;
  };
}

class Compiler {
  readonly #isUnicode: boolean;

  constructor(isUnicode: boolean) {
    this.#isUnicode = isUnicode;
  }

  alternatives(alternatives: readonly AST.Alternative[], direction: Direction): Step {
    const steps = alternatives.map(({ elements }) =>
      (direction === 1 ? elements : elements.toReversed()).reduceRight<Step>(
        (rest, element) => {
          const first = this.#element(element, direction);
          return (input, position, next) => {
            input.budget.spend(1);
            return first(input, position, (end) => rest(input, end, next));
          };
        },
        (input, position, next) => {
          input.budget.spend(1);
          return next(position);
        },
      ),
    );
    return (input, position, next) => steps.some((step) => step(input, position, next));
  }

  #element(node: AST.Element, direction: Direction): Step {
    if (isCharacterNode(node)) return this.#characters(node, { min: 1, max: 1, greedy: true }, direction);
    switch (node.type) {
      case 'Quantifier':
        return isCharacterNode(node.element)
          ? this.#characters(node.element, node, direction)
          : repeat(node, this.#element(node.element, direction));
      case 'Group':
        return this.alternatives(node.alternatives, direction);
      case 'CapturingGroup':
        return capture(node, this.alternatives(node.alternatives, direction));
      case 'Backreference':
        return backreference(node, direction);
      case 'Assertion':
        return this.#assertion(node);
      case 'ExpressionCharacterClass':
        break;
    }
    throw new Error('only the v flag allows set operations');
  }

  /** Repeats one character without recursion, so that a long text does not exhaust the stack. */
  #characters(
    node: CharacterNode,
    { min, max, greedy }: Pick<AST.Quantifier, 'min' | 'max' | 'greedy'>,
    direction: Direction,
  ): Step {
    const test = characterTest(node, this.#isUnicode);
    return ({ codes, budget }, position, next) => {
      let count = 0;
      for (; ; count++) {
        budget.spend(1);
        if (!greedy && count >= min && next(position + count * direction)) return true;
        const code = codes[direction === 1 ? position + count : position - count - 1];
        if (count === max || code === undefined || !test(code)) break;
      }
      if (greedy) for (; count >= min; count--) if (next(position + count * direction)) return true;
      return false;
    };
  }

  #assertion(node: AST.Assertion): Step {
    if (node.kind === 'word')
      return ({ codes }, position, next) =>
        (isWordCharacter(codes[position - 1]) !== isWordCharacter(codes[position])) !== node.negate &&
        next(position);
    if (!('alternatives' in node))
      return ({ codes }, position, next) =>
        position === (node.kind === 'start' ? 0 : codes.length) && next(position);
    const body = this.alternatives(node.alternatives, node.kind === 'lookahead' ? 1 : -1);
    return (input, position, next) => {
      const { captures } = input;
      if (body(input, position, () => true) !== node.negate && next(position)) return true;
      input.captures = captures;
      return false;
    };
  }
}

function isWordCharacter(code: number | undefined): boolean {
  return code !== undefined && /\w/.test(String.fromCodePoint(code));
}

function repeat(node: AST.Quantifier, body: Step): Step {
  const attempt = (input: Input, position: number, next: Continuation, count: number): boolean => {
    input.budget.spend(1);
    if (count === node.max) return next(position);
    const isOptional = count >= node.min;
    if (isOptional && !node.greedy && next(position)) return true;
    const { captures } = input;
    // Each iteration clears the captures of the previous one, which are the most recent.
    if (count > 0)
      while (input.captures !== undefined && isInside(input.captures.group, node)) {
        input.budget.spend(1);
        input.captures = input.captures.previous;
      }
    // An optional iteration must not be empty.
    if (
      body(
        input,
        position,
        (end) => !(isOptional && end === position) && attempt(input, end, next, count + 1),
      )
    )
      return true;
    input.captures = captures;
    return isOptional && node.greedy && next(position);
  };
  return (input, position, next) => attempt(input, position, next, 0);
}

function isInside(inner: AST.Node, outer: AST.Node): boolean {
  return inner.start >= outer.start && inner.end <= outer.end;
}

function capture(group: AST.CapturingGroup, body: Step): Step {
  if (group.references.length === 0) return body;
  return (input, position, next) =>
    body(input, position, (end) => {
      const previous = input.captures;
      input.captures = { group, start: Math.min(position, end), end: Math.max(position, end), previous };
      if (next(end)) return true;
      input.captures = previous;
      return false;
    });
}

function backreference(node: AST.Backreference, direction: Direction): Step {
  return ({ codes, budget, captures }, position, next) => {
    let found = captures;
    for (; found !== undefined && found.group !== node.resolved; found = found.previous) budget.spend(1);
    if (found === undefined) return next(position);
    const length = found.end - found.start;
    const start = direction === 1 ? position : position - length;
    budget.spend(length);
    for (let index = 0; index < length; index++)
      if (codes[start + index] !== codes[found.start + index]) return false;
    return next(position + length * direction);
  };
}
