// Materialization moves large amounts of inline data to object storage, but never depends on object storage.
import assert from 'node:assert/strict';
import { it, mock } from 'node:test';

import { KB, TOPIC_ID, appendMany, range, readAll } from '../log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { newObjectId } from './object-ids.ts';
import { decodeParts } from './row-parts.ts';
import { ClusterWorld } from './shared-log-fixture.ts';
import { LIMITS, group, onBothKinds, random } from './tables-fixture.ts';
import { TurnSequencer } from './turn-sequencer.ts';

const AT_ONCE = { intentMs: 0, graceMs: 0, againMs: 0 };
const LONG = 'x'.repeat(300 * KB);

await onBothKinds('materializer', (begin) => {
  /** Makes two large commits to one partition and a small one to another, then starts the upload. */
  async function uploading() {
    const world = await begin();
    const id = newObjectId(random);
    const upload = Promise.withResolvers<string>();
    const begun = Promise.withResolvers<void>();
    const beginUpload = mock.fn(() => {
      begun.resolve();
      return upload.promise;
    });
    const sequencer = new TurnSequencer(world.tables, newObjectId(random), {
      settings: { settleBytes: Infinity, settledObjectBytes: KB, mergedInlineMaxBytes: 10 },
      upload: beginUpload,
    });
    for (const partition of [1, 2]) await world.lead(partition, 0);
    const [long, short] = await sequencer.open(
      [1, 2].map((partition) => ({ topicId: TOPIC_ID, partition, leaderEpoch: 0 })),
    );
    assert(long !== undefined && short !== undefined);
    await sequencer.reserve([id]);
    await sequencer.commit(group({ to: long, from: 0, texts: [LONG] }, { to: short, from: 0, texts: ['a'] }));
    await sequencer.commit(group({ to: long, from: LONG.length, texts: [LONG] }));
    const settled = sequencer.settler.unhurried();
    await begun.promise;
    const finish = (): Promise<void> => {
      upload.resolve(id);
      return settled;
    };
    const places = async ({ number } = long) =>
      (await sequencer.rows(number, 0, LIMITS)).map(({ object, bytes }) => object ?? bytes?.length);
    return { world, sequencer, id, long, short, finish, places, uploads: beginUpload.mock };
  }

  it('moves large runs to an object, keeps small runs inline, and preserves commits made during the upload', async () => {
    const { world, sequencer, id, long, short, finish, places } = await uploading();
    await sequencer.commit(group({ to: short, from: 1, texts: ['bc'] }));
    await finish();
    assert.deepEqual(await places(), [id]);
    const [row] = await sequencer.rows(long.number, 0, LIMITS);
    assert.deepEqual(
      decodeParts(row!.parts).map(({ position }) => position),
      [0, LONG.length],
    );
    assert.equal(await world.upkeep.doom(AT_ONCE), 0);
    await sequencer.settler.own();
    assert.deepEqual(await places(short), [1, 2]);
  });

  it('does not make a reader wait for the upload, and garbage collects the unused object', async () => {
    const { world, finish, places } = await uploading();
    assert.deepEqual(await places(), [LONG.length, LONG.length]);
    await finish();
    assert.equal(await world.upkeep.doom(AT_ONCE), 1);
  });

  it('skips the upload after a wasted one', async () => {
    const { sequencer, long, finish, places, uploads } = await uploading();
    await places();
    await finish();
    await sequencer.commit(group({ to: long, from: 2 * LONG.length, texts: [LONG] }));
    await sequencer.settler.unhurried();
    assert.equal(uploads.callCount(), 1);
  });

  it('stops without waiting for the upload and leaves the entries in the journal', async () => {
    const { world, sequencer } = await uploading();
    const settled = sequencer.settler.unhurried();
    sequencer.settler.stop();
    await settled;
    assert.equal((await world.tables.journalEnds()).length, 1);
  });

  it('does not reference an object that was marked for deletion', async () => {
    const { world, finish, places } = await uploading();
    assert.equal(await world.upkeep.doom(AT_ONCE), 1);
    await finish();
    assert.deepEqual(await places(), [LONG.length, LONG.length]);
  });

  it('materializes entries of another writer only if they are still present at the next call', async () => {
    const { world } = await uploading();
    await world.sequencer.settler.leftOver();
    assert.equal((await world.tables.journalEnds()).length, 1);
    await world.sequencer.settler.leftOver();
    assert.deepEqual(await world.tables.journalEnds(), []);
  });
});

/** Writes 1 MB per second. */
async function write(world: ClusterWorld, log: PartitionLog, commits: number): Promise<void> {
  for (let commit = 0; commit < commits; commit++) {
    appendMany(log, 1, { size: 100 * KB });
    await world.settle(100);
  }
}

it('a steady producer creates one object every few seconds, without reading data back', async (t) => {
  const world = new ClusterWorld();
  const readBack = t.mock.method(world.upkeep, 'inlineBytes').mock;
  await write(world, await world.start().lead(0), 140);
  await world.settle(20_000);
  assert.deepEqual([world.objects.requests.put, world.objects.requests.get, readBack.callCount()], [3, 0, 0]);
  assert.deepEqual(await readAll(world, await world.start().lead(0, 1)), range(0, 140));
});

it('a steady producer continues during an object storage outage, and the journal stays small', async () => {
  const world = new ClusterWorld({ settleBytes: 1024 * KB });
  const log = await world.start().lead(0);
  world.objects.setAvailable(false);
  await write(world, log, 140);
  assert.equal(log.durableEndOffset, 140);
  assert(world.sequencer.entries.length <= 32);
  assert.deepEqual(await readAll(world, await world.start().lead(0, 1)), range(0, 140));
});

it('failover succeeds during an object storage outage', async () => {
  const world = new ClusterWorld({ snapshotBytes: Infinity });
  await write(world, await world.start().lead(0), 60);
  assert.equal(world.objects.objects.size, 1);
  world.objects.setAvailable(false);
  assert.equal((await world.start().lead(0, 1)).durableEndOffset, 60);
});
