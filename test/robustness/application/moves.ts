// The operations of docs/operations/moving.md, and the failover of a cluster. None of them excuses a loss.
import assert from 'node:assert/strict';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLEAN_EXIT } from '@moldau/runtime/test-support';
import type { Deployment } from './deployment.ts';
import { checkDestinations } from './destinations.ts';
import { awaitBackup, deliverNewEvents } from './recovery.ts';
import { serviceUrl } from './sinks.ts';

/** The files that a further broker of a secured cluster needs. */
const CLUSTER_SECRETS = ['ca.pem', 'ca.key', 'token.key', 'encoder.key', 'admin.password'];

/** Moves a single node or a cluster to a new single node. */
export async function move(deployment: Deployment): Promise<void> {
  await startTarget(deployment);
  await switchHosts(deployment);
  await finishMove(deployment);
}

export async function moveAndBack(deployment: Deployment): Promise<void> {
  await startTarget(deployment);
  await switchHosts(deployment);
  await deployment.stopLoad();
  await checkDestinations(deployment);
  await deployment.runLoad();
  await switchHosts(deployment);
  await finishMove(deployment);
}

export async function moveToCluster(deployment: Deployment): Promise<void> {
  const { options } = deployment;
  const database = `${options.name}_cluster${deployment.schemaVersion}`;
  await options.postgres.sql(`create database ${database}`);
  const bucket = `--bucket s3://test/${database} --s3-endpoint ${serviceUrl(options, 's3')}`;
  await startTarget(deployment, `--cluster ${options.postgres.url(database)} ${bucket}`);
  await switchHosts(deployment);
  await finishMove(deployment);
}

/** Adds a second broker to the cluster, and kills the first one with its built-in worker. */
export async function failOverCluster(deployment: Deployment): Promise<void> {
  const { owner, other, options } = deployment;
  other.disk = deployment.newDisk();
  other.moveFrom = undefined;
  other.clusterFlags = owner.clusterFlags;
  const secret = (disk: string, file: string): string => join(options.directory, disk, 'data/security', file);
  for (const file of CLUSTER_SECRETS) cpSync(secret(owner.disk, file), secret(other.disk, file));
  await deployment.startBroker(other);
  // The clients must reach both brokers, although the new one has the address of the former single node.
  await deployment.eventually('a partition on each broker', async () => {
    await using kafka = deployment.connect();
    const { partitions } = await kafka.admin.topics.describe('events');
    assert.equal(new Set(partitions.map(({ leader }) => leader)).size, 2);
  });
  await deliverNewEvents(deployment);
  using _ = deployment.increaseLoad();
  await deployment.runLoad();
  await deployment.process(owner.name).kill();
  deployment.exchangeHosts();
  await assertUndisturbed(deployment);
}

/** Starts the target, and kills it once while it copies. Its token is then used up. */
async function startTarget(deployment: Deployment, clusterFlags?: string): Promise<void> {
  const { owner, other, options } = deployment;
  const token = await deployment.moldau('move token', owner);
  writeFileSync(join(options.directory, 'move.token'), token, { mode: 0o600 });
  other.disk = deployment.newDisk();
  other.moveFrom = owner.address;
  other.clusterFlags = clusterFlags;
  await deployment.startBroker(other);
  await deployment.runLoad();
  await deployment.process(other.name).kill();
  await deployment.startBroker(other);
}

async function switchHosts(deployment: Deployment): Promise<void> {
  const { other } = deployment;
  await deployment.eventually('the copy', () => deployment.moldau('move switch --dry-run', other));
  using _ = deployment.increaseLoad();
  assert.match(await deployment.moldau('move switch', other), /Switched without loss/);
  deployment.exchangeHosts();
  await assertUndisturbed(deployment);
}

async function finishMove(deployment: Deployment): Promise<void> {
  assert.equal(await deployment.process(deployment.other.name).terminate(), CLEAN_EXIT);
  await deployment.moldau('move revoke');
  if (deployment.owner.clusterFlags === undefined) await awaitBackup(deployment);
}

/** No send may fail, and no sink may report a rewind, which would excuse differences. */
async function assertUndisturbed(deployment: Deployment): Promise<void> {
  await deliverNewEvents(deployment);
  assert.deepEqual(deployment.findReports(/^shop: .* was not sent.*|^worker: .*rewound.*/).flat(), []);
}
