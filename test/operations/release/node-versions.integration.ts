// Runs the unit tests of the code that depends on the version of Node.js, on every major version that the
// packages declare. That code uses private APIs or node:sqlite, or replaces a newer API.
import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { build } from 'esbuild';
import { findFiles } from '../../../tools/find-files.ts';
import { FOR_NODE_22 } from '../../../tools/node-22/build-options.ts';
import { cacheDirectory, root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { NODE_VERSIONS, SELECTED_NODE_VERSIONS, TIMEOUT_MS } from './release-files.ts';

/** The modules that use private APIs, with their tests. The paths are relative to packages/. */
const TESTS_BY_MODULE = {
  'base/protocol/src/compression/zlib-decoder.ts': ['base/protocol/src/compression/zlib-decoder.test.ts'],
  'base/runtime/src/node/node-connection.ts': ['base/runtime/src/node/chunked-writer.test.ts'],
  'base/runtime/src/node/node-network.ts': ['base/runtime/src/network.test.ts'],
  'base/runtime/src/node/tls-socket.ts': [
    'base/runtime/src/node/tls-socket.test.ts',
    'base/runtime/src/node/tls-socket-abuse.test.ts',
  ],
};

const OTHER_TESTS = [
  'base/schemas/src/data/java-date-format.test.ts',
  'services/cdc/src/verify/row-ledger.test.ts',
  'services/streams/src/state/state-database.test.ts',
];

const packages = join(root, 'packages');
/** In the checkout, so that the bundles find the native compression libraries. */
const bundles = join(cacheDirectory, 'private-api-tests');
const majorOf = (version: string): number => Number.parseInt(version, 10);

// Node.js 22 cannot run the sources, so they are compiled like the published packages.
before(() =>
  build({
    absWorkingDir: packages,
    entryPoints: [...Object.values(TESTS_BY_MODULE).flat(), ...OTHER_TESTS],
    entryNames: '[name]',
    outdir: bundles,
    ...FOR_NODE_22,
    logLevel: 'error',
  }),
);

void test('every module that uses a private handle is listed', () => {
  const modules = findFiles(packages, '*/*/src/**/*.ts').filter(
    (path) => !path.endsWith('.test.ts') && /\b_handle\b/.test(readFileSync(join(packages, path), 'utf8')),
  );
  assert.deepEqual(modules, Object.keys(TESTS_BY_MODULE));
});

void test('every declared major version is tested, up to the pinned one', () => {
  const pinned = majorOf(process.versions.node);
  const tested = new Set([...NODE_VERSIONS.map(({ version }) => majorOf(version)), pinned]);
  for (const manifest of findFiles(packages, '*/*/package.json')) {
    const { engines } = JSON.parse(readFileSync(join(packages, manifest), 'utf8')) as {
      engines: { node: string };
    };
    for (const range of engines.node.split(' || ')) {
      const oldest = majorOf(range.replace(/^\D+/, ''));
      const newest = range.startsWith('>=') ? pinned : oldest;
      for (let major = oldest; major <= newest; major++)
        assert.ok(tested.has(major), `${manifest} declares Node.js ${major}. Add it to tools/package.json.`);
    }
  }
});

for (const { version, command } of SELECTED_NODE_VERSIONS)
  void test(`the version-dependent code passes its tests on Node.js ${version}`, async (t) => {
    if (!existsSync(command) && process.env.CI !== 'true') return t.skip('installed only on Linux x64');
    const files = globSync('*.test.js', { cwd: bundles });
    const output = await runCommand(command, ['--test', '--test-reporter=spec', ...files], {
      cwd: bundles,
      // With this variable, the child would not run the files.
      env: { NODE_TEST_CONTEXT: undefined },
      deadlineMs: TIMEOUT_MS,
    });
    assert.match(output, /^ℹ pass [1-9]\d+$/m);
  });
