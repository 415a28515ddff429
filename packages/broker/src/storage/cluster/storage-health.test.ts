import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { StorageHealth, type StorageHealthDeps } from './storage-health.ts';

test('a probe of object storage fails after ten seconds without a response', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock, random } = scheduler;
  const objects = new SimulatedObjectStore({ scheduler });
  objects.faults.setLatencies({ put: { minMs: 60_000, maxMs: 60_000 } });
  const outages = { store: { recordFailure: () => {} } };
  const health = new StorageHealth({ objects, clock, random, outages } as unknown as StorageHealthDeps);
  assert.equal(await scheduler.run(health.probe('object_store')), 'no response within 10000 ms');
});

test('reports a referenced object that is missing, but not one that was written after the listing', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock, random } = scheduler;
  const objects = new SimulatedObjectStore({ scheduler });
  await scheduler.run(objects.put('log/late', [Buffer.from('records')]));
  const database = { name: 'db', query: async () => [{ id: 'late' }, { id: 'lost' }] };
  const outages = { database: { recordSuccess: () => {} } };
  const deps = { database, objects, clock, random, outages, readOnly: true };
  const problems = await scheduler.run(new StorageHealth(deps as unknown as StorageHealthDeps).check());
  assert.deepEqual(
    problems.map(({ location }) => location),
    [`log/lost in ${objects.name}`],
  );
});
