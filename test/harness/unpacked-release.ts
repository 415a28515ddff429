// Builds the contents of this platform's release archive, once for all suites that run it.
//
// Invariant: the build is repeated if the name or the content of any of its inputs has changed.
import { hash } from 'node:crypto';
import { globSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { cacheDirectory, installOnce, root } from './install-cache.ts';
import { runCommand } from './run-command.ts';

const BUILDS = join(cacheDirectory, 'unpacked-release');
const SOURCES = [
  '{packages,tools,deploy,docs}/**/*',
  '{package*,tsconfig}.json',
  '{README,CHANGELOG}.md',
  'LICENSE',
];
/** Replaces the commit of the checkout, which would be one more input. */
const COMMIT = '0123456789abcdef0123456789abcdef01234567';
const BUILD_TIMEOUT_MS = 1_200_000;

/** Returns the directory `moldau-VERSION-PLATFORM`. It is shared, so the caller must not change it. */
export async function buildUnpackedRelease(): Promise<string> {
  const inputs = globSync(SOURCES, {
    cwd: root,
    withFileTypes: true,
    exclude: ({ name }) => name === 'node_modules' || name.endsWith('.test.ts'),
  })
    .flatMap((entry) => (entry.isFile() ? [join(entry.parentPath, entry.name)] : []))
    .toSorted();
  // installOnce compares only the contents, but it also builds if the directory is missing.
  const names = inputs.map((path) => relative(root, path)).join('\n');
  const out = join(BUILDS, hash('sha256', names).slice(0, 12));
  await installOnce('unpacked-release', out, inputs, () => {
    rmSync(BUILDS, { recursive: true, force: true });
    const flags = [
      '--platform',
      `linux-${process.arch}`,
      '--unpacked',
      '--duckdb',
      '--commit',
      COMMIT,
      '--out',
      out,
    ];
    return runCommand(process.execPath, [join(root, 'tools', 'release', 'main.ts'), ...flags], {
      deadlineMs: BUILD_TIMEOUT_MS,
    });
  });
  return globSync(join(out, 'moldau-*'))[0]!;
}
