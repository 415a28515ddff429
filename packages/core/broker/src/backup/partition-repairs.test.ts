// Tier: slow, because it simulates many hours.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { batchPositions, buildBatch, setBatchBaseOffset } from '@moldau/protocol/records';
import { readFileIfExists } from '@moldau/runtime';
import {
  type BackupFixture,
  corruptByte,
  findPartition,
  HOUR_MS,
  POINT_MS,
  put,
  readCommitted,
  simulateBackup,
  toRecord,
} from '../../test-support/backup/backup-fixture.ts';
import { createTopic, deleteTopic, fetch, produce } from '../../test-support/requests/topics.ts';
import {
  addPartitions,
  connectToTxnCoordinator,
  endTransaction,
  initProducerWithRetry,
} from '../../test-support/requests/transactions.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import type { Partition } from '../partition/partition.ts';
import { offsetName } from '../storage/local/partition/partition-files.ts';
import { LogError } from '../storage/partition-log.ts';

const VALUES = ['a', 'b', 'c', 'd'];
/** The CRC does not cover the base offset. */
const BASE_OFFSET_END = 8;
const DIRECTORY = '/data/logs/t-0';
const segment = (baseOffset: number): string => `${DIRECTORY}/${offsetName(baseOffset)}.log`;
/** Covers the round that finds the partition, and the repair. */
const REPAIR_MS = 3 * POINT_MS;

const readValues = async (node: SimulatedCluster, topic = 't'): Promise<string[]> =>
  (await readCommitted(node, topic, 0)).map(({ value }) => value);
/** The broker has no partition while it reopens the repaired log. */
function isOffline(node: SimulatedCluster): boolean {
  const partition = findPartition(node, 't') as Partition | undefined;
  return partition === undefined || partition.log.offlineError !== undefined;
}
const listProblems = async (node: SimulatedCluster): Promise<string[]> =>
  (await node.running.health.report()).problems.map(({ code }) => code);

async function storeValues({ primary }: BackupFixture, client: SimulatedClient, configs = {}): Promise<void> {
  await createTopic(client, 't', 1, configs);
  for (const value of VALUES) {
    await put(primary, 't', value);
    await primary.sleep(5);
  }
  await primary.sleep(POINT_MS);
}

async function corruptBatch(node: SimulatedCluster, path: string, index: number): Promise<void> {
  const positions = [...batchPositions((await readFileIfExists(node.disk, path))!)];
  await corruptByte(node, path, positions[index]! + 40);
}

/** Replaces one byte of a batch in the first segment. */
async function overwrite({ disk }: SimulatedCluster, index: number, at: number, byte: number): Promise<void> {
  const positions = [...batchPositions((await readFileIfExists(disk, segment(0)))!)];
  const file = await disk.open(segment(0), { mode: 'write' });
  await file.writeDurably([Uint8Array.of(byte)], positions[index]! + at);
  await file.close();
}

async function writeTransaction(
  node: SimulatedCluster,
  client: SimulatedClient,
  commits: boolean,
): Promise<void> {
  const coordinator = await connectToTxnCoordinator(node, client, 'id');
  const producer = await initProducerWithRetry(node, coordinator, 'id');
  await addPartitions(client, producer, 't', [0]);
  const records = [toRecord(node, null, 'transactional')];
  const batch = buildBatch({ ...producer, baseSequence: 0, transactional: true, records });
  await produce(client, 't', batch, { version: 11, transactionalId: 'id' });
  await endTransaction(client, producer, commits, 4);
  await node.sleep(POINT_MS);
}

/** Damages the files of the stopped broker, and lets a consumer find that. */
async function damage(
  { primary }: Pick<BackupFixture, 'primary'>,
  inflict: () => Promise<void>,
  offset = 0,
): Promise<void> {
  await primary.stop();
  await inflict();
  await primary.start();
  const client = await primary.connect();
  for (let next = offset; !isOffline(primary); next++) {
    assert(next < 100, 'the damage was not found');
    await fetch(client, 't', next);
  }
}

