// `tools/install/main.ts DIR`: builds what the root package runs and exports once npm has installed it.
//
//   DIR/               the CLI's package, with the client; see build-packages.ts
//     packages/*.tgz   the tarballs that `moldau init` copies into a project
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { STARTER_PACKAGES } from '../../packages/apps/cli/src/init/starter.ts';
import { buildPackages, packPackages, setTarballDirectory, TARBALL_DIRECTORY } from '../build-packages.ts';

const root = join(import.meta.dirname, '..', '..');
const target = process.argv[2]!;
const packages = join(root, '.cache', 'packages');

await buildPackages(packages, STARTER_PACKAGES, readCommit());
setTarballDirectory(packages, TARBALL_DIRECTORY);
cpSync(join(packages, 'cli'), target, { recursive: true });
for (const tarball of packPackages(packages, STARTER_PACKAGES))
  cpSync(tarball, join(target, TARBALL_DIRECTORY, basename(tarball)));

/** A tarball has no .git, and git would then find the repository of a parent directory. */
function readCommit(): string | undefined {
  if (!existsSync(join(root, '.git'))) return undefined;
  const { status, stdout } = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: root, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}
