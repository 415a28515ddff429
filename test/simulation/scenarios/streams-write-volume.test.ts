// Tier: slow, because it simulates two minutes of 24 tasks.
// The budget of a sparse application. docs/internals/stream-processing.md says what the bytes consist of.
import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { type Admin, json, string, topic } from '@moldau/client';
import { ApiKey } from '@moldau/protocol';
import { Application, StateDatabase } from '@moldau/streams/test-support';
import { loadAdminModules } from '../admin-modules.ts';
import { MINUTE, SECOND, simulate } from '../world.ts';

const clicks = topic('clicks', { key: string(), value: json<{ page: string }>() });
/** With such delays, a survey often takes longer than the commit interval, as it does on a real cluster. */
const MAX_REQUEST_DELAY_MS = 100;
/** The commits and the bytes are for each record. A window that closes between two records adds a commit. */
const BUDGETS = [
  { by: 'page', tenants: 100, intervalMs: 2 * SECOND, records: 15, commits: 2.2, bytes: 5600 },
  { by: 'page', tenants: 100, intervalMs: 20 * SECOND, records: 3, commits: 3, bytes: 7200 },
  { by: 'key', tenants: 1, intervalMs: 2 * SECOND, records: 15, commits: 1, bytes: 3100 },
] as const;

before(loadAdminModules);

async function countInternalBytes(admin: Admin): Promise<number> {
  const replicas = (await admin.logDirs.describe())
    .orThrow()
    .flat()
    .flatMap((dir) => dir.replicas);
  return replicas.reduce((sum, { topic, size }) => (topic === clicks.name ? sum : sum + size), 0);
}

for (const { by, tenants, intervalMs, records, ...budget } of BUDGETS)
  test(`a windowed count by ${by} keeps its budget with a record every ${intervalMs} ms`, () =>
    simulate({}, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: clicks, partitions: 12 });
      const delayed = world
        .spawn()
        .connectWithDelays((apiKey) =>
          apiKey === ApiKey.Fetch ? 0 : world.random.integer(MAX_REQUEST_DELAY_MS),
        );
      const app = new Application(delayed, { id: 'stats' }, () => new StateDatabase());
      const stream = app.stream(clicks);
      const grouped = by === 'key' ? stream.groupByKey() : stream.groupBy(({ page }) => page);
      let windows = 0;
      grouped
        .window({ size: 10 * SECOND, grace: 2 * SECOND, emit: 'final' })
        .count({ name: 'views' })
        .toStream()
        .peek(() => windows++);
      await world.within(MINUTE, app.start());
      await world.sleep(2 * SECOND);
      const producer = kafka.producer();
      const start = { commits: app.status.counters.commits, bytes: await countInternalBytes(kafka.admin) };
      for (let index = 0; index < records; index++) {
        await producer.send(clicks, {
          key: `tenant${index % tenants}`,
          value: { page: `/page${index % 3}` },
        });
        await world.sleep(SECOND);
        assert.equal((await kafka.admin.groups.lag('stats')).total, 0, 'a commit was postponed');
        await world.sleep(intervalMs - SECOND);
      }
      const commits = (app.status.counters.commits - start.commits) / records;
      const bytes = ((await countInternalBytes(kafka.admin)) - start.bytes) / records;
      assert(commits <= budget.commits && bytes <= budget.bytes, `${commits} commits and ${bytes} bytes`);
      assert(windows >= 2, `${windows} windows`);
    }));
