// Translates a java.util.regex pattern into a JavaScript RegExp with the same meaning.
// The patterns come from principal mapping rules, which determine a client's identity. A pattern must
// therefore match exactly the same names as it does in Kafka. RE2, which is used for patterns from clients,
// is not suitable because it has no lookaround. A backtracking engine is acceptable here, because the
// operator writes these patterns.
//
// Invariants:
// - Each construct is either translated exactly or rejected. The rejected constructs include backreferences,
//   Unicode scripts, Unicode blocks, and all flags except `i` and `s`.
// - Capturing group N is named `gN` in the result.

export interface JavaPattern {
  /** The source of the JavaScript RegExp. It must be compiled with the `u` flag. */
  readonly source: string;
  readonly groupCount: number;
  /** Group numbers by group name. */
  readonly groupNumbers: ReadonlyMap<string, number>;
}

const LINE_BREAK = String.raw`\n\r\x85\u2028\u2029`;
const END_OF_LAST_LINE = String.raw`(?=(?:\r\n|[${LINE_BREAK}])?$)`;
/** Contents of a character class, by escape letter or POSIX name. Java restricts most of them to ASCII. */
const CLASSES = new Map([
  ['d', '0-9'],
  ['w', '0-9A-Za-z_'],
  ['s', String.raw` \t-\r`],
  ['h', String.raw` \t\xa0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000`],
  ['v', String.raw`\n-\r\x85\u2028\u2029`],
  ['Lower', 'a-z'],
  ['Upper', 'A-Z'],
  ['Alpha', 'A-Za-z'],
  ['Digit', '0-9'],
  ['Alnum', '0-9A-Za-z'],
  ['XDigit', '0-9A-Fa-f'],
  ['Punct', String.raw`!-\/:-@\[-\x60\{-~`],
  ['Graph', '!-~'],
  ['Print', ' -~'],
  ['Blank', String.raw` \t`],
  ['Space', String.raw` \t-\r`],
  ['Cntrl', String.raw`\0-\x1f\x7f`],
  ['ASCII', String.raw`\0-\x7f`],
]);
const WORD = String.raw`[\p{L}\p{Nd}_]`;
const WORD_BOUNDARY = `(?<=${WORD})(?!${WORD})|(?<!${WORD})(?=${WORD})`;
const ANCHORS: Readonly<Record<string, string>> = {
  A: '^',
  z: '$',
  Z: END_OF_LAST_LINE,
  b: `(?:${WORD_BOUNDARY})`,
  B: `(?!${WORD_BOUNDARY})`,
};
const CONTROLS: Readonly<Record<string, number>> = { t: 9, n: 10, f: 12, r: 13, a: 7, e: 27 };

/** @throws SyntaxError if the pattern is invalid or uses an unsupported construct */
export function translateJavaPattern(pattern: string): JavaPattern {
  const unquoted = pattern.replaceAll(/\\Q([^]*?)(?:\\E|$)|\\[^]/g, (escape, quoted?: string) =>
    quoted === undefined
      ? escape
      : quoted.replaceAll(/[^]/gu, (each) => `\\x{${each.codePointAt(0)?.toString(16)}}`),
  );
  return new Translator(unquoted).translate();
}

class Translator {
  readonly #groupNumbers = new Map<string, number>();
  #rest: string;
  #groupCount = 0;
  #atomicCount = 0;
  #flags = { ignoreCase: false, dotAll: false };

  constructor(pattern: string) {
    this.#rest = pattern;
  }

