// Verifies that a Node.js binary is the one that the Node.js project has published. The binaries of a release
// come from npm packages, which a third party maintains.
//
//   SHASUMS256.txt --checksum--> node-vVERSION-PLATFORM.tar.gz --bin/node--> the same bytes as ours
//   SHASUMS256.txt --checksum--> win-x64/node.exe
//
// The list of checksums is authenticated by HTTPS. Its PGP signature is not checked.
import { createHash } from 'node:crypto';
import { entries } from 'tar';

export interface NodeBinary {
  readonly version: string;
  /** As in the names of Node's downloads, such as `linux-x64` or `win-x64`. */
  readonly platform: string;
  readonly bytes: Uint8Array;
}

/** @throws Error if the binary differs from the published one, or if a download fails */
export async function verifyNode(
  { version, platform, bytes }: NodeBinary,
  downloadsUrl = 'https://nodejs.org/dist',
): Promise<void> {
  const directory = `${downloadsUrl}/v${version}`;
  const checksums = (await download(`${directory}/SHASUMS256.txt`)).toString();
  const verify = (name: string, content: Uint8Array, description: string): void => {
    const published = checksums.split('\n').find((line) => line.endsWith(`  ${name}`));
    if (published === undefined) throw new Error(`${directory}/SHASUMS256.txt does not list ${name}.`);
    requireChecksum(content, published.split(' ')[0]!, description);
  };

  const description = `The binary of Node.js ${version} for ${platform}`;
  if (platform.startsWith('win-')) return verify(`${platform}/node.exe`, bytes, description);
  const name = `node-v${version}-${platform}`;
  const archive = await download(`${directory}/${name}.tar.gz`);
  verify(`${name}.tar.gz`, archive, `${directory}/${name}.tar.gz`);
  requireChecksum(bytes, sha256(await extract(archive, `${name}/bin/node`)), description);
}

function requireChecksum(bytes: Uint8Array, expected: string, description: string): void {
  const actual = sha256(bytes);
  if (actual === expected) return;
  throw new Error(
    `${description} has the SHA-256 checksum ${actual}, but the published one has ${expected}. ` +
      'Do not release it.',
  );
}

function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex');
}

async function download(url: string): Promise<Buffer> {
  try {
    const response = await fetch(url);
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    return Buffer.from(await response.arrayBuffer());
  } catch (cause) {
    throw new Error(`Cannot download ${url}. Check the network and retry.`, { cause });
  }
}

async function extract(archive: Buffer, path: string): Promise<Uint8Array> {
  for await (const entry of entries(archive)) if (entry.path === path) return await entry.bytes();
  throw new Error(`The published archive has no file ${path}.`);
}
