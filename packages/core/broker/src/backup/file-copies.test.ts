// Tier: slow, because it starts many simulated brokers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ObjectStoreError } from '@moldau/runtime';
import { readFiles, writeFiles } from '@moldau/runtime/test-support';
import {
  type BackupFixture,
  type FixtureOptions,
  HOUR_MS,
  POINT_MS,
  put,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import type { Backup } from './backup.ts';
import { dataKey } from './manifest.ts';

const ROOT = '/data/connect';
const SECRET = 'the-key-of-the-backup-in-this-test';
const TABLE = {
  'archive/t/metadata/v1.metadata.json': 'version 1',
  'archive/t/metadata/version-hint.text': '1',
  'archive/t/data/2027-01-05/a.parquet': 'rows of a visitor',
};

function simulate(options: FixtureOptions, body: (fixture: BackupFixture) => Promise<void>): Promise<void> {
  return simulateBackup(options, async (fixture, client) => {
    await createTopic(client, 't');
    await change(fixture.primary, TABLE);
    await body(fixture);
  });
}

/** Writes files and then a record, as a sink commits its offset, and waits for the point. */
async function change(node: SimulatedCluster, files: Record<string, string | null>): Promise<void> {
  await writeFiles(node.disk, ROOT, files);
  await put(node, 't', 'record');
  await node.sleep(POINT_MS);
}

async function restore(fixture: BackupFixture, atMs?: number) {
  const node = fixture.createNode(false);
  const { warnings } = await fixture.restoreInto(node, { atMs });
  node.powerCut();
  await node.start();
  const files = await readFiles(node.disk, ROOT);
  await node.stop();
  return { files, warnings };
}

const listPieces = ({ store }: BackupFixture): string[] =>
  [...store.objects.keys()].filter((key) => key.startsWith('files/'));
const isStored = ({ store }: BackupFixture, text: string): boolean =>
  store.objects.values().some((content) => Buffer.from(content).includes(text));

test('restores the files of each point, and encrypts their names and content', () =>
  simulate({ secret: SECRET }, async (fixture) => {
    const atMs = fixture.primary.now();
    const later = {
      'archive/t/metadata/version-hint.text': '2',
      'ünï code/empty': '',
      'client.key': 'private',
    };
    await change(fixture.primary, { ...later, 'archive/t/data/2027-01-05/a.parquet': null });
    const { 'archive/t/data/2027-01-05/a.parquet': _, ...kept } = TABLE;
    assert.deepEqual(await restore(fixture), { files: { ...kept, ...later }, warnings: [] });
    assert.deepEqual(await restore(fixture, atMs), { files: TABLE, warnings: [] });
    assert(!isStored(fixture, 'visitor') && !isStored(fixture, 'parquet'));
  }));

test('omits private keys from a backup without a key', () =>
  simulate({}, async (fixture) => {
    await change(fixture.primary, { 'tls/client.p12': 'private' });
    assert.deepEqual((await restore(fixture)).files, TABLE);
  }));

test('stores the files in the last point of a shutdown', () =>
  simulate({}, async (fixture) => {
    await writeFiles(fixture.primary.disk, ROOT, { last: 'line' });
    await fixture.primary.stop();
    assert.deepEqual((await restore(fixture)).files, { ...TABLE, last: 'line' });
  }));

test('uploads no file again after a restart or a takeover', () =>
  simulate({}, async (fixture) => {
    const pieces = listPieces(fixture);
    const { index } = fixture.manifests.at(-1)!.point!.files!;
    await fixture.primary.stop();
    await fixture.primary.start();
    await change(fixture.primary, {});
    fixture.crash('powerCut');
    const node = fixture.createNode(true);
    await fixture.restoreInto(node);
    await node.start();
    await node.running.brokers[0]!.context.owner.takeOver(false);
    await change(node, {});
    assert.equal(
      fixture.manifests.at(-1)!.ownerEpoch,
      node.running.brokers[0]!.context.metadata.image.ownerEpoch,
    );
    assert.deepEqual(listPieces(fixture), pieces);
    assert.deepEqual(fixture.manifests.at(-1)!.point!.files!.index, index);
  }));

test('stores the files of a new history, which can have the same names and sizes', () =>
  simulate({}, async (fixture) => {
    const atMs = fixture.primary.now();
    await change(fixture.primary, {
      'archive/t/metadata/v2.metadata.json': 'old',
      'archive/t/lost.avro': 'x',
    });
    fixture.crash('powerCut');
    const node = fixture.createNode(true);
    await fixture.restoreInto(node, { atMs });
    await node.start();
    await writeFiles(node.disk, ROOT, { 'archive/t/metadata/v2.metadata.json': 'new' });
    await node.running.brokers[0]!.context.owner.takeOver(false);
    await change(node, {});
    assert.deepEqual((await restore(fixture)).files, {
      ...TABLE,
      'archive/t/metadata/v2.metadata.json': 'new',
    });
  }));

test('uploads only the end of a growing file, and keeps the list of files in few objects', () =>
  simulate({}, async (fixture) => {
    const many = Object.fromEntries(
      Array.from({ length: 50 }, (_, n) => [`archive/t/data/${n}.parquet`, `${n}`]),
    );
    let lines = 'x'.repeat(100_000);
    await change(fixture.primary, { ...many, lines });
    const before = new Set(fixture.store.objects.keys());
    for (let n = 0; n < 16; n++) await change(fixture.primary, { lines: (lines += `line ${n}\n`) });
    const added = [...fixture.store.objects].filter(
      ([key]) => !before.has(key) && !key.includes('manifests'),
    );
    assert(added.reduce((sum, [, { length }]) => sum + length, 0) < 20_000);
    assert.equal(fixture.manifests.at(-1)!.point!.files!.index.length, 2);
    assert.deepEqual((await restore(fixture)).files, { ...TABLE, ...many, lines });
    await change(fixture.primary, { lines: `y${lines}` });
    assert.equal((await restore(fixture)).files['lines'], `y${lines}`);
  }));

test('shares the files among cycles, and erases a deleted one within two retention periods and two hours', () =>
  simulate({ retentionMs: HOUR_MS, limits: { intervalMs: 100_000 } }, async (fixture) => {
    const { primary } = fixture;
    await primary.sleep(200_000);
    const pieces = listPieces(fixture);
    const atMs = primary.now();
    await change(primary, { 'archive/t/data/2027-01-05/a.parquet': null });
    await primary.sleep(1.5 * HOUR_MS);
    assert.equal(fixture.manifests.at(-1)!.cycle, 2);
    assert.deepEqual((await restore(fixture, atMs)).files, TABLE);
    await primary.sleep(2.5 * HOUR_MS);
    assert(!isStored(fixture, 'visitor'));
    assert.deepEqual(
      [pieces.length, listPieces(fixture).filter((key) => pieces.includes(key)).length],
      [2, 1],
    );
    assert.equal((await restore(fixture)).files['archive/t/metadata/v1.metadata.json'], 'version 1');
  }));

test('keeps storing records while the files fail, and reports their age', () =>
  simulate({}, async (fixture) => {
    const { primary } = fixture;
    let isFailing = true;
    fixture.interceptPuts(primary, (key) =>
      isFailing && key.startsWith('files/')
        ? Promise.reject(new ObjectStoreError('UNAVAILABLE', 'no'))
        : undefined,
    );
    const next = { 'archive/t/metadata/v2.metadata.json': '2', 'archive/t/metadata/version-hint.text': '2' };
    await change(primary, next);
    await primary.sleep(300_000);
    await change(primary, {});
    const { files, warnings } = await restore(fixture);
    assert.deepEqual(files, TABLE);
    assert.match(warnings.join(), /has the connectors' files of .* their upload was behind/);
    assert.equal((await fixture.restoreValues('t')).length, 3);
    assert.equal((await fixture.inspect('names')).isComplete, false);
    const { status } = primary.running.brokers[0]!.context.mirrors.backup as Backup;
    assert(status.ageMs > 300_000 && status.error === 'no');
    isFailing = false;
    await primary.sleep(2 * POINT_MS);
    assert.deepEqual(await restore(fixture), { files: { ...TABLE, ...next }, warnings: [] });
  }));

test('names a file whose object is lost, restores the rest, and uploads it again within an hour', () =>
  simulate({}, async (fixture) => {
    const key = listPieces(fixture).find((each) =>
      Buffer.from(fixture.store.objects.get(each)!).includes('rows'),
    )!;
    await fixture.store.remove([key]);
    const { files, warnings } = await restore(fixture);
    assert.equal(Object.keys(files).length, 2);
    assert.match(warnings.join(), /connect\/archive\/t\/data\/2027-01-05\/a.parquet was not restored/);
    for (const depth of ['names', 'content'] as const)
      assert.deepEqual((await fixture.inspect(depth)).cycles[0]!.problems, [`The object ${key} is missing.`]);
    await fixture.primary.sleep(HOUR_MS);
    assert.deepEqual(await restore(fixture), { files: TABLE, warnings: [] });
  }));

test('continues an interrupted restore without downloading a file again', () =>
  simulate({}, async (fixture) => {
    await fixture.primary.stop();
    const node = fixture.createNode(false);
    let calls = 0;
    const onProgress = (): void => assert(++calls < 3, 'interrupted');
    await assert.rejects(fixture.restoreInto(node, { onProgress }), /interrupted/);
    await fixture.store.remove(listPieces(fixture).slice(0, 1));
    const report = await fixture.restoreInto(node);
    assert.deepEqual([report.isResumed, report.files], [true, 3]);
  }));

test('rejects a list of files with a path outside the directory or an invalid entry', () =>
  simulate({}, async (fixture) => {
    await fixture.primary.stop();
    const object = fixture.manifests.at(-1)!.point!.files!.index[0]!;
    const key = dataKey(1, object);
    const { length } = fixture.cipher.open(key, fixture.store.objects.get(key)!);
    const empty = { bytes: 0, pieces: [] };
    const piece = { name: '../../owner/1', bytes: 1, storedBytes: 1, digest: '' };
    const entries = [
      ...['../secrets.key', '/etc/x', 'a/../../b', 'a//b', '', '.', 'a\0', 7].map((path) => [path, empty]),
      ['a', { bytes: 1, pieces: [piece] }],
      ['a', { bytes: 1, pieces: [] }],
      ['a', { bytes: 0, pieces: [null] }],
      ['a'],
    ];
    for (const entry of entries) {
      const forged = Buffer.concat(
        fixture.cipher.seal(key, Buffer.from(JSON.stringify([entry]).padEnd(length))),
      );
      const objects = fixture.store.forProcess();
      const get = objects.get.bind(objects);
      objects.get = async (name, range) => (name === key ? forged : await get(name, range));
      const restoring = fixture.restoreInto(fixture.createNode(false), { objects });
      await assert.rejects(restoring, { code: 'DAMAGED', message: /has an invalid file or path/ });
    }
  }));
