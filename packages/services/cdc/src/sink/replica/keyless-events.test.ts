import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sinkRecord } from '@moldau/connect/test-support';
import { KeylessEvents } from './keyless-events.ts';

const event = (op: string, key: unknown, table = 't') =>
  sinkRecord(0, key, { op, source: { table }, ts_ms: 0, after: {} });
const KEYLESS = event('c', null);
const KEYED = event('c', { id: 1 });
const TRUNCATE = event('t', null);
const never = async (): Promise<boolean> => false;

void test('holds all events from the first without a key until a truncate replaces them', async () => {
  const events = new KeylessEvents();
  assert.deepEqual(await events.select([KEYED], never), [KEYED]);
  for (const batch of [[KEYLESS], [TRUNCATE, KEYLESS], [KEYED]])
    assert.deepEqual(await events.select(batch, never), []);
  assert.deepEqual(await events.select([KEYED, TRUNCATE, KEYED], never), [TRUNCATE, KEYED]);
  assert.equal(events.held, undefined);
});

void test("never replaces the events of one table with another table's truncate", async () => {
  const events = new KeylessEvents();
  await events.select([KEYLESS, event('c', { id: 1 }, 'other')], never);
  assert.deepEqual(await events.select([TRUNCATE, KEYED], never), []);
  assert.equal(events.held, KEYLESS);
});

void test('still holds its events for a writer that starts after them, until the offset has passed them', async () => {
  const always = async (): Promise<boolean> => true;
  const events = new KeylessEvents();
  await events.select([KEYLESS], always);
  // The second writer follows a rollback.
  for (let writers = 0; writers < 2; writers++) {
    events.resume(0, 1);
    assert.deepEqual(await events.select([TRUNCATE, KEYED], always), [KEYED]);
  }
  events.resume(3, 3);
  assert.deepEqual(await events.select([TRUNCATE, KEYED], always), [TRUNCATE, KEYED]);
});

void test('holds nothing for a writer that starts at or before the held event', async () => {
  const events = new KeylessEvents();
  await events.select([KEYLESS], never);
  for (const first of [0, 1]) {
    events.resume(0, first);
    assert.deepEqual(await events.select([KEYED], never), [KEYED]);
  }
});