describe('a corrupt partition', () => {
  const faults: Record<string, [configs: object, inflict: (node: SimulatedCluster) => Promise<void>]> = {
    'a batch': [{}, (node) => corruptBatch(node, segment(0), 1)],
    'two batches': [
      {},
      (node) => corruptBatch(node, segment(0), 3).then(() => corruptBatch(node, segment(0), 0)),
    ],
    'a batch with a wrong offset': [{}, (node) => overwrite(node, 1, BASE_OFFSET_END - 1, 3)],
    'a segment': [{ 'segment.ms': '1' }, ({ disk }) => disk.remove(segment(1))],
    'its directory': [{}, ({ disk }) => disk.removeTree(DIRECTORY)],
  };
  for (const [name, [configs, inflict]] of Object.entries(faults))
    test(`gets ${name} from the backup, while the broker runs`, () =>
      simulateBackup({}, async (fixture, client) => {
        const { primary } = fixture;
        await storeValues(fixture, client, configs);
        await damage(fixture, () => inflict(primary));
        await primary.sleep(REPAIR_MS);
        await put(primary, 't', 'new');
        fixture.crash('powerCut');
        await primary.start();
        await primary.sleep(POINT_MS);
        assert.deepEqual(await readValues(primary), [...VALUES, 'new']);
        assert.deepEqual(await fixture.restoreValues('t'), [...VALUES, 'new']);
        assert.deepEqual(await listProblems(primary), []);
        assert(!(await primary.disk.exists('/data/logs/quarantine')));
      }));

  test('is found within minutes if its open segment is deleted', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await storeValues(fixture, client);
      await primary.stop();
      await primary.start();
      assert.deepEqual(await readValues(primary), VALUES);
      await primary.sleep(REPAIR_MS);
      await primary.disk.remove(segment(0));
      await put(primary, 't', 'new');
      await primary.sleep(HOUR_MS / 10);
      assert.match(primary.logged.join(), /backup.partition_repaired/);
      assert.deepEqual(await readValues(primary), [...VALUES, 'new']);
    }));

  test('is found by the next full copy, and keeps the records that the backup lacks', () =>
    simulateBackup({ retentionMs: HOUR_MS }, async (fixture, client) => {
      const { primary } = fixture;
      await storeValues(fixture, client);
      await primary.stop();
      await corruptBatch(primary, segment(0), 0);
      await primary.start();
      await put(primary, 't', 'new');
      await primary.sleep(1.1 * HOUR_MS);
      assert.match(primary.logged.join(), /backup.partition_repaired/);
      assert.equal(fixture.manifests.at(-1)!.cycle, 2);
      assert.deepEqual(await fixture.restoreValues('t'), [...VALUES, 'new']);
      assert.deepEqual(await readValues(primary), [...VALUES, 'new']);
    }));

  test('still hides an aborted transaction whose marker follows the repaired batch', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await storeValues(fixture, client);
      await writeTransaction(primary, client, false);
      await damage(fixture, () => corruptBatch(primary, segment(0), 1));
      await primary.sleep(REPAIR_MS);
      assert.deepEqual(await readValues(primary), VALUES);
      await primary.stop();
      await primary.start();
      assert.deepEqual(await readValues(primary), VALUES);
    }));

  test('does not take the value of a corrupt record for a batch', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't');
      const value = buildBatch({ records: [toRecord(primary, 'key', 'forged')] });
      setBatchBaseOffset(value, 0, 1);
      await produce(client, 't', buildBatch({ records: [{ ...toRecord(primary, 'key', null), value }] }));
      for (const each of VALUES) await put(primary, 't', each);
      await primary.sleep(POINT_MS);
      await damage(fixture, () => corruptBatch(primary, segment(0), 0));
      await primary.sleep(REPAIR_MS);
      assert.deepEqual((await readValues(primary)).slice(1), VALUES);
    }));

  test('does not reopen a transaction whose deleted marker is corrupt', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't');
      await writeTransaction(primary, client, true);
      for (const value of VALUES) await put(primary, 't', value);
      await findPartition(primary, 't').log.deleteBefore(2);
      await primary.sleep(POINT_MS);
      await damage(
        fixture,
        () => corruptBatch(primary, segment(0), 2).then(() => corruptBatch(primary, segment(0), 1)),
        2,
      );
      await primary.sleep(REPAIR_MS);
      assert.deepEqual(await readValues(primary), VALUES);
    }));

  test('keeps the records at the end of a damaged segment that the backup lacks', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary, store } = fixture;
      await storeValues(fixture, client);
      store.setAvailable(false);
      await put(primary, 't', 'newest');
      await damage(fixture, () => corruptBatch(primary, segment(0), 1));
      store.setAvailable(true);
      await primary.sleep(120_000);
      assert.deepEqual(await readValues(primary), [...VALUES, 'newest']);
      assert.deepEqual(await fixture.restoreValues('t'), [...VALUES, 'newest']);
    }));

  test('leaves the free space to the other partitions, and is repaired when there is enough', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't');
      for (let i = 0; i < 10; i++) await put(primary, 't', 'x'.repeat(900_000), 'key');
      await primary.sleep(REPAIR_MS);
      await damage(fixture, () => corruptBatch(primary, segment(0), 0));
      const { total, free } = await primary.disk.space('/data');
      primary.disk.setCapacity(total - free + 15_000_000);
      await primary.sleep(REPAIR_MS);
      assert.match(primary.logged.join(), /too little space to repair/);
      assert((await primary.disk.space('/data')).free > 14_000_000);
      primary.disk.setCapacity(total);
      await primary.sleep(120_000);
      assert.equal((await readValues(primary)).length, 10);
    }));

  test('gets no records of the history that a takeover has discarded', () =>
    simulateBackup({}, async (fixture, client) => {
      await storeValues(fixture, client);
      const node = fixture.createNode(true);
      await fixture.restoreInto(node);
      await put(fixture.primary, 't', 'discarded');
      await fixture.primary.stop();
      await node.start();
      for (const value of ['own', 'last']) await put(node, 't', value);
      await damage({ primary: node }, () => corruptBatch(node, segment(0), VALUES.length));
      await node.running.brokers[0]!.context.owner.takeOver(false);
      await node.sleep(2 * REPAIR_MS);
      assert(isOffline(node));
      assert.match((await fixture.restore()).report.warnings.join(), /could not read t-0/);
    }));

  test('does not bring back a key whose tombstone has expired', () =>
    simulateBackup({ config: ['log.cleaner.backoff.ms=100000000'] }, async (fixture, client) => {
      const { primary } = fixture;
      const compact = async (): Promise<void> => {
        await primary.sleep(POINT_MS);
        await put(primary, 't', 'roll');
        await findPartition(primary, 't').log.compact(primary.now());
      };
      await storeValues(fixture, client, {
        'cleanup.policy': 'compact',
        'segment.ms': '1',
        'delete.retention.ms': '0',
      });
      await put(primary, 't', null, 'a');
      for (let pass = 0; pass < 3; pass++) await compact();
      assert.deepEqual(await readValues(primary), ['b', 'c', 'd', 'roll', 'roll']);
      await damage(fixture, () => corruptBatch(primary, segment(0), 0));
      await primary.sleep(REPAIR_MS);
      for (let pass = 0; pass < 3; pass++) await compact();
      assert.deepEqual(await readValues(primary), ['b', 'c', 'd', 'roll', 'roll']);
    }));

  test('is complete after a power failure at any moment of its repair', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await storeValues(fixture, client);
      for (let delayMs = 0, wasRepaired = false; !wasRepaired; delayMs += 0.5) {
        await damage(fixture, () => corruptBatch(primary, segment(0), 0));
        const isRefilling = async () =>
          (await primary.disk.list(DIRECTORY)).some(({ name }) => name.includes('backup'));
        while (isOffline(primary) && !(await isRefilling())) await primary.sleep(1);
        await primary.sleep(delayMs);
        wasRepaired = !isOffline(primary);
        fixture.crash('powerCut');
        await primary.start();
        await primary.sleep(REPAIR_MS);
        assert.deepEqual(await readValues(primary), VALUES, `after ${delayMs} ms`);
      }
    }));

  test('stays offline if the backup lacks a lost batch, and the other partitions get their points', () =>
    simulateBackup({ retentionMs: HOUR_MS }, async (fixture, client) => {
      const { primary, store } = fixture;
      await storeValues(fixture, client);
      await createTopic(client, 'other');
      store.setAvailable(false);
      await put(primary, 't', 'lost');
      await damage(fixture, () => corruptBatch(primary, segment(0), VALUES.length));
      store.setAvailable(true);
      await primary.sleep(3 * HOUR_MS);
      await put(primary, 'other', 'new');
      await primary.sleep(POINT_MS);
      assert.deepEqual(await listProblems(primary), ['offline_partitions', 'backup.unread']);
      assert.match(primary.logged.join(), /The backup lacks the offsets 4 to 4/);
      assert(primary.logged.filter((line) => line.includes('backup.repair_failed')).length < 10);
      const { node, report } = await fixture.restore();
      assert.deepEqual(await readValues(node, 'other'), ['new']);
      const inspected = await fixture.inspect('names');
      assert.equal(inspected.isComplete, false);
      for (const { warnings } of [report, inspected])
        assert.match(warnings.join(), /could not read t-0. This point lacks its records from offset 4 on/);
      await put(node, 't', 'new');
      assert.deepEqual(
        (await readCommitted(node, 't', 0)).map(({ offset }) => offset),
        [0, 1, 2, 3, 5],
      );
    }));

  test('can be deleted while its repair waits for the store', () =>
    simulateBackup({ limits: { smallRoundBytes: 0 } }, async (fixture, client) => {
      const { primary, store } = fixture;
      await storeValues(fixture, client);
      const { name } = fixture.manifests.flatMap(({ objects }) => objects)[0]!;
      const getObject = store.get.bind(store);
      store.get = (key, range) =>
        primary.sleep(key.includes(name) ? 60_000 : 0).then(() => getObject(key, range));
      await damage(fixture, () => corruptBatch(primary, segment(0), 0));
      await primary.sleep(REPAIR_MS);
      assert(isOffline(primary));
      await deleteTopic(await primary.connect(), 't');
      await primary.running.brokers[0]!.context.partitions.whenIdle();
      assert(!(await primary.disk.exists(DIRECTORY)));
      assert.doesNotMatch(primary.logged.join(), /backup.partition_repaired/);
    }));
});

