// Tier: slow, because it simulates many hours.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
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
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { LogError } from '../storage/partition-log.ts';
import { dataKey, manifestKey } from './manifest.ts';

const MAX_RETRY_DELAY_MS = 60_000;
/** Longer than the wait for another broker's response after a crash, and a round. */
const TAKEOVER_MS = 20_000;
const COMPACTED = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'delete.retention.ms': '0' };
const NO_CLEANER_RUNS = ['log.cleaner.backoff.ms=100000000'];

async function backupProblem(node: SimulatedCluster): Promise<string | undefined> {
  return (await node.running.health.report()).problems.find(({ id }) => id === 'backup')?.message;
}

const listCycles = ({ manifests }: BackupFixture): number[] => [
  ...new Set(manifests.map(({ cycle }) => cycle)),
];

const listData = ({ store }: BackupFixture): string[] =>
  [...store.objects.keys()].filter((key) => key.includes('/data/'));

/** Rolls the segment of the topic `t` with a record of the key `roll`, and compacts the log. */
async function rollAndCompact(node: SimulatedCluster): Promise<void> {
  await node.sleep(5);
  await put(node, 't', 'roll');
  assert((await findPartition(node, 't').log.compact(node.now())).compacted);
}

for (const format of [4, 6])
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
      const message = new RegExp(`has format ${format}, but this release supports format 5`);
      await assert.rejects(fixture.restore(), { code: 'UNSUPPORTED_FORMAT', message });
      await primary.start();
      await put(primary, 't', 'not stored');
      await primary.sleep(2 * TAKEOVER_MS + MAX_RETRY_DELAY_MS);
      assert.match((await backupProblem(primary)) ?? '', message);
      assert.deepEqual(new Map(store.objects), before);
    }));

