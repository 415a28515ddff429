// Measures which of the product's functions the test files of one tier call.
//
//   each process and thread --recorder.mjs--> NAME/*.jsonl --the end of the step--> NAME.json
//
// A function is identified by its file and its name. That also works for the release, which has no source
// maps: it is not minified, and esbuild starts the code of each file with a comment that names it.
import { chmodSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { PRODUCT_FILE } from '../packages.ts';

const ROOT = join(import.meta.dirname, '..', '..');

/** The tiers whose test files run before every merge, and so count for the baseline. */
export const MEASURED_TIERS: readonly string[] = ['quick', 'slow', 'ci'];

/** The names of the called functions in each of the product's files. */
export type CalledFunctions = Readonly<Record<string, readonly string[]>>;

/** A line of recorder.mjs. */
interface Sample {
  readonly functions: Readonly<Record<string, readonly (readonly [offset: number, name: string])[]>>;
  readonly hasExited: boolean;
}

export class Measurement {
  readonly #root: string;
  readonly #directory: string;

  /** @param root the checkout, to which all paths are relative */
  constructor(tier: string, root = ROOT) {
    this.#root = root;
    this.#directory = join(root, '.cache', 'coverage', 'steps', tier);
  }

  /** Deletes the step's previous result. Returns the variables to add to the step's environment. */
  start(): NodeJS.ProcessEnv {
    for (const path of [this.#directory, `${this.#directory}.json`])
      rmSync(path, { recursive: true, force: true });
    mkdirSync(this.#directory, { recursive: true });
    // Some processes run as another user.
    chmodSync(this.#directory, 0o1777);
    const recorder = new URL('recorder.mjs', import.meta.url);
    recorder.searchParams.set('directory', this.#directory);
    // A process that cannot load the recorder, as in a container or on an older Node.js, must still start.
    const loader = encodeURIComponent(`await import(${JSON.stringify(recorder.href)}).catch(() => {})`);
    return { NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import=data:text/javascript,${loader}` };
  }

  /** Merges the samples of all processes into the step's result. */
  finish(): void {
    const functions = new Map<string, Set<string>>();
    const locators = new Map<string, Locator>();
    for (const file of globSync('*.jsonl', { cwd: this.#directory })) {
      const samples = readSamples(join(this.#directory, file));
      // What a killed process has written depends on timing. The baseline must not.
      if (!samples.some(({ hasExited }) => hasExited)) continue;
      for (const [url, called] of samples.flatMap((sample) => Object.entries(sample.functions))) {
        if (!locators.has(url)) locators.set(url, createLocator(this.#root, url));
        for (const [offset, name] of called) {
          const source = locators.get(url)!(offset);
          // Initializers and esbuild's wrappers of modules run whenever a file is loaded.
          if (source === undefined || !PRODUCT_FILE.test(source) || /^<|\//.test(name)) continue;
          const names = functions.get(source) ?? new Set();
          // esbuild appends a number to a name that another file has too.
          functions.set(source, names.add(name).add(name.replace(/\d+$/, '')));
        }
      }
    }
    const coverage = Object.fromEntries(Array.from(functions, ([file, names]) => [file, [...names]]));
    writeFileSync(`${this.#directory}.json`, JSON.stringify(coverage));
    // A service that outlives its step may still add a file.
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Returns the result of the step's latest measured run in this checkout. */
  read(): CalledFunctions | undefined {
    const file = `${this.#directory}.json`;
    return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as CalledFunctions) : undefined;
  }
}

function readSamples(file: string): Sample[] {
  return readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((line) => {
      try {
        return [JSON.parse(line) as Sample];
      } catch {
        // A kill or a full disk has cut this line off.
        return [];
      }
    });
}

/** Returns the source file of the code at an offset of a script. */
type Locator = (offset: number) => string | undefined;

function createLocator(root: string, url: string): Locator {
  const path = url.startsWith('file:///') ? fileURLToPath(url) : undefined;
  if (path === undefined || !existsSync(path)) return () => undefined;
  const source = relative(root, path).replaceAll(sep, '/');
  if (!path.endsWith('.js')) return () => source;
  const comments = [...readFileSync(path, 'utf8').matchAll(/^\/\/ ([^\s?]+\.[cm]?[jt]s)(?:\?\w+)?$/gm)];
  return (offset) => comments.findLast(({ index }) => index < offset)?.[1];
}
