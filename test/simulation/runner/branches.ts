// Counts how often the simulations reach each error and recovery branch of storage and the coordinators.
//
// The counts come from V8's block coverage, so the product contains no markers. The branches are:
// - everywhere: each `catch` block and `.catch()` callback that is not empty;
// - in the files of recovery: also the body of each `if`.
import { globSync, readFileSync, realpathSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Node, parseSync, Visitor } from 'oxc-parser';

/** @param coverageDirectory where the workers have written their coverage (NODE_V8_COVERAGE) */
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
  /** The file and the enclosing function, which survive most edits. */
  readonly name: string;
  readonly line: number;
  /** The position of the branch's first statement in the source text. */
  readonly offset: number;
  count: number;
}

const SOURCES = join(import.meta.dirname, '../../../packages/broker/src');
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
  new Visitor({
    FunctionDeclaration: ({ id }) => void (owner = id!.name),
    MethodDefinition: ({ key }) => void (owner = text.slice(key.start, key.end)),
    CatchClause: ({ body }) => add(body),
    CallExpression({ callee, arguments: [handler] }) {
      if (text.endsWith('.catch', callee.end) && handler?.type === 'ArrowFunctionExpression')
        add(handler.body);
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
