import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import type { Clock } from '@moldau/runtime';
import { Histogram } from './histogram.ts';
import { PrometheusEndpoint } from './prometheus-endpoint.ts';
import type { MetricFamily } from './registry.ts';

const family = (fields: Partial<MetricFamily>): MetricFamily => ({
  name: 'm',
  type: 'gauge',
  help: 'Help.',
  labels: [],
  values: [1],
  labelValues: [],
  ...fields,
});

const LARGE = family({
  labels: ['partition'],
  values: Array.from({ length: 30_000 }, (_, i) => i),
  labelValues: Array.from({ length: 30_000 }, (_, i) => i),
});

/** Creates an endpoint whose clock advances by 10 ms with every reading, so that every step yields. */
function setUp(...families: MetricFamily[]) {
  const counts = { collections: 0, yields: 0 };
  let nowMs = 0;
  const clock: Clock = {
    now: () => 0,
    monotonic: () => (nowMs += 10),
    setTimer: () => assert.fail('unexpected timer'),
    defer: (callback) => {
      counts.yields += 1;
      queueMicrotask(callback);
    },
  };
  const collect = async (): Promise<MetricFamily[]> => {
    counts.collections += 1;
    return families;
  };
  const endpoint = new PrometheusEndpoint({ collect }, clock);
  const get = (acceptEncoding = ''): Promise<Response> =>
    endpoint.respond(
      new Request('http://broker/metrics', { headers: { 'accept-encoding': acceptEncoding } }),
    );
  const lines = async (): Promise<string[]> => (await (await get()).text()).split('\n');
  return { counts, get, lines };
}

test('escapes label values, and omits a label whose value is empty', async () => {
  const { lines } = setUp(family({ labels: ['a', 'b', 'c'], labelValues: ['x"\\\n', '', 0] }));
  assert.deepEqual(await lines(), [
    '# HELP m Help.',
    '# TYPE m gauge',
    String.raw`m{a="x\"\\\n",c="0"} 1`,
    '',
  ]);
});

test('renders a histogram with cumulative buckets', async () => {
  const times = new Histogram([1, 2]);
  for (const value of [1, 2, 2, 9]) times.observe(value);
  const { lines } = setUp(
    family({ type: 'histogram', labels: ['api'], values: [times], labelValues: ['x'] }),
  );
  assert.deepEqual((await lines()).slice(1, -1), [
    '# TYPE m histogram',
    'm_bucket{api="x",le="1"} 1',
    'm_bucket{api="x",le="2"} 3',
    'm_bucket{api="x",le="+Inf"} 4',
    'm_sum{api="x"} 14',
    'm_count{api="x"} 4',
  ]);
});

test('declares a gauge whose name ends in _count as untyped', async () => {
  const { lines } = setUp(family({ name: 'connection_count' }));
  assert.equal((await lines())[1], '# TYPE connection_count untyped');
});

test('renders a large metric in many steps, with one HELP and one TYPE line', async () => {
  const { lines, counts } = setUp(LARGE);
  const series = LARGE.labelValues.map((i) => `m{partition="${i}"} ${i}`);
  assert.deepEqual(await lines(), ['# HELP m Help.', '# TYPE m gauge', ...series, '']);
  assert.ok(counts.yields >= 100, `${counts.yields} yields`);
});

test('compresses the body only if the client accepts gzip', async () => {
  const { get } = setUp(LARGE);
  const plain = await (await get()).text();
  for (const accepted of ['gzip', 'br, GZIP;q=0.5']) {
    const response = await get(accepted);
    assert.equal(response.headers.get('content-encoding'), 'gzip');
    assert.equal(gunzipSync(await response.arrayBuffer()).toString(), plain);
  }
  for (const accepted of ['identity', 'gzip;q=0', 'gzip; q=0.0, br'])
    assert.equal((await get(accepted)).headers.get('content-encoding'), null, accepted);
});

test('concurrent scrapes share one rendered body', async () => {
  const { get, counts } = setUp(LARGE);
  const bodies = await Promise.all([get(), get()].map(async (response) => (await response).text()));
  assert.equal(bodies[0], bodies[1]);
  assert.equal(counts.collections, 1);
});
