import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure, type SourceOffset } from '@moldau/connect/toolkit';
import { parseSourceConfigs } from '../../../test-support/simulated-source.ts';
import { CaptureConfig } from '../capture-config.ts';
import type { CapturedTable, PublicationState } from '../server/publication.ts';
import { Visibility } from '../server/visibility.ts';
import { SnapshotPlan } from './snapshot-plan.ts';

const ORDERS = { oid: 1, schema: 'public', name: 'orders', entry: 11, key: ['id'] };
const ITEMS = { ...ORDERS, oid: 2, name: 'items', entry: 12 };
const CONFIG = new CaptureConfig(await parseSourceConfigs());

test('a restart skips the copied tables, and continues the next at its cursor', () => {
  const plan = copyOrders();
  plan.update(publish(ORDERS, ITEMS));
  const cursor = { signature: 'id 23', values: ['7'] };
  plan.advance(plan.next!, cursor, 7);
  const restarted = restart(plan);
  restarted.update(publish(ORDERS, ITEMS));
  assert.deepEqual(restarted.pending, [{ oid: ITEMS.oid, isFirstCopy: true, cursor, rows: 7 }]);
});

test('a recreated, republished or rekeyed table is returned instead of copied', () => {
  for (const change of [{ oid: 3 }, { entry: 13 }, { key: ['code'] }]) {
    const plan = restart(copyOrders());
    const table = { ...ORDERS, ...change };
    assert.deepEqual(plan.update(publish(table)), [table]);
    assert.deepEqual(plan.pending, []);
  }
});

test('a rename that was undone is still noticed after a restart', () => {
  const plan = copyOrders();
  plan.observeName(ORDERS.oid, 'public.old_orders');
  assert.deepEqual(restart(plan).update(publish(ORDERS)), [ORDERS]);
});

test('a new outbox table is not copied', () => {
  const plan = copyOrders();
  plan.update(publish(ORDERS, ITEMS), (table) => table === ITEMS);
  assert.deepEqual(plan.pending, []);
});

test('a request id causes one repair, which must delete before it copies', async () => {
  const config = new CaptureConfig(await parseSourceConfigs({ 'snapshot.request.id': 'a' }));
  const plan = restart(copyOrders(), config);
  plan.update(publish(ORDERS));
  assert.equal(plan.next?.repair, 'deleting');
  plan.endRemoval(plan.next);
  assert.equal(plan.pending[0]!.repair, 'copying');
  plan.advance(plan.next, undefined);
  const restarted = restart(plan, config);
  restarted.update(publish(ORDERS));
  assert.deepEqual(restarted.pending, []);
});

test('the stream skips the transactions that a copy includes, until it has passed the copy', () => {
  const earlier = copyOrders();
  earlier.addOverlap({ oid: ORDERS.oid, visibility: new Visibility('5:8:6'), untilLsn: 100 });
  const plan = restart(earlier);
  plan.reach(99);
  assert.deepEqual(
    [5, 6, 7, 8].filter((xid) => plan.copyIncludes(ORDERS.oid, xid)),
    [5, 7],
  );
  assert(!plan.copyIncludes(ITEMS.oid, 5));
  plan.reach(100);
  assert(!plan.copyIncludes(ORDERS.oid, 5));
});

test('a table that was set aside is repaired by the next session', () => {
  const plan = copyOrders();
  plan.setAside(ORDERS.oid, 'skips-all');
  assert.equal(plan.next, undefined);
  assert.equal(restart(plan).next?.repair, 'deleting');
});

test('with no_data, a new table is reported instead of copied', async () => {
  const plan = restart(
    copyOrders(),
    new CaptureConfig(await parseSourceConfigs({ 'snapshot.mode': 'no_data' })),
  );
  plan.update(publish(ORDERS, ITEMS));
  assert.deepEqual([plan.pending, [...plan.divergences.keys()]], [[], ['public.items']]);
});

test('the topics that Debezium has written keep their key schemas, unless the config changes them', async () => {
  const { snapshots, tables } = copyOrders().toOffsets();
  const adopted = () => new SnapshotPlan(CONFIG, { ...snapshots, ...tables, hasStableKeys: false });
  const stable = new CaptureConfig(await parseSourceConfigs({ 'stable.key.schemas': true }));
  for (const [plan, ...expected] of [
    [restart(copyOrders()), true, false],
    [restart(adopted()), false, false],
    [restart(adopted(), stable), true, true],
  ] as const)
    assert.deepEqual([plan.hasStableKeys, plan.hasNewKeySchemas], expected);
});

test('the keys that only a replica has outlast a truncate and another request', () => {
  const plan = copyOrders();
  plan.request(() => true, 'repair');
  plan.next!.extraKeys = ['{"id":1}'];
  plan.request(() => true, 'repair');
  plan.beginRemoval(plan.next!, true);
  plan.endRemoval(plan.next!);
  assert.deepEqual(plan.next!.extraKeys, ['{"id":1}']);
  plan.endRemoval(plan.next!);
  assert.equal(plan.next!.extraKeys, undefined);
});

test('a malformed plan is rejected', () => {
  assert.throws(() => new SnapshotPlan(CONFIG, { pending: 1 }), ConnectorFailure);
});

function copyOrders(): SnapshotPlan {
  const plan = new SnapshotPlan(CONFIG, undefined);
  plan.update(publish(ORDERS));
  plan.advance(plan.next!, undefined);
  return plan;
}

function restart(plan: SnapshotPlan, config = CONFIG): SnapshotPlan {
  const { snapshots, tables } = plan.toOffsets();
  return new SnapshotPlan(config, JSON.parse(JSON.stringify({ ...snapshots, ...tables })) as SourceOffset);
}

function publish(...captured: CapturedTable[]): PublicationState {
  return {
    exists: true,
    hasAllTables: false,
    captured,
    addable: [],
    problems: [],
    warnings: [],
    tableWarnings: [],
    unmatched: [],
    newestOid: captured.at(-1)!.oid,
  };
}
