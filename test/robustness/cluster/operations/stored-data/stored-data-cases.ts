// Starts the current build on each part of each fixture. See stored-state.ts for the checks.
import assert from 'node:assert/strict';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describeMirrors } from '@moldau/mirror/admin';
import { type Deployment, type OperationsCase, until } from '../deployment.ts';
import { extractArchive, listFiles, restoreDatabase, uploadObjects } from './fixture-archive.ts';
import { FixtureBroker } from './fixture-broker.ts';
import { caseName, type Fixture, FIXTURE_INDEX, NEWEST_FIXTURE, type Part } from './fixture-index.ts';
import { CALL, runCli } from './fixture-requests.ts';
import type { Storage } from './state-steps.ts';
import { runStep, STORED_STATE } from './stored-state.ts';

/** A backup without a key omits secrets. Its other content has the same format as with a key. */
const CHECKED_IN_PLAIN_BACKUP = ['records', 'transactions', 'configs, quotas and ACLs'];
/** A standby and its primary have only this state. */
const STANDBY_STATE = ['records', 'transactions', 'consumer groups', 'schemas', "a connector's secret"];
/** The bucket of an earlier schema has no owner, so a restored dump needs no takeover. */
const FIRST_SCHEMA_WITH_OWNER = 10;
const KEY_FLAG = '--backup-key-file';

const CHECKS: Readonly<Record<Part, (deployment: Deployment, fixture: Fixture) => Promise<void>>> = {
  directory: openDataDirectory,
  cluster: startCluster,
  backup: restoreBackup,
  'plain-backup': restorePlainBackup,
  standby: openStandby,
};

/** The newest fixtures have the most state, so their cases start first. */
export const STORED_DATA_CASES: readonly OperationsCase[] = FIXTURE_INDEX.fixtures
  .toReversed()
  .flatMap((fixture) =>
    fixture.parts.map((part) => ({
      name: caseName(fixture, part),
      run: (deployment: Deployment) => CHECKS[part](deployment, fixture),
    })),
  );

async function openDataDirectory(deployment: Deployment, fixture: Fixture): Promise<void> {
  const names = await extractArchive(fixture.commit, deployment.directory, ['node']);
  if (fixture === NEWEST_FIXTURE) {
    const missing = Object.keys(STORED_STATE).filter((name) => !names.includes(name));
    assert.deepEqual(missing, [], 'The newest fixture lacks this state. Run: npm run release:fixtures');
  }
  if (fixture.parts.includes('backup')) {
    await continueNode(deployment, fixture, await uploadBackup(deployment), 'directory', names);
    return;
  }
  await using broker = await FixtureBroker.start(deployment, nodePath(deployment), []);
  await runStep('check', broker, 'directory', names);
}

async function restoreBackup(deployment: Deployment, fixture: Fixture): Promise<void> {
  const paths = ['node/backup', 'node/backup.key', 'node/files', 'node/external/sink.sql'];
  const names = await extractArchive(fixture.commit, deployment.directory, paths);
  // Without its files, a stream application restores its store from the changelog.
  rmSync(nodePath(deployment, 'files/streams'), { recursive: true });
  const backup = await uploadBackup(deployment);
  // Format 1 encrypts only password configs. The fixture has none, so a restore rejects the key.
  const source = fixture.formats['backup'] === 1 ? backup.slice(0, backup.indexOf(KEY_FLAG)) : backup;
  await runCli(deployment, 'restore', ...source, '--data', nodePath(deployment, 'data'));
  await continueNode(deployment, fixture, backup, 'backup', names);
}

async function restorePlainBackup(deployment: Deployment, { commit }: Fixture): Promise<void> {
  await extractArchive(commit, deployment.directory, ['node/plain-backup']);
  const node = nodePath(deployment);
  mkdirSync(join(node, 'files'));
  await runCli(deployment, 'restore', join(node, 'plain-backup'), '--data', join(node, 'data'));
  await using broker = await FixtureBroker.start(deployment, node, ['--connect', 'off']);
  await runStep('check', broker, 'backup', CHECKED_IN_PLAIN_BACKUP);
}

