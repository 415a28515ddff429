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
