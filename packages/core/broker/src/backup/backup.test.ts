// Tier: ci, because it simulates many hours.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { readFileIfExists, replaceFileAtomically } from '@moldau/runtime';
import {
  type BackupFixture,
  findPartition,
  HOUR_MS,
  POINT_MS,
  put,
  readCommitted,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { createTopic, deleteTopic } from '../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { LogError } from '../storage/partition-log.ts';
import { CHECKPOINT_INTERVAL, manifestKey } from './manifest.ts';
import { Ownership } from './ownership.ts';

const MAX_RETRY_DELAY_MS = 60_000;
/** Longer than the wait for another broker's response after a crash, and a round. */
const TAKEOVER_MS = 20_000;
const COMPACTED = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'delete.retention.ms': '0' };
const NO_CLEANER_RUNS = ['log.cleaner.backoff.ms=100000000'];

async function backupProblem(node: SimulatedCluster): Promise<string | undefined> {
  return (await node.running.health.report()).problems.find(({ id }) => id === 'backup')?.message;
}

const listGenerations = ({ manifests }: BackupFixture): number[] => [
  ...new Set(manifests.map(({ generation }) => generation)),
];

/** Rolls the segment of the topic `t` with a record of the key `roll`, and compacts the log. */
async function rollAndCompact(node: SimulatedCluster): Promise<void> {
  await node.sleep(5);
  await put(node, 't', 'roll');
  assert((await findPartition(node, 't').log.compact(node.now())).compacted);
}

for (const format of [1, 3])
  test(`neither continues nor restores a backup in format ${format}, and leaves it unchanged`, () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      await put(primary, 't', 'stored');
      await primary.sleep(POINT_MS);
      await primary.stop();
      for (const [key, content] of new Map(store.objects)) {
        if (!key.includes('/manifests/')) continue;
        const text = Buffer.from(content).toString();
        (store.objects as Map<string, Uint8Array>).set(
          key,
          Buffer.from(text.replace(/^moldau-backup \d+/, `moldau-backup ${format}`)),
        );
      }
      const before = new Map(store.objects);
      const message = new RegExp(`has format ${format}, but this release supports format 2`);
      await assert.rejects(fixture.restore(), { code: 'UNSUPPORTED_FORMAT', message });
      await primary.start();
      await put(primary, 't', 'not stored');
      await primary.sleep(2 * TAKEOVER_MS + MAX_RETRY_DELAY_MS);
      assert.match((await backupProblem(primary)) ?? '', message);
      assert.deepEqual(new Map(store.objects), before);
    }));

