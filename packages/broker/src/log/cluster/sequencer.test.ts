// The sequencer contract, run against PostgreSQL and against the simulation.
import assert from 'node:assert/strict';
import { beforeEach, it } from 'node:test';

import { DatabaseError } from '../../database/database.ts';
import { TOPIC_ID } from '../log-fixture.ts';
import { FollowedJournal } from './followed-journal.ts';
import { newObjectId } from './object-ids.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import type { OpenedPartition, Sequencer } from './sequencer.ts';
import { LIMITS, fillRows, group, onBothKinds, opened, random, type TablesWorld } from './tables-fixture.ts';
import { TurnSequencer } from './turn-sequencer.ts';

await onBothKinds('sequencer', (begin) => {
  let world: TablesWorld;
  let sequencer: Sequencer;
  beforeEach(async () => {
    world = await begin();
    sequencer = world.sequencer;
  });

  it('commits inline and object rows of many partitions', async () => {
    const [one, two, three] = [
      await opened(world, 1, 0),
      await opened(world, 2, 0),
      await opened(world, 3, 0),
    ];
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    const all = group(
      { to: one, from: 0, texts: ['abc', 'de'] },
      { to: two, from: 0, texts: ['x'] },
      { to: three, from: 0, texts: ['1234'], object },
    );
    assert.deepEqual(await sequencer.commit(all), { lostObjects: [], refused: [] });
    assert.deepEqual(
      (await sequencer.rows(one.number, 0, LIMITS)).map((row) => ({
        ...row,
        bytes: String(row.bytes && Buffer.from(row.bytes)),
      })),
      [
        {
          baseOffset: 0,
          nextOffset: 5,
          maxTimestamp: 7,
          object: undefined,
          position: 0,
          length: 5,
          bytes: 'abcde',
          level: 0,
          parts: undefined,
        },
      ],
    );
    assert.deepEqual(await sequencer.rows(three.number, 2, LIMITS), [
      {
        baseOffset: 0,
        nextOffset: 4,
        maxTimestamp: 7,
        object,
        position: 6,
        length: 4,
        bytes: undefined,
        level: 0,
        parts: undefined,
      },
    ]);
    const again = await opened(world, 1, 1);
    assert.deepEqual([again.startOffset, again.nextOffset, again.sizeInBytes], [0, 5, 5]);
  });

  it('reports offsets to a follower without fencing the leader', async () => {
    const one = await opened(world, 1, 0);
    await sequencer.commit(group({ to: one, from: 0, texts: ['abc'] }));
    const [seen, none] = await sequencer.look([
      { topicId: TOPIC_ID, partition: 1 },
      { topicId: TOPIC_ID, partition: 9 },
    ]);
    assert.deepEqual(
      [seen?.number, seen?.startOffset, seen?.nextOffset, none],
      [one.number, 0, 3, undefined],
    );
    assert.deepEqual(
      await sequencer.commit(group({ to: one, from: 3, texts: ['d'] })),
      { lostObjects: [], refused: [] },
      'the leader can still commit',
    );
    assert.deepEqual(
      await sequencer.follow([one.number]),
      new Map([[one.number, { startOffset: 0, nextOffset: 4 }]]),
    );
    const isLed = (leaderEpoch: number): Promise<boolean> =>
      sequencer.isLed({ number: one.number, leaderEpoch });
    assert.deepEqual([await isLed(0), await isLed(1)], [true, false]);
  });

  it('lets a follower read journal entries without materializing them', async () => {
    const [read, also, unread] = [
      await opened(world, 1, 0),
      await opened(world, 2, 0),
      await opened(world, 3, 0),
    ];
    const reader = new TurnSequencer(world.tables, newObjectId(random));
    const ends = async (...of: OpenedPartition[]): Promise<unknown> =>
      [...(await reader.follow(of.map(({ number }) => number))).values()].map(({ nextOffset }) => nextOffset);
    const texts = async ({ number }: OpenedPartition, offset: number): Promise<unknown[]> =>
      (await reader.rows(number, offset, LIMITS)).map(({ object, bytes }) =>
        bytes === undefined ? object : String(Buffer.from(bytes)),
      );
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    await sequencer.commit(
      group({ to: read, from: 0, texts: ['ab'] }, { to: unread, from: 0, texts: ['x'] }),
    );
    assert.deepEqual(await ends(read), [2]);
    await sequencer.commit(group({ to: also, from: 0, texts: ['yz'] }, { to: read, from: 2, texts: ['c'] }));
    await sequencer.commit(group({ to: read, from: 3, texts: ['de'], object }));
    assert.deepEqual(await ends(read), [5]);
    const both = await Promise.all([texts(read, 0), texts(read, 2)]);
    assert.deepEqual(both, [
      ['ab', 'c', object],
      ['c', object],
    ]);
    assert.deepEqual(await texts(read, 2), ['c', object], 'second read');
    assert.deepEqual(await ends(read, also), [5, 2], 'includes commits made before the partition was followed');
    const [last] = await world.tables.journalEnds();
    assert.equal((await world.tables.journal(last!)).length, 3);
    assert.equal((await world.tables.journal({ ...last!, turn: last!.turn - 1 })).length, 2);
    await sequencer.commit(group({ to: also, from: 2, texts: ['!'] }));
    assert.deepEqual(await ends(read, also), [5, 3]);
    assert.deepEqual(await texts(also, 0), ['yz', '!']);

    const journal = new FollowedJournal(world.tables);
    await journal.look([read.number]);
    assert.equal((await journal.rows(read.number, 3, LIMITS))?.[0]?.object, object);
    await new TurnSequencer(world.tables, newObjectId(random)).settler.all();
    assert.equal(await journal.rows(read.number, 3, LIMITS), undefined, 'the object reference is dropped too');
    assert.deepEqual(await texts(also, 0), ['yz!'], 'materialized by another process');
    assert.deepEqual(await ends(read, also), [5, 3]);
    assert.deepEqual(await texts(read, 0), ['abc', object]);
    await sequencer.commit(group({ to: also, from: 3, texts: ['?'] }));
    assert.deepEqual(await ends(read, also), [5, 4]);
    assert.deepEqual(await texts(also, 3), ['?']);
    await world.deleteTopic();
    assert.deepEqual(await ends(read, also), []);
  });

  it('returns rows from the requested offset, within the limits', async () => {
    const one = await opened(world, 1, 0);
    await fillRows(world, one, ['aaaaa', 'bbbbb', 'ccccc', 'ddddd']);
    const bases = async (offset: number, limits = {}): Promise<number[]> =>
      (await sequencer.rows(one.number, offset, { ...LIMITS, ...limits })).map(
        ({ baseOffset }) => baseOffset,
      );
    assert.deepEqual(await bases(0), [0, 5, 10, 15]);
    assert.deepEqual(await bases(9), [5, 10, 15]);
    assert.deepEqual(await bases(10, { maxRows: 1 }), [10]);
    assert.deepEqual(await bases(4, { maxBytes: 6 }), [0, 5]);
    assert.deepEqual(await bases(20), []);
  });

  it('rejects only the partitions with a stale epoch, a stale claim or a wrong offset', async () => {
    const partitions = [];
    for (let i = 0; i < 5; i++) partitions.push(await opened(world, i, 0));
    const [epoch, claim, ahead, behind, good] = partitions as [
      OpenedPartition,
      OpenedPartition,
      OpenedPartition,
      OpenedPartition,
      OpenedPartition,
    ];
    await sequencer.commit(group({ to: behind, from: 0, texts: ['a'] }));
    await world.lead(0, 1);
    const claims = await sequencer.claim([{ number: claim.number, leaderEpoch: 0 }]);
    assert.deepEqual(claims.get(claim.number), { claim: claim.claim + 1, nextOffset: 0 });
    const outcome = await sequencer.commit(
      group(
        { to: epoch, from: 0, texts: ['a'] },
        { to: claim, from: 0, texts: ['a'] },
        { to: ahead, from: 1, texts: ['a'] },
        { to: behind, from: 0, texts: ['b'] },
        { to: good, from: 0, texts: ['a'] },
      ),
    );
    assert.deepEqual(
      new Set(outcome.refused),
      new Set([epoch, claim, ahead, behind].map(({ number }) => number)),
    );
    for (const { number } of [epoch, claim, ahead])
      assert.deepEqual(await sequencer.rows(number, 0, LIMITS), []);
    assert.equal((await sequencer.rows(good.number, 0, LIMITS)).length, 1);
    assert.deepEqual(await sequencer.claim([{ number: epoch.number, leaderEpoch: 0 }]), new Map());
  });

  it('commits an object only once, and only if it was reserved', async () => {
    const [one, two] = [await opened(world, 1, 0), await opened(world, 2, 0)];
    const [object, unknown] = [newObjectId(random), newObjectId(random)];
    await sequencer.reserve([object]);
    const first = { to: one, from: 0, texts: ['a'], object };
    assert.deepEqual(
      await sequencer.commit(group(first, { to: two, from: 0, texts: ['a'], object: unknown })),
      {
        lostObjects: [unknown],
        refused: [one.number, two.number],
      },
    );
    assert.deepEqual(await sequencer.commit(group(first)), { lostObjects: [], refused: [] });
    assert.deepEqual(await sequencer.commit(group({ to: one, from: 1, texts: ['a'], object })), {
      lostObjects: [object],
      refused: [one.number],
    });
  });

  it('opens a partition only in its current leader epoch', async () => {
    const first = await opened(world, 1, 4);
    const ask = async (leaderEpoch: number, partition = 1): Promise<number | undefined> =>
      (await sequencer.open([{ topicId: TOPIC_ID, partition, leaderEpoch }]))[0]?.claim;
    assert.equal(await ask(3), undefined);
    assert.equal(await ask(5), undefined);
    assert.equal(await ask(4, 9), undefined);
    assert.equal(await ask(4), first.claim + 1, 'the previous claim is fenced even in the same epoch');
    await world.deleteTopic();
    assert.equal(await ask(4), undefined);
    assert.deepEqual(
      (await sequencer.commit(group({ to: first, epoch: 4, from: 0, texts: ['a'] }))).refused,
      [first.number],
    );
  });

  it('keeps the newest snapshot of each partition', async () => {
    const [one, two] = [await opened(world, 1, 0), await opened(world, 2, 0)];
    const content = Buffer.from('producers');
    const epochs = [
      { epoch: 0, startOffset: 0 },
      { epoch: 3, startOffset: 12 },
    ];
    await sequencer.saveSnapshots([
      { number: one.number, offset: 20, content, epochs, aborted: [] },
      { number: two.number, offset: 5, content: undefined, epochs: [], aborted: [] },
    ]);
    await sequencer.saveSnapshots([
      { number: one.number, offset: 10, content: undefined, epochs: [], aborted: [] },
    ]);
    assert.deepEqual((await opened(world, 1, 1)).snapshot, { offset: 20, content, epochs });
    assert.deepEqual((await opened(world, 2, 1)).snapshot, { offset: 5, content: undefined, epochs: [] });
  });

  it('saves each aborted transaction once, and stops a search at the last relevant entry', async () => {
    const { number } = await opened(world, 1, 0);
    const aborted = [0, 1, 2, 3].map((i) => ({
      producerId: 10 + i,
      firstOffset: 10 * i,
      lastOffset: 10 * i + 9,
      lastStableOffset: 10 * i + 10,
    }));
    for (const offset of [30, 50])
      await sequencer.saveSnapshots([
        { number, offset, content: undefined, epochs: [], aborted: aborted.slice(0, offset / 10) },
      ]);
    assert.deepEqual(await sequencer.aborted(number, 0, 100, 100), aborted);
    assert.deepEqual(await sequencer.aborted(number, 15, 39, 100), aborted.slice(1, 3));
    assert.deepEqual(await sequencer.aborted(number, 5, 100, 15), aborted.slice(0, 2));
  });

  it('finds spans by offset and by timestamp', async () => {
    const one = await opened(world, 1, 0);
    const times = [5, 9, 7, 9, -1];
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    const all = group({ to: one, from: 0, texts: ['aa', 'bb', 'cc', 'dd', 'ee'], object });
    const rows = all.rows.map((row, i) => ({ ...row, maxTimestamp: times[i]! }));
    await sequencer.commit({ ...all, rows });
    const spans = times.map((maxTimestamp, i) => ({
      baseOffset: 2 * i,
      nextOffset: 2 * i + 2,
      maxTimestamp,
      length: 2,
      level: 0,
    }));
    assert.deepEqual(await sequencer.spans(one.number, 0, 10), spans);
    assert.deepEqual(await sequencer.spans(one.number, 3, 2), spans.slice(1, 3));
    assert.deepEqual(await sequencer.findTime(one.number, 0, 6), spans[1]);
    assert.deepEqual(await sequencer.findTime(one.number, 4, 8), spans[3]);
    assert.equal(await sequencer.findTime(one.number, 0, 10), undefined);
    assert.deepEqual(await sequencer.findLargestTime(one.number, 0), spans[1]);
    assert.deepEqual(await sequencer.findLargestTime(one.number, 8), spans[4]);
  });

  it('advances the start offset only for the leader, never backwards, and frees earlier rows', async () => {
    const one = await opened(world, 1, 0);
    const { number } = one;
    await fillRows(world, one, ['aaa', 'bb', 'cccc']);
    await sequencer.saveSnapshots([
      {
        number,
        offset: 9,
        content: undefined,
        epochs: [],
        aborted: [{ producerId: 1, firstOffset: 0, lastOffset: 2, lastStableOffset: 3 }],
      },
    ]);
    assert.equal(await sequencer.moveStart({ number, leaderEpoch: 1 }, 4), undefined);
    assert.equal(await sequencer.moveStart({ number, leaderEpoch: 0 }, 10), undefined, 'offset beyond the log end');
    assert.deepEqual(await sequencer.moveStart({ number, leaderEpoch: 0 }, 5), {
      startOffset: 5,
      freedBytes: 5,
    });
    assert.deepEqual(await sequencer.moveStart({ number, leaderEpoch: 0 }, 4), {
      startOffset: 5,
      freedBytes: 0,
    });
    assert.deepEqual(await sequencer.aborted(number, 0, 100, 100), []);
    const again = await opened(world, 1, 1);
    assert.deepEqual([again.startOffset, again.sizeInBytes], [5, 4]);
    assert.deepEqual((await sequencer.spans(number, 0, 10)).length, 1);
  });

  it('combines consecutive inline commits into one row and leaves object rows unchanged', async () => {
    const [one, two] = [await opened(world, 1, 0), await opened(world, 2, 0)];
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    await sequencer.commit(group({ to: one, from: 0, texts: ['a'] }, { to: two, from: 0, texts: ['xy'] }));
    await sequencer.commit(group({ to: two, from: 2, texts: ['z'] }, { to: one, from: 1, texts: ['bc'] }));
    await sequencer.commit(group({ to: one, from: 3, texts: ['d'], object }));
    await sequencer.commit(group({ to: one, from: 4, texts: ['e'] }));
    await sequencer.commit(group({ to: one, from: 5, texts: ['f'] }));
    const texts = async ({ number }: OpenedPartition): Promise<unknown[]> =>
      (await sequencer.rows(number, 0, LIMITS)).map(({ baseOffset, nextOffset, bytes }) => [
        baseOffset,
        nextOffset,
        bytes && String(Buffer.from(bytes)),
      ]);
    assert.deepEqual(await texts(one), [
      [0, 3, 'abc'],
      [3, 4, undefined],
      [4, 6, 'ef'],
    ]);
    assert.deepEqual(await texts(two), [[0, 3, 'xyz']]);
  });

  it('hands a partition and its commits to a new writer while the old writer keeps its other partitions', async () => {
    const [taken, kept] = [await opened(world, 1, 0), await opened(world, 2, 0)];
    await sequencer.commit(group({ to: taken, from: 0, texts: ['ab'] }, { to: kept, from: 0, texts: ['c'] }));
    const other = new TurnSequencer(world.tables, newObjectId(random));
    const [found] = await other.open([{ topicId: TOPIC_ID, partition: 1, leaderEpoch: 0 }]);
    assert(found !== undefined);
    assert.equal(found.nextOffset, 2);
    const next = group({ to: taken, from: 2, texts: ['x'] }, { to: kept, from: 1, texts: ['d'] });
    assert.deepEqual((await sequencer.commit(next)).refused, [taken.number, kept.number]);
    const claims = await sequencer.claim(next.heads);
    assert.deepEqual([...claims], [[kept.number, { claim: kept.claim + 1, nextOffset: 1 }]]);
    const again = { ...kept, claim: kept.claim + 1 };
    const both = group({ to: taken, from: 2, texts: ['x'] }, { to: again, from: 1, texts: ['d'] });
    assert.deepEqual((await sequencer.commit(both)).refused, [taken.number]);
    assert.deepEqual((await other.commit(group({ to: found, from: 2, texts: ['y'] }))).refused, []);
    const ends = await other.follow([taken.number, kept.number]);
    assert.deepEqual([ends.get(taken.number)?.nextOffset, ends.get(kept.number)?.nextOffset], [3, 2]);
  });

  it('rejects commits after a lost response until the claim is renewed', async () => {
    const silent = new TurnSequencer(withoutAnswer(world.tables), newObjectId(random));
    await world.lead(1, 0);
    const [to] = await silent.open([{ topicId: TOPIC_ID, partition: 1, leaderEpoch: 0 }]);
    const first = group({ to: to!, from: 0, texts: ['a'] });
    await assert.rejects(silent.commit(first), { code: 'UNKNOWN' });
    assert.deepEqual((await silent.commit(first)).refused, [to!.number], 'the batch would be duplicated');
    assert.deepEqual((await silent.claim(first.heads)).get(to!.number)?.nextOffset, 1);
  });
});

/** Wraps the tables so that commits succeed but their responses are lost. */
function withoutAnswer(tables: SequencerTables): SequencerTables {
  return new Proxy(tables, {
    get:
      (target, name) =>
      async (...args: unknown[]) => {
        const method = Reflect.get(target, name) as (...args: unknown[]) => Promise<unknown>;
        const answer = await method.apply(target, args);
        if (name === 'commit') throw new DatabaseError('UNKNOWN', 'no response');
        return answer;
      },
  });
}