  translate(): JavaPattern {
    const source = this.#alternatives();
    if (this.#rest !== '') this.#fail();
    return { source, groupCount: this.#groupCount, groupNumbers: this.#groupNumbers };
  }

  /** Consumes and returns the match of `token` at the current position. `token` must begin with `^`. */
  #consume(token: RegExp): RegExpExecArray | undefined {
    const match = token.exec(this.#rest) ?? undefined;
    this.#rest = this.#rest.slice(match?.[0].length ?? 0);
    return match;
  }

  #fail(): never {
    const position = this.#rest === '' ? 'at its end' : `before "${this.#rest}"`;
    throw new SyntaxError(`the pattern is invalid or uses an unsupported construct ${position}`);
  }

  #alternatives(): string {
    let source = '';
    while (this.#rest !== '' && !this.#rest.startsWith(')')) {
      if (this.#consume(/^\|/)) source += '|';
      else if (!this.#consumeFlags(/^\(\?([is]*)(?:-([is]*))?\)/)) source += this.#quantifiedAtom();
    }
    return source;
  }

  #consumeFlags(token: RegExp): boolean {
    const [match, on = '', off = ''] = this.#consume(token) ?? [];
    const next = (letter: string, value: boolean) => !off.includes(letter) && (value || on.includes(letter));
    this.#flags = { ignoreCase: next('i', this.#flags.ignoreCase), dotAll: next('s', this.#flags.dotAll) };
    return match !== undefined;
  }

  #quantifiedAtom(): string {
    const [start, groupsBefore] = [this.#rest, this.#groupCount];
    const atom = this.#atom();
    const text = start.slice(0, start.length - this.#rest.length);
    const [, quantifier, mode] = this.#consume(/^([*+?]|\{\d+(?:,\d*)?\})([?+]?)/) ?? [];
    if (quantifier === undefined) return atom;
    // Reject a repeated group if its captures could differ between JavaScript and Java. JavaScript skips an
    // empty iteration and clears captures on each iteration. Java does neither.
    const groups = this.#groupCount - groupsBefore;
    if (quantifier !== '?' && groups > 0) {
      const hasNestedGroup = groups > 1 || !atom.startsWith('(?<g');
      if (new RegExp(`^${atom}$`, 'u').test('') || (hasNestedGroup && /\||\)[*?{]/.test(text))) this.#fail();
    }
    const repeated = `(?:${atom})${quantifier}`;
    return mode === '+' ? this.#atomic(repeated) : repeated + mode;
  }

  /**
   * Emulates an atomic group with a lookahead and a backreference. This works because the engine never
   * backtracks into a lookahead.
   */
  #atomic(source: string): string {
    const name = `atomic${++this.#atomicCount}`;
    return `(?=(?<${name}>${source}))\\k<${name}>`;
  }

  #atom(): string {
    if (this.#rest.startsWith('(')) return this.#group();
    if (this.#consume(/^\[/)) return this.#characterClass();
    if (this.#consume(/^\./)) return this.#flags.dotAll ? '[^]' : `[^${LINE_BREAK}]`;
    if (this.#consume(/^\^/)) return '^';
    if (this.#consume(/^\$/)) return END_OF_LAST_LINE;
    if (/^[*+?{]/.test(this.#rest)) this.#fail();
    const anchor = this.#consume(/^\\([AzZbB])/)?.[1];
    if (anchor !== undefined) return ANCHORS[anchor] as string;
    return this.#namedClass() ?? this.#range(this.#character());
  }

  #group(): string {
    const outerFlags = this.#flags;
    let opening = this.#consume(/^\(\?(?:<?[=!]|>)/)?.[0];
    if (opening === undefined && this.#consumeFlags(/^\(\?([is]*)(?:-([is]*))?:/)) opening = '(?:';
    if (opening === undefined) {
      const [, name] = this.#consume(/^\((?:\?<([A-Za-z][A-Za-z\d]*)>|(?!\?))/) ?? this.#fail();
      opening = `(?<g${++this.#groupCount}>`;
      if (name !== undefined) this.#groupNumbers.set(name, this.#groupCount);
    }
    const body = this.#alternatives();
    if (!this.#consume(/^\)/)) this.#fail();
    this.#flags = outerFlags;
    return opening === '(?>' ? this.#atomic(body) : `${opening}${body})`;
  }

  /**
   * Translates a character class. Unions become alternatives and intersections become lookaheads, so classes
   * can nest.
   */
  #characterClass(): string {
    const isNegated = this.#consume(/^\^/) !== undefined;
    let conditions = '';
    let members: string[] = [];
    // A closing bracket is a literal if it is the first member of the class.
    while (members.length === 0 || !this.#consume(/^\]/)) {
      if (members.length > 0 && this.#consume(/^&&(?![&\]])/)) {
        conditions += `(?=${members.join('|')})`;
        members = [];
      } else if (this.#rest.startsWith('&&')) this.#fail();
      else if (this.#consume(/^\[/)) members.push(this.#characterClass());
      else members.push(this.#namedClass() ?? this.#classRange());
    }
    const source = `${conditions}(?=${members.join('|')})`;
    return isNegated ? `(?:(?!${source})[^])` : `(?:${source}[^])`;
  }

  #classRange(): string {
    const first = this.#character();
    const last = this.#consume(/^-(?![[\]])/) ? this.#character() : first;
    return last < first ? this.#fail() : this.#range(first, last);
  }

  #namedClass(): string | undefined {
    const [match, letter, p, short, long] =
      this.#consume(/^\\(?:([dwshvDWSHV])|([pP])(?:([A-Z])|\{(\w+)\}))/) ?? [];
    if (match === undefined) return undefined;
    const name = letter?.toLowerCase() ?? short ?? long ?? '';
    if (this.#flags.ignoreCase && /^(?:Lower|Upper|L[lut])$/.test(name)) this.#fail();
    const members = CLASSES.get(name) ?? (/^[LMNPSZC][a-z]?$/.test(name) ? `\\p{${name}}` : this.#fail());
    return `[${/[A-Z]/.test(letter ?? p ?? '') ? '^' : ''}${members}]`;
  }

  /** Consumes one literal character and returns its code point. */
  #character(): number {
    const hex = this.#consume(/^\\(?:x([\da-fA-F]{2})|u([\da-fA-F]{4})|x\{([\da-fA-F]+)\})/);
    if (hex !== undefined) return Number.parseInt(hex[1] ?? hex[2] ?? hex[3] ?? '', 16);
    const octal = this.#consume(/^\\0([0-3][0-7]{2}|[0-7]{1,2})/)?.[1];
    if (octal !== undefined) return Number.parseInt(octal, 8);
    const control = this.#consume(/^\\([tnfrae])/)?.[1];
    if (control !== undefined) return CONTROLS[control] as number;
    const [, escaped, plain] = this.#consume(/^(?:\\([^A-Za-z\d])|([^\\]))/u) ?? this.#fail();
    return (escaped ?? plain)?.codePointAt(0) as number;
  }

  /**
   * Returns a character class for a code point range. For case-insensitive matching, the class also includes
   * the other ASCII case, because Java's (?i) folds only ASCII letters. JavaScript's `i` flag is not used,
   * because it would also let "ſ" match "s".
   */
  #range(first: number, last = first): string {
    const span = (from: number, to: number): string =>
      from > to ? '' : `\\u{${from.toString(16)}}-\\u{${to.toString(16)}}`;
    const shifted = (from: number, to: number, by: number): string =>
      span(Math.max(first, from) + by, Math.min(last, to) + by);
    const otherCase = this.#flags.ignoreCase ? shifted(0x41, 0x5a, 0x20) + shifted(0x61, 0x7a, -0x20) : '';
    return `[${span(first, last)}${otherCase}]`;
  }
}