describe('uploads', () => {
  test('uploads only the new batches, also after a restart and beyond a checkpoint', () =>
    simulateBackup({ limits: { intervalMs: 100 } }, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 'idle');
      await put(primary, 'idle', 'old');
      await createTopic(client, 't');
      const values: string[] = [];
      while (fixture.store.requests.put < 2 * CHECKPOINT_INTERVAL + 50) {
        values.push(`v${values.length}`);
        await put(primary, 't', values.at(-1)!);
        await primary.sleep(200);
      }
      fixture.crash('powerCut');
      await primary.start();
      await put(primary, 't', 'last');
      await primary.sleep(1000);
      await primary.stop();
      const { manifests } = fixture;
      assert(manifests.length > CHECKPOINT_INTERVAL);
      const uploaded = manifests.flatMap(({ objects }) => objects).reduce((sum, { bytes }) => sum + bytes, 0);
      await primary.start();
      const stored = ['t', 'idle'].map((topic) => findPartition(primary, topic).log.sizeInBytes);
      assert.equal(uploaded, stored[0]! + stored[1]!);
      assert.deepEqual(await fixture.restoreValues('t'), [...values, 'last']);
      assert.deepEqual(await fixture.restoreValues('idle'), ['old']);
    }));

  test('reports a shutdown during the wait after a crash, and uploads the rest at the next start', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't');
      await put(primary, 't', 'first');
      await primary.sleep(POINT_MS);
      fixture.crash('powerCut');
      await primary.start();
      await put(primary, 't', 'last');
      await primary.stop();
      assert(primary.logged.some((line) => line.includes('backup.incomplete')));
      await primary.start();
      await primary.sleep(TAKEOVER_MS);
      assert.deepEqual(await fixture.restoreValues('t'), ['first', 'last']);
    }));

  test('writes nothing while the broker is idle, and stays healthy', () =>
    simulateBackup({}, async ({ primary, store }, client) => {
      await createTopic(client, 't');
      await put(primary, 't', 'a');
      await primary.sleep(POINT_MS);
      const before = { ...store.requests };
      await primary.sleep(3.5 * HOUR_MS);
      const polls = store.requests.get - before.get - 3;
      assert(polls <= (3.5 * HOUR_MS) / 5000, `${polls} polls`);
      assert.deepEqual(store.requests, { ...before, get: store.requests.get, list: before.list + 3 * 6 });
      assert.equal(await backupProblem(primary), undefined);
    }));

  test('serves producers without the store, reports the age, and catches up', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      await primary.sleep(POINT_MS);
      store.setAvailable(false);
      await put(primary, 't', 'a');
      await primary.sleep(120_000);
      assert.match((await backupProblem(primary))!, /^The newest point of the backup is 12\d seconds old/);
      const metrics = await primary.running.metrics.collect();
      assert.match(
        JSON.stringify(metrics.find(({ name }) => name === 'moldau_backup_age_seconds')),
        /12\d\./,
      );
      await primary.stop();
      assert.match(primary.logged.join('\n'), /stopping before the backup has the newest changes/);
      await primary.start();
      await put(primary, 't', 'b');
      await primary.sleep(15_000);
      assert.match((await backupProblem(primary))!, /has not stored a point since the broker started/);
      store.setAvailable(true);
      await primary.sleep(120_000);
      assert.equal(await backupProblem(primary), undefined);
      assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
    }));

  for (const code of ['LOST', 'LATE'] as const)
    test(`recognizes its own manifest after a ${code} write and a crash`, () =>
      simulateBackup({}, async (fixture, client) => {
        const { primary, store } = fixture;
        await createTopic(client, 't');
        await primary.sleep(POINT_MS);
        store.faults.fail({ operation: 'put', path: 'manifests', code });
        await put(primary, 't', 'a');
        await primary.sleep(POINT_MS);
        store.faults.fail({ operation: 'put', path: 'manifests', code: 'FAILED', times: 10 });
        fixture.crash('powerCut');
        await primary.start();
        await put(primary, 't', 'b');
        await primary.sleep(600_000);
        assert.equal(await backupProblem(primary), undefined);
        assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
      }));

  test('copies a partition again if a power failure has taken back backed-up records', () =>
    simulateBackup({ durability: 'os', seed: 3 }, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      await put(primary, 't', 'synced');
      await primary.stop();
      await primary.start();
      const padding = '.'.repeat(50_000);
      await put(primary, 't', `lost${padding}`);
      await primary.sleep(POINT_MS);
      store.setAvailable(false);
      fixture.crash('powerCut');
      await primary.start();
      assert.equal(findPartition(primary, 't').highWatermark, 1);
      await put(primary, 't', 'new');
      store.setAvailable(true);
      await primary.sleep(60_000);
      assert.deepEqual(await fixture.restoreValues('t'), ['synced', 'new']);
    }));
});

