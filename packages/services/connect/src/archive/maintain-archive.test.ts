// Tier: slow, because it writes days of clicks.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY_MS } from '@moldau/archive-format/archive-table';
import { MemoryTable } from '@moldau/archive-format/test-support/memory-table';
import { hours, minutes } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import { feed, openArchiveSink, startWriter } from '../../test-support/simulated-archive.ts';

const DAYS = shortOrLong(2, 30);
const STEP_MS = 30_000;

const sum = (values: Iterable<number>): number => [...values].reduce((a, b) => a + b, 0);

void test(`has few files and little metadata after ${DAYS} days at five clicks a second`, async (t) => {
  const f = new MemoryTable();
  const sink = openArchiveSink(f);
  async function run(): Promise<void> {
    const writers = await Promise.all([0, 1, 2].map((partition) => startWriter(sink, partition)));
    await feed(f.clock, writers, { steps: (DAYS * DAY_MS) / STEP_MS, stepMs: STEP_MS, perStep: 50 });
  }
  await new SimulatedScheduler(f).run(run(), { limitMs: (DAYS + 1) * DAY_MS });
  const files = await (await f.load()).listFiles();
  const stored = f.store.files('clicks/data').size;
  const metadataBytes = sum(Array.from(f.store.files('clicks/m').values(), ({ length }) => length));
  t.diagnostic(`${files.length} files, ${stored} with the replaced ones, ${metadataBytes} bytes of metadata`);
  assert.equal(sum(files.map(({ rows }) => rows)), DAYS * 86_400 * 5);
  assert.equal(sink.findWarning(), undefined);
  const today = Math.floor((f.clock.now() - hours(2)) / DAY_MS);
  const pastDays = files.map(({ day }) => day!).filter((day) => day < today);
  assert.deepEqual(pastDays, [...new Set(pastDays)], 'a past day has one file');
  assert.ok(stored <= 170 + DAYS, `${stored} data files`);
  assert.ok(metadataBytes < 2_000_000, `${metadataBytes} bytes of metadata`);
});

void test('needs about as many requests and bytes for a commit after a year', async (t) => {
  const f = new MemoryTable();
  async function run(): Promise<void> {
    const writers = [await startWriter(openArchiveSink(f))];
    const commitEachMinute = (steps: number) =>
      feed(f.clock, writers, { steps, stepMs: minutes(1), perStep: 300 });
    async function measureAfter(days: number): Promise<{ requests: number; bytes: number }> {
      // As at five clicks a second, each day ends as one file.
      await feed(f.clock, writers, { steps: 2 * days, stepMs: hours(12), perStep: 1 });
      await commitEachMinute(80);
      const before = { ...f.store.cost };
      await commitEachMinute(80);
      return { requests: f.store.cost.requests - before.requests, bytes: f.store.cost.bytes - before.bytes };
    }
    // A commit rewrites the last manifest, which fills within 100 days. So days 65 and 365 are alike.
    const [day0, day65, day365] = [await measureAfter(0), await measureAfter(65), await measureAfter(300)];
    t.diagnostic(JSON.stringify({ day0, day65, day365 }));
    assert.ok(day365.requests < 1.1 * day0.requests);
    assert.ok(day365.bytes < 1.5 * day0.bytes && day365.bytes < 1.1 * day65.bytes);
  }
  await new SimulatedScheduler(f).run(run(), { limitMs: 400 * DAY_MS });
});
