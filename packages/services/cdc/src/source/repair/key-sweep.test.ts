import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StoredKey } from '@moldau/connect/toolkit';
import { overrideLimits } from '@moldau/primitives';
import type { DataSchema } from '@moldau/schemas/data/schema';
import fc from 'fast-check';
import { KeySweep } from './key-sweep.ts';

const SCHEMA: DataSchema = { type: 'struct', fields: [{ field: 'id', type: 'int32' }] };
const stored = (id: number, isTombstone = false, partition = 0): StoredKey => ({
  partition,
  key: { id },
  bytes: null,
  types: null,
  isTombstone,
});

test('deletes exactly the rows that the table lacks, with changes and crashes between any steps', () => {
  using _limits = overrideLimits(() => 2);
  const ids = fc.nat(12);
  const actions = fc.array(fc.oneof(ids, fc.constant('step'), fc.constantFrom('step', 'crash')), {
    size: 'medium',
  });
  fc.assert(
    fc.property(fc.array(ids), fc.array(ids), actions, (inTopic, inTable, script) => {
      const topic = inTopic.map((id) => stored(id));
      const table = new Set(inTable);
      let sweep = new KeySweep(SCHEMA);
      let steps = run(sweep, topic, table);
      for (const action of script) {
        if (typeof action === 'number') {
          const isDeleted = table.delete(action);
          if (!isDeleted) table.add(action);
          sweep.keep({ id: action });
          topic.push(stored(action, isDeleted));
        } else if (action === 'step') steps.next();
        else {
          sweep[Symbol.dispose]();
          sweep = new KeySweep(SCHEMA);
          steps = run(sweep, topic, table);
        }
      }
      steps.toArray();
      sweep[Symbol.dispose]();
      const last = new Map(topic.map(({ key, isTombstone }) => [(key as { id: number }).id, isTombstone]));
      for (const [id, isTombstone] of last) assert.ok(isTombstone || table.has(id), `${id} remains`);
    }),
  );
});

test('a tombstone cancels only the key of its own partition, and other formats are counted', () => {
  using sweep = new KeySweep(SCHEMA);
  sweep.addTopicKeys([stored(1), stored(2), stored(2, true), stored(1, false, 1), stored(1, true, 1)]);
  sweep.addTopicKeys([undefined, 'text', { other: 3 }].map((key) => ({ ...stored(0), key })));
  sweep.endTopic();
  sweep.endTable();
  assert.deepEqual([sweep.take(), sweep.unreadableKeys, sweep.state], [[{ id: 1 }], 3, 'done']);
});

test('the keys in another format do not count after a truncate event', () => {
  using sweep = new KeySweep(SCHEMA);
  sweep.addTopicKeys([{ other: 1 }, null, { other: 2 }].map((key) => ({ ...stored(0), key })));
  assert.equal(sweep.unreadableKeys, 1);
});

function* run(sweep: KeySweep, topic: StoredKey[], table: ReadonlySet<number>): Generator<void> {
  for (const key of topic.slice()) yield sweep.addTopicKeys([key]);
  sweep.endTopic();
  if (sweep.state === 'done') return;
  for (const id of Array.from(table)) yield sweep.keep({ id });
  yield sweep.endTable();
  while (sweep.state === 'deleting') {
    for (const { id } of sweep.take()) {
      assert.ok(!table.has(id as number), 'an existing row was deleted');
      topic.push(stored(id as number, true));
    }
    yield;
  }
}
