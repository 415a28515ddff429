// Builds the contents of this platform's release archive, once for all suites that run it.
import { globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { cacheDirectory, installOnce, root } from './install-cache.ts';
import { runCommand } from './run-command.ts';

const SOURCES = ['{packages,tools,deploy}/**/*', 'package*.json'];
const BUILD_TIMEOUT_MS = 600_000;

/** Returns the directory `moldau-VERSION-PLATFORM`. It is shared, so the caller must not change it. */
export async function buildUnpackedRelease(): Promise<string> {
  const out = join(cacheDirectory, 'unpacked-release');
  const inputs = globSync(SOURCES, {
    cwd: root,
    withFileTypes: true,
    exclude: ({ name }) => name === 'node_modules' || name === 'dist',
  }).flatMap((entry) => (entry.isFile() ? [join(entry.parentPath, entry.name)] : []));
  await installOnce('unpacked-release', out, inputs.toSorted(), () => {
    rmSync(out, { recursive: true, force: true });
    const flags = ['--platform', `linux-${process.arch}`, '--unpacked', '--duckdb', '--out', out];
    return runCommand(process.execPath, [join(root, 'tools', 'release', 'main.ts'), ...flags], {
      deadlineMs: BUILD_TIMEOUT_MS,
    });
  });
  return globSync(join(out, 'moldau-*'))[0]!;
}
