// The maintenance contract, run against PostgreSQL and against the simulation.
import assert from 'node:assert/strict';
import { beforeEach, it } from 'node:test';

import { newObjectId } from '../object-ids.ts';
import {
  LIMITS,
  fillRows,
  commitGroup,
  describeOnBothBackends,
  openPartition,
  random,
  type TablesFixture,
} from '../../../../test-support/storage/cluster/tables-fixture.ts';
import type { ReplacingRow, Maintenance } from './maintenance.ts';

const NO_DELAY = { intentMs: 0, graceMs: 0, redeleteMs: 0 };
const FAR_FUTURE_MS = Date.UTC(3000);

await describeOnBothBackends('maintenance', (setUp) => {
  let fixture: TablesFixture;
  let maintenance: Maintenance;
  beforeEach(async () => {
    fixture = await setUp();
    maintenance = fixture.maintenance;
  });

  /** Creates a partition with one row per text and returns its log ID. */
  const createPartition = async (partition: number, texts: readonly string[]): Promise<number> => {
    const to = await openPartition(fixture, partition, 0);
    await fillRows(fixture, to, texts);
    return to.logId;
  };
  const replacing = (logId: number, overrides: Partial<ReplacingRow>): ReplacingRow => ({
    logId,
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
    ...overrides,
  });
  const bases = async (logId: number): Promise<number[]> =>
    (await fixture.sequencer.spans(logId, 0, 100)).map(({ baseOffset }) => baseOffset);

  it('replaces several rows with one in multiple partitions', async () => {
    const [one, two] = [
      await createPartition(1, ['aa', 'bb', 'cc']),
      await createPartition(2, ['dd', 'ee', 'ff']),
    ];
    assert.deepEqual(
      (await maintenance.listRows([one, two].map((logId) => ({ logId, fromOffset: 0, maxRows: 9 })))).map(
        ({ logId, baseOffset, level }) => [logId, baseOffset, level],
      ),
      [one, two].flatMap((logId) => [0, 2, 4].map((base) => [logId, base, 0])),
    );
    assert.equal((await maintenance.listRows([{ logId: one, fromOffset: 2, maxRows: 9 }])).length, 2);
    const sources = [
      { logId: two, baseOffset: 2 },
      { logId: one, baseOffset: 0 },
    ];
    const texts = (await maintenance.inlineBytes(sources)).map((bytes) => String(Buffer.from(bytes)));
    assert.deepEqual(texts, ['ee', 'aa']);
    const object = newObjectId(random);
    await fixture.sequencer.reserve([object]);
    const parts = Buffer.from('parts');
    const replacement = {
      rows: [
        replacing(one, {}),
        replacing(two, { baseOffset: 2, nextOffset: 6, object, position: 7, parts }),
      ],
      inline: [Buffer.from('AABB')],
      object,
    };
    assert.equal(await maintenance.replace(replacement), 'done');
    assert.deepEqual(await bases(one), [0, 4]);
    const [merged] = await fixture.sequencer.rows(one, 0, LIMITS);
    assert.deepEqual(
      [String(Buffer.from(merged!.bytes!)), merged!.nextOffset, merged!.maxTimestamp],
      ['AABB', 4, 9],
    );
    const [, moved] = await fixture.sequencer.rows(two, 0, LIMITS);
    assert.deepEqual([moved!.object, moved!.position, moved!.length, moved!.parts], [object, 7, 4, parts]);
    assert.deepEqual(
      (await maintenance.listRows([{ logId: one, fromOffset: 0, maxRows: 9 }])).map(({ level }) => level),
      [1, 0],
    );
    const again = await openPartition(fixture, 1, 1);
    assert.equal(again.sizeInBytes, 6);
    assert.equal(await maintenance.replace(replacement), 'lost', 'a repeated replacement has no effect');
  });

  it('a compacted row reduces the size and drops obsolete aborted transactions', async () => {
    const logId = await createPartition(1, ['aa', 'bb', 'cc']);
    const aborted = [1, 3, 5].map((lastOffset) => ({
      producerId: 1,
      firstOffset: 0,
      lastOffset,
      lastStableOffset: lastOffset + 1,
    }));
    await fixture.sequencer.saveSnapshots([{ logId, offset: 6, content: undefined, epochs: [], aborted }]);
    const row = replacing(logId, { level: 2, length: 1, replacesBytes: 4 });
    const inline = [Buffer.from('B')];
    assert.equal(
      await maintenance.replace({ rows: [row], inline, object: undefined, abortMarkers: [3] }),
      'done',
    );
    // A late merge or snapshot must not restore removed data.
    const late = replacing(logId, { replaces: 1, length: 1 });
    assert.equal(await maintenance.replace({ rows: [late], inline, object: undefined }), 'lost');
    await fixture.sequencer.saveSnapshots([{ logId, offset: 6, content: undefined, epochs: [], aborted }]);
    assert.deepEqual(
      (await fixture.sequencer.aborted(logId, 0, 100, 100)).map(({ lastOffset }) => lastOffset),
      [3, 5],
    );
    assert.equal((await openPartition(fixture, 1, 1)).sizeInBytes, 3);
    assert.deepEqual(
      (await fixture.sequencer.spans(logId, 0, 9)).map(({ level, length }) => [level, length]),
      [
        [2, 1],
        [0, 2],
      ],
    );
  });

  it('moves the rest of a partly deleted object, and then marks the object for deletion', async () => {
    const { sequencer, erasure } = fixture;
    const [one, two] = [await openPartition(fixture, 1, 0), await openPartition(fixture, 2, 0)];
    const [object, copy] = [newObjectId(random), newObjectId(random)];
    const limits = { intentMs: 1e9, graceMs: -1, redeleteMs: 1e9 };
    await sequencer.reserve([object, copy]);
    await sequencer.commit(commitGroup(...[one, two].map((to) => ({ to, from: 0, texts: ['aa'], object }))));
    await sequencer.materializer.materializeOwn();
    await maintenance.markForDeletion(limits);
    assert.equal(await erasure.oldestErasureMs(), undefined);
    await sequencer.moveStart({ logId: one.logId, leaderEpoch: 0 }, 2);
    await maintenance.markForDeletion(limits);
    const claimed = await erasure.claimErasure(-1, 1e9);
    assert.deepEqual([claimed, await erasure.claimErasure(-1, 1e9)], [{ kind: 'object', object }, undefined]);
    const moves = (await erasure.prepareErasure(claimed!)).map((from) => ({
      from,
      to: { ...from, position: 0 },
    }));
    assert(!(await erasure.moveRows(moves, newObjectId(random))), 'the new object has no intent');
    assert(await erasure.moveRows(moves, copy));
    await maintenance.markForDeletion(limits);
    assert.deepEqual(await maintenance.listDeletable(limits, 1e13), [object]);
    assert.equal(await erasure.oldestErasureMs(), undefined);
  });

  it('rejects a merge that read a row before erasure trimmed it', async () => {
    const { sequencer, erasure } = fixture;
    const logId = await createPartition(1, ['aa', 'bb']);
    await sequencer.moveStart({ logId, leaderEpoch: 0 }, 1);
    const [from] = await erasure.prepareErasure((await erasure.claimErasure(-1, 0))!);
    const moves = [{ from: from!, to: { ...from!, baseOffset: 1, length: 1, bytes: Buffer.from('a') } }];
    assert(await erasure.moveRows(moves, undefined));
    assert(!(await erasure.moveRows(moves, undefined)), 'a repeated move has no effect');
    const merge = { rows: [replacing(logId, {})], inline: [Buffer.from('aabb')], object: undefined };
    assert.equal(await maintenance.replace(merge), 'lost');
    assert.deepEqual(await bases(logId), [1, 2]);
    assert.equal((await sequencer.moveStart({ logId, leaderEpoch: 0 }, 1))?.freedBytes, 1);
  });

  it('replaces nothing if the leader or the rows have changed', async () => {
    const [one, two] = [
      await createPartition(1, ['aa', 'bb', 'cc']),
      await createPartition(2, ['dd', 'ee', 'ff']),
    ];
    await fixture.lead(1, 1);
    const inline = [Buffer.from('AAAA')];
    assert.equal(
      await maintenance.replace({
        rows: [replacing(one, {}), replacing(two, {})],
        inline,
        object: undefined,
      }),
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
      await maintenance.replace({
        rows: [replacing(two, { nextOffset: 6, replaces: 3 })],
        inline,
        object: undefined,
      }),
      'lost',
    );
    assert.equal(
      await maintenance.replace({
        rows: [replacing(two, { object: newObjectId(random) })],
        inline,
        object: newObjectId(random),
      }),
      'lost',
    );
    assert.deepEqual(await bases(two), [0, 4]);
  });

  it('marks uncommitted and unreferenced objects for deletion', async () => {
    const to = await openPartition(fixture, 1, 0);
    const [used, abandoned, kept] = [newObjectId(random), newObjectId(random), newObjectId(random)];
    await fixture.sequencer.reserve([used, abandoned, kept]);
    await fixture.sequencer.commit(commitGroup({ to, from: 0, texts: ['aa', 'bb'], object: used }));
    await fixture.sequencer.commit(commitGroup({ to, from: 4, texts: ['cc'], object: kept }));
    assert.equal(await maintenance.markForDeletion({ ...NO_DELAY, intentMs: 100_000 }), 0);
    assert.equal(await maintenance.markForDeletion(NO_DELAY), 1);
    assert.deepEqual(await maintenance.listDeletable(NO_DELAY, FAR_FUTURE_MS), [abandoned]);
    assert.deepEqual(await maintenance.listDeletable(NO_DELAY, 0), [], "too early by the caller's clock");
    const longGrace = { ...NO_DELAY, graceMs: 100_000 };
    assert.deepEqual(
      await maintenance.listDeletable(longGrace, FAR_FUTURE_MS),
      [],
      "too early by the database's clock",
    );
    const late = await fixture.sequencer.commit(
      commitGroup({ to, from: 6, texts: ['dd'], object: abandoned }),
    );
    assert.deepEqual(late.lostObjects, [abandoned]);
    await fixture.sequencer.moveStart({ logId: to.logId, leaderEpoch: 0 }, 4);
    assert.equal(await maintenance.markForDeletion(NO_DELAY), 1);
    assert.deepEqual(
      new Set(await maintenance.listDeletable(NO_DELAY, FAR_FUTURE_MS)),
      new Set([abandoned, used]),
    );
    await maintenance.markRemoved([abandoned, used], NO_DELAY);
    assert.deepEqual(
      new Set(await maintenance.listDeletable(NO_DELAY, FAR_FUTURE_MS)),
      new Set([abandoned, used]),
      'deleted a second time in case of a late upload',
    );
    assert.deepEqual(
      await maintenance.listDeletable({ ...NO_DELAY, redeleteMs: 100_000 }, FAR_FUTURE_MS),
      [],
    );
    await maintenance.markRemoved([abandoned, used], NO_DELAY);
    assert.deepEqual(await maintenance.listDeletable(NO_DELAY, FAR_FUTURE_MS), []);
  });

  it('purges the rows of deleted topics', async () => {
    const logId = await createPartition(1, ['aa', 'bb', 'cc']);
    assert.equal(await maintenance.purge(100), false);
    assert.equal((await bases(logId)).length, 3);
    await fixture.deleteTopic();
    while (await maintenance.purge(2));
    assert.deepEqual(await bases(logId), []);
    assert.deepEqual(await maintenance.listPurged(), [logId]);
    await maintenance.dropPartitions([logId]);
  });
});
