import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newMirrorDefinition } from '@moldau/protocol/messages/alter-mirror';
import type { MirrorTarget } from '@moldau/protocol/mirror';
import { Selection } from './selection.ts';

test('selects no schedules for the topic of the schema registry', () => {
  const target = { schemasTopic: '_schemas', compilePattern: () => ({ matches: () => true }) };
  const selection = new Selection(newMirrorDefinition({ topics: ['.*'] }), target as unknown as MirrorTarget);
  const names = ['orders', '_schedules.orders', '_schemas', '_schedules._schemas'];
  assert.deepEqual(
    names.filter((name) => selection.hasTopic(name)),
    ['orders', '_schedules.orders'],
  );
});
