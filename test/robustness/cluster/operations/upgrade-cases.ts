// A deployment whose data has an unsupported version. Every program must explain that, and change nothing.
import assert from 'node:assert/strict';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { type Deployment, numberedValues, type OperationsCase } from './deployment.ts';

/** Above the limit for batches that are stored in PostgreSQL. */
const OBJECT_BYTES = 600_000;

export const UPGRADE_CASES: readonly OperationsCase[] = [
  { name: 'newer-schema', run: newerSchema },
  { name: 'newer-data-directory', run: newerDataDirectory },
];

async function newerSchema(deployment: Deployment): Promise<void> {
  const broker = await deployment.startBroker('a');
  await deployment.createTopic(broker, 't');
  await deployment.produce(broker, 't', numberedValues(0, 1, OBJECT_BYTES));
  await broker.stop();
  await deployment.sql('insert into migrations values (1000, 1000, 1000)');
  const before = await readCluster(deployment);

  const message = /has version 1000 .* this one supports only \d+\. Nothing was changed/;
  assert.match(await deployment.failedStart('a'), message);
  assert.match(await deployment.failedStart('drill', { flags: ['--read-only'] }), message);
  for (const command of [
    ['cluster', 'status', '--cluster', deployment.url],
    ['takeover', ...deployment.clusterFlags()],
  ]) {
    const { status, stderr } = await deployment.cli(...command);
    assert.notEqual(status, 0);
    assert.match(stderr, message);
  }
  assert.deepEqual(await readCluster(deployment), before);
}

async function newerDataDirectory(deployment: Deployment): Promise<void> {
  const data = join(deployment.directory, 'single');
  const broker = new BrokerProcess(data, await freePort(), []);
  try {
    await broker.start();
    await deployment.createTopic(broker, 't');
    await deployment.produce(broker, 't', numberedValues(0, 3));
    // The crash leaves a write-ahead log, which a recovery would replay.
    await broker.kill();
    await writeFile(join(data, 'moldau.json'), '{"format":99}\n');
    const before = await readTree(data);

    const message = /has format 99, but this release supports format \d+\. Nothing was changed/;
    await assert.rejects(broker.start(), message);
    const repair = await deployment.cli('doctor', '--data', data, '--repair', 'all', '--accept-data-loss');
    assert.match((repair.stdout + repair.stderr).replaceAll(/\s+/g, ' '), message);
    assert.deepEqual(await readTree(data), before);
  } finally {
    await broker.kill();
  }
}

/** Returns the definition and the rows of every table, and the content of every object. */
async function readCluster(deployment: Deployment): Promise<unknown> {
  const tables = await deployment.sql(`select schema_to_xml_and_xmlschema('moldau', true, false, '')`);
  const bucket = await deployment.openBucket();
  try {
    const listed = await bucket.list('');
    return {
      tables,
      objects: await Promise.all(listed.map(async ({ key }) => [key, await bucket.get(key)])),
    };
  } finally {
    bucket.close();
  }
}

/** Returns the content of each file, and null for each directory. */
async function readTree(directory: string): Promise<Map<string, Buffer | null>> {
  const tree = new Map<string, Buffer | null>();
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    tree.set(path, entry.isFile() ? await readFile(path) : null);
  }
  return tree;
}
