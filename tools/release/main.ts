// `npm run release`: builds the files of a release. USAGE lists them.
//
// Invariants:
// - The build needs neither git nor a .git directory if the commit is passed in.
// - Only files that an earlier build wrote are removed from the output directory.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, globSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { STARTER_PACKAGES } from '../../packages/apps/cli/src/init/starter.ts';
import {
  buildPackages,
  packPackages,
  PUBLISHED,
  setTarballDirectory,
  TARBALL_DIRECTORY,
} from '../build-packages.ts';
import { assembleArchive, packArchive, PLATFORMS, SBOM_FILE, type Platform } from './archive.ts';
import { buildImage, checkNamespace, listOciFiles, OCI_DIRECTORY, packageChart } from './oci.ts';
import { verifyNode } from './verify-node.ts';

const USAGE = `usage: npm run release -- [--out DIR] [--platform NAME]... [--commit SHA] [--unpacked]
         [--peers] [--verify-node] [--oci NAMESPACE]

Writes these files to DIR:
  moldau-VERSION-PLATFORM.tar.gz    the CLI with its own Node.js
  moldau-VERSION-PLATFORM.cdx.json  that archive's software bill of materials (CycloneDX)
  moldau-PACKAGE-VERSION.tgz        the npm packages
  moldau-oci/                       with --oci: the image for amd64 and arm64, and the Helm chart
  SHA256SUMS

  --out DIR         output directory (default: .cache/release)
  --platform NAME   ${Object.keys(PLATFORMS).join(', ')} (default: all)
  --commit SHA      the commit that --version prints (default: $MOLDAU_COMMIT, or HEAD)
  --unpacked        write only the directory DIR/moldau-VERSION-PLATFORM, for example for an image
  --peers           include DuckDB and the libraries for gs:// and az://, as the image does
  --verify-node     compare each Node.js binary with the checksums on nodejs.org
  --oci NAMESPACE   where the image will be published, such as registry.example/acme; needs buildah and helm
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
        peers: { type: 'boolean', default: false },
        'verify-node': { type: 'boolean', default: false },
        oci: { type: 'string' },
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
if (options.oci !== undefined) checkNamespace(options.oci);
const commit = options.commit === '' ? readHeadCommit() : options.commit;
if (commit === undefined)
  process.stderr.write('warning: the commit is unknown, so --version will not show it. Pass --commit SHA.\n');

const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
const out = resolve(options.out);
const packages = join(out, '.moldau-packages');
const outputs = [`moldau-${version}-*`, `moldau-*-${version}.tgz`, 'SHA256SUMS', OCI_DIRECTORY];
for (const file of globSync(outputs, { cwd: out })) rmSync(join(out, file), { recursive: true });

await buildPackages(packages, options.unpacked ? STARTER_PACKAGES : PUBLISHED, commit);
const files: string[] = [];
if (!options.unpacked)
  for (const tarball of packPackages(packages, PUBLISHED)) {
    const file = join(out, `moldau-${basename(tarball, '.tgz')}-${version}.tgz`);
    copyFileSync(tarball, file);
    files.push(file);
  }
// An archive may be of an unpublished version, so its CLI must not refer to a registry.
setTarballDirectory(packages, TARBALL_DIRECTORY);
packPackages(packages, options.unpacked ? STARTER_PACKAGES : ['cli']);

for (const platform of new Set(options.platform as Platform[])) {
  const directory = join(out, `moldau-${version}-${platform}`);
  await assemble(platform, options.peers, directory);
  if (options.unpacked) files.push(directory);
  else {
    files.push(packArchive(directory), `${directory}.cdx.json`);
    renameSync(join(directory, SBOM_FILE), `${directory}.cdx.json`);
    rmSync(directory, { recursive: true });
  }
}
if (options.oci !== undefined) {
  const contents = { amd64: join(packages, 'amd64'), arm64: join(packages, 'arm64') };
  await assemble('linux-x64', true, contents.amd64);
  await assemble('linux-arm64', true, contents.arm64);
  const release = { root, out, version, commit, namespace: options.oci };
  packageChart(release);
  buildImage(release, contents);
}
if (!options.unpacked) {
  const hash = (name: string): string =>
    createHash('sha256')
      .update(readFileSync(join(out, name)))
      .digest('hex');
  const names = [...files.map((file) => basename(file)), ...listOciFiles(out)].toSorted();
  writeFileSync(join(out, 'SHA256SUMS'), names.map((name) => `${hash(name)}  ${name}\n`).join(''));
  files.push(join(out, 'SHA256SUMS'));
}
if (options.oci !== undefined) files.push(join(out, OCI_DIRECTORY));
rmSync(packages, { recursive: true });
process.stdout.write(files.map((file) => `${file}\n`).join(''));

async function assemble(platform: Platform, hasPeers: boolean, directory: string): Promise<void> {
  const node = assembleArchive(root, join(packages, 'cli'), { platform, hasPeers }, directory);
  if (options['verify-node']) await verifyNode(node);
}
