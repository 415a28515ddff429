// `npm run suite -- release [--from DIR] [--only NAME]`: builds a release for this platform, and tests its
// files as a user receives them. See README.md.
import { spawnSync } from 'node:child_process';
import { globSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../harness/install-cache.ts';
import { runCommand } from '../harness/run-command.ts';
import { installTools, PLATFORM, TIMEOUT_MS } from './release-files.ts';

/** Passed to the build, which must then not need git. */
const COMMIT = '0123456789abcdef0123456789abcdef01234567';

const { values: options } = parseArgs({
  options: { from: { type: 'string' }, only: { type: 'string', default: '*' } },
});

const files = globSync(`test/release/${options.only}.integration.ts`, { cwd: root });
if (files.length === 0) throw new Error(`There is no test file test/release/${options.only}.integration.ts.`);

async function buildRelease(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-release-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  const args = ['--out', directory, '--platform', PLATFORM, '--commit', COMMIT];
  await runCommand(process.execPath, [join(root, 'tools', 'release', 'main.ts'), ...args], {
    deadlineMs: TIMEOUT_MS,
  });
  return directory;
}

const [release] = await Promise.all([
  options.from === undefined ? buildRelease() : resolve(options.from),
  installTools(),
]);
const { status } = spawnSync(
  process.execPath,
  ['--test', '--test-reporter=spec', '--test-concurrency=2', `--test-timeout=${TIMEOUT_MS}`, ...files],
  {
    cwd: root,
    stdio: 'inherit',
    env: {
      ...process.env,
      MOLDAU_TEST_RELEASE: release,
      ...(options.from === undefined && { MOLDAU_TEST_COMMIT: COMMIT }),
    },
  },
);
process.exitCode = status ?? 1;
