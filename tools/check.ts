// `npm run check`: runs all static checks. Prints one line per check and the output of failed ones. Exits
// with 1 if any check fails.
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  findImportCycles,
  findLayerViolations,
  findOversizedDirectories,
  readImportGraph,
} from './layers.ts';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const bin = join(root, 'node_modules', '.bin');

interface Check {
  readonly name: string;
  readonly run: () => string | undefined;
}

/**
 * Returns a check that runs a program. The check yields undefined on success, or the program's output on
 * failure.
 */
function program(command: string, ...args: string[]): () => string | undefined {
  return () => {
    const result = spawnSync(command, args, { cwd: root, encoding: 'utf8', maxBuffer: 64 << 20 });
    if (result.status === 0) return undefined;
    return result.error === undefined ? `${result.stdout}${result.stderr}` : String(result.error);
  };
}

if (process.argv.length > 2) {
  const isHelp = process.argv.includes('--help');
  (isHelp ? process.stdout : process.stderr).write('usage: npm run check\n\nIt has no flags.\n');
  process.exit(isHelp ? 0 : 2);
}

const imports = readImportGraph();

const checks: readonly Check[] = [
  { name: 'format (fix with npm run format)', run: program(join(bin, 'oxfmt'), '--check', '.') },
  {
    name: 'lint',
    run: program(
      join(bin, 'oxlint'),
      '--type-aware',
      '--deny-warnings',
      'packages',
      'tools',
      'bench',
      'test',
      'examples',
    ),
  },
  { name: 'types', run: program(join(bin, 'tsc'), '-p', 'tsconfig.json') },
  {
    name: "types of the example's web pages",
    run: program(join(bin, 'tsc'), '-p', 'examples/shop/page'),
  },
  { name: "types of the console's page", run: program(join(bin, 'tsc'), '-p', 'packages/console/web') },
  { name: 'layers', run: () => findLayerViolations(imports).join('\n') || undefined },
  { name: 'import cycles', run: () => findImportCycles(imports).join('\n') || undefined },
  { name: 'directory sizes', run: () => findOversizedDirectories(imports.keys()).join('\n') || undefined },
  { name: 'headers and main exports', run: program(process.execPath, 'tools/file-layout.ts') },
  { name: 'vocabulary and line width', run: program(process.execPath, 'tools/vocabulary.ts') },
  {
    name: 'unused files, exports and dependencies',
    run: program(process.execPath, 'node_modules/knip/bin/knip.js', '--no-config-hints'),
  },
  {
    name: 'generated code (fix with npm run gen)',
    run: program(process.execPath, 'packages/protocol/gen/main.ts', '--check'),
  },
  {
    name: 'generated pages (fix with npm run gen)',
    run: program(process.execPath, 'tools/generated-pages.ts', '--check'),
  },
];

let failed = 0;
for (const check of checks) {
  const failure = check.run();
  process.stdout.write(`${failure === undefined ? 'ok    ' : 'FAILED'} ${check.name}\n`);
  if (failure === undefined) continue;
  failed += 1;
  process.stdout.write(`${failure.trimEnd()}\n`);
}
process.exitCode = failed === 0 ? 0 : 1;
