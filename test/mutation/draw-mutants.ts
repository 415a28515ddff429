// Draws random mutants with Stryker's instrumenter, and writes them into the sources. Each mutant is behind a
// switch, which also counts how often it is reached. probe.ts turns one switch on.
//
// Invariant: the sample depends only on the sources, the count and the seed.
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { SeededRandom } from '@moldau/runtime/simulated';
import { installNpmPackages } from '../harness/install-cache.ts';
import { shuffled } from '../harness/shuffle.ts';
import { print } from '../harness/suite.ts';

/** An empty SQL statement always fails, and an empty message has no effect. Neither measures the tests. */
const OPTIONS = { plugins: null, ignorers: [], excludedMutations: ['StringLiteral'] };

export interface Mutant {
  readonly id: string;
  /** Relative to the checkout. */
  readonly file: string;
  /** The position, the original code and its replacement. */
  readonly description: string;
}

/** @param files relative to `checkout`, where they are overwritten */
export async function drawMutants(
  checkout: string,
  files: readonly string[],
  count: number,
  seed: number,
): Promise<Mutant[]> {
  const instrumenter = await loadInstrumenter();
  const sources = new Map(files.map((name) => [name, readFileSync(join(checkout, name), 'utf8')]));
  const mutants: StrykerMutant[] = [];
  for (const [name, content] of sources) {
    try {
      mutants.push(...(await instrumenter.instrument([{ name, content, mutate: true }], OPTIONS)).mutants);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      print(`${name} is left out, because Babel cannot parse it`);
    }
  }
  const random = new SeededRandom(seed);
  const candidates = mutants.filter(({ status }) => status !== 'Ignored');
  const sample = shuffled(candidates, (bound) => random.integer(bound)).slice(0, count);

  // A switch for every mutant would slow the tests, so a second pass covers only the ranges of the sample.
  const ranges = [...Map.groupBy(sample, ({ fileName }) => fileName)].map(([name, drawn]) => ({
    name,
    content: sources.get(name)!,
    mutate: drawn.map(({ location }) => location),
  }));
  const switched = await instrumenter.instrument(ranges, OPTIONS);
  for (const { name, content } of switched.files) writeFileSync(join(checkout, name), content);
  const ids = new Map(switched.mutants.map((mutant) => [keyOf(mutant), mutant.id]));
  return sample.map((mutant) => ({
    id: ids.get(keyOf(mutant))!,
    file: mutant.fileName,
    description: describe(mutant, sources.get(mutant.fileName)!),
  }));
}

/** Lines and columns start at 0. */
type Range = Readonly<Record<'start' | 'end', { readonly line: number; readonly column: number }>>;

interface StrykerFile {
  readonly name: string;
  readonly content: string;
  readonly mutate: boolean | readonly Range[];
}

interface StrykerMutant {
  readonly id: string;
  readonly fileName: string;
  readonly location: Range;
  readonly replacement: string;
  readonly status?: string;
}

interface Instrumenter {
  instrument(
    files: readonly StrykerFile[],
    options: typeof OPTIONS,
  ): Promise<{ readonly files: readonly StrykerFile[]; readonly mutants: readonly StrykerMutant[] }>;
}

async function loadInstrumenter(): Promise<Instrumenter> {
  const directory = join(import.meta.dirname, 'stryker');
  await installNpmPackages('stryker', directory);
  const stryker = createRequire(join(directory, 'package.json'))('@stryker-mutator/instrumenter') as {
    Instrumenter: new (logger: object) => Instrumenter;
  };
  return new stryker.Instrumenter({ debug() {}, info() {}, warn() {}, isDebugEnabled: () => false });
}

function keyOf({ fileName, location, replacement }: StrykerMutant): string {
  return JSON.stringify([fileName, location, replacement]);
}

function describe(
  { fileName, location: { start, end }, replacement }: StrykerMutant,
  source: string,
): string {
  const lines = source.split('\n').slice(start.line, end.line + 1);
  lines.push(lines.pop()!.slice(0, end.column));
  const original = lines.join('\n').slice(start.column);
  const shorten = (code: string): string => code.replaceAll(/\s+/g, ' ').slice(0, 100);
  return `${fileName}:${start.line + 1}:${start.column + 1}: ${shorten(original)} → ${shorten(replacement)}`;
}