describe('compaction', () => {
  test('stores no point whose records were replaced by newer ones during the upload', () =>
    simulateBackup({ config: NO_CLEANER_RUNS, limits: { objectBytes: 1 } }, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 'first');
      await createTopic(client, 't', 1, COMPACTED);
      await primary.sleep(POINT_MS);
      for (let i = 0; i < 10; i++) await put(primary, 'first', 'delays the round');
      await put(primary, 't', 'old', 'key');
      const puts = store.requests.put;
      while (store.requests.put === puts) await primary.sleep(1);
      const pointMs = primary.now();
      await put(primary, 't', 'new', 'key');
      await rollAndCompact(primary);
      await primary.sleep(2 * POINT_MS);
      assert.deepEqual(await fixture.restoreValues('first', { atMs: pointMs }), []);
      assert.deepEqual(await fixture.restoreValues('t'), ['new', 'roll']);
    }));

  test('continues a copy after one pass over records that it has not read', () =>
    simulateBackup({ config: NO_CLEANER_RUNS }, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't', 1, COMPACTED);
      await put(primary, 't', 'a', 'key');
      await primary.sleep(POINT_MS);
      await put(primary, 't', null, 'key');
      await rollAndCompact(primary);
      await primary.sleep(POINT_MS);
      assert.deepEqual(await fixture.restoreValues('t'), ['a', '', 'roll']);
    }));

  test('completes a copy that takes many passes, while older tombstones expire', () =>
    simulateBackup({ config: NO_CLEANER_RUNS, limits: { objectBytes: 1 } }, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't', 1, COMPACTED);
      await primary.sleep(POINT_MS);
      store.setAvailable(false);
      const values = Array.from({ length: 60 }, (_, index) => `v${index}`);
      for (const value of values) await put(primary, 't', value);
      await put(primary, 't', null, values.pop());
      await rollAndCompact(primary);
      store.setAvailable(true);
      const objects = store.objects.size;
      while (store.objects.size === objects) await primary.sleep(1);
      for (let pass = 0; pass < 3; pass++) await rollAndCompact(primary);
      await primary.sleep(2 * POINT_MS);
      const starts = fixture.manifests.flatMap(({ copies }) => copies.map(({ since }) => since));
      assert.equal(new Set(starts).size, 1);
      const restored = await fixture.restoreValues('t');
      assert.deepEqual(
        restored.filter((value) => value.startsWith('v')),
        values,
      );
    }));

  test('catches up while tombstones expire faster than it can copy the partition', () => {
    const limits = { objectBytes: 1, roundBytes: 500 };
    return simulateBackup({ config: NO_CLEANER_RUNS, limits }, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't', 1, COMPACTED);
      store.setAvailable(false);
      const values = Array.from({ length: 60 }, (_, index) => `v${index}`);
      for (const value of values) await put(primary, 't', value);
      const putObject = store.put.bind(store);
      store.put = (...args) => primary.sleep(1000).then(() => putObject(...args));
      store.setAvailable(true);
      const deleteOldest = async (): Promise<void> => {
        await put(primary, 't', null, values.shift());
        await rollAndCompact(primary);
        await primary.sleep(10_000);
      };
      for (let count = 0; count < 15; count++) await deleteOldest();
      const restored = await fixture.restore();
      const table = new Map(
        (await readCommitted(restored.node, 't', 0)).map(({ key, value }) => [key, value]),
      );
      assert.deepEqual(
        [...table.values()].filter((value) => value.startsWith('v')),
        values,
      );
      await rollAndCompact(primary);
      assert(!(await readCommitted(primary, 't', 0)).some(({ value }) => value === ''));
    });
  });

  test('copies a partition again if the disk had no space to keep a tombstone that it has not read', (t) =>
    simulateBackup({ config: NO_CLEANER_RUNS }, async (fixture, client) => {
      t.mock.method(fixture.primary.disk, 'space', async () => ({ free: 0, total: 2 ** 30 }));
      const { primary } = fixture;
      await createTopic(client, 't', 1, COMPACTED);
      await put(primary, 't', 'a', 'key');
      await primary.sleep(POINT_MS);
      await put(primary, 't', null, 'key');
      await rollAndCompact(primary);
      await rollAndCompact(primary);
      await primary.sleep(POINT_MS);
      assert.deepEqual(await fixture.restoreValues('t'), ['roll', 'roll']);
    }));
});