describe('uploads', () => {
  test('uploads only the new batches, also after a restart and beyond a checkpoint', () =>
    simulateBackup(
      { limits: { intervalMs: 100, smallRoundBytes: 0, checkpointEntries: 20 } },
      async (fixture, client) => {
        const { primary } = fixture;
        await createTopic(client, 'idle');
        await put(primary, 'idle', 'old');
        await createTopic(client, 't');
        const values: string[] = [];
        while (values.length < 70) {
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
        assert(manifests.some(({ isCheckpoint }) => isCheckpoint));
        const uploaded = manifests
          .flatMap(({ objects, sequence }) => objects.filter((object) => object.sequence === sequence))
          .flatMap(({ chunks }) => chunks)
          .reduce((sum, { bytes }) => sum + bytes, 0);
        await primary.start();
        const stored = ['t', 'idle'].map((topic) => findPartition(primary, topic).log.sizeInBytes);
        assert.equal(uploaded, stored[0]! + stored[1]!);
        assert.deepEqual(await fixture.restoreValues('t'), [...values, 'last']);
        assert.deepEqual(await fixture.restoreValues('idle'), ['old']);
      },
    ));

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

  test('waits for a takeover if a power failure has taken back backed-up records', () =>
    simulateBackup({ durability: 'os' }, async (fixture, client) => {
      const { primary, store } = fixture;
      await createTopic(client, 't');
      await put(primary, 't', 'synced');
      await primary.stop();
      await primary.start();
      const padding = '.'.repeat(50_000);
      const values = ['synced'];
      // The disk decides at random whether it keeps a record that was not synced.
      while (findPartition(primary, 't').highWatermark === values.length) {
        store.setAvailable(true);
        values.push(`lost${padding}`);
        await primary.sleep(MAX_RETRY_DELAY_MS);
        await put(primary, 't', values.at(-1)!);
        await primary.sleep(POINT_MS);
        store.setAvailable(false);
        fixture.crash('powerCut');
        await primary.start();
      }
      await put(primary, 't', 'new');
      store.setAvailable(true);
      await primary.sleep(60_000);
      const { owner } = primary.running.brokers[0]!.context;
      assert.equal(owner.drill?.code, 'drill.behind');
      assert.deepEqual(await fixture.restoreValues('t'), values);
      await owner.takeOver(false);
      await primary.sleep(60_000);
      assert.deepEqual(await fixture.restoreValues('t'), [...values.slice(0, -1), 'new']);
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

describe('cycles', () => {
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

  test('deletes no point because the clock has jumped forward', () =>
    simulateBackup({ retentionMs: 2 * HOUR_MS, limits: { intervalMs: 60_000 } }, async (fixture, client) => {
      const { primary, scheduler } = fixture;
      await createTopic(client, 't');
      for (const value of ['a', 'b']) {
        await primary.sleep(120_000);
        await put(primary, 't', value);
        await primary.sleep(120_000);
        scheduler.clock.jump(3 * HOUR_MS);
      }
      await primary.stop();
      await primary.start();
      await primary.sleep(120_000);
      assert.equal(listCycles(fixture)[0], 1);
    }));

  test('keeps the only full copy of an idle broker, however old it is', () =>
    simulateBackup({ retentionMs: HOUR_MS, limits: { intervalMs: 60_000 } }, async (fixture, client) => {
      await createTopic(client, 't');
      await fixture.primary.sleep(POINT_MS);
      await put(fixture.primary, 't', 'a');
      await fixture.primary.sleep(6 * HOUR_MS);
      assert.deepEqual(listCycles(fixture), [2]);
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
      assert.deepEqual(listCycles(fixture), [1, 2]);
      assert.notEqual(fixture.manifests.at(-1)!.point, null);
      assert.equal((await fixture.restoreValues('t')).length, 21);
    });
  });

  test('uploads nothing twice and backs off while a full copy cannot read a log', (t) =>
    simulateBackup({ retentionMs: HOUR_MS, limits: { objectBytes: 100 } }, async (fixture, client) => {
      const { primary } = fixture;
      for (const topic of ['t', 'unreadable']) {
        await createTopic(client, topic);
        for (let i = 0; i < 5; i++) await put(primary, topic, `v${i}`);
        await primary.sleep(POINT_MS);
      }
      const { log } = findPartition(primary, 'unreadable');
      const read = t.mock.method(log, 'read', () => Promise.reject(new LogError('IO', 'bad sector')));
      await primary.sleep(2 * HOUR_MS);
      const keys = listData(fixture);
      const attempts = read.mock.callCount();
      assert(attempts > 0 && attempts < 100, `${attempts} attempts`);
      while (read.mock.callCount() === attempts) await primary.sleep(POINT_MS);
      await primary.sleep(POINT_MS);
      assert.deepEqual(listData(fixture), keys);
      assert.match((await backupProblem(primary))!, /full copy.*bad sector/);
      read.mock.restore();
      await primary.sleep(2 * MAX_RETRY_DELAY_MS);
      assert.deepEqual(listCycles(fixture), [1, 2]);
      assert.equal(await backupProblem(primary), undefined);
      assert.equal((await fixture.restoreValues('unreadable')).length, 5);
    }));

  for (const path of ['manifests', '000002/manifests'])
    test(`uploads a round only once while the writes to ${path} fail`, () =>
      simulateBackup({ retentionMs: HOUR_MS, limits: { smallRoundBytes: 0 } }, async (fixture, client) => {
        const { primary, store } = fixture;
        await createTopic(client, 't');
        await primary.sleep(POINT_MS);
        store.faults.fail({ operation: 'put', path, code: 'FAILED', times: 1e9 });
        await put(primary, 't', 'a');
        await primary.sleep(1.5 * HOUR_MS);
        const keys = listData(fixture);
        await primary.sleep(HOUR_MS);
        assert.deepEqual(listData(fixture), keys);
        await put(primary, 't', 'b');
        store.faults.clear();
        await primary.sleep(2 * MAX_RETRY_DELAY_MS);
        assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
      }));

  test('repeats a round whose objects were deleted before its manifest was stored', () =>
    simulateBackup({ limits: { smallRoundBytes: 0 } }, async (fixture, client) => {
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

  const losses: Record<string, (fixture: BackupFixture) => string[]> = {
    'the first manifest': () => [manifestKey(1, 0)],
    'the newest manifest': ({ manifests }) => [manifestKey(1, manifests.at(-1)!.sequence)],
    'a data object': ({ manifests }) => [dataKey(1, manifests.flatMap(({ objects }) => objects)[0]!)],
    'the metadata': ({ manifests }) => [dataKey(1, manifests.at(-1)!.point!.metadata)],
    'all cycles': ({ store }) => [...store.objects.keys()].filter((key) => key.startsWith('cycles/')),
  };
  for (const [name, listLost] of Object.entries(losses))
    test(`reports the loss of ${name} within an hour, and repairs the backup`, () =>
      simulateBackup({ limits: { smallRoundBytes: 0 } }, async (fixture, client) => {
        const { primary, store } = fixture;
        await createTopic(client, 't');
        await put(primary, 't', 'a');
        await primary.sleep(2 * POINT_MS);
        await put(primary, 't', 'b');
        await primary.sleep(POINT_MS);
        await store.remove(listLost(fixture));
        store.faults.fail({ operation: 'put', path: 'cycles/000002', code: 'FAILED', times: 1e9 });
        await primary.sleep(HOUR_MS);
        assert.match((await backupProblem(primary))!, /The backup is damaged. The object .* is missing/);
        store.faults.clear();
        await primary.sleep(2 * MAX_RETRY_DELAY_MS);
        assert.equal(await backupProblem(primary), undefined);
        assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
      }));

  test('neither takes the leftover of a failed round for damage, nor lets it hide any', () =>
    simulateBackup({}, async (fixture) => {
      const { primary, store } = fixture;
      await primary.sleep(POINT_MS);
      const { metadata } = fixture.manifests.at(-1)!.point!;
      await store.put(dataKey(1, { ...metadata, name: 'abc' }), [new Uint8Array(metadata.bytes)]);
      await primary.sleep(HOUR_MS);
      assert.deepEqual(listCycles(fixture), [1]);
      await store.remove([dataKey(1, metadata)]);
      await primary.sleep(HOUR_MS);
      assert.deepEqual(listCycles(fixture), [1, 2]);
    }));
});
