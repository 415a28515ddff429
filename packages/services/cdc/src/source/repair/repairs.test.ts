import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planConnectors, trustedAccess } from '@moldau/connect/inspect';
import { recordInto } from '@moldau/connect/test-support';
import {
  type RawConfig,
  RetriableError,
  type SourceOffset,
  type TopicExtents,
} from '@moldau/connect/toolkit';
import { CaptureConfig } from '../capture-config.ts';
import type { SourceConfigs } from '../postgres-source-configs.ts';
import { postgresSource } from '../postgres-source.ts';
import { SnapshotPlan } from '../snapshot/snapshot-plan.ts';
import { StoredStates } from '../stored-states.ts';
import { TableFailure } from '../table-failure.ts';
import { Repairs } from './repairs.ts';
import { SetAsideTables } from './set-aside-tables.ts';
import { respondToGap } from './slot-gap.ts';

const TABLE = { oid: 1, schema: 'public', name: 't', entry: 1, key: ['id'] };
const PUBLICATION = {
  exists: true,
  hasAllTables: false,
  captured: [TABLE],
  addable: [],
  problems: [],
  warnings: [],
  tableWarnings: [],
  unmatched: [],
  newestOid: 1,
};
const GAP = { response: 'repair', reason: 'A gap.', fromLsn: 16, toLsn: 32, fromTimeMs: 0 } as const;
const DEBEZIUM = { 'connector.class': 'io.debezium.connector.postgresql.PostgresConnector' };
const OUTBOX = { 'outbox.topics': 'events' };
const ROUTER = { transforms: 'a', 'transforms.a.type': 'EventRouter' };
const WEEK_MS = 7 * 24 * 60 * 60 * 1000;

test('a gap is repaired only from the same database, unless the config decides otherwise', async () => {
  for (const [raw, kind, hasKnownTables, expected] of [
    [OUTBOX, 'slot-ahead', false, 'repair'],
    [OUTBOX, 'slot-invalidated', true, 'repair'],
    [{}, 'slot-missing', true, 'repair'],
    [{}, 'slot-missing', false, 'fail'],
    [OUTBOX, 'slot-missing', true, 'fail'],
    [{}, 'other-history', true, 'fail'],
    [DEBEZIUM, 'slot-ahead', true, 'fail'],
    [{ ...DEBEZIUM, 'snapshot.mode': 'when_needed' }, 'other-history', false, 'repair'],
    [{ 'offset.mismatch.strategy': 'trust_slot' }, 'slot-ahead', true, 'skip'],
    [{ 'offset.mismatch.strategy': 'trust_slot' }, 'slot-missing', true, 'fail'],
  ] as const) {
    const { config } = await open(raw);
    const response = respondToGap({ kind }, config, { isSlotUsable: kind === 'slot-ahead', hasKnownTables });
    assert.equal(response, expected, `${kind} ${JSON.stringify(raw)}`);
  }
});

test('a restart or another request keeps the deletes that are due, and the warning lasts a week', async () => {
  const first = await open(OUTBOX);
  first.repairs.onGap(GAP, false);
  const second = await open(OUTBOX, first.store(), WEEK_MS - 1);
  second.plan.request(() => true);
  assert.equal(second.plan.pending[0]!.repair, 'deleting');
  assert.match(second.repairs.warnings.join(), /LSN 0\/10 and 0\/20.*public\.t is in progress/);
  second.plan.endRemoval(second.plan.pending[0]!);
  const third = await open(OUTBOX, second.store(), WEEK_MS);
  assert.equal(third.plan.pending[0]!.repair, 'copying');
  third.plan.advance(third.plan.pending[0]!, undefined);
  assert.deepEqual(third.repairs.warnings, []);
});