describe('generations', () => {
  test('deletes a deleted topic after at most two retention periods, and no point within one', () =>
    simulateBackup({ retentionMs: 2 * HOUR_MS }, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      await createTopic(client, 'personal');
      await put(primary, 'personal', 'erase me');
      await primary.sleep(POINT_MS);
      await deleteTopic(client, 'personal');
      const isStored = () => store.objects.values().some((bytes) => Buffer.from(bytes).includes('erase me'));
      for (let hour = 0; hour < 6; hour++) {
        if (hour < 4) assert(isStored());
        await put(primary, 't', `hour ${hour}`);
        await primary.sleep(HOUR_MS);
        if (hour < 2) continue;
        const values = await fixture.restoreValues('t', { atMs: primary.now() - 2 * HOUR_MS });
        assert.equal(values.at(-1), `hour ${hour - 2}`);
      }
      assert(!isStored());
      await assert.rejects(fixture.restore({ atMs: primary.now() - 6 * HOUR_MS }), /Its earliest point is/);
    }));

  test('keeps the only full copy of an idle broker, however old it is', () =>
    simulateBackup({ retentionMs: HOUR_MS, limits: { intervalMs: 60_000 } }, async (fixture, client) => {
      await createTopic(client, 't');
      await fixture.primary.sleep(POINT_MS);
      await put(fixture.primary, 't', 'a');
      await fixture.primary.sleep(6 * HOUR_MS);
      assert.deepEqual(listGenerations(fixture), [2]);
      assert.deepEqual(await fixture.restoreValues('t'), ['a']);
    }));

  test('stores points while the next full copy fails, and resumes that copy after a crash', () => {
    const limits = { objectBytes: 100, roundBytes: 300 };
    return simulateBackup({ retentionMs: HOUR_MS, limits }, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      for (let i = 0; i < 20; i++) await put(primary, 't', `v${i}`);
      store.faults.fail({ operation: 'put', path: '000002/manifests', code: 'FAILED', after: 1, times: 1e9 });
      await primary.sleep(HOUR_MS + 60_000);
      fixture.crash('processCrash');
      await primary.start();
      await put(primary, 't', 'recent');
      await primary.sleep(TAKEOVER_MS);
      assert.equal(fixture.manifests.at(-1)!.point, null);
      assert.equal((await fixture.restoreValues('t')).at(-1), 'recent');
      store.faults.clear();
      await primary.sleep(MAX_RETRY_DELAY_MS);
      assert.deepEqual(listGenerations(fixture), [1, 2]);
      assert.notEqual(fixture.manifests.at(-1)!.point, null);
      assert.equal((await fixture.restoreValues('t')).length, 21);
    });
  });

  test('leaves no objects behind and backs off while a full copy cannot read a log', (t) =>
    simulateBackup({ retentionMs: HOUR_MS, limits: { objectBytes: 100 } }, async (fixture, client) => {
      const { primary, store } = fixture;
      for (const topic of ['t', 'unreadable']) {
        await createTopic(client, topic);
        for (let i = 0; i < 5; i++) await put(primary, topic, `v${i}`);
        await primary.sleep(POINT_MS);
      }
      const { log } = findPartition(primary, 'unreadable');
      const read = t.mock.method(log, 'read', () => Promise.reject(new LogError('IO', 'bad sector')));
      const keys = [...store.objects.keys()];
      await primary.sleep(2 * HOUR_MS);
      const attempts = read.mock.callCount();
      assert(attempts > 0 && attempts < 100, `${attempts} attempts`);
      while (read.mock.callCount() === attempts) await primary.sleep(POINT_MS);
      await primary.sleep(POINT_MS);
      assert.deepEqual([...store.objects.keys()], keys);
      assert.match((await backupProblem(primary))!, /full copy.*bad sector/);
      read.mock.restore();
      await primary.sleep(2 * MAX_RETRY_DELAY_MS);
      assert.deepEqual(listGenerations(fixture), [1, 2]);
      assert.equal(await backupProblem(primary), undefined);
      assert.equal((await fixture.restoreValues('unreadable')).length, 5);
    }));

  for (const path of ['manifests', '000002/manifests'])
    test(`uploads a round only once while the writes to ${path} fail`, () =>
      simulateBackup({ retentionMs: HOUR_MS }, async (fixture, client) => {
        const { primary, store } = fixture;
        await createTopic(client, 't');
        await primary.sleep(POINT_MS);
        store.faults.fail({ operation: 'put', path, code: 'FAILED', times: 1e9 });
        await put(primary, 't', 'a');
        await primary.sleep(1.5 * HOUR_MS);
        const { size } = store.objects;
        await primary.sleep(HOUR_MS);
        assert.equal(store.objects.size, size);
        await put(primary, 't', 'b');
        store.faults.clear();
        await primary.sleep(2 * MAX_RETRY_DELAY_MS);
        assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
      }));

  test('repeats a round whose objects were deleted before its manifest was stored', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      await primary.sleep(POINT_MS);
      const listed = new Set(store.objects.keys());
      store.faults.fail({ operation: 'put', path: 'manifests', code: 'FAILED', times: 1e9 });
      await put(primary, 't', 'a');
      await primary.sleep(POINT_MS);
      await store.remove([...store.objects.keys()].filter((key) => !listed.has(key)));
      await primary.sleep(POINT_MS);
      store.faults.clear();
      await primary.sleep(MAX_RETRY_DELAY_MS);
      assert.deepEqual(await fixture.restoreValues('t'), ['a']);
    }));

  test('starts a new full copy when a manifest has disappeared', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      await put(primary, 't', 'a');
      await primary.sleep(2 * POINT_MS);
      await put(primary, 't', 'b');
      await primary.sleep(POINT_MS);
      await store.remove([manifestKey(1, 0)]);
      await primary.sleep(HOUR_MS);
      assert.match(primary.logged.join('\n'), /missing or invalid manifests/);
      assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
    }));
});

