// The sequencer contract, run against PostgreSQL and against the simulation.
import assert from 'node:assert/strict';
import { beforeEach, it } from 'node:test';
import {
  commitGroup,
  describeOnBothBackends,
  fillRows,
  LIMITS,
  openPartition,
  random,
  type TablesFixture,
} from '../../../../test-support/storage/cluster/tables-fixture.ts';
import { TOPIC_ID } from '../../../../test-support/storage/log-fixture.ts';
import { DatabaseError } from '../../postgres/database.ts';
import { newObjectId } from '../object-ids.ts';
import { FencedSequencer } from './fenced-sequencer.ts';
import { FollowedJournal } from './followed-journal.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import type { OpenedPartition, RowRequest, Sequencer } from './sequencer.ts';

await describeOnBothBackends('sequencer', (setUp) => {
  let fixture: TablesFixture;
  let sequencer: Sequencer;
  beforeEach(async () => {
    fixture = await setUp();
    sequencer = fixture.sequencer;
  });

  it('commits inline and object rows of many partitions', async () => {
    const [one, two, three] = [
      await openPartition(fixture, 1, 0),
      await openPartition(fixture, 2, 0),
      await openPartition(fixture, 3, 0),
    ];
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    const all = commitGroup(
      { to: one, from: 0, texts: ['abc', 'de'] },
      { to: two, from: 0, texts: ['x'] },
      { to: three, from: 0, texts: ['1234'], object },
    );
    assert.deepEqual(await sequencer.commit(all), { lostObjects: [], rejected: [] });
    assert.deepEqual(
      (await sequencer.rows(one.logId, 0, LIMITS)).map((row) => ({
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
    assert.deepEqual(await sequencer.rows(three.logId, 2, LIMITS), [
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
    const again = await openPartition(fixture, 1, 1);
    assert.deepEqual([again.startOffset, again.nextOffset, again.sizeInBytes], [0, 5, 5]);
  });

  it("materializes only the previous leader's journal entries when it takes over a partition", async () => {
    const one = await openPartition(fixture, 1, 0);
    await sequencer.commit(commitGroup({ to: one, from: 0, texts: ['abc'] }));
    const bystander = newObjectId(random);
    const other = { ...fixture, sequencer: new FencedSequencer(fixture.tables, bystander) };
    await other.sequencer.commit(
      commitGroup({ to: await openPartition(other, 2, 0), from: 0, texts: ['x'] }),
    );
    const next = { ...fixture, sequencer: new FencedSequencer(fixture.tables, newObjectId(random)) };
    assert.equal((await openPartition(next, 1, 1)).nextOffset, 3);
    assert.deepEqual(
      (await fixture.tables.journalEnds()).map(({ writer }) => writer),
      [bystander],
    );
  });

  it('finds the entries of an earlier leader if the previous one died while it took over', async () => {
    const one = await openPartition(fixture, 1, 0);
    await sequencer.commit(commitGroup({ to: one, from: 0, texts: ['abc'] }));
    await fixture.tables.assign(newObjectId(random), [{ topicId: TOPIC_ID, partition: 1, leaderEpoch: 0 }]);
    const next = { ...fixture, sequencer: new FencedSequencer(fixture.tables, newObjectId(random)) };
    assert.equal((await openPartition(next, 1, 1)).nextOffset, 3);
  });

  it('reports offsets to a follower without fencing the leader', async () => {
    const one = await openPartition(fixture, 1, 0);
    await sequencer.commit(commitGroup({ to: one, from: 0, texts: ['abc'] }));
    await new FencedSequencer(fixture.tables, newObjectId(random)).materializer.materializeAll();
    const [seen, none] = await sequencer.describe([
      { topicId: TOPIC_ID, partition: 1 },
      { topicId: TOPIC_ID, partition: 9 },
    ]);
    assert.deepEqual([seen?.logId, seen?.startOffset, seen?.nextOffset, none], [one.logId, 0, 3, undefined]);
    assert.deepEqual(
      await sequencer.commit(commitGroup({ to: one, from: 3, texts: ['d'] })),
      { lostObjects: [], rejected: [] },
      'the leader can still commit',
    );
    assert.deepEqual(
      await sequencer.follow([one.logId]),
      new Map([[one.logId, { startOffset: 0, nextOffset: 4 }]]),
    );
    const isLed = (leaderEpoch: number): Promise<boolean> =>
      sequencer.isLeader({ logId: one.logId, leaderEpoch });
    assert.deepEqual([await isLed(0), await isLed(1)], [true, false]);
  });

  it('lets a follower read journal entries without materializing them', async () => {
    const [read, second, unread] = [
      await openPartition(fixture, 1, 0),
      await openPartition(fixture, 2, 0),
      await openPartition(fixture, 3, 0),
    ];
    const reader = new FencedSequencer(fixture.tables, newObjectId(random));
    const ends = async (...of: OpenedPartition[]): Promise<unknown> =>
      [...(await reader.follow(of.map(({ logId }) => logId))).values()].map(({ nextOffset }) => nextOffset);
    const texts = async ({ logId }: OpenedPartition, offset: number): Promise<unknown[]> =>
      (await reader.rows(logId, offset, LIMITS)).map(({ object, bytes }) =>
        bytes === undefined ? object : String(Buffer.from(bytes)),
      );
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    await sequencer.commit(
      commitGroup({ to: read, from: 0, texts: ['ab'] }, { to: unread, from: 0, texts: ['x'] }),
    );
    assert.deepEqual(await ends(read), [2]);
    await sequencer.commit(
      commitGroup({ to: second, from: 0, texts: ['yz'] }, { to: read, from: 2, texts: ['c'] }),
    );
    await sequencer.commit(commitGroup({ to: read, from: 3, texts: ['de'], object }));
    assert.deepEqual(await ends(read), [5]);
    const both = await Promise.all([texts(read, 0), texts(read, 2)]);
    assert.deepEqual(both, [
      ['ab', 'c', object],
      ['c', object],
    ]);
    assert.deepEqual(await texts(read, 2), ['c', object], 'second read');
    assert.deepEqual(
      await ends(read, second),
      [5, 2],
      'includes commits made before the partition was followed',
    );
    const [last] = await fixture.tables.journalEnds();
    assert.equal((await fixture.tables.journal(last!)).length, 3);
    assert.equal(
      (await fixture.tables.journal({ ...last!, fencingToken: last!.fencingToken - 1 })).length,
      2,
    );
    await sequencer.commit(commitGroup({ to: second, from: 2, texts: ['!'] }));
    assert.deepEqual(await ends(read, second), [5, 3]);
    assert.deepEqual(await texts(second, 0), ['yz', '!']);

    const journal = new FollowedJournal(fixture.tables);
    await journal.poll([read.logId]);
    const request = { logId: read.logId, offset: 3, ...LIMITS, maxInlineBytes: 1000, isReadAhead: false };
    assert.equal((await journal.rows(request))?.[0]?.object, object);
    await new FencedSequencer(fixture.tables, newObjectId(random)).materializer.materializeAll();
    assert.equal(await journal.rows(request), undefined, 'the object reference is dropped too');
    assert.deepEqual(await texts(second, 0), ['yz!'], 'materialized by another process');
    assert.deepEqual(await ends(read, second), [5, 3]);
    assert.deepEqual(await texts(read, 0), ['abc', object]);
    await sequencer.commit(commitGroup({ to: second, from: 3, texts: ['?'] }));
    assert.deepEqual(await ends(read, second), [5, 4]);
    assert.deepEqual(await texts(second, 3), ['?']);
    await fixture.deleteTopic();
    assert.deepEqual(await ends(read, second), []);
  });

  it('returns rows from the requested offset, within the limits', async () => {
    const one = await openPartition(fixture, 1, 0);
    await fillRows(fixture, one, ['aaaaa', 'bbbbb', 'ccccc', 'ddddd']);
    const bases = async (offset: number, limits = {}): Promise<number[]> =>
      (await sequencer.rows(one.logId, offset, { ...LIMITS, ...limits })).map(({ baseOffset }) => baseOffset);
    assert.deepEqual(await bases(0), [0, 5, 10, 15]);
    assert.deepEqual(await bases(9), [5, 10, 15]);
    assert.deepEqual(await bases(10, { maxRows: 1 }), [10]);
    assert.deepEqual(await bases(4, { maxBytes: 6 }), [0, 5]);
    assert.deepEqual(await bases(20), []);
  });

  it('returns the rows of several requests, each within its own limits', async () => {
    const [one, two] = [await openPartition(fixture, 1, 0), await openPartition(fixture, 2, 0)];
    await fillRows(fixture, one, ['aaaaa', 'bbbbb', 'ccccc']);
    await fillRows(fixture, two, ['dd', 'ee']);
    await sequencer.commit(commitGroup({ to: two, from: 4, texts: ['f'] }));
    const request = { ...LIMITS, maxInlineBytes: 1000, isReadAhead: true };
    const bases = async (requests: RowRequest[]): Promise<(number[] | 'skipped')[]> =>
      (await sequencer.rowsOfMany(requests)).map((rows) =>
        rows === 'skipped' ? rows : rows.map(({ baseOffset }) => baseOffset),
      );
    const found = await bases([
      { ...request, logId: two.logId, offset: 1 },
      { ...request, logId: two.logId, offset: 4 },
      { ...request, logId: one.logId, offset: 0, maxInlineBytes: 6 },
      { ...request, logId: one.logId, offset: 5, maxRows: 1 },
    ]);
    assert.deepEqual(found, [[0, 2], [], [0, 5], [5]], 'read-ahead does not materialize the journal');
    assert.deepEqual(await bases([{ ...request, logId: two.logId, offset: 4, isReadAhead: false }]), [[4]]);
    const tiny = [one, two].map(({ logId }) => ({ ...request, logId, offset: 0, maxInlineBytes: 1 }));
    assert.deepEqual(await bases(tiny), [[0], 'skipped'], 'one large row fills the response');
  });

  it('reports where the saved aborted transactions end', async () => {
    const { logId, abortedEnd } = await openPartition(fixture, 1, 0);
    assert.equal(abortedEnd, 0);
    const aborted = [3, 5].map((lastOffset) => ({
      producerId: 1,
      firstOffset: 2,
      lastOffset,
      lastStableOffset: 6,
    }));
    await sequencer.saveSnapshots([{ logId, offset: 9, content: undefined, epochs: [], aborted }]);
    assert.equal((await openPartition(fixture, 1, 1)).abortedEnd, 6);
  });

  it('rejects only the partitions with a stale epoch, a stale claim or a wrong offset', async () => {
    const partitions = [];
    for (let i = 0; i < 5; i++) partitions.push(await openPartition(fixture, i, 0));
    const [epoch, claim, ahead, stale, good] = partitions as [
      OpenedPartition,
      OpenedPartition,
      OpenedPartition,
      OpenedPartition,
      OpenedPartition,
    ];
    await sequencer.commit(commitGroup({ to: stale, from: 0, texts: ['a'] }));
    await fixture.lead(0, 1);
    const claims = await sequencer.claim([{ logId: claim.logId, leaderEpoch: 0 }]);
    assert.deepEqual(claims.get(claim.logId), { claim: claim.claim + 1, nextOffset: 0 });
    const outcome = await sequencer.commit(
      commitGroup(
        { to: epoch, from: 0, texts: ['a'] },
        { to: claim, from: 0, texts: ['a'] },
        { to: ahead, from: 1, texts: ['a'] },
        { to: stale, from: 0, texts: ['b'] },
        { to: good, from: 0, texts: ['a'] },
      ),
    );
    assert.deepEqual(
      new Set(outcome.rejected),
      new Set([epoch, claim, ahead, stale].map(({ logId }) => logId)),
    );
    for (const { logId } of [epoch, claim, ahead])
      assert.deepEqual(await sequencer.rows(logId, 0, LIMITS), []);
    assert.equal((await sequencer.rows(good.logId, 0, LIMITS)).length, 1);
    assert.deepEqual(await sequencer.claim([{ logId: epoch.logId, leaderEpoch: 0 }]), new Map());
  });

  it('commits an object only once, and only if it was reserved', async () => {
    const [one, two] = [await openPartition(fixture, 1, 0), await openPartition(fixture, 2, 0)];
    const [object, unknown] = [newObjectId(random), newObjectId(random)];
    await sequencer.reserve([object]);
    const first = { to: one, from: 0, texts: ['a'], object };
    assert.deepEqual(
      await sequencer.commit(commitGroup(first, { to: two, from: 0, texts: ['a'], object: unknown })),
      {
        lostObjects: [unknown],
        rejected: [one.logId, two.logId],
      },
    );
    assert.deepEqual(await sequencer.commit(commitGroup(first)), { lostObjects: [], rejected: [] });
    assert.deepEqual(await sequencer.commit(commitGroup({ to: one, from: 1, texts: ['a'], object })), {
      lostObjects: [object],
      rejected: [one.logId],
    });
  });

  it('opens a partition only in its current leader epoch', async () => {
    const first = await openPartition(fixture, 1, 4);
    const openClaim = async (leaderEpoch: number, partition = 1): Promise<number | undefined> =>
      (await sequencer.open([{ topicId: TOPIC_ID, partition, leaderEpoch }]))[0]?.claim;
    assert.equal(await openClaim(3), undefined);
    assert.equal(await openClaim(5), undefined);
    assert.equal(await openClaim(4, 9), undefined);
    assert.equal(await openClaim(4), first.claim + 1, 'the previous claim is fenced even in the same epoch');
    await fixture.deleteTopic();
    assert.equal(await openClaim(4), undefined);
    assert.deepEqual(
      (await sequencer.commit(commitGroup({ to: first, epoch: 4, from: 0, texts: ['a'] }))).rejected,
      [first.logId],
    );
  });

  it('keeps the newest snapshot of each partition', async () => {
    const [one, two] = [await openPartition(fixture, 1, 0), await openPartition(fixture, 2, 0)];
    const content = Buffer.from('producers');
    const epochs = [
      { epoch: 0, startOffset: 0 },
      { epoch: 3, startOffset: 12 },
    ];
    await sequencer.saveSnapshots([
      { logId: one.logId, offset: 20, content, epochs, aborted: [] },
      { logId: two.logId, offset: 5, content: undefined, epochs: [], aborted: [] },
    ]);
    await sequencer.saveSnapshots([
      { logId: one.logId, offset: 10, content: undefined, epochs: [], aborted: [] },
    ]);
    assert.deepEqual((await openPartition(fixture, 1, 1)).snapshot, { offset: 20, content, epochs });
    assert.deepEqual((await openPartition(fixture, 2, 1)).snapshot, {
      offset: 5,
      content: undefined,
      epochs: [],
    });
  });

  it('saves each aborted transaction once, and stops a search at the last relevant entry', async () => {
    const { logId } = await openPartition(fixture, 1, 0);
    const aborted = [0, 1, 2, 3].map((i) => ({
      producerId: 10 + i,
      firstOffset: 10 * i,
      lastOffset: 10 * i + 9,
      lastStableOffset: 10 * i + 10,
    }));
    for (const offset of [30, 50])
      await sequencer.saveSnapshots([
        { logId, offset, content: undefined, epochs: [], aborted: aborted.slice(0, offset / 10) },
      ]);
    assert.deepEqual(await sequencer.aborted(logId, 0, 100, 100), aborted);
    assert.deepEqual(await sequencer.aborted(logId, 15, 39, 100), aborted.slice(1, 3));
    assert.deepEqual(await sequencer.aborted(logId, 5, 100, 15), aborted.slice(0, 2));
  });

  it('finds spans by offset and by timestamp', async () => {
    const one = await openPartition(fixture, 1, 0);
    const times = [5, 9, 7, 9, -1];
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    const all = commitGroup({ to: one, from: 0, texts: ['aa', 'bb', 'cc', 'dd', 'ee'], object });
    const rows = all.rows.map((row, i) => ({ ...row, maxTimestamp: times[i]! }));
    await sequencer.commit({ ...all, rows });
    const spans = times.map((maxTimestamp, i) => ({
      baseOffset: 2 * i,
      nextOffset: 2 * i + 2,
      maxTimestamp,
      length: 2,
      level: 0,
    }));
    assert.deepEqual(await sequencer.spans(one.logId, 0, 10), spans);
    assert.deepEqual(await sequencer.spans(one.logId, 3, 2), spans.slice(1, 3));
    assert.deepEqual(await sequencer.findByTimestamp(one.logId, 0, 6), spans[1]);
    assert.deepEqual(await sequencer.findByTimestamp(one.logId, 4, 8), spans[3]);
    assert.equal(await sequencer.findByTimestamp(one.logId, 0, 10), undefined);
    assert.deepEqual(await sequencer.findMaxTimestamp(one.logId, 0), spans[1]);
    assert.deepEqual(await sequencer.findMaxTimestamp(one.logId, 4), spans[3]);
    assert.equal(await sequencer.findMaxTimestamp(one.logId, 8), undefined, 'the last row has no timestamp');
  });

  it('advances the start offset only for the leader, never backwards, and frees earlier rows', async () => {
    const one = await openPartition(fixture, 1, 0);
    const { logId } = one;
    await fillRows(fixture, one, ['aaa', 'bb', 'cccc']);
    await sequencer.saveSnapshots([
      {
        logId,
        offset: 9,
        content: undefined,
        epochs: [],
        aborted: [{ producerId: 1, firstOffset: 0, lastOffset: 2, lastStableOffset: 3 }],
      },
    ]);
    assert.equal(await sequencer.moveStart({ logId, leaderEpoch: 1 }, 4), undefined);
    assert.equal(
      await sequencer.moveStart({ logId, leaderEpoch: 0 }, 10),
      undefined,
      'offset beyond the log end',
    );
    assert.deepEqual(await sequencer.moveStart({ logId, leaderEpoch: 0 }, 5), {
      startOffset: 5,
      freedBytes: 5,
    });
    assert.deepEqual(await sequencer.moveStart({ logId, leaderEpoch: 0 }, 4), {
      startOffset: 5,
      freedBytes: 5,
    });
    assert.deepEqual(await sequencer.aborted(logId, 0, 100, 100), []);
    const again = await openPartition(fixture, 1, 1);
    assert.deepEqual([again.startOffset, again.sizeInBytes], [5, 4]);
    assert.deepEqual((await sequencer.spans(logId, 0, 10)).length, 1);
  });

  it('combines consecutive inline commits into one row and leaves object rows unchanged', async () => {
    const [one, two] = [await openPartition(fixture, 1, 0), await openPartition(fixture, 2, 0)];
    const object = newObjectId(random);
    await sequencer.reserve([object]);
    await sequencer.commit(
      commitGroup({ to: one, from: 0, texts: ['a'] }, { to: two, from: 0, texts: ['xy'] }),
    );
    await sequencer.commit(
      commitGroup({ to: two, from: 2, texts: ['z'] }, { to: one, from: 1, texts: ['bc'] }),
    );
    await sequencer.commit(commitGroup({ to: one, from: 3, texts: ['d'], object }));
    await sequencer.commit(commitGroup({ to: one, from: 4, texts: ['e'] }));
    await sequencer.commit(commitGroup({ to: one, from: 5, texts: ['f'] }));
    const texts = async ({ logId }: OpenedPartition): Promise<unknown[]> =>
      (await sequencer.rows(logId, 0, LIMITS)).map(({ baseOffset, nextOffset, bytes }) => [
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
    const [taken, kept] = [await openPartition(fixture, 1, 0), await openPartition(fixture, 2, 0)];
    await sequencer.commit(
      commitGroup({ to: taken, from: 0, texts: ['ab'] }, { to: kept, from: 0, texts: ['c'] }),
    );
    const other = new FencedSequencer(fixture.tables, newObjectId(random));
    const [found] = await other.open([{ topicId: TOPIC_ID, partition: 1, leaderEpoch: 0 }]);
    assert(found !== undefined);
    assert.equal(found.nextOffset, 2);
    const next = commitGroup({ to: taken, from: 2, texts: ['x'] }, { to: kept, from: 1, texts: ['d'] });
    assert.deepEqual((await sequencer.commit(next)).rejected, [taken.logId, kept.logId]);
    const claims = await sequencer.claim(next.heads);
    assert.deepEqual([...claims], [[kept.logId, { claim: kept.claim + 1, nextOffset: 1 }]]);
    const again = { ...kept, claim: kept.claim + 1 };
    const both = commitGroup({ to: taken, from: 2, texts: ['x'] }, { to: again, from: 1, texts: ['d'] });
    assert.deepEqual((await sequencer.commit(both)).rejected, [taken.logId]);
    assert.deepEqual((await other.commit(commitGroup({ to: found, from: 2, texts: ['y'] }))).rejected, []);
    const ends = await other.follow([taken.logId, kept.logId]);
    assert.deepEqual([ends.get(taken.logId)?.nextOffset, ends.get(kept.logId)?.nextOffset], [3, 2]);
  });

  it('rejects commits after a lost response until the claim is renewed', async () => {
    const lossy = new FencedSequencer(withLostCommitResponses(fixture.tables), newObjectId(random));
    await fixture.lead(1, 0);
    const [to] = await lossy.open([{ topicId: TOPIC_ID, partition: 1, leaderEpoch: 0 }]);
    const first = commitGroup({ to: to!, from: 0, texts: ['a'] });
    await assert.rejects(lossy.commit(first), { code: 'OUTCOME_UNKNOWN' });
    assert.deepEqual((await lossy.commit(first)).rejected, [to!.logId], 'the batch would be duplicated');
    assert.deepEqual((await lossy.claim(first.heads)).get(to!.logId)?.nextOffset, 1);
  });
});

/** Wraps the tables so that commits succeed but their responses are lost. */
function withLostCommitResponses(tables: SequencerTables): SequencerTables {
  return new Proxy(tables, {
    get:
      (target, name) =>
      async (...args: unknown[]) => {
        const method = Reflect.get(target, name) as (...args: unknown[]) => Promise<unknown>;
        const result = await method.apply(target, args);
        if (name === 'commit') throw new DatabaseError('OUTCOME_UNKNOWN', 'no response');
        return result;
      },
  });
}
