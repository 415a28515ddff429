// `npm test [-- --tier TIER] [-- PATTERN...]`: runs the unit and simulation tests through test-files.ts.
// Prints one line per file, then the failures.
//
// A file is in the quick tier unless its first line names another (file-tier.ts). Without arguments, the
// quick tier runs. A pattern selects files of every tier.
//
// The tests get their own TMPDIR, which is deleted at exit, also after a signal.
import { chmodSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import type { SuiteReport } from '../test/harness/suite.ts';
import { findAffectedFiles } from './changes/affected-files.ts';
import { readImportGraph } from './import-graph.ts';
import { findFiles } from './find-files.ts';
import { FILE_TIERS, fileTier, isDeterministic } from './test-runner/file-tier.ts';
import { runTestFiles } from './test-runner/test-files.ts';

// These limits only end a test that hangs, so they allow for a machine that is heavily overloaded.
const FILE_TIMEOUT_MS = 30 * 60_000;
const POLL_TIMEOUT_MS = 5 * 60_000;

const USAGE = `usage: npm test -- [--tier ${FILE_TIERS.join('|')}] [--long] [PATTERN...]
       npm test -- --affected-by FILE...

  --tier TIER    runs the test files of exactly this tier (default: quick, or any tier with a pattern)
  --long         sets MOLDAU_LONG_TESTS, with which a few files run longer
  PATTERN        runs the test files whose path contains this text
  --affected-by  runs the test files that a change of the given files can affect
`;

function exitWithUsage(message: string): never {
  process.stderr.write(`${message}\n${USAGE}`);
  return process.exit(2);
}

function parseCommandLine() {
  try {
    const options = {
      tier: { type: 'string' },
      'affected-by': { type: 'boolean' },
      long: { type: 'boolean' },
      help: { type: 'boolean' },
    } as const;
    return parseArgs({ options, allowPositionals: true });
  } catch (error) {
    return exitWithUsage((error as Error).message);
  }
}

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const { values, positionals } = parseCommandLine();
const patterns = positionals.map((pattern) => pattern.replaceAll(sep, '/'));
if (values.help === true) {
  process.stdout.write(USAGE);
  process.exit(0);
}
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const tierOf = (file: string): string => fileTier(read(file));

function selectFiles(): string[] {
  const all = findFiles(root, '{packages,tools,bench,test,examples}/**/*.test.ts');
  if (patterns.length === 0) return all;
  if (values['affected-by'] === true) {
    const affected = findAffectedFiles(patterns, readImportGraph(), read);
    return all.filter((file) => affected.has(file));
  }
  const unmatched = patterns.find((pattern) => !all.some((file) => file.includes(pattern)));
  if (unmatched !== undefined) exitWithUsage(`No test file matches "${unmatched}".`);
  return all.filter((file) => patterns.some((pattern) => file.includes(pattern)));
}

if (values['affected-by'] === true && patterns.length === 0) exitWithUsage('--affected-by needs a file.');
if (values.tier !== undefined && !FILE_TIERS.some((each) => each === values.tier))
  exitWithUsage(`"${values.tier}" is no tier of test files.`);
const tier = values.tier ?? (patterns.length === 0 ? 'quick' : undefined);
const files = selectFiles().filter((file) => tier === undefined || tierOf(file) === tier);
if (files.length === 0) exitWithUsage(`No test file matches "${process.argv.slice(2).join(' ')}".`);
const usesTestTime = (file: string): boolean => isDeterministic(tierOf(file));
if (!files.every(usesTestTime)) await (await import('../test/harness/release-builds.ts')).useReleaseInCi();

// On macOS, the temporary directory is behind a symbolic link, and some tests compare paths.
const scratch = mkdtempSync(join(realpathSync(tmpdir()), 'moldau-tests-'));
// The mode of /tmp, because PostgreSQL runs as another user.
chmodSync(scratch, 0o1777);
// Windows reads TEMP.
for (const name of ['TMPDIR', 'TEMP']) process.env[name] = scratch;
process.env['MOLDAU_POLL_TIMEOUT_MS'] = String(POLL_TIMEOUT_MS);
if (values.long === true) process.env['MOLDAU_LONG_TESTS'] = '1';
process.once('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const total = { passed: 0, skipped: 0 };
const failures: string[] = [];
const cases: SuiteReport['cases'][number][] = [];
const startedAt = performance.now();
await runTestFiles({
  files,
  timeoutMs: FILE_TIMEOUT_MS,
  // A test that hangs also leaks its resources, and test-process.ts waits a minute for those to close.
  graceMs: 120_000,
  usesTestTime,
  onReport(file, { ms, passed, skipped, failures: found, timedOut }) {
    total.passed += passed;
    total.skipped += skipped;
    failures.push(...found);
    const status = found.length === 0 ? 'passed' : 'failed';
    const replay = `npm test -- ${values.long === true ? '--long ' : ''}${file}`;
    cases.push({ name: file, status, ms: Math.round(ms), replay, ...(timedOut && { timedOut }) });
    const counts = `${passed} passed${skipped === 0 ? '' : `, ${skipped} skipped`}`;
    print(`${found.length === 0 ? 'ok    ' : 'FAILED'} ${file}: ${counts} (${(ms / 1000).toFixed(1)} s)`);
  },
});
const reportPath = process.env['MOLDAU_SUITE_REPORT'];
if (reportPath) writeFileSync(reportPath, JSON.stringify({ suite: 'unit', cases } satisfies SuiteReport));
if (failures.length > 0) print(`\n✖ failing tests:\n\n${failures.join('\n')}`);
const seconds = ((performance.now() - startedAt) / 1000).toFixed(0);
print(`${total.passed} passed, ${failures.length} failed, ${total.skipped} skipped in ${seconds} s`);
process.exitCode = failures.length === 0 ? 0 : 1;