test('a table that disappears is reported until it is repaired, unless the config has excluded it', async () => {
  const { repairs } = await open({ 'table.exclude.list': 'public.other' });
  repairs.onReleased('public.other');
  repairs.onReleased('public.t');
  assert.equal(repairs.warnings.length, 1);
  assert.match(repairs.warnings[0]!, /public\.t was dropped or renamed.*topics delete \w+\.public\.t"/);
  repairs.beginTable(TABLE);
  assert.deepEqual(repairs.warnings, []);
});

test('events are reported, and never copied as a repair', async () => {
  for (const [raw, warning] of [
    [{ ...OUTBOX, 'outbox.table': 'public.t' }, /^Outbox events/],
    [ROUTER, /^Outbox events/],
    [{ 'snapshot.mode': 'no_data' }, /^The topic of public\.t can lack changes/],
  ] as const) {
    const { plan, repairs } = await open(raw);
    repairs.onGap(GAP, false);
    assert.deepEqual(plan.pending, []);
    assert.match(repairs.warnings.join(), warning);
  }
});

test("after a reset, an outbox is copied only with Debezium's class name, which is reported", async () => {
  for (const [raw, copies, warning] of [
    [ROUTER, 0, /twice if .* LSN 0\/10 and/],
    [{ ...ROUTER, ...DEBEZIUM }, 1, /twice if .* LSN 0\/0 and/],
  ] as const) {
    const { plan, repairs } = await open(raw);
    plan.request(() => true, 'first');
    repairs.onMissingOffsets(extents('a', 'x', 0), 16, 32);
    assert.equal(plan.pending.length, copies);
    assert.match(repairs.warnings.join(), warning);
  }
});

test('no row is deleted from a topic whose keys can belong to something else', async () => {
  for (const [step, deletes] of [
    [{ 'transforms.a.type': 'ExtractNewRecordState' }, true],
    [{ 'transforms.a.type': 'ExtractField$Key', 'transforms.a.field': 'id' }, false],
    [
      { 'transforms.a.type': 'RegexRouter', 'transforms.a.regex': '.*', 'transforms.a.replacement': 'all' },
      false,
    ],
  ] as const) {
    const { repairs } = await open({ transforms: 'a', ...step });
    assert.equal(repairs.beginTable(TABLE), deletes);
    assert.equal(repairs.warnings.length, deletes ? 0 : 1);
  }
  const { plan, repairs } = await open({});
  repairs.onFirstStart(extents('a', 'x', 5));
  assert.deepEqual(plan.namesInRepair, []);
  assert.match(repairs.warnings.join(), /had records before/);
  repairs.onMissingOffsets(extents('a', 'x', 5), 16, 32);
  assert.deepEqual(plan.namesInRepair, ['public.t']);
});

test('a deleted or recreated topic is repaired, but not its copy in another cluster', async () => {
  for (const [current, expected] of [
    [extents('a', 'x', 5), 0],
    [extents('b', 'y', 5), 0],
    [extents('a', 'y', 9), 1],
    [{ clusterId: 'a', topics: new Map() }, 1],
  ] as const) {
    const first = await open({});
    first.repairs.checkTopics(extents('a', 'x', 5));
    const { plan, repairs } = await open({}, first.store());
    repairs.checkTopics(current);
    assert.equal(plan.namesInRepair.length, expected);
  }
});

test('a partition that has lost records repairs its table, or reports its events', async () => {
  const routed = {
    transforms: 'a',
    'transforms.a.type': 'RegexRouter',
    'transforms.a.regex': '.*',
    'transforms.a.replacement': 'all',
  };
  for (const [raw, topic, cause, warning] of [
    [OUTBOX, 'shop.public.t', 'lost', /^The repair of public\.t/],
    [OUTBOX, 'events', 'lost', /^Outbox events may be lost .* 0\/10 and 0\/20.*again\.$/],
    [OUTBOX, 'events', 'denied', /may be lost.*may not read events/],
    [OUTBOX, 'events', 'cleaned', /may be lost.*events no longer retains/],
    [OUTBOX, '__debezium-heartbeat.shop', 'lost', /^$/],
    [routed, 'all', 'lost', /^The repair of public\.t/],
  ] as const) {
    const { repairs } = await open(raw);
    repairs.onLosses([{ topic, cause, fromLsn: 16, fromTimeMs: 0 }], 32);
    assert.match(repairs.warnings.join(), warning);
  }
});

test('the tables are repaired if only some offsets of a transaction are left', async () => {
  for (const [lost, warning] of [
    ['nothing', /^$/],
    ['snapshots', /^The repair/],
    ['partitions', /published twice.*may be lost.*The repair/],
    ['partitions1', /published twice.*may be lost.*The repair/],
    ['position', /The repair/],
  ] as const) {
    const offsets = new Map<unknown, SourceOffset>();
    const nameOf = ({ state = 'position', page }: SourceOffset): string => [state, page].join('');
    const states = new StoredStates({ get: (key) => offsets.get(nameOf(key)) }, 'shop');
    for (const omitted of ['nothing', lost]) {
      const setOffset = (key: SourceOffset, offset: SourceOffset | null): void => {
        if (nameOf(key) !== omitted) offsets.set(nameOf(key), offset!);
      };
      states.store({ setOffset }, {}, { snapshots: {}, partitions: [{}, {}] });
    }
    const { repairs } = await open(OUTBOX);
    repairs.onMismatchedStates(states.findMismatched(), 32, { fromLsn: 32, toLsn: 48 });
    assert.match(repairs.warnings.join(), warning);
  }
});

test('a reset of the offsets reports the outbox events that the slot sends again', async () => {
  const { repairs } = await open(OUTBOX);
  repairs.onMissingOffsets(extents('a', 'x', 5), 16, 32);
  assert.match(repairs.warnings.join(), /published twice .* 0\/10 and 0\/20/);
});

function extents(clusterId: string, id: string, endOffset: number): TopicExtents {
  return {
    clusterId,
    topics: new Map([['shop.public.t', { id, partitions: 1, startOffset: 0, endOffset }]]),
  };
}

test('a changed or new outbox table is never copied, and is reported if it can lack events', async () => {
  for (const [change, hasAllTables, isReported] of [
    [{ key: ['id', 'n'] }, false, false],
    [{ entry: 2 }, false, true],
    [{ name: 'renamed' }, false, true],
    [{ oid: 2, entry: 2 }, false, true],
    [{ oid: 2, entry: 2, name: 'new' }, false, true],
    [{ oid: 2, entry: 0, name: 'new' }, false, true],
    [{ oid: 2, entry: 0, name: 'new' }, true, false],
  ] as const) {
    const { plan, repairs } = await open(ROUTER);
    const publication = { ...PUBLICATION, hasAllTables, captured: [{ ...TABLE, ...change }] };
    repairs.onUnstreamed(plan.findUnstreamed(publication));
    plan.update(publication, (table) => repairs.hasEvents(table));
    assert.deepEqual([plan.pending, repairs.warnings.length > 0], [[], isReported], JSON.stringify(change));
  }
});

test('a table that is set aside is repaired after a doubling delay', async () => {
  let nowMs = 0;
  const tables = new SetAsideTables({ clock: { monotonic: () => nowMs }, logger: recordInto([]) });
  let session = await open({});
  const restart = async (): Promise<void> => {
    session = await open({}, session.store());
    tables.onSessionStart(session);
  };
  for (const delayMs of [30_000, 60_000]) {
    assert.ok(tables.onFailure(new TableFailure(TABLE, 'A reason.'), session) instanceof RetriableError);
    await restart();
    assert.deepEqual([session.plan.next, session.plan.namesInRepair], [undefined, []]);
    assert.match(tables.problem!, /public\.t is set aside.*A reason/);
    nowMs += delayMs - 1;
    tables.check(session.plan);
    nowMs++;
    assert.throws(() => tables.check(session.plan), RetriableError);
    await restart();
    assert.equal(session.plan.next?.repair, 'deleting');
    assert.deepEqual([session.plan.namesInRepair, tables.problem], [['public.t'], undefined]);
  }
});

test("with Debezium's class name, a table is set aside, and is reported if it may not be copied", async () => {
  for (const [mode, repaired, reported] of [
    ['initial', ['public.t'], []],
    ['no_data', [], ['public.t']],
  ] as const) {
    const raw = { ...DEBEZIUM, 'snapshot.mode': mode };
    const tables = new SetAsideTables({ clock: { monotonic: () => 0 }, logger: recordInto([]) });
    const session = await open(raw);
    assert.ok(tables.onFailure(new TableFailure(TABLE, 'A reason.'), session) instanceof RetriableError);
    tables.onSessionStart(session);
    const { plan } = await open(raw, session.store());
    assert.deepEqual([plan.namesInRepair, [...plan.divergences.keys()]], [repaired, reported]);
  }
});

test('a table that no repair can restore fails the task', async () => {
  const tables = new SetAsideTables({ clock: { monotonic: () => 0 }, logger: recordInto([]) });
  const failure = new TableFailure(TABLE, 'A reason.');
  const failing = await open({ 'event.processing.failure.handling.mode': 'fail' });
  assert.equal(tables.onFailure(failure, failing), failure);
  const error = tables.onFailure(failure, await open(ROUTER));
  assert.match(String(error), /^ConnectorFailure: The outbox public\.t cannot continue\. A reason\./);
});

test('a replaced table is reported, also during its repair, with what its consumers must do', async () => {
  for (const [raw, partitions, warning] of [
    [{}, 1, /ignores truncate events/],
    [{}, 3, /only with partition 0/],
    [DEBEZIUM, 1, /omits the truncate event/],
  ] as const) {
    const { repairs } = await open(raw);
    const extent = { id: 'x', partitions, startOffset: 1, endOffset: 2 };
    repairs.checkTopics({ clusterId: 'a', topics: new Map([['shop.public.t', extent]]) });
    repairs.onReplaced(TABLE);
    repairs.beginTable(TABLE);
    assert.match(repairs.warnings.join(), warning);
  }
});

/** Starts a session of a source that has copied its table. */
async function open(raw: RawConfig, stored: Readonly<Record<string, SourceOffset>> = {}, nowMs = 0) {
  const shop = {
    'connector.class': 'postgres-source',
    'connection.url': 'postgres://a@db/shop',
    'topic.prefix': 'shop',
    ...raw,
  };
  const [planned] = await planConnectors(
    { shop },
    { directory: '.', access: trustedAccess({}, []), plugins: [postgresSource] },
  );
  const config = new CaptureConfig(planned!.config as SourceConfigs);
  const plan = new SnapshotPlan(config, stored.snapshots && { ...stored.snapshots, ...stored.tables });
  plan.adopt(PUBLICATION);
  plan.update(PUBLICATION);
  const clock = { now: () => nowMs };
  const { transform } = planned!.conversion(clock as never);
  const topics = {
    findOrigin: () => undefined,
    findDestination: (topic: string) => transform?.findDestination(topic) ?? topic,
    setLayout: () => {},
    findTransformEffect: (topic: string) => transform?.findEffect(topic) ?? 'keeps-keys',
  };
  const repairs = new Repairs({ config, plan, topics, clock, logger: recordInto([]) }, stored.repairs);
  const store = () =>
    JSON.parse(JSON.stringify({ ...stored, ...plan.toOffsets(), ...repairs.toOffsets() })) as typeof stored;
  return { config, plan, repairs, topics, store };
}
