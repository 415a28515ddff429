import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readFileIfExists } from '@moldau/runtime';
import { SeededRandom, SimulatedDisk } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import {
  createTopic,
  createTopicOnce,
  describeMetadataStore,
  topicNames,
} from '../../../test-support/metadata-store-contract.ts';
import { MetadataError, type MetadataStore } from '../metadata-store.ts';
import { openLocalMetadataStore, type LocalMetadataStoreOptions } from './local-metadata-store.ts';

const DIRECTORY = '/data/metadata';

async function newDisk(seed = 0): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
  await disk.makeDirectory('/data');
  await disk.syncDirectory('/');
  return disk;
}

const open = (
  disk: SimulatedDisk,
  options: Partial<LocalMetadataStoreOptions> = {},
): Promise<MetadataStore> => openLocalMetadataStore({ disk, directory: DIRECTORY, ...options });

async function onlyFile(disk: SimulatedDisk): Promise<string> {
  const [entry, ...others] = await disk.list(DIRECTORY);
  assert.equal(others.length, 0);
  return `${DIRECTORY}/${entry?.name}`;
}

const isUnavailable = (error: unknown): boolean =>
  error instanceof MetadataError && error.code === 'UNAVAILABLE';
const isCorrupt = (error: unknown): boolean => error instanceof MetadataError && error.code === 'CORRUPT';

describeMetadataStore('the local metadata store', async () => {
  const disk = await newDisk();
  return (limits) => open(disk, limits);
});

describe('the files of the local metadata store', () => {
  it('rolls to a new file when the log outgrows its snapshot, and keeps the previous file', async () => {
    const disk = await newDisk();
    const store = await open(disk, { snapshotAfterBytes: 500 });
    for (let i = 0; i < 40; i += 1) {
      await createTopic(store, `t${i}`);
    }
    const { image } = store;
    await store.close();
    const files = (await disk.list(DIRECTORY)).map((entry) => entry.name);
    assert.equal(files.length, 2, files.join());
    assert.ok(!files.includes('00000000000000000000.metadata'));
    assert.deepEqual((await open(disk)).image, image);
  });

  it('reads a snapshot that was written in many chunks', async () => {
    const disk = await newDisk();
    const store = await open(disk, { snapshotAfterBytes: 500 });
    await Promise.all(Array.from({ length: 2000 }, (_, i) => createTopic(store, `${i}`.padStart(200, 't'))));
    await store.close();
    assert.equal((await disk.list(DIRECTORY)).length, 2);
    assert.deepEqual(topicNames(await open(disk)), topicNames(store));
  });
});

describe('the local metadata store on a failing disk', () => {
  it('fails with UNAVAILABLE while the disk is full and recovers once there is space', async () => {
    const disk = await newDisk();
    const store = await open(disk);
    await createTopic(store, 'a');
    disk.faults.fail({ operation: 'write', code: 'NO_SPACE' });
    await assert.rejects(createTopic(store, 'b', 200), isUnavailable);
    assert.deepEqual(topicNames(store), ['a']);
    await createTopic(store, 'c');
    await store.close();
    assert.deepEqual(topicNames(await open(disk)), ['a', 'c']);
  });

  it('fails permanently after an fsync error and calls onFatal once', async () => {
    const disk = await newDisk();
    const fatal: Error[] = [];
    const store = await open(disk, { onFatal: (error) => fatal.push(error) });
    await createTopic(store, 'a');
    disk.faults.fail({ operation: 'sync', code: 'IO' });
    await assert.rejects(createTopic(store, 'b'), isUnavailable);
    await assert.rejects(createTopic(store, 'c'), isUnavailable);
    assert.deepEqual(topicNames(store), ['a']);
    assert.equal(fatal.length, 1);
  });

  it('rewrites the last frame on recovery after an fsync error, because it may not be on the device', async () => {
    for (let seed = 0; seed < 20; seed += 1) {
      let disk = await newDisk(seed);
      const before = await open(disk);
      await createTopic(before, 'durable');
      disk.faults.fail({ operation: 'sync' });
      await assert.rejects(createTopic(before, 'found'), isUnavailable);
      disk.processCrash();
      disk = disk.restart();
      const store = await open(disk);
      const found = topicNames(store);
      await createTopic(store, 'later');
      disk.powerCut();
      assert.deepEqual(topicNames(await open(disk.restart())), [...found, 'later']);
    }
  });

  it('fails permanently if fsync reports a full disk', async () => {
    const disk = await newDisk();
    const store = await open(disk);
    disk.faults.fail({ operation: 'sync', code: 'NO_SPACE' });
    await assert.rejects(createTopic(store, 'a'), isUnavailable);
    await assert.rejects(createTopic(store, 'b'), isUnavailable);
  });

  it('does not report a topic as existing if the write that creates it fails', async () => {
    const disk = await newDisk();
    const store = await open(disk);
    disk.faults.fail({ operation: 'write', code: 'NO_SPACE' });
    const attempts = [createTopicOnce(store, 'a'), createTopicOnce(store, 'a')];
    await Promise.all(attempts.map((attempt) => assert.rejects(attempt, isUnavailable)));
  });

  it('stops writing to the old file if a restart could find the new one', async (t) => {
    const disk = await newDisk();
    const store = await open(disk, { snapshotAfterBytes: 500 });
    const failNext = () => {
      disk.faults.fail({ operation: 'open', code: 'NO_SPACE' });
      return Promise.resolve();
    };
    // The directory is synced after the rename, and the new file is then opened.
    t.mock.method(disk, 'syncDirectory', failNext, { times: 1 });
    await createTopic(store, 'large', 100);
    await assert.rejects(createTopic(store, 'next'), isUnavailable);
    assert.deepEqual(topicNames(await open(disk)), ['large']);
  });

  it('keeps using the old file if there is no space for a snapshot', async () => {
    const disk = await newDisk();
    const store = await open(disk, { snapshotAfterBytes: 500 });
    disk.faults.fail({ operation: 'open', code: 'NO_SPACE' });
    for (let i = 0; i < 20; i += 1) {
      await createTopic(store, `t${i}`);
    }
    await store.close();
    assert.equal((await open(disk)).image.topics.size, 20);
  });
});

