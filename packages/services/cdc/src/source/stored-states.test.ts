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

for (const [fields, found] of [
  [{}, 0],
  [{ format: 2 }, 2],
] as const)
  test(`rejects a state in format ${found} before the source can use any offset`, () => {
    const offsets = createOffsets();
    offsets.setOffset({ server: 'shop', state: 'repairs' }, { version: 1, ...fields });
    assert.throws(() => new StoredStates(offsets, 'shop'), {
      name: 'ConnectorFailure',
      message: new RegExp(`"repairs" of shop has format ${found}, but this version supports format 1`),
    });
  });
