// The maintenance contract, run against PostgreSQL and against the simulation.
import assert from 'node:assert/strict';
import { beforeEach, it } from 'node:test';

import { newObjectId } from './object-ids.ts';
import { LIMITS, fillRows, group, onBothKinds, opened, random, type TablesWorld } from './tables-fixture.ts';
import type { ReplacingRow, Upkeep } from './upkeep.ts';

const AT_ONCE = { intentMs: 0, graceMs: 0, againMs: 0 };
const FAR_FUTURE_MS = Date.UTC(3000);

await onBothKinds('maintenance', (begin) => {
  let world: TablesWorld;
  let upkeep: Upkeep;
  beforeEach(async () => {
    world = await begin();
    upkeep = world.upkeep;
  });

  /** Creates a partition with one row per text and returns its log ID. */
  const filled = async (partition: number, texts: readonly string[]): Promise<number> => {
    const to = await opened(world, partition, 0);
    await fillRows(world, to, texts);
    return to.number;
  };
  const replacing = (number: number, more: Partial<ReplacingRow>): ReplacingRow => ({
    number,
    leaderEpoch: 0,
    baseOffset: 0,
    nextOffset: 4,
    maxTimestamp: 9,
    replaces: 2,
    level: 1,
    length: 4,
    position: 0,
    object: undefined,
    parts: undefined,
    ...more,
  });
  const bases = async (number: number): Promise<number[]> =>
    (await world.sequencer.spans(number, 0, 100)).map(({ baseOffset }) => baseOffset);

  it('replaces several rows with one in multiple partitions', async () => {
    const [one, two] = [await filled(1, ['aa', 'bb', 'cc']), await filled(2, ['dd', 'ee', 'ff'])];
    assert.deepEqual(
      (await upkeep.unmerged([one, two].map((number) => ({ number, fromOffset: 0 })))).map(
        ({ number, baseOffset, level }) => [number, baseOffset, level],
      ),
      [one, two].flatMap((number) => [0, 2, 4].map((base) => [number, base, 0])),
    );
    assert.equal((await upkeep.unmerged([{ number: one, fromOffset: 2 }])).length, 2);
    const sources = [
      { number: two, baseOffset: 2 },
      { number: one, baseOffset: 0 },
    ];
    const texts = (await upkeep.inlineBytes(sources)).map((bytes) => String(Buffer.from(bytes)));
    assert.deepEqual(texts, ['ee', 'aa']);
    const object = newObjectId(random);
    await world.sequencer.reserve([object]);
    const parts = Buffer.from('parts');
    const replacement = {
      rows: [
        replacing(one, {}),
        replacing(two, { baseOffset: 2, nextOffset: 6, object, position: 7, parts }),
      ],
      inline: [Buffer.from('AABB')],
      object,
    };
    assert.equal(await upkeep.replace(replacement), 'done');
    assert.deepEqual(await bases(one), [0, 4]);
    const [merged] = await world.sequencer.rows(one, 0, LIMITS);
    assert.deepEqual(
      [String(Buffer.from(merged!.bytes!)), merged!.nextOffset, merged!.maxTimestamp],
      ['AABB', 4, 9],
    );
    const [, moved] = await world.sequencer.rows(two, 0, LIMITS);
    assert.deepEqual([moved!.object, moved!.position, moved!.length, moved!.parts], [object, 7, 4, parts]);
    assert.deepEqual(
      (await upkeep.unmerged([{ number: one, fromOffset: 0 }])).map(({ level }) => level),
      [1, 0],
    );
    const again = await opened(world, 1, 1);
    assert.equal(again.sizeInBytes, 6);
    assert.equal(await upkeep.replace(replacement), 'lost', 'a repeated replacement has no effect');
  });

  it('a compacted row reduces the size and drops obsolete aborted transactions', async () => {
    const number = await filled(1, ['aa', 'bb', 'cc']);
    const aborted = [1, 3, 5].map((lastOffset) => ({
      producerId: 1,
      firstOffset: 0,
      lastOffset,
      lastStableOffset: lastOffset + 1,
    }));
    await world.sequencer.saveSnapshots([{ number, offset: 6, content: undefined, epochs: [], aborted }]);
    const row = replacing(number, { level: 2, length: 1 });
    const inline = [Buffer.from('B')];
    assert.equal(await upkeep.replace({ rows: [row], inline, object: undefined, abortMarkers: [3] }), 'done');
    // A late merge or snapshot must not restore removed data.
    const late = replacing(number, { replaces: 1, length: 1 });
    assert.equal(await upkeep.replace({ rows: [late], inline, object: undefined }), 'lost');
    await world.sequencer.saveSnapshots([{ number, offset: 6, content: undefined, epochs: [], aborted }]);
    assert.deepEqual(
      (await world.sequencer.aborted(number, 0, 100, 100)).map(({ lastOffset }) => lastOffset),
      [3, 5],
    );
    assert.equal((await opened(world, 1, 1)).sizeInBytes, 3);
    assert.deepEqual(
      (await world.sequencer.spans(number, 0, 9)).map(({ level, length }) => [level, length]),
      [
        [2, 1],
        [0, 2],
      ],
    );
  });

  it('replaces nothing if the leader or the rows have changed', async () => {
    const [one, two] = [await filled(1, ['aa', 'bb', 'cc']), await filled(2, ['dd', 'ee', 'ff'])];
    await world.lead(1, 1);
    const inline = [Buffer.from('AAAA')];
    assert.equal(
      await upkeep.replace({ rows: [replacing(one, {}), replacing(two, {})], inline, object: undefined }),
      'done',
    );
    assert.deepEqual(
      [await bases(one), await bases(two)],
      [
        [0, 2, 4],
        [0, 4],
      ],
    );
    assert.equal(
      await upkeep.replace({
        rows: [replacing(two, { nextOffset: 6, replaces: 3 })],
        inline,
        object: undefined,
      }),
      'lost',
    );
    assert.equal(
      await upkeep.replace({
        rows: [replacing(two, { object: newObjectId(random) })],
        inline,
        object: newObjectId(random),
      }),
      'lost',
    );
    assert.deepEqual(await bases(two), [0, 4]);
  });

  it('marks uncommitted and unreferenced objects for deletion', async () => {
    const to = await opened(world, 1, 0);
    const [used, forgotten, kept] = [newObjectId(random), newObjectId(random), newObjectId(random)];
    await world.sequencer.reserve([used, forgotten, kept]);
    await world.sequencer.commit(group({ to, from: 0, texts: ['aa', 'bb'], object: used }));
    await world.sequencer.commit(group({ to, from: 4, texts: ['cc'], object: kept }));
    assert.equal(await upkeep.doom({ ...AT_ONCE, intentMs: 100_000 }), 0);
    assert.equal(await upkeep.doom(AT_ONCE), 1);
    assert.deepEqual(await upkeep.doomed(AT_ONCE, FAR_FUTURE_MS), [forgotten]);
    assert.deepEqual(await upkeep.doomed(AT_ONCE, 0), [], 'too early by the caller\'s clock');
    const longGrace = { ...AT_ONCE, graceMs: 100_000 };
    assert.deepEqual(await upkeep.doomed(longGrace, FAR_FUTURE_MS), [], 'too early by the database\'s clock');
    const late = await world.sequencer.commit(group({ to, from: 6, texts: ['dd'], object: forgotten }));
    assert.deepEqual(late.lostObjects, [forgotten]);
    await world.sequencer.moveStart({ number: to.number, leaderEpoch: 0 }, 4);
    assert.equal(await upkeep.doom(AT_ONCE), 1);
    assert.deepEqual(new Set(await upkeep.doomed(AT_ONCE, FAR_FUTURE_MS)), new Set([forgotten, used]));
    await upkeep.removed([forgotten, used], AT_ONCE);
    assert.deepEqual(
      new Set(await upkeep.doomed(AT_ONCE, FAR_FUTURE_MS)),
      new Set([forgotten, used]),
      'deleted a second time in case of a late upload',
    );
    assert.deepEqual(await upkeep.doomed({ ...AT_ONCE, againMs: 100_000 }, FAR_FUTURE_MS), []);
    await upkeep.removed([forgotten, used], AT_ONCE);
    assert.deepEqual(await upkeep.doomed(AT_ONCE, FAR_FUTURE_MS), []);
  });

  it('purges the rows of deleted topics', async () => {
    const number = await filled(1, ['aa', 'bb', 'cc']);
    assert.equal(await upkeep.purge(100), false);
    assert.equal((await bases(number)).length, 3);
    await world.deleteTopic();
    while (await upkeep.purge(2));
    assert.deepEqual(await bases(number), []);
    assert.deepEqual(await upkeep.emptied(), [number]);
    await upkeep.forget([number]);
  });
});
