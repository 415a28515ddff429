// Typed command-line flags for test programs, and the `--help` text that describes them.
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';

/** @throws UsageError */
export function parseFlags<F extends Flags>(flags: F, args: readonly string[]): FlagValues<F> {
  const given = splitFlags(flags, args);
  const values = Object.entries(flags).map(([name, { parse }]) => {
    try {
      return [name, parse(given[name]?.map(String) ?? [])];
    } catch (error) {
      throw new UsageError(`--${name} ${(error as Error).message}`);
    }
  });
  return Object.fromEntries(values) as FlagValues<F>;
}

export class UsageError extends Error {
  override readonly name = 'UsageError';
}

interface Flag<T> {
  readonly help: string;
  /** The placeholder in the help text. Empty if the flag takes no value. */
  readonly value: string;
  /** Receives the text of each occurrence on the command line. */
  readonly parse: (texts: readonly string[]) => T;
}

export type Flags = Readonly<Record<string, Flag<unknown>>>;
export type FlagValues<F extends Flags> = { readonly [Name in keyof F]: ReturnType<F[Name]['parse']> };

/** The kinds of flags. If a flag with one value is repeated, the last value applies. */
export const flag = {
  boolean: (help: string): Flag<boolean> => ({ help, value: '', parse: (texts) => texts.length > 0 }),

  text: (help: string, value = 'TEXT'): Flag<string | undefined> =>
    single(help, value, undefined, (text) => text),

  /** `convert` throws for an invalid value. */
  custom: <T>(help: string, value: string, convert: (text: string) => T): Flag<T | undefined> =>
    single(help, value, undefined, convert),

  integer: <D extends number | undefined>(help: string, fallback: D, min = 1): Flag<number | D> =>
    numeric(help, fallback, `an integer of at least ${min}`, (n) => Number.isSafeInteger(n) && n >= min),

  number: <D extends number | undefined>(help: string, fallback: D): Flag<number | D> =>
    numeric(help, fallback, 'a positive number', (n) => Number.isFinite(n) && n > 0),

  /** Name it `seed`. A suite then prints the value, and adds it to the report and to replay commands. */
  seed: (fallback = randomInt(1_000_000)): Flag<number> => ({
    ...flag.integer('', fallback, 0),
    help: 'the seed of all random choices (default: random)',
  }),

  /** The first choice is the default. */
  choice: <const C extends string>(help: string, choices: readonly C[]): Flag<C> =>
    single(help, choices.join('|'), choices[0]!, (text) => oneOf(text, choices)),

  /** May be repeated, or hold several choices separated by commas. */
  choices: <const C extends string>(
    help: string,
    choices: readonly C[],
    fallback: readonly NoInfer<C>[] = choices,
  ): Flag<readonly C[]> => ({
    help: `${help}: ${choices.join(', ')}${withDefault(fallback === choices ? 'all' : fallback.join())}`,
    value: 'NAME...',
    parse(texts) {
      const names = texts.flatMap((text) => (choices.includes(text as C) ? text : text.split(',')));
      return texts.length === 0 ? fallback : names.map((name) => oneOf(name, choices));
    },
  }),

  /** May be repeated. */
  texts: (help: string, value = 'TEXT'): Flag<readonly string[]> => ({
    help,
    value: `${value}...`,
    parse: (texts) => texts,
  }),
};

/**
 * Returns the occurrences of each flag that is on the command line.
 * @throws UsageError for an unknown flag or a missing value
 */
export function splitFlags(flags: Flags, args: readonly string[]): Record<string, (string | boolean)[]> {
  const options = Object.entries(flags).map(
    ([name, { value }]) => [name, { type: value === '' ? 'boolean' : 'string', multiple: true }] as const,
  );
  try {
    return parseArgs({ args: [...args], options: Object.fromEntries(options) }).values as never;
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

export function describeFlags(flags: Flags): string {
  return Object.entries(flags)
    .map(([name, { help, value }]) => `  ${`--${name} ${value}`.padEnd(24)}  ${help}`)
    .join('\n');
}

const withDefault = (text: string): string => (text === '' ? '' : ` (default: ${text})`);

function single<T, D extends string | number | undefined>(
  help: string,
  value: string,
  fallback: D,
  convert: (text: string) => T,
): Flag<T | D> {
  return {
    help: help + withDefault(String(fallback ?? '')),
    value,
    parse: (texts) => (texts.length === 0 ? fallback : convert(texts.at(-1)!)),
  };
}

function numeric<D extends number | undefined>(
  help: string,
  fallback: D,
  expected: string,
  isValid: (value: number) => boolean,
): Flag<number | D> {
  return single(help, 'N', fallback, (text) => {
    if (text.trim() !== '' && isValid(Number(text))) return Number(text);
    throw new Error(`${text}: expected ${expected}`);
  });
}

function oneOf<C extends string>(text: string, choices: readonly C[]): C {
  if (choices.includes(text as C)) return text as C;
  throw new Error(`${text}: expected one of ${choices.join(', ')}`);
}