async function startCluster(deployment: Deployment, { commit, formats }: Fixture): Promise<void> {
  const names = await extractArchive(commit, deployment.directory, ['cluster']);
  const cluster = join(deployment.directory, 'cluster');
  await uploadObjects(deployment, join(cluster, 'bucket'));
  await restoreDatabase(deployment.url, join(cluster, 'dump.sql'));
  const start = () => FixtureBroker.start(deployment, cluster, deployment.clusterFlags());
  if (formats['schema']! >= FIRST_SCHEMA_WITH_OWNER) {
    // A broker migrates an earlier schema, and then exits, because the copy does not own the bucket.
    if (formats['schema'] !== NEWEST_FIXTURE.formats['schema'])
      await assert.rejects(start, /moldau takeover/);
    // The broker was killed, so the takeover cannot know that the dump is complete. The checks show that.
    await runCli(deployment, 'takeover', ...deployment.clusterFlags(), '--accept-data-loss');
  }
  await using broker = await start();
  await runStep('check', broker, 'cluster', names);
}

/** A standby opens as a drill, and can replace its primary. The primary can continue without it. */
async function openStandby(deployment: Deployment, { commit }: Fixture): Promise<void> {
  await extractArchive(commit, deployment.directory, ['standby']);
  const start = (role: string, flags: readonly string[]) =>
    FixtureBroker.start(deployment, join(deployment.directory, 'standby', role), flags);
  {
    await using standby = await start('standby', []);
    // The migration only begins the failover. The node is a full copy until the mirror has ended it.
    await until('the standby has failed over', async () =>
      (await describeMirrors(standby.kafka.cluster, CALL)).every(({ state }) => state === 'failed-over'),
    );
    const preview = await runCli(deployment, 'takeover', '--dry-run', '-o', 'json', '-b', standby.address);
    assert.equal(typeof (JSON.parse(preview) as { drillReason: unknown }).drillReason, 'string', preview);
    await takeOver(standby);
    await runStep('check', standby, 'directory', STANDBY_STATE);
  }
  await using primary = await start('primary', ['--connect', 'off']);
  await runStep('check', primary, 'directory', ['records', 'transactions']);
}

/** Uploads the encrypted backup. Resolves to its location and the flags that open it. */
async function uploadBackup(deployment: Deployment): Promise<string[]> {
  await uploadObjects(deployment, nodePath(deployment, 'backup'));
  const keyFile = nodePath(deployment, 'backup.key');
  return [deployment.bucket, '--s3-endpoint', deployment.endpoint, KEY_FLAG, keyFile];
}

/** Checks the state of a node with a backup, and that the node continues that backup. */
async function continueNode(
  deployment: Deployment,
  fixture: Fixture,
  backup: readonly string[],
  storage: Storage,
  names: readonly string[],
): Promise<void> {
  await using broker = await FixtureBroker.start(deployment, nodePath(deployment), ['--backup', ...backup]);
  // A directory of format 1 cannot tell that it is a copy, so it continues as after an upgrade in place.
  if (storage === 'backup' || fixture.formats['directory'] !== 1) await takeOver(broker);
  await runStep('check', broker, storage, names);

  // Only a new format is a reason for another full copy.
  const isCurrent = fixture.formats['backup'] === NEWEST_FIXTURE.formats['backup'];
  const manifest = isCurrent ? /^cycles\/000001\/manifests\// : /\/manifests\//;
  const stored = new Set(listFiles(nodePath(deployment, 'backup')));
  const bucket = await deployment.openBucket();
  await until('the backup has a new point', async () =>
    (await bucket.list('')).some(({ key }) => manifest.test(key) && !stored.has(key)),
  ).finally(() => bucket.close());
}

/** An extracted or restored directory is a drill. It runs the connectors and the backup after a takeover. */
async function takeOver({ deployment, address }: FixtureBroker): Promise<void> {
  await runCli(deployment, 'takeover', '--yes', '-b', address);
}

function nodePath({ directory }: Deployment, path = ''): string {
  return join(directory, 'node', path);
}
