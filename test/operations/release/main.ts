// `npm run suite -- release [--from DIR] [--short] [--only NAME]`: builds a release for this platform, and
// tests its files as a user receives them. See README.md.
import { globSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { root } from '../../harness/install-cache.ts';
import { buildPackedRelease, RELEASE_COMMIT } from '../../harness/release-builds.ts';
import { runAttached } from '../../harness/run-command.ts';
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';
import { installTools, TIMEOUT_MS } from './release-files.ts';

const FILES = globSync('*.integration.ts', { cwd: import.meta.dirname });

const suite = new Suite('release', {
  from: flag.text('tests an existing build of HEAD', 'DIR'),
  short: flag.boolean('uses fewer package managers and versions of Node.js'),
  only: flag.choices(
    'the test files',
    FILES.map((file) => basename(file, '.integration.ts')),
  ),
});
const { from, short } = suite.flags;

await suite.run(async () => {
  const [release] = await Promise.all([
    from === undefined ? buildPackedRelease() : resolve(from),
    installTools(),
  ]);
  const env = {
    MOLDAU_TEST_RELEASE: release,
    MOLDAU_TEST_SHORT: String(short),
    ...(from === undefined && { MOLDAU_TEST_COMMIT: RELEASE_COMMIT }),
  };
  const args = ['--test', '--test-reporter=spec', `--test-timeout=${TIMEOUT_MS}`];
  const run = (name: string): Promise<void> =>
    runAttached(process.execPath, [...args, `test/operations/release/${name}.integration.ts`], {
      cwd: root,
      env,
    });
  await Promise.all(suite.flags.only.map((only) => suite.test(only, () => run(only), { only })));
});