describe('ownership', () => {
  const intruders: Record<string, (fixture: BackupFixture, node: SimulatedCluster) => Promise<unknown>> = {
    'a second node': async () => {},
    'a restored node': (fixture, node) => fixture.restoreInto(node),
    'an outdated copy of the data directory': async (fixture, node) => {
      await fixture.restoreInto(node);
      const tokens = await readFileIfExists(fixture.primary.disk, '/data/backup.json');
      await replaceFileAtomically(node.disk, '/data/backup.json', tokens!);
    },
  };
  for (const [name, prepare] of Object.entries(intruders))
    test(`${name} changes nothing, even while the owner is stopped`, () =>
      simulateBackup({ retentionMs: HOUR_MS }, async (fixture, client) => {
        const { primary, store } = fixture;
        await createTopic(client, 't');
        await primary.sleep(POINT_MS);
        const intruder = fixture.createNode(true);
        await prepare(fixture, intruder);
        await put(primary, 't', 'a');
        await primary.stop();
        const before = { ...store.requests };
        await intruder.start();
        await createTopic(await intruder.connect(), 'other');
        await intruder.sleep(3 * HOUR_MS);
        assert.match((await backupProblem(intruder))!, /written from another data directory/);
        await intruder.stop();
        assert.deepEqual([store.requests.put, store.requests.remove], [before.put, before.remove]);
        await primary.start();
        await put(primary, 't', 'b');
        await primary.stop();
        assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
      }));

  test('an exact copy of the data directory at another path is not the owner', () =>
    simulateBackup({}, async (fixture) => {
      const { disk, random } = fixture.primary;
      await fixture.primary.sleep(POINT_MS);
      await disk.makeDirectory('/drill');
      await replaceFileAtomically(
        disk,
        '/drill/backup.json',
        (await readFileIfExists(disk, '/data/backup.json'))!,
      );
      const newest = fixture.manifests.at(-1)!;
      assert.equal((await Ownership.open(disk, '/data', random)).isOwn(newest), true);
      assert.equal((await Ownership.open(disk, '/drill', random)).isOwn(newest), false);
    }));

  test('an exact copy of the data directory on another machine is not the owner', () =>
    simulateBackup({}, async ({ primary, store }) => {
      const restartOn = async (machine: string): Promise<string | undefined> => {
        await primary.stop();
        await replaceFileAtomically(primary.disk, '/etc/machine-id', Buffer.from(machine));
        await primary.start();
        await primary.sleep(3 * POINT_MS);
        return backupProblem(primary);
      };
      await primary.disk.makeDirectory('/etc');
      assert.equal(await restartOn('original'), undefined);
      const puts = store.requests.put;
      assert.match((await restartOn('drill'))!, /or machine/);
      assert.equal(store.requests.put, puts);
      assert.equal(await restartOn('original'), undefined);
    }));

  /** Returns a node with a snapshot of the running primary, whose topic `t` has the record `a`. */
  async function createClone(fixture: BackupFixture, client: SimulatedClient): Promise<SimulatedCluster> {
    await createTopic(client, 't');
    await put(fixture.primary, 't', 'a');
    await fixture.primary.sleep(2 * POINT_MS);
    const clone = fixture.createNode(true);
    await fixture.snapshotInto(clone);
    return clone;
  }

  test('an up-to-date snapshot does not take the backup from the idle original, even if that stops', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      const clone = await createClone(fixture, client);
      const { manifests } = fixture;
      await clone.start();
      await put(clone, 't', 'drill');
      await clone.sleep(TAKEOVER_MS);
      assert.deepEqual(fixture.manifests, manifests);
      assert.match((await backupProblem(clone))!, /not being backed up.*written by a running broker/);
      assert.equal(await backupProblem(primary), undefined);
      await primary.stop();
      await clone.sleep(600_000);
      await primary.start();
      await put(primary, 't', 'b');
      await primary.sleep(POINT_MS);
      assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
    }));

  test('an idle original reports that a snapshot has taken the backup while it could not reach the store', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      const clone = await createClone(fixture, client);
      const reconnect = fixture.cutOffFromStore(primary);
      await clone.start();
      await put(clone, 't', 'clone');
      await clone.sleep(90_000);
      assert.match((await backupProblem(primary))!, /cut off/);
      reconnect();
      await primary.sleep(MAX_RETRY_DELAY_MS + POINT_MS);
      assert.match((await backupProblem(primary))!, /not being backed up.*another data directory/);
      await put(primary, 't', 'original');
      await primary.sleep(2 * MAX_RETRY_DELAY_MS);
      assert.equal(await backupProblem(clone), undefined);
      assert.deepEqual(await fixture.restoreValues('t'), ['a', 'clone']);
    }));

  test('one of two brokers on the same stopped snapshot gets the backup, and the other reports that', () =>
    simulateBackup({}, async (fixture, client) => {
      await createTopic(client, 't');
      await fixture.primary.stop();
      const nodes = [fixture.primary, fixture.createNode(true)];
      await fixture.snapshotInto(nodes[1]!);
      await Promise.all(nodes.map((node) => node.start()));
      await Promise.all(nodes.map((node, index) => put(node, 't', `node ${index}`)));
      await fixture.primary.sleep(3 * POINT_MS);
      const problems = await Promise.all(nodes.map(backupProblem));
      const owner = problems.indexOf(undefined);
      assert.match(problems[1 - owner]!, /not being backed up/);
      assert.deepEqual(await fixture.restoreValues('t'), [`node ${owner}`]);
    }));

  test('only one of two nodes that start together gets an empty location', () =>
    simulateBackup({}, async (fixture) => {
      const second = fixture.createNode(true);
      await second.start();
      await second.sleep(3 * POINT_MS);
      const problems = [await backupProblem(fixture.primary), await backupProblem(second)];
      assert.equal(problems.filter((problem) => problem?.includes('another data directory')).length, 1);
      assert(problems.includes(undefined));
    }));
});
