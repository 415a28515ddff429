import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOUR_MS, POINT_MS, put, simulateBackup } from '../../test-support/backup/backup-fixture.ts';
import { createTopic } from '../../test-support/requests/topics.ts';

for (const { stepMs, cycles } of [
  { stepMs: 20_000, cycles: [1] },
  { stepMs: 3 * HOUR_MS, cycles: [1, 2] },
])
  test(`keeps the points of a cycle in order if the clock goes back by ${stepMs} ms`, () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary, scheduler } = fixture;
      await createTopic(client, 't');
      await put(primary, 't', 'before');
      await primary.sleep(POINT_MS);
      scheduler.clock.jump(-stepMs);
      await put(primary, 't', 'after');
      await primary.sleep(2 * POINT_MS);

      const byCycle = Map.groupBy(fixture.manifests, ({ cycle }) => cycle);
      assert.deepEqual([...byCycle.keys()], cycles);
      for (const manifests of byCycle.values()) {
        const times = manifests.map(({ point }) => point!.timeMs);
        assert.deepEqual(
          times,
          times.toSorted((a, b) => a - b),
        );
      }
      assert.deepEqual(await fixture.restoreValues('t'), ['before', 'after']);
    }));
