import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SourceOffset, SourcePartition } from '@moldau/connect/toolkit';
import { StoredStates } from './stored-states.ts';

function createOffsets() {
  const offsets = new Map<string, SourceOffset | null>();
  return {
    get: (key: SourcePartition) => offsets.get(JSON.stringify(key)) ?? undefined,
    setOffset: (key: SourcePartition, offset: SourceOffset | null) =>
      void offsets.set(JSON.stringify(key), offset),
  };
}

test('reads the states that it has stored', () => {
  const offsets = createOffsets();
  new StoredStates(offsets, 'shop').store(offsets, { lsn: 1 }, { tables: { count: 2 } });
  assert.equal(new StoredStates(offsets, 'shop').get('tables')?.count, 2);
});

test('rejects a state in a later format before the source can use any offset', async () => {
  const offsets = createOffsets();
  offsets.setOffset({ server: 'shop', state: 'repairs' }, { version: 1, format: 2 });
  await assert.rejects(StoredStates.open(offsets, 'shop'), {
    name: 'ConnectorFailure',
    message: /"repairs" of shop has format 2, but this version supports format 1/,
  });
});

test('continues the states of 51f6fa967, also after some of them have changed', async () => {
  const offsets = createOffsets();
  const tables = { 16435: [16450, 'public.big', 'id'] };
  offsets.setOffset({ server: 'shop' }, { lsn: 43105152, moldau_versions: '8,1,0,0,0,0' });
  offsets.setOffset({ server: 'shop', state: 'tables' }, { tables, formerNames: [], version: 1 });
  offsets.setOffset(
    { server: 'shop', state: 'snapshots' },
    { pending: [{ oid: 16435, isThrottled: true }], overlaps: [], version: 8 },
  );
  const first = await StoredStates.open(offsets, 'shop');
  assert.deepEqual(first.get('snapshots')?.pending, [{ oid: 16435, followsMigration: true }]);
  first.store(offsets, { lsn: 43105153 }, { snapshots: { pending: [] } });
  const second = await StoredStates.open(offsets, 'shop');
  assert.deepEqual([second.findMismatched(), second.get('tables')?.tables], [[], tables]);
});
