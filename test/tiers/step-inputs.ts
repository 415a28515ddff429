// Finds a step's own files, and all the files that its result depends on.
//
//   own files   the directory of the suite's program and the paths that it owns, or the step's test files
//   used files  the own files, and what they import or name, directly or through other test code
//   inputs      the used files, and every other file unless a rule of `#ignores` excludes it
//
// Invariant: a file that no rule knows is an input. A step may then repeat needlessly, but it is never
// skipped after a change that can break it.
import { hash } from 'node:crypto';
import { posix } from 'node:path';
import { listUsedFiles } from '../../tools/changes/affected-files.ts';
import type { ImportGraph } from '../../tools/import-graph.ts';
import { PRODUCT_FILE } from '../../tools/packages.ts';
import { fileTier, isDeterministic } from '../../tools/test-runner/file-tier.ts';
import type { Step, Suites } from './tiers.ts';

export interface Checkout {
  /** Relative to the repository root, like all paths here. */
  readonly files: readonly string[];
  readonly graph: ImportGraph;
  readonly read: (file: string) => Buffer;
}

/** Hashes of the names and contents of files. */
export interface Fingerprint {
  readonly own: string;
  readonly inputs: string;
}

/** The code here runs only if other code imports or names it. */
const TEST_CODE = /^(?:test|tools|bench)\/.*\.ts$/;
/** Only the static checks and the workflows read these. */
const CHECK_CONFIGS = ['.github/', '.oxfmtrc.json', '.oxlintrc.json', 'knip.jsonc', 'test/coverage/'];
/** These name pages and directories on behalf of some suites, whose own code names or imports them too. */
const INSTALLERS = ['test/harness/install-cache.ts', 'test/harness/release-builds.ts'];
/** Every step starts through these, or runs its test files with them. */
const RUNNERS = ['tools/run.mjs', 'tools/test.ts'];
/** These are inputs of every step too. No import leads to them from a step. */
const STARTERS = /^(?:test\/main|tools\/test-runner\/[\w-]+)\.ts$/;

export class StepInputs {
  readonly #suites: Suites;
  readonly #checkout: Checkout;
  readonly #directories: readonly string[];
  readonly #texts = new Map<string, string>();
  readonly #hashes = new Map<string, string>();

  constructor(suites: Suites, checkout: Checkout) {
    this.#suites = suites;
    this.#checkout = checkout;
    this.#directories = Object.keys(suites)
      .flatMap((name) => this.#directoryOf(name) ?? [])
      .sort((a, b) => b.length - a.length);
  }

  ownFiles({ suite, tier, command }: Step): string[] {
    const { files } = this.#checkout;
    const { script, program, owns = [] } = this.#suites[suite]!;
    if (script === 'test') {
      const ofTier = files.filter((file) => file.endsWith('.test.ts') && fileTier(this.#text(file)) === tier);
      // The wide tier has a step for each file.
      return tier === 'wide' ? ofTier.filter((file) => command.endsWith(` ${file}`)) : ofTier;
    }
    const directory = this.#directoryOf(suite);
    const prefixes = [posix.join('test', program), ...owns];
    return files
      .filter((file) => !file.endsWith('.test.ts'))
      .filter((file) => hasPrefix(file, prefixes) || (directory && this.#suiteDirectory(file) === directory));
  }

  inputs(step: Step): readonly string[] {
    const { files, graph } = this.#checkout;
    // The static checks and some tests scan the whole repository.
    if (isDeterministic(step.tier)) return files;
    const used = new Set([...this.ownFiles(step), ...RUNNERS]);
    // The loop also visits the files that it adds. The product's imports reach every package, also those
    // that a broker loads only on demand.
    for (const file of used)
      if (graph.has(file) && !PRODUCT_FILE.test(file))
        for (const next of listUsedFiles(file, this.#text(file), graph.get(file)!)) used.add(next);
    const ignores = this.#ignores(step, [...used]);
    return files.filter((file) => used.has(file) || STARTERS.test(file) || !ignores(file));
  }

  fingerprint(step: Step): Fingerprint {
    return { own: this.#hashFiles(this.ownFiles(step)), inputs: this.#hashFiles(this.inputs(step)) };
  }

  /** Returns a test for the files that cannot affect a step, unless it uses them. */
  #ignores(step: Step, used: readonly string[]): (file: string) => boolean {
    const { graph } = this.#checkout;
    const own = new Set(this.ownFiles(step));
    const code = used
      .filter((file) => own.has(file) || /^(?:test|bench)\//.test(file))
      .filter((file) => graph.has(file) && !INSTALLERS.includes(file));
    const text = code.map((file) => this.#text(file).replaceAll(/^\s*(?:\/\/|\/?\*).*/gm, '')).join('\n');
    // Java sources, lock files and fixtures are found by a computed path, so their whole directory counts.
    const directories = this.#directories.filter(
      (directory) => used.some((file) => file.startsWith(directory)) || text.includes(directory.slice(0, -1)),
    );
    const readsPages = /\.md\b|['`/]docs['`/]/.test(text);
    const runsTestFiles = text.includes('.test.ts');
    const { unaffectedBy = [] } = this.#suites[step.suite]!;
    return (file) => {
      if (file.endsWith('.test.ts')) return !runsTestFiles;
      if (file.endsWith('.md')) return !readsPages;
      const directory = this.#suiteDirectory(file);
      if (directory !== undefined) return !directories.includes(directory);
      return TEST_CODE.test(file) || hasPrefix(file, [...CHECK_CONFIGS, ...unaffectedBy]);
    };
  }

  /** Returns undefined if the suite's program is outside test/. */
  #directoryOf(suite: string): string | undefined {
    const { program } = this.#suites[suite]!;
    return program.startsWith('../') ? undefined : `test/${posix.dirname(program)}/`;
  }

  /** Returns the innermost directory of a suite that has the file. */
  #suiteDirectory(file: string): string | undefined {
    return this.#directories.find((directory) => file.startsWith(directory));
  }

  #text(file: string): string {
    if (!this.#texts.has(file)) this.#texts.set(file, this.#checkout.read(file).toString());
    return this.#texts.get(file)!;
  }

  #hashFiles(files: readonly string[]): string {
    for (const file of files)
      if (!this.#hashes.has(file)) this.#hashes.set(file, hash('sha1', this.#checkout.read(file)));
    const lines = files.map((file) => `${this.#hashes.get(file)} ${file}`);
    return hash('sha1', lines.join('\n')).slice(0, 12);
  }
}

const hasPrefix = (file: string, prefixes: readonly string[]): boolean =>
  prefixes.some((prefix) => file.startsWith(prefix));
