// `npm test [-- PATTERN...]`: runs the unit and simulation tests through test-files.ts. Prints one line per
// file, then the failures.
import { globSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runTestFiles } from './test-files.ts';

const FILE_TIMEOUT_MS = 240_000;

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const patterns = process.argv.slice(2);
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
const files =
  patterns.length === 0 ? all : all.filter((file) => patterns.some((pattern) => file.includes(pattern)));
if (files.length === 0) {
  process.stderr.write(`no test file matches ${patterns.join(' ')}\n`);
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
