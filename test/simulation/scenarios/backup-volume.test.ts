// Tier: slow, because it simulates 3,000 transactions.
// The budget of a small shop's backup. docs/decisions/continuous-backup.md says what the bytes consist of.
import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import { Application, StateDatabase } from '@moldau/streams/test-support';
import { loadAdminModules } from '../admin-modules.ts';
import { DAY, MINUTE, SECOND, simulate } from '../world.ts';

const clicks = topic('clicks', { key: string(), value: json<Record<'visitor' | 'page' | 'from', string>>() });
const CLICKS_PER_SECOND = 9;
/** Includes one merge of 64 manifests, so the run has as many repeated batches as a day has. */
const DURATION_MS = 5.5 * MINUTE;
/** A fifth of the 5.9 GB that such a shop uploaded without compression. */
const MAX_BYTES_PER_DAY = 1.18e9;

before(loadAdminModules);

test('nine clicks a second and a windowed count by page keep the upload budget', () => {
  const backup = new SimulatedObjectStore();
  return simulate({ backup }, async (world) => {
    const { clock, random } = world;
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: clicks, partitions: 3 });
    const app = new Application(world.connect(), { id: 'stats' }, () => new StateDatabase());
    app
      .stream(clicks)
      .groupBy(({ page }) => page)
      .window({ size: MINUTE, grace: 10 * SECOND, emit: 'final' })
      .count({ name: 'views' });
    await world.within(MINUTE, app.start());
    const producer = kafka.producer();
    const createId = (bytes: number): string => Buffer.from(random.bytes(bytes)).toString('hex');
    const visitors = Array.from({ length: 200 }, () => createId(8));
    const sends: Promise<unknown>[] = [];
    for (const endMs = clock.monotonic() + DURATION_MS; clock.monotonic() < endMs;) {
      const visitor = visitors[random.integer(visitors.length)]!;
      const value = { visitor, page: `/products/${random.integer(50)}`, from: `/search?q=${createId(8)}` };
      sends.push(producer.send(clicks, { key: visitor, value }));
      await world.sleep(random.integer(Math.round((2 * SECOND) / CLICKS_PER_SECOND)));
    }
    await Promise.all(sends);
    await world.sleep(6 * SECOND);

    assert.equal((await kafka.admin.groups.lag('stats')).total, 0);
    const manifests = [...backup.objects.keys()].filter((key) => key.includes('/manifests/'));
    assert(manifests.length > 64, `${manifests.length} manifests`);
    const bytes = backup.objects.values().reduce((sum, { length }) => sum + length, 0);
    const bytesPerDay = Math.round((bytes * DAY) / DURATION_MS);
    assert(bytesPerDay <= MAX_BYTES_PER_DAY, `${bytesPerDay} bytes a day`);
  });
});
