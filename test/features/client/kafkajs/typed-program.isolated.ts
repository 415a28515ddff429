// Checks that typed-program.ts, which tests our types, also compiles against the real KafkaJS types.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import {
  installNodeClients,
  nodeClientsDirectory,
} from '../../../compatibility/interop/clients-node/install.ts';

const here = fileURLToPath(new URL('.', import.meta.url));
const root = join(here, '../../../..');

await installNodeClients();

it('compiles against kafkajs', async () => {
  // Compile next to kafkajs, so that the import resolves to it.
  const directory = await mkdtemp(join(nodeClientsDirectory, 'node_modules/.typed-program-'));
  try {
    const program = await readFile(join(here, 'typed-program.ts'), 'utf8');
    await writeFile(join(directory, 'package.json'), '{"type": "commonjs"}');
    await writeFile(
      join(directory, 'program.ts'),
      program.replace("from '@moldau/kafkajs'", "from 'kafkajs'"),
    );
    const options = [
      '--singleThreaded',
      '--ignoreConfig',
      '--noEmit',
      '--strict',
      '--skipLibCheck',
      '--module',
      'nodenext',
      '--target',
      'es2024',
      '--types',
      'node',
    ];
    const tsc = join(root, 'node_modules/typescript/bin/tsc');
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [tsc, ...options, '--typeRoots', join(root, 'node_modules/@types'), join(directory, 'program.ts')],
      { cwd: directory },
    ).catch((error: { stdout: string }) => error);
    assert.equal(stdout, '');
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
});
