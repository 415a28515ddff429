// Finds repetitions that take exponential time in a backtracking engine, such as `(a+)+` and `(a|ab|b)*`.
// Moldau's own matching is bounded for any pattern. This check protects the clients, whose validators
// backtrack.
//
// A repetition is catastrophic if it can match the same text in two ways and return to the same state. The
// check builds the position automaton of each repeated group, and searches for two such paths.
//
// Invariant: the check is deterministic, and its work is bounded. It ignores assertions and backreferences,
// and accepts a group that is too large to analyze.

import { type AST, visitRegExpAST } from '@eslint-community/regexpp';
import { StepBudget, StepLimitError } from '../step-budget.ts';
import { type CharacterNode, characterTest, isCharacterNode } from './backtracker.ts';
import type { Pattern } from './pattern.ts';

/** A group that can repeat this often is treated as unbounded. */
const MANY_REPETITIONS = 10;
const MAX_STEPS_PER_GROUP = 200_000;
/** A letter, a digit, a space and an emoji, which represent the characters that a pattern does not name. */
const NON_ASCII_SAMPLES = [0xe9, 0x6_60, 0x30_00, 0x4e_00, 0x1_f6_00];

/** One occurrence of a character in the pattern. */
interface Position {
  readonly id: number;
  /** A bit for each sample character that matches. */
  readonly characters: bigint;
  /** A position occurs twice if there are two ways to reach it. */
  readonly successors: Position[];
}

interface Fragment {
  readonly first: readonly Position[];
  readonly last: readonly Position[];
  readonly isNullable: boolean;
}

const EMPTY: Fragment = { first: [], last: [], isNullable: true };

/** Returns the source text of a catastrophic repetition, or undefined if none is found. */
export function findCatastrophicRepetition({ syntax, isUnicode }: Pattern): string | undefined {
  const samples = new Set([...Array.from({ length: 128 }, (_, code) => code), ...NON_ASCII_SAMPLES]);
  const repetitions: AST.Quantifier[] = [];
  visitRegExpAST(syntax, {
    onCharacterEnter: ({ value }) => void samples.add(value),
    onQuantifierLeave(node) {
      if (node.max >= MANY_REPETITIONS && !isCharacterNode(node.element)) repetitions.push(node);
    },
  });
  const codes = [...samples].filter((code) => isUnicode || code <= 0xff_ff);
  return repetitions.find((node) => {
    try {
      return new Automaton(codes, isUnicode).isCatastrophic(node);
    } catch (error) {
      if (error instanceof StepLimitError) return false;
      throw error;
    }
  })?.raw;
}

class Automaton {
  readonly #samples: readonly number[];
  readonly #isUnicode: boolean;
  readonly #budget = new StepBudget(MAX_STEPS_PER_GROUP);
  readonly #characterSets = new Map<string, bigint>();
  readonly #positions: Position[] = [];

  constructor(samples: readonly number[], isUnicode: boolean) {
    this.#samples = samples;
    this.#isUnicode = isUnicode;
  }

  isCatastrophic(repetition: AST.Quantifier): boolean {
    const body = this.#build(repetition.element);
    // Each mandatory iteration of `(a?){30}` can either consume a character or be empty.
    if (body.isNullable && body.first.length > 0 && repetition.min >= MANY_REPETITIONS) return true;
    this.#link(body, body);
    // Every position is now on a cycle. It is enough to find two paths that diverge and meet again.
    const pairs = this.#positions.map((position) => [position, position] as const);
    const visited = new Set<number>();
    for (const [left, right] of pairs) {
      this.#budget.spend(left.successors.length * right.successors.length);
      for (const [i, a] of left.successors.entries()) {
        for (const [j, b] of right.successors.entries()) {
          if ((left === right && i === j) || (a.characters & b.characters) === 0n) continue;
          if (a === b) return true;
          const key = a.id * this.#positions.length + b.id;
          if (!visited.has(key)) pairs.push([a, b]);
          visited.add(key);
        }
      }
    }
    return false;
  }

  #build(node: AST.Element): Fragment {
    this.#budget.spend(1);
    if (isCharacterNode(node)) {
      const position = { id: this.#positions.length, characters: this.#characters(node), successors: [] };
      this.#positions.push(position);
      return { first: [position], last: [position], isNullable: false };
    }
    if (node.type === 'Quantifier') return this.#repetition(node);
    if (node.type !== 'Group' && node.type !== 'CapturingGroup') return EMPTY;
    // An assertion can make two alternatives exclusive, as in `(?:(?!ab)a|ab)*`. Such an alternative is left
    // out, so that it causes no false alarm.
    const branches = node.alternatives
      .filter(
        ({ elements }) => !elements.some(({ type }) => type === 'Assertion' || type === 'Backreference'),
      )
      .map(({ elements }) => elements.reduce((head, item) => this.#concat(head, this.#build(item)), EMPTY));
    return {
      first: branches.flatMap(({ first }) => first),
      last: branches.flatMap(({ last }) => last),
      isNullable: branches.some(({ isNullable }) => isNullable),
    };
  }

  /** Expands `x{2,4}` to `xx(x(x)?)?`, and `x{2,}` to `xxx*`. */
  #repetition({ element, min, max }: AST.Quantifier): Fragment {
    let result = EMPTY;
    if (max - min >= MANY_REPETITIONS) {
      result = { ...this.#build(element), isNullable: true };
      this.#link(result, result);
    } else {
      for (let count = 0; count < max - min; count++)
        result = {
          ...this.#concat({ ...this.#build(element), isNullable: false }, result),
          isNullable: true,
        };
    }
    for (let count = 0; count < min; count++) result = this.#concat(this.#build(element), result);
    return result;
  }

  #concat(head: Fragment, tail: Fragment): Fragment {
    this.#link(head, tail);
    return {
      first: head.isNullable ? [...head.first, ...tail.first] : head.first,
      last: tail.isNullable ? [...head.last, ...tail.last] : tail.last,
      isNullable: head.isNullable && tail.isNullable,
    };
  }

  #link({ last }: Fragment, { first }: Fragment): void {
    this.#budget.spend(last.length * first.length);
    for (const { successors } of last) successors.push(...first);
  }

  #characters(node: CharacterNode): bigint {
    let characters = this.#characterSets.get(node.raw);
    if (characters === undefined) {
      this.#budget.spend(this.#samples.length);
      const test = characterTest(node, this.#isUnicode);
      characters = BigInt(`0b${this.#samples.map((code) => Number(test(code))).join('')}`);
      this.#characterSets.set(node.raw, characters);
    }
    return characters;
  }
}
