import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { PrometheusReader } from '../test-support/prometheus-reader.ts';
import { instrumentStreams, type ObservedApplication } from './instrument-streams.ts';

const STATUS: ObservedApplication['status'] = {
  state: 'restoring',
  tasks: [
    { id: 'clicks-0', state: 'running', lag: 11, watermark: 16_000, entries: { counts: 12 } },
    { id: 'clicks-1', state: 'restoring', lag: 13, entries: {} },
  ],
  counters: {
    processed: 1,
    late: 2,
    dropped: 3,
    joinMisses: 14,
    incomplete: 17,
    unsorted: 15,
    failed: 4,
    restored: 5,
    commits: 6,
    failedCommits: 7,
    rebalances: 8,
  },
  cacheBytes: 9,
};

function setUp() {
  const reader = new PrometheusReader();
  const app = { id: 'stats', status: STATUS };
  const stop = instrumentStreams(app, { meter: reader.meter });
  const collect = async () =>
    (await reader.collect()).resourceMetrics.scopeMetrics.flatMap(({ metrics }) => metrics);
  /** Returns the series that are not 0, as `NAME ATTRIBUTES VALUE`. */
  const listSeries = async (): Promise<string[]> =>
    (await collect()).flatMap(({ descriptor, dataPoints }) =>
      dataPoints.flatMap(({ attributes, value }) => {
        const name = descriptor.name.replace('moldau.streams.', '');
        return value === 0 ? [] : [name, ...Object.values(attributes), JSON.stringify(value)].join(' ');
      }),
    );
  return { app, stop, collect, listSeries };
}

test('reports the status of an application until it is stopped', async () => {
  const { app, stop, listSeries } = setUp();
  assert.deepEqual(await listSeries(), [
    'records.processed stats 1',
    'records.late stats 2',
    'records.dropped stats 3',
    'records.incomplete stats 17',
    'records.unmatched stats 14',
    'records.unsorted stats 15',
    'records.failed stats 4',
    'records.restored stats 5',
    'commits stats 6',
    'commits.failed stats 7',
    'rebalances stats 8',
    'instances stats restoring 1',
    'tasks stats restoring 1',
    'tasks stats running 1',
    'task.lag stats clicks-0 running 11',
    'task.lag stats clicks-1 restoring 13',
    'task.watermark stats clicks-0 16',
    'store.entries stats clicks-0 counts 12',
    'cache.size stats 9',
  ]);
  stop();
  app.status = { ...STATUS, cacheBytes: 99 };
  assert.ok(!(await listSeries()).includes('cache.size stats 99'));
});

test('reports 0 for a task that has moved to another instance', async () => {
  const { app, listSeries } = setUp();
  await listSeries();
  app.status = { ...STATUS, tasks: STATUS.tasks.slice(0, 1) };
  assert.deepEqual(
    (await listSeries()).filter((series) => series.startsWith('task')),
    ['tasks stats running 1', 'task.lag stats clicks-0 running 11', 'task.watermark stats clicks-0 16'],
  );
});

test('reports how long a watermark stands still, but only while its task waits', async (t) => {
  const { app, listSeries } = setUp();
  const now = t.mock.method(performance, 'now');
  const listHeld = async (
    seconds: number,
    task: { watermark: number; heldBy?: string },
  ): Promise<string[]> => {
    now.mock.mockImplementation(() => 1000 * seconds);
    app.status = { ...STATUS, tasks: [{ id: 'orders-0', state: 'running', lag: 0, entries: {}, ...task }] };
    return (await listSeries()).filter((series) => series.startsWith('task.held'));
  };
  const heldBy = 'payments-2';
  assert.deepEqual(await listHeld(10, { watermark: 1, heldBy }), []);
  assert.deepEqual(await listHeld(20, { watermark: 1 }), []);
  assert.deepEqual(await listHeld(40, { watermark: 1, heldBy }), ['task.held stats orders-0 payments-2 30']);
  assert.deepEqual(await listHeld(50, { watermark: 2, heldBy }), []);
  assert.deepEqual(await listHeld(55, { watermark: 2, heldBy }), ['task.held stats orders-0 payments-2 5']);
});

test('the metrics reference lists every metric and attribute', async () => {
  const page = readFileSync(new URL('../../../../docs/reference/metrics.md', import.meta.url), 'utf8');
  const { app, collect } = setUp();
  app.status = { ...STATUS, tasks: STATUS.tasks.map((task) => ({ ...task, heldBy: 'clicks-2' })) };
  await collect();
  for (const { descriptor, dataPoints } of await collect())
    for (const name of [descriptor.name, ...Object.keys(dataPoints[0]!.attributes)])
      assert.ok(page.includes(`\`${name}\``), name);
});
