// Tier: slow, because it repeats each migration for every disk operation.
// Migrates data directories that real builds wrote, with a power cut at every disk operation.
//
// A sample is named after its build. It is JSON with each file in Latin-1, without the zeros at the end of
// the write-ahead log. The build had these topics, and was killed:
//
//   orders, Payments   a record, an aborted and a committed transaction, a restart, and another record
//   Payments           also an open transaction
//   Reused, Gone       a record, and deleted after the restart. Reused was then created again.
//   Fresh              created after the restart, so that only the write-ahead log has its record
//
// The standby followed that broker. The mirror copied its topic orders, and had moldau.drill=true.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { brotliDecompressSync } from 'node:zlib';
import { openDataDirectory } from '@moldau/broker/data-directory';
import { committedOffset, readCommitted, type SimulatedCluster } from '@moldau/broker/test-support';
import type { Disk } from '@moldau/runtime';
import {
  SeededRandom,
  SimulatedClock,
  SimulatedDisk,
  SimulatedNetwork,
  SimulatedScheduler,
} from '@moldau/runtime/simulated';
import { createBrokers } from '../brokers.ts';
import { readTree } from '../mirror/pair.ts';

const DATA = '/data';
const PRIMARIES = ['fd6b6edc9', '51f6fa967', 'ab9632bdd'];
const STANDBY = 'ab9632bdd-standby';
const MIRROR = '51f6fa967-mirror';
const VALUES = {
  orders: ['orders 1', 'orders 2', 'orders 3'],
  Payments: ['Payments 1', 'Payments 2', 'Payments 3'],
  Reused: ['Reused again'],
  Fresh: ['Fresh 1'],
};
/** Longer than the timeout of the open transaction. */
const SETTLE_MS = 11 * 60_000;

/** Maps each path to its content, or to null for a directory. */
type Files = Record<string, string | null>;

interface Sample {
  readonly writtenMs: number;
  readonly files: Files;
}

function readSample(name: string): Sample {
  const compressed = readFileSync(join(import.meta.dirname, 'earlier-directories', `${name}.json.br`));
  return JSON.parse(brotliDecompressSync(compressed).toString()) as Sample;
}

async function writeFiles(disk: Disk, files: Files): Promise<void> {
  const paths = Object.keys(files).sort();
  await disk.makeDirectory(DATA);
  for (const path of paths) {
    const content = files[path]!;
    if (content === null) {
      await disk.makeDirectory(`${DATA}/${path}`);
      continue;
    }
    const file = await disk.open(`${DATA}/${path}`, { mode: 'create' });
    await file.writeDurably([Buffer.from(content, 'latin1')], 0);
    await file.close();
  }
  const directories = paths.flatMap((path) => (files[path] === null ? `${DATA}/${path}` : []));
  for (const directory of ['/', DATA, ...directories]) await disk.syncDirectory(directory);
}

async function readFiles(disk: Disk): Promise<Files> {
  const [, ...entries] = await readTree(disk, DATA);
  return Object.fromEntries(
    entries.map(([path, bytes]) => [
      path.slice(DATA.length + 1),
      bytes ? Buffer.from(bytes).toString('latin1') : null,
    ]),
  );
}

/** No release reads these files, unless it has just written them. */
const withoutLeftovers = (files: Files): Files =>
  Object.fromEntries(
    Object.entries(files).filter(([path]) => !/^\.lock|^migration\.json$|\.migrated$/.test(path)),
  );

/** Opens the directory. Resolves to false if the process was killed first, during its `operations`th call. */
function migrate(disk: SimulatedDisk, { writtenMs }: Sample, operations = Infinity): Promise<boolean> {
  const { promise, resolve, reject } = Promise.withResolvers<boolean>();
  let remaining = operations;
  const watch = <Target extends object>(target: Target): Target =>
    new Proxy(target, {
      get(_, name) {
        const member: unknown = Reflect.get(target, name);
        if (typeof member !== 'function') return member;
        return (...args: unknown[]) => {
          const result = member.apply(target, args) as Promise<object>;
          if (--remaining === 0) {
            disk.processCrash();
            resolve(false);
          }
          return name === 'open' ? result.then(watch) : result;
        };
      },
    });
  const clock = new SimulatedClock({ startMs: writtenMs });
  openDataDirectory(watch(disk), DATA, false, { clock })
    .then((directory) => directory.release())
    .then(() => resolve(true), reject);
  return promise;
}

async function createDisk(files: Files, seed = 0): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
  await writeFiles(disk, files);
  return disk;
}

for (const name of [...PRIMARIES, STANDBY, MIRROR])
  test(`a power cut at any step of migrating ${name} leaves the old files, or a migration to finish`, async () => {
    const sample = readSample(name);
    const reference = await createDisk(sample.files);
    await migrate(reference, sample);
    const expected = await readFiles(reference);
    assert.deepEqual(
      Object.keys(expected).filter((path) => path.includes('migrat')),
      [],
    );
    const formats = new Set<string | null | undefined>();
    for (let step = 1, isComplete = false; !isComplete; step++)
      // The second variant kills the process, and cuts the power during the next attempt.
      for (const isKilledFirst of [false, true]) {
        let disk = await createDisk(sample.files, step);
        if (isKilledFirst) {
          if (await migrate(disk, sample, step)) continue;
          disk = disk.restart();
        }
        const cutAt = isKilledFirst ? 1 + new SeededRandom(step).integer(step) : step;
        const hasEnded = await migrate(disk, sample, cutAt);
        isComplete ||= hasEnded && !isKilledFirst;
        disk.powerCut();
        disk = disk.restart();
        const found = withoutLeftovers(await readFiles(disk));
        formats.add(found['moldau.json']);
        if (found['moldau.json'] === sample.files['moldau.json'])
          assert.deepEqual(found, sample.files, `step ${step}`);
        await migrate(disk, sample);
        assert.deepEqual(withoutLeftovers(await readFiles(disk)), withoutLeftovers(expected), `step ${step}`);
      }
    assert.equal(formats.size, 3);
  });

