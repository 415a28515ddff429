// Runs a single node and a cluster, writes each kind of state, kills them, and packs what they have stored.
//
// Invariant: no stored file contains this machine's name or one of its paths.
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { constants, zstdCompressSync } from 'node:zlib';
import { create } from 'tar';
import { root } from '../../../../harness/install-cache.ts';
import { Services } from '../../../../harness/services.ts';
import { Deployment, until } from '../deployment.ts';
import { CONTENTS_FILE, downloadObjects, dumpDatabase, listFiles } from './fixture-archive.ts';
import { FixtureBroker } from './fixture-broker.ts';
import { send } from './fixture-requests.ts';
import type { Storage } from './state-steps.ts';
import { LAST_VALUE, runStep, STORED_STATE } from './stored-state.ts';

const NAMES = Object.keys(STORED_STATE);
const BACKUP_KEY = hash('sha256', 'the backup key of the fixtures, which is no secret');
/** A cluster stores the host name of each process. A certificate also has the machine's addresses. */
const REPLACE_HOST_NAME = `
  import os from 'node:os';
  import { syncBuiltinESMExports } from 'node:module';
  os.hostname = () => 'broker';
  os.networkInterfaces = () => ({});
  syncBuiltinESMExports();`;

/** Writes the archive, which must not exist. The killed brokers' clients then keep this process alive. */
export async function writeFixture(file: string): Promise<void> {
  process.env['NODE_OPTIONS'] = `--import=data:text/javascript,${encodeURIComponent(REPLACE_HOST_NAME)}`;
  await using services = await Services.start({ standby: false });
  const deploy = (name: string) => Deployment.create(services, { name, run: async () => {} });
  const node = await deploy('node');
  const cluster = await deploy('cluster');
  const out = join(node.directory, 'fixture');
  process.stdout.write(`Writing the fixture. The logs are in ${node.directory} and ${cluster.directory}.\n`);
  await storeSingleNode(node, join(out, 'node'));
  await storeCluster(cluster, join(out, 'cluster'));
  writeFileSync(join(out, CONTENTS_FILE), JSON.stringify(NAMES));
  for (const text of [root, join(tmpdir(), 'moldau-')])
    assert.deepEqual(findFilesWith(out, text), [], `These files contain "${text}".`);
  writeFileSync(file, await pack(out), { flag: 'wx' });
  await node.stop(false);
  await cluster.stop(false);
}

async function storeSingleNode(deployment: Deployment, out: string): Promise<void> {
  const keyFile = join(out, 'backup.key');
  mkdirSync(out, { recursive: true });
  writeFileSync(keyFile, BACKUP_KEY, { mode: 0o600 });
  // A manifest names its location, so a backup to a directory would contain a path.
  const endpoint = ['--s3-endpoint', deployment.endpoint];
  const encrypted = [`${deployment.bucket}/backup`, ...endpoint, '--backup-key-file', keyFile];
  const plain = [`${deployment.bucket}/plain-backup`, ...endpoint];

  const broker = await writeState(deployment, 'directory', ['--backup', ...encrypted]);
  await waitForBackup(broker, 'backup/');
  await killAndCopy(broker, 'directory', out);
  assert.deepEqual(
    findFilesWith(join(out, 'data'), LAST_VALUE).map((file) => file.split('.').at(-1)),
    ['wal'],
    'The last record must be only in the WAL.',
  );
  await downloadObjects(deployment, 'backup/', join(out, 'backup'));

  // The original continues, because a copy would be a drill.
  const flags = ['--backup', ...plain, '--connect', 'off'];
  await using second = await FixtureBroker.start(deployment, brokerDirectory(deployment), flags);
  await waitForBackup(second, 'plain-backup/');
  await second.process.kill();
  await downloadObjects(deployment, 'plain-backup/', join(out, 'plain-backup'));
}

async function storeCluster(deployment: Deployment, out: string): Promise<void> {
  await killAndCopy(await writeState(deployment, 'cluster', deployment.clusterFlags()), 'cluster', out);
  assert.notEqual(
    await deployment.sql('select count(*) from journal'),
    '0',
    'The journal must have entries.',
  );
  const dump = join(out, 'dump.sql');
  await dumpDatabase(deployment.url, dump);
  // The killed broker's session has the path of its data directory.
  writeFileSync(dump, readFileSync(dump, 'utf8').replaceAll(brokerDirectory(deployment), ''));
  await downloadObjects(deployment, '', join(out, 'bucket'));
}

/** Writes all state, and returns the running broker. Closing its client would end the open transaction. */
async function writeState(
  deployment: Deployment,
  storage: Storage,
  flags: readonly string[],
): Promise<FixtureBroker> {
  const directory = brokerDirectory(deployment);
  for (const name of ['files', 'external']) mkdirSync(join(directory, name), { recursive: true });
  const first = await FixtureBroker.start(deployment, directory, flags);
  await runStep('write', first, storage, NAMES);
  await first.kafka.close();
  await first.process.stop();
  const last = await FixtureBroker.start(deployment, directory, flags);
  await runStep('writeLast', last, storage, NAMES);
  return last;
}

/** Resolves when the backup below this prefix has a point that is later than this call. */
async function waitForBackup({ deployment, kafka }: FixtureBroker, prefix: string): Promise<void> {
  const bucket = await deployment.openBucket();
  const countPoints = async () =>
    (await bucket.list(prefix)).filter(({ key }) => key.includes('/manifests/')).length;
  // The upload of the first new point may have begun before this call.
  for (let points = 0; points < 2; points++) {
    const before = await countPoints();
    // An idle broker adds a point only every two minutes.
    await send(kafka, 'activity', '');
    await until('the backup has a new point', async () => (await countPoints()) > before);
  }
  bucket.close();
}

/** A stream application still runs in this process. A synchronous copy has what its kill would leave. */
async function killAndCopy(broker: FixtureBroker, storage: Storage, out: string): Promise<void> {
  await runStep('interrupt', broker, storage, NAMES);
  // This also kills the worker.
  await broker.process[Symbol.asyncDispose]();
  await runStep('save', broker, storage, NAMES);
  cpSync(brokerDirectory(broker.deployment), out, { recursive: true, preserveTimestamps: true });
}

function brokerDirectory(deployment: Deployment): string {
  return join(deployment.directory, 'broker');
}

/** Also finds the text in the form that a dump gives to binary columns. */
function findFilesWith(directory: string, text: string): string[] {
  return listFiles(directory).filter((file) => {
    const content = readFileSync(join(directory, file));
    return content.includes(text) || content.includes(Buffer.from(text).toString('hex'));
  });
}

async function pack(cwd: string): Promise<Buffer> {
  const tar = await buffer(create({ cwd, portable: true }, readdirSync(cwd)));
  return zstdCompressSync(tar, { params: { [constants.ZSTD_c_compressionLevel]: 19 } });
}