describe('an unreadable partition', () => {
  test('does not stop the other partitions while its files are inaccessible', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await storeValues(fixture, client);
      await createTopic(client, 'other');
      await put(primary, 't', 'only in the WAL');
      fixture.crash('processCrash');
      primary.disk.faults.deny('/t-0/');
      await primary.start();
      await put(primary, 'other', 'new');
      await primary.sleep(REPAIR_MS);
      assert(isOffline(primary));
      assert.deepEqual(await fixture.restoreValues('other'), ['new']);
      assert.deepEqual(await fixture.restoreValues('t'), VALUES);
      primary.disk.faults.clear();
      await primary.sleep(60_000);
      assert.deepEqual((await fixture.restore()).report.warnings, []);
      assert.deepEqual(await fixture.restoreValues('t'), [...VALUES, 'only in the WAL']);
    }));

  test('gets no incomplete point because of one failed read', (t) =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await storeValues(fixture, client);
      const read = t.mock.method(findPartition(primary, 't').log, 'read');
      read.mock.mockImplementationOnce(() => Promise.reject(new LogError('IO', 'too many open files')));
      await put(primary, 't', 'new');
      await primary.sleep(REPAIR_MS);
      assert.deepEqual(
        fixture.manifests.flatMap(({ point }) => point?.unread ?? []),
        [],
      );
      assert.deepEqual(await fixture.restoreValues('t'), [...VALUES, 'new']);
    }));
});
