import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MIGRATIONS } from '../../../test-support/postgres-model.ts';
import { runWithTables } from '../../../test-support/run-with-tables.ts';

test('no boundary has a change that follows a migration without its copy', async () => {
  for (const migration of MIGRATIONS)
    for (const otherTables of [0, 4000])
      await runWithTables(
        async (source, { orders, items }) => {
          source.writers.upsert(items, '1');
          await source.runFor(50);
          source.model.migrate(orders, migration);
          source.writers.upsert(items, '1');
          await source.runFor(2000);
        },
        { otherTables },
      );
});

test('no boundary has the changes of a migration that is not visible yet, also after a restart', async () => {
  for (const isRestarted of [false, true])
    await runWithTables(async (source, { orders, items }) => {
      const { model, writers, boundaries } = source;
      const { count } = boundaries;
      const writer = model.begin();
      model.migrate(orders, 'rewrite-values', writer);
      model.write(writer, items, undefined, ['9', '99', 'new']);
      model.log(writer);
      // The writers would make the transaction visible.
      writers.step = () => {};
      await source.runFor(3000);
      if (isRestarted) source.start();
      await source.runFor(3000);
      assert.equal(boundaries.count, count);
      model.end(writer);
    });
});

test('no boundary has an event from between a migration and its reversal', () =>
  runWithTables(async (source, { orders }) => {
    const { model, writers } = source;
    source.onStep = (name) => {
      if (name !== 'fence') return undefined;
      model.migrate(orders, 'rename-column');
      writers.upsert(orders, '1');
      model.migrate(orders, 'rename-column');
      writers.upsert(orders, '2');
      return undefined;
    };
    source.start();
    await source.runFor(2000);
  }));

test('a single change needs one read of the catalog and one commit', () =>
  runWithTables(async (source, { orders }) => {
    const { count } = source.boundaries;
    const steps: string[] = [];
    await source.runFor(3000);
    source.writers.upsert(orders, '1');
    await source.runFor(100);
    source.onStep = (name) => void steps.push(name);
    source.writers.upsert(orders, '1');
    await source.runFor(100);
    assert.deepEqual(steps, ['receive', 'send', 'read the version', 'commit']);
    assert.equal(source.boundaries.count, count + 2);
  }));

test('a large catalog is read less often, and the last change still gets its boundary', () =>
  runWithTables(
    async (source, { orders }) => {
      const { writers, boundaries } = source;
      const { count } = boundaries;
      let reads = 0;
      source.onStep = (name) => void (name === 'read the version' && reads++);
      for (let index = 0; index < 100; index++) {
        writers.upsert(orders, '1');
        await source.runFor(25);
      }
      await source.runFor(550);
      boundaries.checkCurrent();
      assert(
        reads <= 7 && boundaries.count - count >= 5,
        `${reads} reads, ${boundaries.count - count} boundaries`,
      );
    },
    { otherTables: 2000 },
  ));

test('boundaries continue if the catalog changes with each request', () =>
  runWithTables(async (source, { orders, old }) => {
    const { model, writers, boundaries } = source;
    const { count } = boundaries;
    let comparisons = 0;
    source.onStep = (name) => {
      if (name === 'read the definitions') comparisons++;
      model.migrate(old, 'rename-column');
      if (name === 'commit') writers.upsert(orders, '1');
      return undefined;
    };
    writers.upsert(orders, '1');
    await source.runFor(2000);
    assert(boundaries.count - count >= 5 && comparisons <= 9, `${boundaries.count - count}, ${comparisons}`);
  }));

test('boundaries continue if each commit waits for a standby', () =>
  runWithTables(async (source, { orders }) => {
    const { model, writers, boundaries } = source;
    const { count } = boundaries;
    writers.step = () => {};
    for (let id = 10; id < 110; id++) {
      const writer = model.begin();
      model.write(writer, orders, undefined, [String(id), '1', 'new']);
      model.log(writer);
      if (model.running.size > 10) model.end([...model.running][0]!);
      await source.runFor(5);
    }
    assert(boundaries.count - count >= 3, `${boundaries.count - count} boundaries`);
    for (const writer of model.running) model.end(writer);
  }));
