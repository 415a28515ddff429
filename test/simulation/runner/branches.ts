// Counts how often the simulations, and the unit tests beside the sources, reach each error and recovery
// branch of storage and the coordinators.
//
// The counts come from V8's block coverage, so the product contains no markers. The branches are:
// - everywhere: each `catch` block and rejection handler of a promise that is not empty;
// - in the files of recovery: also the body of each `if`.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, readFileSync, realpathSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Node, parseSync, Visitor } from 'oxc-parser';
import { fileTier } from '../../../tools/test-runner/file-tier.ts';
import { Services } from '../../harness/services.ts';
import { print } from '../../harness/suite.ts';

/**
 * Runs the unit tests, prints both counts of each branch, and returns the branches that nothing has reached.
 * @param simulated the directory with the coverage of the simulations
 * @param tested an empty directory for the coverage of the unit tests
 */
export async function checkBranches(simulated: string, tested: string) {
  await runUnitTests(tested);
  const byTests = countBranches(tested);
  const branches = countBranches(simulated).map((branch, i) => ({ ...branch, tests: byTests[i]!.count }));
  print('simulations  unit tests');
  for (const { count, tests, name, line } of branches.toSorted((a, b) => b.count - a.count))
    print(`${String(count).padStart(11)} ${String(tests).padStart(11)}  ${name}, line ${line}`);
  const reached = (key: 'count' | 'tests'): number => branches.filter((branch) => branch[key] > 0).length;
  return {
    summary: `of ${branches.length}, simulations reach ${reached('count')} and unit tests ${reached('tests')}`,
    violations: branches
      .filter(({ count, tests }) => count + tests === 0)
      .map(({ name, line }) => `never reached: ${name}, line ${line}`),
  };
}

/** Makes a process write its coverage to the directory. Code from the compile cache has no block counters. */
export function coverageEnv(directory: string): NodeJS.ProcessEnv {
  return { NODE_V8_COVERAGE: directory, NODE_DISABLE_COMPILE_CACHE: '1' };
}

/** Leaves out the slow files, most of which are simulations with fixed seeds. */
async function runUnitTests(coverageDirectory: string): Promise<void> {
  const files = globSync('{storage,coordinator}/**/*.test.ts', { cwd: SOURCES })
    .filter((file) => fileTier(readFileSync(join(SOURCES, file), 'utf8')) !== 'slow')
    .map((file) => `broker/src/${file}`);
  await using services = await Services.start({ store: false, standby: false });
  // With CI=true, the tests would start their own services.
  const env = {
    ...process.env,
    ...coverageEnv(coverageDirectory),
    PG_PORT: `${services.primaryPort}`,
    CI: '',
  };
  const program = join(import.meta.dirname, '../../../tools/test.ts');
  const child = spawn(process.execPath, [program, ...files], { env, stdio: 'inherit' });
  await once(child, 'exit');
  if (child.exitCode !== 0) throw new Error('The unit tests have failed.');
}

export function countBranches(coverageDirectory: string, sources = SOURCES): Branch[] {
  const files = globSync('{storage,coordinator}/**/*.ts', {
    cwd: sources,
    exclude: ['**/*.test.ts'],
  }).toSorted();
  const byUrl = new Map(
    files.map((file) => [
      pathToFileURL(realpathSync(join(sources, file))).href,
      findBranches(file, readFileSync(join(sources, file), 'utf8')),
    ]),
  );
  for (const report of globSync(`${coverageDirectory}/*.json`)) {
    const { result } = JSON.parse(readFileSync(report, 'utf8')) as { result: Profiler.ScriptCoverage[] };
    for (const { url, functions } of result) {
      const ranges = functions.flatMap((each) => each.ranges);
      for (const branch of byUrl.get(url) ?? []) branch.count += countAt(ranges, branch.offset);
    }
  }
  return [...byUrl.values()].flat();
}

interface Branch {
  /** The file and the enclosing function. */
  readonly name: string;
  readonly line: number;
  /** The position of the branch's first statement in the source text. */
  readonly offset: number;
  count: number;
}

const SOURCES = join(import.meta.dirname, '../../../packages/core/broker/src');
const RECOVERY_FILES = /\/(recovery|wal-replay|wal-scan|carry-over|corruption)\.ts$/;

function findBranches(file: string, text: string): Branch[] {
  const branches: Branch[] = [];
  let owner = '';
  const add = (body: Node): void => {
    const first = body.type === 'BlockStatement' ? body.body[0] : body;
    if (first === undefined) return;
    const line = text.slice(0, first.start).split('\n').length;
    branches.push({ name: `${file} ${owner}`, line, offset: first.start, count: 0 });
  };
  const isHandler = (name: string): boolean => text.includes(`.catch(${name})`);
  new Visitor({
    FunctionDeclaration({ id, body }) {
      owner = id!.name;
      if (isHandler(owner)) add(body!);
    },
    VariableDeclarator({ id, init }) {
      if (init?.type === 'ArrowFunctionExpression' && isHandler(text.slice(id.start, id.end))) add(init.body);
    },
    MethodDefinition: ({ key }) => void (owner = text.slice(key.start, key.end)),
    CatchClause: ({ body }) => add(body),
    CallExpression({ callee, arguments: [first, second] }) {
      const calls = (method: string): boolean => text.endsWith(method, callee.end);
      const handler = calls('.catch') ? first : calls('.then') ? second : undefined;
      if (handler?.type === 'ArrowFunctionExpression') add(handler.body);
    },
    IfStatement({ consequent }) {
      if (RECOVERY_FILES.test(file)) add(consequent);
    },
  }).visit(parseSync(file, text).program);
  return branches;
}

/** V8's ranges are nested, and the innermost one applies. */
function countAt(ranges: readonly Profiler.CoverageRange[], offset: number): number {
  const size = ({ startOffset, endOffset }: Profiler.CoverageRange): number => endOffset - startOffset;
  const enclosing = ranges.filter(
    ({ startOffset, endOffset }) => startOffset <= offset && offset < endOffset,
  );
  return enclosing.toSorted((a, b) => size(a) - size(b))[0]?.count ?? 0;
}
