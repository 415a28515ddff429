// A rolling upgrade from the last commit before bound checksums. It needs that commit in the Git history.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, readdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BOUND_SUFFIX } from '@moldau/broker/test-support/internals';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { root } from '../../../harness/install-cache.ts';
import { numberedValues, type Deployment, type OperationsCase } from './deployment.ts';

const OLD_COMMIT = '55f13e19';
/** Above the limit for batches that are stored in PostgreSQL. */
const OBJECT_BYTES = 600_000;

/** Checks out the old packages, with the current third-party dependencies. Returns the path of the CLI. */
async function checkOutOld(directory: string): Promise<string> {
  const modules = join(directory, 'node_modules');
  await mkdir(join(modules, '@moldau'), { recursive: true });
  const archive = join(directory, 'old.tar');
  await promisify(execFile)('git', [
    '-C',
    root,
    'archive',
    '-o',
    archive,
    OLD_COMMIT,
    'packages',
    'package.json',
  ]);
  await promisify(execFile)('tar', ['-xf', archive, '-C', directory]);
  for (const name of await readdir(join(root, 'node_modules')))
    if (name !== '@moldau') await symlink(join(root, 'node_modules', name), join(modules, name));
  for (const name of await readdir(join(directory, 'packages')))
    await symlink(join(directory, 'packages', name), join(modules, '@moldau', name));
  return join(directory, 'packages', 'cli', 'src', 'main.ts');
}

async function rollingUpgrade(deployment: Deployment): Promise<void> {
  const cli = await checkOutOld(join(deployment.directory, 'old'));
  const flags = deployment.clusterFlags();
  const old = new BrokerProcess(join(deployment.directory, 'a'), await freePort(), [], {
    command: [process.execPath, cli, 'serve', '--listen', '127.0.0.1:{port}', '--data', '{data}', ...flags],
    env: deployment.shared.credentials,
  });
  const values = numberedValues(0, 3, OBJECT_BYTES);
  const boundObjects = (): Promise<string> =>
    deployment.sql(`select count(*) from objects where state = 'used' and id::text like '%${BOUND_SUFFIX}'`);
  try {
    await old.start();
    await deployment.createTopic(old, 't');
    await deployment.produce(old, 't', values.slice(0, 1));

    // The new version writes while the old one is still a member, and the old one reads that.
    const newer = await deployment.startBroker('b');
    const move = ['topics', 'reassign', 't:0', '--to', '1', '--yes', '-b', newer.bootstrap];
    assert.equal((await deployment.cli(...move)).status, 0);
    await deployment.produce(newer, 't', values.slice(1, 2));
    await newer.stop();
    assert.equal(await boundObjects(), '0');
    assert.deepEqual(await deployment.consume(old, 't'), values.slice(0, 2));

    await old.stop();
    const upgraded = await deployment.startBroker('a');
    await deployment.produce(upgraded, 't', values.slice(2));
    assert.notEqual(await boundObjects(), '0');
    await upgraded.stop();
    await upgraded.start();
    assert.deepEqual(await deployment.consume(upgraded, 't'), values);
    await upgraded.stop();
    await assert.rejects(old.start(), /takes a program that knows version/);
  } finally {
    await old.kill();
  }
}

export const UPGRADE_CASES: readonly OperationsCase[] = [
  { name: 'rolling-upgrade', short: false, run: rollingUpgrade },
];
