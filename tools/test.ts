// `npm test [-- --tier TIER] [-- PATTERN...]`: runs the unit and simulation tests through test-files.ts.
// Prints one line per file, then the failures.
//
// A file is in the quick tier unless its first line names another, as in `// Tier: ci, because it is slow.`
// Without arguments, the quick tier runs. A pattern selects files of every tier.
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runTestFiles } from './test-files.ts';

const FILE_TIMEOUT_MS = 240_000;

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const args = process.argv.slice(2);
const tier = args[0] === '--tier' ? args.splice(0, 2)[1] : args.length === 0 ? 'quick' : undefined;
const tierOf = (file: string): string =>
  /^\/\/ Tier: (ci|nightly)\b/.exec(readFileSync(join(root, file), 'utf8'))?.[1] ?? 'quick';
const all = globSync(
  [
    'packages/*/{src,gen,test-support}/**/*.test.ts',
    'tools/**/*.test.ts',
    'bench/**/*.test.ts',
    'test/**/*.test.ts',
    'examples/**/*.test.ts',
  ],
  { cwd: root },
)
  .filter((file) => !file.includes('node_modules'))
  .sort();
const files = all
  .filter((file) => args.length === 0 || args.some((pattern) => file.includes(pattern)))
  .filter((file) => tier === undefined || tierOf(file) === tier);
if (files.length === 0) {
  process.stderr.write(
    `No test file matches "${process.argv.slice(2).join(' ')}".\n` +
      'usage: npm test -- [--tier quick|ci|nightly] [PATTERN...]\n',
  );
  process.exit(1);
}

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const total = { passed: 0, skipped: 0 };
const failures: string[] = [];
const startedAt = performance.now();
await runTestFiles({
  files,
  timeoutMs: FILE_TIMEOUT_MS,
  graceMs: 10_000,
  onReport(file, { ms, passed, skipped, failures: found }) {
    total.passed += passed;
    total.skipped += skipped;
    failures.push(...found);
    const counts = `${passed} passed${skipped === 0 ? '' : `, ${skipped} skipped`}`;
    print(`${found.length === 0 ? 'ok    ' : 'FAILED'} ${file}: ${counts} (${(ms / 1000).toFixed(1)} s)`);
  },
});
if (failures.length > 0) print(`\n✖ failing tests:\n\n${failures.join('\n')}`);
const seconds = ((performance.now() - startedAt) / 1000).toFixed(0);
print(`${total.passed} passed, ${failures.length} failed, ${total.skipped} skipped in ${seconds} s`);
process.exitCode = failures.length === 0 ? 0 : 1;
