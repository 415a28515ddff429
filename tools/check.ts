// `npm run check`: runs all static checks. Prints one line per check and the output of failed ones.
import { execFile } from 'node:child_process';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { print, Suite } from '../test/harness/suite.ts';
import {
  findImportCycles,
  findLayerViolations,
  findOversizedDirectories,
  readImportGraph,
} from './layers.ts';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
// The links in node_modules/.bin would need a shell on Windows.
const OXFMT = 'node_modules/oxfmt/bin/oxfmt';
const OXLINT = 'node_modules/oxlint/bin/oxlint';
const TSC = 'node_modules/typescript/bin/tsc';

const suite = new Suite('check', {});

interface Check {
  readonly name: string;
  /** Returns what is wrong, or undefined if the check passes. */
  readonly run: () => Promise<string | undefined> | string | undefined;
}

/** Returns a check that runs Node.js with these arguments. */
function program(...args: string[]): Check['run'] {
  return () =>
    new Promise((resolve) =>
      execFile(process.execPath, args, { cwd: root, maxBuffer: 64 << 20 }, (error, stdout, stderr) =>
        resolve(error === null ? undefined : `${stdout}${stderr}` || error.message),
      ),
    );
}

const imports = readImportGraph();

const checks: readonly Check[] = [
  { name: 'format (fix with npm run format)', run: program(OXFMT, '--check', '.') },
  {
    // The lint rules need all types, so a separate run of tsc would compute them again.
    name: 'lint and types',
    run: program(
      OXLINT,
      '--type-aware',
      '--type-check',
      '--deny-warnings',
      'packages',
      'tools',
      'bench',
      'test',
      'examples',
    ),
  },
  // The linter ignores these files.
  {
    name: 'types of the generated code',
    run: program(TSC, '-p', 'packages/base/protocol/tsconfig.generated.json'),
  },
  {
    name: "types of the example's web pages",
    run: program(TSC, '-p', 'examples/shop/page'),
  },
  { name: "types of the console's page", run: program(TSC, '-p', 'packages/apps/console/web') },
  { name: 'layers', run: () => findLayerViolations(imports).join('\n') || undefined },
  { name: 'import cycles', run: () => findImportCycles(imports).join('\n') || undefined },
  { name: 'directory sizes', run: () => findOversizedDirectories(imports.keys()).join('\n') || undefined },
  { name: 'headers and main exports', run: program('tools/file-layout.ts') },
  { name: 'vocabulary and line width', run: program('tools/vocabulary.ts') },
  {
    name: 'unused files, exports and dependencies',
    run: program('node_modules/knip/bin/knip.js', '--no-config-hints'),
  },
  {
    name: 'generated code (fix with npm run gen)',
    run: program('packages/base/protocol/gen/main.ts', '--check'),
  },
  {
    name: 'generated pages (fix with npm run gen)',
    run: program('tools/generated-pages.ts', '--check'),
  },
];

await suite.run(async () => {
  for (const { name, run } of checks) {
    const startedAt = performance.now();
    const failure = await run();
    suite.record(name, failure === undefined ? 'passed' : 'failed', { ms: performance.now() - startedAt });
    // The harness would shorten the output.
    if (failure !== undefined) print(failure.trimEnd());
  }
});
