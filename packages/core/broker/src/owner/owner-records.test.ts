import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { type OwnerRecord, OwnerRecords } from './owner-records.ts';

const CLAIM: OwnerRecord = {
  sequence: 1,
  kind: 'claim',
  epoch: 0,
  backupId: 'b',
  token: 'owner',
  address: '',
  clusterIds: [],
};

for (const [description, fields] of Object.entries({
  'a copy of an earlier record': { sequence: 1 },
  'a record of an unknown kind': { kind: 'other' },
  'an epoch that leaves no room for a takeover': { epoch: Number.MAX_SAFE_INTEGER },
  'an oversized record': { address: 'x'.repeat(5000) },
}))
  test(`ignores ${description}, and continues after its number`, () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const objects = new SimulatedObjectStore({ scheduler });
    const seal = (_key: string, record: object) => [Buffer.from(JSON.stringify(record))];
    const records = new OwnerRecords(objects, {
      seal,
      open: async (_key, stored) => ({ record: JSON.parse(Buffer.from(stored).toString()) as unknown }),
      inferRecord: async () => undefined,
    });
    const run = async (): Promise<void> => {
      await records.write(CLAIM);
      await objects.put('owner/000000000002', seal('', { ...CLAIM, sequence: 2, token: 'other', ...fields }));
      assert.deepEqual(await records.read(), { record: CLAIM, lastSequence: 2 });
    };
    return scheduler.run(run());
  });
