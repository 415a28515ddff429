// Counts the functions of each directory that the test files call, and compares that with the committed
// baseline, test/coverage/baseline.txt.
//
// The check must never fail by chance, so it leaves out what depends on timing or on a seed:
// - the suites, which inject faults at random times;
// - processes that a test has killed;
// - anonymous and nested functions, many of which handle a timeout or a lost connection.
import { readFileSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { type Function, parseSync, type PropertyKey, Visitor } from 'oxc-parser';
import { findFiles } from '../find-files.ts';
import type { CalledFunctions } from './measurement.ts';

const ROOT = join(import.meta.dirname, '..', '..');
const FILE = join(ROOT, 'test/coverage/baseline.txt');
const HEADER = `# For each directory: the percentage of its functions that the test files call, and the number of the others.
# \`npm run coverage -- --update\` writes this file.
`;
/** A test with real sockets or random inputs can reach a few functions in one run and not in the next. */
const TOLERATED_FUNCTIONS = 3;

interface DirectoryCoverage {
  /** Rounded down. */
  readonly percent: number;
  /** The functions that no test file calls, as "FILE NAME". */
  readonly untested: readonly string[];
}

type Coverage = ReadonlyMap<string, DirectoryCoverage>;

/** Returns the coverage of each directory of the product that has functions. */
export function countCoverage(steps: readonly CalledFunctions[], root = ROOT): Coverage {
  const functions = findFiles(root, 'packages/*/*/src/**/*.ts')
    .filter((file) => !/\.test\.ts$|\/generated\//.test(file))
    .flatMap((file) => {
      const called = new Set(steps.flatMap((step) => step[file] ?? []));
      const names = findFunctions(file, readFileSync(join(root, file), 'utf8'));
      return Array.from(names, (name) => ({ file, name, isCalled: called.has(name) }));
    });
  const directories = Map.groupBy(functions, ({ file }) => posix.dirname(file));
  return new Map(
    [...directories.keys()].toSorted().map((directory) => {
      const all = directories.get(directory)!;
      const untested = all.filter(({ isCalled }) => !isCalled).map(({ file, name }) => `${file} ${name}`);
      return [
        directory,
        { percent: Math.floor((100 * (all.length - untested.length)) / all.length), untested },
      ];
    }),
  );
}

export function formatCoverage(coverage: Coverage): string {
  const lines = Array.from(
    coverage,
    ([directory, { percent, untested }]) =>
      `${String(percent).padStart(3)}% ${String(untested.length).padStart(3)} ${directory}\n`,
  );
  return lines.join('');
}

export function writeBaseline(coverage: Coverage): void {
  writeFileSync(FILE, HEADER + formatCoverage(coverage));
}

/**
 * Describes each directory whose coverage has fallen. Both numbers must be worse, because deleting tested
 * code lowers the percentage, and a directory that grows may get more untested functions.
 */
export function findFalls(coverage: Coverage, baseline = readFileSync(FILE, 'utf8')): string[] {
  return [...baseline.matchAll(/^ *(\d+)% +(\d+) (.+)$/gm)].flatMap(
    ([, percent, untested, directory = '']) => {
      const now = coverage.get(directory);
      if (now === undefined || now.percent >= Number(percent)) return [];
      if (now.untested.length <= Number(untested) + TOLERATED_FUNCTIONS) return [];
      return (
        `The coverage of ${directory} has fallen from ${percent}% to ${now.percent}%. No test file calls ` +
        `these ${now.untested.length} functions (before: ${untested}):\n  ${now.untested.join('\n  ')}`
      );
    },
  );
}

/** Returns V8's names for the methods and the top-level functions of a file. */
function findFunctions(file: string, text: string): Set<string> {
  const { program } = parseSync(file, text);
  const names = new Set<string>();
  for (const statement of program.body) {
    const node = statement.type === 'ExportNamedDeclaration' ? statement.declaration : statement;
    if (node?.type === 'FunctionDeclaration') names.add(node.id!.name);
    if (node?.type !== 'VariableDeclaration') continue;
    for (const { id, init } of node.declarations)
      if (id.type === 'Identifier' && init?.type === 'ArrowFunctionExpression') names.add(id.name);
  }
  const addMethod = (kind: string, key: PropertyKey, { body }: Function): void => {
    if (body === null || kind === 'constructor' || !('name' in key)) return;
    const name = text.slice(key.start, key.end);
    names.add(kind === 'get' || kind === 'set' ? `${kind} ${name}` : name);
  };
  new Visitor({
    MethodDefinition({ kind, key, value, computed }) {
      if (!computed) addMethod(kind, key, value);
    },
    Property({ kind, key, value, computed }) {
      if (!computed && value.type === 'FunctionExpression') addMethod(kind, key, value);
    },
  }).visit(program);
  return names;
}
