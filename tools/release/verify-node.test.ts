import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { createSync } from 'tar';
import { verifyNode } from './verify-node.ts';

const NAME = 'node-v1.2.3-linux-x64';
const GENUINE = randomBytes(200_000);
const FORGED = Buffer.concat([GENUINE, Buffer.from('!')]);

function packArchive(binary: Buffer): Buffer {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-node-'));
  mkdirSync(join(directory.path, NAME, 'bin'), { recursive: true });
  for (const name of ['corepack', 'npm']) writeFileSync(join(directory.path, NAME, 'bin', name), name);
  writeFileSync(join(directory.path, NAME, 'bin', 'node'), binary);
  const file = join(directory.path, 'archive.tar.gz');
  createSync({ cwd: directory.path, file, gzip: true }, [NAME]);
  return readFileSync(file);
}

/** Serves version 1.2.3 in the layout of nodejs.org. The test can replace the files afterwards. */
async function serveDownloads(t: TestContext) {
  const files = new Map<string, Buffer>([
    [`${NAME}.tar.gz`, packArchive(GENUINE)],
    ['win-x64/node.exe', GENUINE],
  ]);
  const lines = [...files].map(
    ([name, bytes]) => `${createHash('sha256').update(bytes).digest('hex')}  ${name}\n`,
  );
  files.set('SHASUMS256.txt', Buffer.from(lines.join('')));
  const server = createServer((request, response) => {
    const file = files.get(request.url!.replace('/v1.2.3/', ''));
    response.writeHead(file === undefined ? 404 : 200, { connection: 'close' }).end(file);
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const verify = (platform: string, bytes: Buffer, version = '1.2.3') =>
    verifyNode({ version, platform, bytes }, url);
  return { files, verify };
}

for (const platform of ['linux-x64', 'win-x64'])
  test(`accepts only the published binary for ${platform}`, async (t) => {
    const { verify } = await serveDownloads(t);
    await verify(platform, GENUINE);
    await assert.rejects(verify(platform, FORGED), /The binary of Node\.js 1\.2\.3 .* Do not release it/);
  });

test('rejects a downloaded archive that does not have the published checksum', async (t) => {
  const { files, verify } = await serveDownloads(t);
  files.set(`${NAME}.tar.gz`, packArchive(FORGED));
  await assert.rejects(verify('linux-x64', FORGED), /tar\.gz has the SHA-256 checksum/);
});

test('rejects a platform or a version that has no published checksum', async (t) => {
  const { verify } = await serveDownloads(t);
  await assert.rejects(verify('win-arm64', GENUINE), /does not list win-arm64\/node\.exe/);
  await assert.rejects(verify('linux-x64', GENUINE, '9.9.9'), /Cannot download .*SHASUMS256\.txt/);
});
