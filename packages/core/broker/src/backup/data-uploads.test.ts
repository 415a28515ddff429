import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch } from '@moldau/protocol/records';
import { ObjectStoreError } from '@moldau/runtime';
import { POINT_MS, put, simulateBackup, toRecord } from '../../test-support/backup/backup-fixture.ts';
import { createTopic, produce } from '../../test-support/requests/topics.ts';
import { sumBytes } from './manifest.ts';

const VALUE_BYTES = 3000;
const INTERVAL_MS = 60_000;
/** A new cycle starts after these rounds. Its full copy is as large as a busy broker's increment. */
const ROUNDS = 4;

for (const { load, batchesPerRound, isCompressed } of [
  { load: 'quiet', batchesPerRound: 200, isCompressed: true },
  { load: 'busy', batchesPerRound: 800, isCompressed: false },
])
  test(`a ${load} broker ${isCompressed ? 'compresses' : 'does not compress'} increments and full copies`, () =>
    simulateBackup(
      {
        secret: 'a'.repeat(64),
        retentionMs: (ROUNDS - 0.5) * INTERVAL_MS,
        limits: { intervalMs: INTERVAL_MS },
      },
      async (fixture, client) => {
        const { primary } = fixture;
        await createTopic(client, 't');
        await primary.sleep(POINT_MS);
        const values = Array.from({ length: ROUNDS * batchesPerRound }, (_, index) =>
          `${index}`.padEnd(VALUE_BYTES),
        );
        for (const [index, value] of values.entries()) {
          await produce(client, 't', buildBatch({ records: [toRecord(primary, null, value)] }));
          if ((index + 1) % batchesPerRound === 0) await primary.sleep(INTERVAL_MS);
        }

        for (const cycle of [1, 2]) {
          const manifests = fixture.manifests.filter((manifest) => manifest.cycle === cycle);
          const bytes = sumBytes(manifests.flatMap(({ objects }) => objects));
          const ratio = bytes / (values.length * VALUE_BYTES);
          assert(isCompressed ? ratio > 0 && ratio < 0.1 : ratio > 1, `cycle ${cycle} has ${bytes} bytes`);
        }
        assert((await fixture.restoreValues('t')).join() === values.join(), 'the restored values differ');
      },
    ));

test('stores no point that lists an object whose upload has failed', () =>
  simulateBackup({}, async (fixture, client) => {
    const { primary } = fixture;
    await createTopic(client, 't');
    await primary.sleep(POINT_MS);
    let uploads = 0;
    fixture.interceptPuts(primary, (key) =>
      key.includes('/data/') && uploads++ === 0
        ? Promise.reject(new ObjectStoreError('UNAVAILABLE', 'the store is down'))
        : undefined,
    );
    // A smaller round would be a part of its manifest.
    const value = 'large'.repeat(100_000);
    await put(primary, 't', value);
    await primary.sleep(3 * POINT_MS);

    assert(uploads > 1, 'the upload was not repeated');
    assert((await fixture.restoreValues('t')).join() === value, 'the restored values differ');
  }));
