// `npm run release`: builds the files of a release. USAGE lists them.
//
// Invariants:
// - The build needs neither git nor a .git directory if the commit is passed in.
// - Only files that an earlier build wrote are removed from the output directory.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, globSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildPackages, packPackages, PUBLISHED } from '../build-packages.ts';
import { assembleArchive, packArchive, PLATFORMS, SBOM_FILE, type Platform } from './archive.ts';
import { verifyNode } from './verify-node.ts';

const USAGE = `usage: npm run release -- [--out DIR] [--platform NAME]... [--commit SHA] [--unpacked]
         [--duckdb] [--verify-node]

Writes these files to DIR:
  moldau-VERSION-PLATFORM.tar.gz    the CLI with its own Node.js
  moldau-VERSION-PLATFORM.cdx.json  that archive's software bill of materials (CycloneDX)
  moldau-PACKAGE-VERSION.tgz        the npm packages
  SHA256SUMS

  --out DIR         output directory (default: .cache/release)
  --platform NAME   ${Object.keys(PLATFORMS).join(', ')} (default: all)
  --commit SHA      the commit that --version prints (default: $MOLDAU_COMMIT, or HEAD)
  --unpacked        write only the directory DIR/moldau-VERSION-PLATFORM, for example for an image
  --duckdb          include the engine of SQL queries, as the image does
  --verify-node     compare each Node.js binary with the checksums on nodejs.org
`;

const root = join(import.meta.dirname, '..', '..');

function exitWithUsage(message: string): never {
  process.stderr.write(`${message}\n\n${USAGE}`);
  process.exit(2);
}

function parseOptions() {
  try {
    return parseArgs({
      options: {
        out: { type: 'string', default: join(root, '.cache', 'release') },
        platform: { type: 'string', multiple: true, default: Object.keys(PLATFORMS) },
        commit: { type: 'string', default: process.env['MOLDAU_COMMIT'] ?? '' },
        unpacked: { type: 'boolean', default: false },
        duckdb: { type: 'boolean', default: false },
        'verify-node': { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    }).values;
  } catch (error) {
    return exitWithUsage((error as Error).message);
  }
}

/** Returns HEAD, with the suffix `-dirty` if tracked files are modified. Undefined outside a checkout. */
function readHeadCommit(): string | undefined {
  if (!existsSync(join(root, '.git'))) return undefined;
  const args = ['describe', '--always', '--dirty', '--abbrev=40', '--exclude=*'];
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

const options = parseOptions();
if (options.help) {
  process.stdout.write(USAGE);
  process.exit(0);
}
for (const platform of options.platform)
  if (!Object.hasOwn(PLATFORMS, platform)) exitWithUsage(`Unknown platform "${platform}".`);
if (!/^(?:[0-9a-f]{7,64}(?:-dirty)?)?$/.test(options.commit))
  exitWithUsage(`The commit must be a hexadecimal hash, but it is "${options.commit}".`);
const commit = options.commit === '' ? readHeadCommit() : options.commit;
if (commit === undefined)
  process.stderr.write('warning: the commit is unknown, so --version will not show it. Pass --commit SHA.\n');

const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
const out = resolve(options.out);
const packages = join(out, '.moldau-packages');
for (const file of globSync([`moldau-${version}-*`, `moldau-*-${version}.tgz`, 'SHA256SUMS'], { cwd: out }))
  rmSync(join(out, file), { recursive: true });

await buildPackages(packages, options.unpacked ? ['cli'] : PUBLISHED, commit);
const files: string[] = [];
for (const platform of new Set(options.platform as Platform[])) {
  const directory = join(out, `moldau-${version}-${platform}`);
  const node = assembleArchive(
    root,
    join(packages, 'cli'),
    { platform, hasDuckDb: options.duckdb },
    directory,
  );
  if (options['verify-node']) await verifyNode(node);
  if (options.unpacked) files.push(directory);
  else {
    files.push(packArchive(directory), `${directory}.cdx.json`);
    renameSync(join(directory, SBOM_FILE), `${directory}.cdx.json`);
    rmSync(directory, { recursive: true });
  }
}
if (!options.unpacked) {
  for (const tarball of packPackages(packages, PUBLISHED)) {
    const file = join(out, `moldau-${basename(tarball, '.tgz')}-${version}.tgz`);
    renameSync(tarball, file);
    files.push(file);
  }
  const sums = files
    .toSorted()
    .map((file) => `${createHash('sha256').update(readFileSync(file)).digest('hex')}  ${basename(file)}\n`);
  writeFileSync(join(out, 'SHA256SUMS'), sums.join(''));
  files.push(join(out, 'SHA256SUMS'));
}
rmSync(packages, { recursive: true });
process.stdout.write(files.map((file) => `${file}\n`).join(''));
