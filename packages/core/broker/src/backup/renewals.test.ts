import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  countRequests,
  HOUR_MS,
  POINT_MS,
  put,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { commitOffset, committedOffset, findCoordinator } from '../../test-support/requests/groups.ts';
import { createTopic } from '../../test-support/requests/topics.ts';

const SINK = { groupId: 'sink', memberId: '', generationId: -1 };

test('an idle application makes at most 6,800 requests a day, and a change still takes seconds', (t) =>
  simulateBackup({}, async (fixture, client) => {
    const { primary, store } = fixture;
    for (const topic of ['t', 'connect-offsets']) await createTopic(client, topic);
    await findCoordinator(client, 'sink');
    await primary.sleep(POINT_MS);
    const idle = async (durationMs: number): Promise<void> => {
      for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 10_000) {
        assert.equal(await commitOffset(client, SINK, 't', 0, 0), 0);
        await put(primary, 'connect-offsets', `{"lsn":${elapsedMs}}`, 'db');
        await primary.sleep(10_000);
        // A CDC source must not confirm a position that the backup lacks.
        if (durationMs === HOUR_MS) continue;
        const { pointAgeMs } = primary.running.brokers[0]!.context.mirrors.backup!;
        const storedAgeMs = primary.now() - fixture.manifests.at(-1)!.point!.timeMs;
        assert(storedAgeMs <= 10_000 || pointAgeMs! >= 10_000);
      }
    };
    await idle(120_000);
    const before = countRequests(store);
    await idle(HOUR_MS);
    const perDay = (countRequests(store) - before) * 24;
    t.diagnostic(`${perDay} requests a day`);
    assert(perDay <= 6800, `${perDay} requests a day`);
    assert.deepEqual((await primary.running.health.report()).problems, []);

    const farAhead = '{"lsn":99000000}';
    await put(primary, 'connect-offsets', farAhead, 'db');
    await primary.sleep(POINT_MS);
    assert.equal((await fixture.restoreValues('connect-offsets', { atMs: primary.now() })).at(-1), farAhead);
    await put(primary, 't', 'a');
    await primary.sleep(POINT_MS);
    assert.deepEqual(await fixture.restoreValues('t', { atMs: primary.now() }), ['a']);
    await commitOffset(client, SINK, 't', 0, 1);
    await primary.sleep(POINT_MS);
    const { node } = await fixture.restore({ atMs: primary.now() });
    await node.sleep(1000);
    assert.equal((await committedOffset(await node.connect(), 'sink', 't', 0)).offset, 1);
  }));
