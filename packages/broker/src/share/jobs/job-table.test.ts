import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeJobOperation, decodeStoredJob, type JobOperation } from '@moldau/protocol/records/job';
import { JobTable } from './job-table.ts';

function setUp() {
  const table = new JobTable(10);
  const apply = (operation: JobOperation, isFull = false) =>
    table.apply(decodeJobOperation(Buffer.from(JSON.stringify(operation)))!, 100, isFull);
  const reserve = (id: string, token = 't', window = 0) =>
    apply({ type: 'reserve', id, token, topic: 'q', window });
  const claim = (id: string, record: string, token?: string, addedAt = 50) =>
    apply({ type: 'claim', id, record, token, topic: 'q', addedAt, attempts: 1 }).outcome;
  return { table, apply, reserve, claim };
}

test('a caller that has crashed after reserving an id blocks no other, and only one record runs', () => {
  const { apply, reserve, claim } = setUp();
  reserve('a');
  assert.deepEqual(reserve('a', 'other'), { outcome: 'unconfirmed', token: 't' });
  apply({ type: 'abandon', id: 'a', token: 't' });
  assert.deepEqual(
    ['1', '0', '1'].map((record) => claim('a', record, 't')),
    ['applied', 'ignored', 'applied'],
  );
  assert.equal(reserve('a', 'third').outcome, 'ignored');
  reserve('b');
  assert.equal(claim('b', '2'), 'applied');
});

test('forgets only finished jobs outside their windows, and does not run their records', () => {
  const { table, apply, reserve, claim } = setUp();
  for (const id of ['done', 'window', 'running']) {
    reserve(id, 't', id === 'window' ? 1000 : 0);
    claim(id, id, 't');
    if (id !== 'running') apply({ type: 'complete', id, record: id });
  }
  const states = table
    .endRound(100, 0)
    .values()
    .map((json) => json && decodeStoredJob(Buffer.from(json))?.state);
  assert.deepEqual([...states], [null, 'completed', 'running']);
  assert.equal(claim('done', 'done', 't'), 'ignored');
  apply({ type: 'cancel', id: 'running', token: 'c', force: true });
  table.endRound(1100, 0);
  assert.equal(table.bytes, 0);
  assert.equal(claim('older than the table', '0', 't', 9), 'applied');
});

test('a full table rejects new ids, and lets jobs finish', () => {
  const { apply, claim } = setUp();
  claim('a', '0');
  assert.equal(apply({ type: 'reserve', id: 'b', token: 't', topic: 'q' }, true).outcome, 'full');
  assert.equal(apply({ type: 'complete', id: 'a', record: '0' }, true).outcome, 'applied');
});

test('a purge continues over several rounds, and spares running jobs', () => {
  const { table, apply, claim } = setUp();
  for (let id = 0; id < 600; id++)
    table.restore(String(id), { state: 'waiting', topic: 'q'.repeat(300), addedAt: 0, attempts: 0 }, 0);
  claim('running', '0');
  assert.equal(apply({ type: 'purge', token: 'p' }).outcome, 'busy');
  table.endRound(100, Infinity);
  assert.equal(apply({ type: 'purge', token: 'p' }).outcome, 'applied');
  assert.deepEqual(
    ['599', 'running'].map((id) => apply({ type: 'get', id }).job?.state),
    ['canceled', 'running'],
  );
});

test('rejects malformed operations', () => {
  for (const json of ['', 'null', '[]', '{"type":"get"}', '{"type":"get","id":1}', '{"type":"constructor"}'])
    assert.equal(decodeJobOperation(Buffer.from(json)), undefined, json);
});

test('the errors of retried jobs do not grow a full table', () => {
  const { table, apply, claim } = setUp();
  claim('a', '0');
  const { bytes } = table;
  const failure = { id: 'a', record: '0', topic: 'q', addedAt: 50, attempts: 1, error: 'e'.repeat(500) };
  assert.equal(apply({ type: 'fail', ...failure, delay: 1 }, true).outcome, 'applied');
  assert.ok(table.bytes < bytes + 50);
});
