import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import { runWithTables } from '../../../test-support/run-with-tables.ts';
import type { SimulatedSource } from '../../../test-support/simulated-source.ts';
import { rejectRecord } from '../repair/set-aside-tables.ts';

/** Collects the topics that boundaries hold, while each commit is followed by a write. */
function watchHeld(source: SimulatedSource, write: () => void): Set<string> {
  const held = new Set<string>();
  source.onStep = (name) => {
    if (name !== 'commit') return undefined;
    if (source.boundaries.isAtBoundary)
      for (const topic of source.boundaries.last!.heldTopics) held.add(topic);
    write();
    return undefined;
  };
  return held;
}

test('the other tables continue during the first copy of an old table', () =>
  runWithTables(async (source, { old }) => {
    const held = watchHeld(source, () => source.writers.upsert(old, '1'));
    old.selection = 'added';
    source.start();
    await source.runFor(500);
    assert.deepEqual([...held], ['shop.public.old']);
  }));

test('a new table appears together with the other changes of the transaction that has filled it', async () => {
  for (const isPublished of [false, true])
    for (const isRestarted of [false, true])
      await runWithTables(async (source, { orders }) => {
        const { model } = source;
        const held = watchHeld(source, () => {});
        const archive = model.createTable('archive', 'keyed');
        archive.isPublished = isPublished;
        model.transact((writer) => {
          for (const row of model.read(orders)) {
            model.write(writer, orders, row, undefined);
            model.write(writer, archive, undefined, row);
          }
        });
        if (isRestarted) source.start();
        await source.runFor(2000);
        assert.deepEqual([...held], []);
      });
});

test('a table whose topic has released records is not held', () =>
  runWithTables(async (source, { old }) => {
    // The stream has its changes, although the source may not read it.
    old.isPublished = true;
    const { count } = source.boundaries;
    source.model.transact((writer) => {
      for (const row of source.model.read(old)) source.model.write(writer, old, row, [row[0], '99', 'new']);
    });
    await source.runFor(1000);
    assert(source.boundaries.count > count);
    const held = watchHeld(source, () => {});
    old.selection = 'added';
    source.start();
    await source.runFor(2000);
    assert.deepEqual([...held], []);
  }));

test('the others advance between the failing repairs of a table, whose difference keeps its time', () =>
  runWithTables(async (source, { orders, items }) => {
    const { kafka, writers, boundaries } = source;
    let failures = 0;
    kafka.checkRecord = (record) => {
      if (record.topic !== 'shop.public.orders') return;
      failures++;
      rejectRecord(record, new ConnectorFailure('The record is too large.'));
    };
    writers.upsert(orders, '1');
    await source.runFor(5000);
    const { differences } = boundaries.last!;
    assert.deepEqual(
      differences.map(({ topic }) => topic),
      ['shop.public.orders'],
    );
    const seen = new Set<string>();
    source.onStep = () => void seen.add(JSON.stringify(boundaries.last!.differences));
    for (let round = 0; round < 12; round++) {
      const { count } = boundaries;
      if (round === 6) source.start();
      writers.upsert(items, '1');
      await source.runFor(10_000);
      assert(boundaries.count > count, `round ${round} has no boundary`);
    }
    assert(failures >= 4, `${failures} failures`);
    assert.deepEqual([...seen], [JSON.stringify(differences)]);
    const since = new Date(differences[0]!.sinceMs).toISOString();
    assert.equal(await source.findWarning(), `The topic shop.public.orders lacks changes since ${since}.`);
    kafka.checkRecord = () => {};
    source.start();
    await source.settle();
    assert.equal(await source.findWarning(), undefined);
  }));

test('a table that is not copied after its migration differs, and the others continue', () =>
  runWithTables(
    async (source, { orders, items }) => {
      source.model.migrate(orders, 'rewrite-values');
      source.writers.upsert(items, '1');
      await source.runFor(1000);
      const { state, differences } = source.boundaries.last!;
      assert.deepEqual([state, differences[0]?.topic], ['boundary', 'shop.public.orders']);
      source.config = { ...source.config, 'snapshot.request.id': '1' };
      source.start();
    },
    { raw: { 'migration.copy.max.rows': '0' } },
  ));