describe('recovery of the local metadata store', () => {
  it('never loses an acknowledged change, whenever the power fails', async () => {
    for (let seed = 0; seed < shortOrLong(100, 300); seed += 1) {
      const disk = await newDisk(seed);
      const random = new SeededRandom(seed);
      const acknowledged = new Set<string>();
      let current = disk;
      for (let round = 0; round < 4; round += 1) {
        const store = await open(current, { snapshotAfterBytes: 700 });
        for (const name of acknowledged) {
          assert.ok(store.image.topics.has(name), `seed ${seed}, round ${round}: ${name} is lost`);
        }
        const rounds = random.integer(6);
        for (let i = 0; i < rounds; i += 1) {
          const group = Array.from({ length: 1 + random.integer(3) }, (_, j) => `t${round}-${i}-${j}`);
          const pending = group.map((name) =>
            createTopic(store, name, 1 + random.integer(20)).then(() => acknowledged.add(name)),
          );
          if (i < rounds - 1) {
            await Promise.all(pending);
          } else {
            // The last group is still in flight at the crash.
            for (let steps = random.integer(12); steps > 0; steps -= 1) {
              await Promise.resolve();
            }
          }
        }
        if (random.chance(0.3)) {
          current.processCrash();
        } else {
          current.powerCut();
        }
        current = current.restart();
      }
    }
  });

  it('reports any flipped bit in durable data with file and position, and changes nothing', async () => {
    const disk = await newDisk();
    const store = await open(disk);
    await createTopic(store, 'a');
    await createTopic(store, 'b');
    await store.close();
    const path = await onlyFile(disk);
    const file = await disk.open(path, { mode: 'write' });
    const size = await file.size();
    const markPosition = size - 24;
    for (let position = 0; position < markPosition; position += 1) {
      const byte = new Uint8Array(1);
      await file.read(byte, position);
      const flipped = Uint8Array.of((byte[0] as number) ^ (1 << (position % 8)));
      await file.write([flipped], position);
      await assert.rejects(
        open(disk),
        (error) =>
          isCorrupt(error) &&
          (error as Error).message.includes(path) &&
          /at byte \d+/.test((error as Error).message),
        `at ${position}`,
      );
      assert.equal(await file.size(), size);
      await file.write([byte], position);
    }
    assert.deepEqual(topicNames(await open(disk)), ['a', 'b']);
  });

  it('truncates a torn frame of any length', async () => {
    const disk = await newDisk();
    const store = await open(disk);
    await createTopic(store, 'a');
    await store.close();
    const path = await onlyFile(disk);
    const file = await disk.open(path, { mode: 'write' });
    const durable = (await file.size()) - 24;
    const long = await open(disk);
    await createTopic(long, 'long', 50);
    await long.close();
    const frame = new Uint8Array((await file.size()) - 24 - durable);
    await file.read(frame, durable);
    for (let length = 0; length < frame.length; length += 7) {
      await file.truncate(durable);
      await file.write([frame.subarray(0, length)], durable);
      const recovered = await open(disk);
      assert.deepEqual(topicNames(recovered), ['a'], `after ${length} bytes`);
      await createTopic(recovered, 'next');
      assert.deepEqual(topicNames(await open(disk)), ['a', 'next']);
      await recovered.close();
    }
  });

  for (const version of [1, 2, 4])
    it(`rejects format version ${version}, and leaves the file unchanged`, async () => {
      const disk = await newDisk();
      await (await open(disk)).close();
      const file = await disk.open(await onlyFile(disk), { mode: 'write' });
      const header = Buffer.alloc(32);
      await file.read(header, 0);
      const { crc32c } = await import('@moldau/protocol/records');
      header.writeUInt32BE(version, 8);
      header.writeUInt32BE(crc32c(Buffer.concat([header.subarray(0, 12), header.subarray(16)])), 12);
      await file.write([header], 0);
      const before = await readFileIfExists(disk, file.path);
      const message = new RegExp(`has format version ${version}, but this release reads version 3`);
      await assert.rejects(open(disk), { code: 'CORRUPT', message });
      assert.deepEqual(await readFileIfExists(disk, await onlyFile(disk)), before);
    });
});