test('a migration changes nothing if the disk is too full, and succeeds once it has space', async () => {
  const sample = readSample('51f6fa967');
  const disk = await createDisk(sample.files);
  const { total, free } = await disk.space(DATA);
  disk.setCapacity(total - free + 1000);
  await assert.rejects(migrate(disk, sample), {
    code: 'MIGRATION_FAILED',
    message: /can still open it.*needs \d+ bytes, but the disk has only 1000\./,
  });
  const { '.lock': _, ...files } = await readFiles(disk);
  assert.deepEqual(files, sample.files);
  disk.setCapacity(total);
  assert(await migrate(disk, sample));
});

for (const [path, message] of [
  ['metadata/00000000000000000000.metadata', /metadata log .* is corrupt/],
  ['logs/checkpoint', /checkpoint is corrupt/],
] as const)
  test(`a migration changes nothing if ${path} is corrupt`, async () => {
    const sample = readSample('ab9632bdd');
    const files = { ...sample.files, [path]: sample.files[path]!.replace('Payments', 'Pavments') };
    const disk = await createDisk(files);
    await assert.rejects(migrate(disk, sample), { code: 'MIGRATION_FAILED', message });
    assert.deepEqual(withoutLeftovers(await readFiles(disk)), files);
  });

/** Starts today's broker on the sample, and waits until no transaction is open. */
async function serve(name: string, body: (node: SimulatedCluster) => Promise<void>): Promise<void> {
  const sample = readSample(name);
  // The simulation cannot wait for the import of the migration.
  await migrate(await createDisk(sample.files), sample);
  const clock = new SimulatedClock({ startMs: sample.writtenMs });
  const scheduler = new SimulatedScheduler({ clock, random: new SeededRandom(1) });
  const network = new SimulatedNetwork({ scheduler });
  const node = createBrokers({}, { scheduler, network, hostPrefix: '' }).cluster as SimulatedCluster;
  const run = async (): Promise<void> => {
    await writeFiles(node.disk, sample.files);
    await node.start();
    await node.sleep(SETTLE_MS);
    await body(node);
    await node.stop();
  };
  await scheduler.run(run(), { limitMs: 2 * SETTLE_MS });
}

async function assertRecordsAndOffsets(node: SimulatedCluster): Promise<void> {
  for (const [topic, values] of Object.entries(VALUES))
    assert.deepEqual(
      (await readCommitted(node, topic, 0)).map(({ value }) => value),
      values,
    );
  assert.deepEqual(await committedOffset(await node.connect(), 'billing', 'orders', 0), {
    offset: 5,
    error: 0,
  });
}

for (const name of PRIMARIES)
  test(`serves everything that ${name} has stored, as its owner`, () =>
    serve(name, async (node) => {
      await assertRecordsAndOffsets(node);
      const { metadata, owner } = node.running.brokers[0]!.context;
      const { topics, topicConfigs, brokerConfigs, scramCredentials, clientQuotas } = metadata.image;
      assert.equal(owner.isPassive, false);
      assert.equal(topics.has('Gone'), false);
      assert.equal(topicConfigs.get('Payments')!.get('retention.ms'), '-1');
      assert.deepEqual(brokerConfigs, new Map([['', new Map([['log.cleaner.threads', '2']])]]));
      assert.equal(scramCredentials.values().next().value!.user, 'shop');
      assert.equal(clientQuotas.size, 1);
      const log = node.logged.join('\n');
      assert.match(log, /Dropped the stored broker config moldau\.misspelled/);
      assert.doesNotMatch(log, /rebuilt|offline|unknown topic/);
    }));

test('opens a standby as a drill with new leader epochs, which a takeover ends', () =>
  serve(STANDBY, async (node) => {
    await assertRecordsAndOffsets(node);
    const { metadata, owner } = node.running.brokers[0]!.context;
    assert.equal(owner.drill?.code, 'drill.copied');
    assert.equal(metadata.image.mirrors.get('standby')!.state, 'failed-over');
    assert.equal(metadata.image.mirroredTopics.size, 0);
    assert(metadata.image.topics.get('orders')!.partitions[0]!.leaderEpoch > 100_000_000);
    await owner.takeOver(false);
    assert.equal(owner.isPassive, false);
  }));

test('keeps a drill of moldau.drill, and the key of its mirror', () =>
  serve(MIRROR, async (node) => {
    const { metadata, owner, secretsKey } = node.running.brokers[0]!.context;
    assert.equal(owner.drill?.code, 'drill.restored');
    assert.equal(metadata.image.brokerConfigs.size, 0);
    const { definition, state, encryptedSource } = metadata.image.mirrors.get('copy')!;
    assert.deepEqual([definition.full, state], [false, 'following']);
    assert.match((await secretsKey.decrypt('copy', encryptedSource))!, /127\.0\.0\.1:25110/);
  }));
