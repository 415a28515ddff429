import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { CreatedSlots } from './created-slots.ts';

test('remembers each created slot with its config of that time, but no slot that was only used', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-slots-'));
  const file = join(directory.path, 'slots.json');
  const slots = new CreatedSlots(file);
  const created = { event: 'postgres.creating_slot', connector: 'db', slot: 'shop', database: 'shop' };
  for (const system of ['1', '2', '2']) {
    slots.learnConfigs([{ name: 'db', config: { host: `host-${system}` } }]);
    slots.onLog({ ...created, system });
  }
  slots.onLog({ ...created, event: 'postgres.streaming', slot: 'found', system: '2' });
  assert.deepEqual(
    new CreatedSlots(file).all.map(({ slot, config }) => `${slot} on ${config?.host}`),
    ['shop on host-1', 'shop on host-2'],
  );
});
