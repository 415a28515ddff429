// Builds this platform's release, packed or unpacked, once for all suites that need it.
//
// Invariant: a build is repeated if the name or the content of any of its inputs has changed.
import { createHash } from 'node:crypto';
import { globSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { cacheDirectory, INSTALL_TIMEOUT_MS, installOnce, root } from './install-cache.ts';
import { runCommand } from './run-command.ts';

const BUILD_PROGRAM = join(import.meta.dirname, '../../tools/release/main.ts');
const PLATFORM_FLAGS = ['--platform', `${process.platform}-${process.arch}`];
const SOURCES = [
  '{packages,tools,deploy,docs,examples/starter}/**/*',
  '{package*,tsconfig}.json',
  '{README,CHANGELOG}.md',
  'LICENSE',
];
/** Replaces the commit of the checkout, which would be one more input. */
export const RELEASE_COMMIT = '0123456789abcdef0123456789abcdef01234567';
/** A suite may still run an earlier build. */
const KEEP_MS = 2 * 3_600_000;

/** Returns the directory `moldau-VERSION-PLATFORM`. It is shared, so the caller must not change it. */
export async function buildUnpackedRelease(): Promise<string> {
  const out = await buildOnce('release', [...PLATFORM_FLAGS, '--unpacked', '--peers']);
  return globSync(join(out, 'moldau-*'))[0]!;
}

/** Returns the directory with the archive, the npm packages and the checksums. It is shared too. */
export function buildPackedRelease(): Promise<string> {
  return buildOnce('packed-release', PLATFORM_FLAGS);
}

async function buildOnce(name: string, flags: readonly string[]): Promise<string> {
  const builds = join(cacheDirectory, name);
  const inputs = globSync(SOURCES, {
    cwd: root,
    withFileTypes: true,
    exclude: (entry) => entry.name === 'node_modules',
  })
    .flatMap((entry) => (entry.isFile() ? [join(entry.parentPath, entry.name)] : []))
    // Only the starter project's test is shipped.
    .filter((path) => !path.endsWith('.test.ts') || relative(root, path).startsWith('examples'))
    .toSorted();
  const hash = createHash('sha256');
  // The coverage recorder ignores a path in a Buffer. Otherwise, every suite would depend on every page.
  for (const path of inputs) hash.update(relative(root, path)).update(readFileSync(Buffer.from(path)));
  const out = join(builds, hash.digest('hex').slice(0, 12));
  const files = join(out, 'files');
  const marker = join(out, 'built');
  await installOnce(name, marker, [], async () => {
    for (const build of globSync('*', { cwd: builds }).map((each) => join(builds, each)))
      if (build === out || Date.now() - statSync(build).mtimeMs > KEEP_MS)
        rmSync(build, { recursive: true, force: true });
    const args = [...flags, '--commit', RELEASE_COMMIT, '--out', files];
    await runCommand(process.execPath, [BUILD_PROGRAM, ...args], {
      // Whichever step needs the build first runs it, so it is no part of that step's coverage.
      env: { MOLDAU_COVERAGE: 'off' },
      deadlineMs: INSTALL_TIMEOUT_MS,
    });
    writeFileSync(marker, '');
  });
  return files;
}

/** Returns the file with which Node.js runs the release's `moldau`. */
export async function buildReleaseCli(): Promise<string> {
  return join(await buildUnpackedRelease(), 'lib/dist/main.js');
}

/** With CI=true, makes the tests start `moldau` from the release build. Call it before importing them. */
export async function useReleaseInCi(): Promise<void> {
  if (process.env['CI'] !== 'true') return;
  process.env['MOLDAU_TEST_CLI'] ??= await buildReleaseCli();
  process.stdout.write('With CI=true, these tests run the release build of moldau.\n');
}
