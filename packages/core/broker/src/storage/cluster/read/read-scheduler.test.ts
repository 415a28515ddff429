// Tests the read-ahead policy with 50 ms of latency. To save time, the tests of one partition scale all sizes
// and rates down to a sixteenth of the defaults.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { MB, ReadFixture } from '../../../../test-support/storage/cluster/read-fixture.ts';
import { KB, range } from '../../../../test-support/storage/log-fixture.ts';
import { READ_LIMITS } from '../config.ts';

const SCALED = { readCacheBytes: 6 * MB, firstReadBytes: 64 * KB, readAheadBytes: 128 * KB };
const FAST = { rate: 20, partitionMaxBytes: 64 * KB };

/** Returns a fixture whose logs have unindexed rows, so that batches span the requested ranges. */
async function withLogs(count: number, megabytes: number): Promise<ReadFixture> {
  const fixture = new ReadFixture(SCALED);
  for (const logId of range(0, count))
    for (const _ of range(0, megabytes)) await fixture.write([logId], { batches: 17, batchBytes: 61_000 });
  return fixture;
}

function assertAmplification({ downloadedBytes, storedBytes }: ReadFixture, limit: number): void {
  assert(downloadedBytes <= limit * storedBytes, `downloaded ${downloadedBytes} of ${storedBytes} bytes`);
}

describe('one reader of one partition', () => {
  it("reaches 80% of the consumer's rate, within the memory limit", async () => {
    const fixture = await withLogs(1, 48);
    const rate = await fixture.scheduler.run(fixture.consume(fixture.logs, FAST));
    assert(rate > 0.8 * FAST.rate, `${rate} MB/s`);
    assert(fixture.peak.bytes < 1.05 * SCALED.readCacheBytes, `${fixture.peak.bytes} bytes`);
    assertAmplification(fixture, 1.05);
    assert(fixture.lookups < 15, `${fixture.lookups} lookups`);
  });

  for (const [condition, rate, latencyMs] of [
    ['the consumer is slow', 1, 50],
    ['the latency is low', 10, 2],
  ] as const) {
    it(`reads less far ahead if ${condition}`, async () => {
      const fixture = await withLogs(1, 8);
      fixture.objects.faults.setLatencies({ get: { minMs: latencyMs, maxMs: latencyMs } });
      await fixture.scheduler.run(fixture.consume(fixture.logs, { ...FAST, rate }));
      assert(fixture.peak.readAheadBytes < MB, `${fixture.peak.readAheadBytes} bytes`);
    });
  }

  it('releases its memory after it has stopped reading', async () => {
    const fixture = await withLogs(1, 8);
    await fixture.scheduler.run(fixture.consume(fixture.logs, { ...FAST, stopAfterBytes: 2 * MB }));
    await fixture.scheduler.runFor(READ_LIMITS.abandonedMs / 2);
    assert(fixture.stored.bytes > MB);
    await fixture.scheduler.runFor(READ_LIMITS.abandonedMs);
    assert.equal(fixture.stored.bytes, 0);
  });

  it('gets a batch that is larger than its window, although its fetches never wait', async () => {
    const fixture = new ReadFixture(SCALED);
    await fixture.write([0], { batches: 2, batchBytes: 3 * SCALED.firstReadBytes });
    // A fetch only calls `prefetch` as long as another partition has records in memory.
    const isLoading = (): boolean => fixture.cache.prefetch(fixture.logs[0]!, 0, fixture);
    for (let fetches = 0; fetches < 100 && isLoading(); fetches++) await fixture.scheduler.runFor(20);
    assert.equal(isLoading(), false);
  });

  it('downloads little more than a single read needs', async () => {
    const fixture = new ReadFixture();
    await fixture.write([0], { batches: 512, batchBytes: 16 * KB, isIndexed: true });
    await fixture.scheduler.run(fixture.consume(fixture.logs, { from: 200, stopAfterBytes: 1 }));
    await fixture.scheduler.runFor(1000);
    assert.equal(fixture.objects.requests.get, 1);
    assert(fixture.downloadedBytes <= 1.25 * MB, `${fixture.downloadedBytes} bytes`);
  });
});

describe('several readers', () => {
  it("divide the memory equally, and do not evict each other's data", async () => {
    const fixture = await withLogs(4, 8);
    const consumers = fixture.logs.map((log) => fixture.consume([log], { ...FAST, rate: Infinity }));
    const rates = await fixture.scheduler.run(Promise.all(consumers));
    assert(Math.min(...rates) > 0.7 * Math.max(...rates), `${rates.join(', ')} MB/s`);
    assert(fixture.peak.readAheadBytes <= SCALED.readCacheBytes, `${fixture.peak.readAheadBytes} bytes`);
    assertAmplification(fixture, 1.05);
  });

  it('take over the memory of a reader that has stopped', async () => {
    const fixture = await withLogs(2, 16);
    const unlimited = { ...FAST, rate: Infinity };
    await fixture.scheduler.run(
      fixture.consume([fixture.logs[0]!], { ...unlimited, stopAfterBytes: 8 * MB }),
    );
    await fixture.scheduler.runFor(3000);
    const rate = await fixture.scheduler.run(fixture.consume([fixture.logs[1]!], unlimited));
    assert(rate > 20, `${rate} MB/s`);
  });

  it('keep their streams when another reader opens more than the limit', async () => {
    const fixture = await withLogs(1, 1);
    const { stored, logs } = fixture;
    const stream = stored.open(logs[0]!, 0, {});
    const greedyReader = {};
    const others = range(0, READ_LIMITS.streams.value).map(() => stored.open(logs[0]!, 17, greedyReader));
    await fixture.scheduler.runFor(1);
    assert.equal(stored.isOpen(stream), true);
    assert.equal(stored.isOpen(others[0]!), false);
  });

  it('are limited to a few streams in each partition', async (t) => {
    const { stored, cache, logs } = await withLogs(1, 2);
    const open = t.mock.method(stored, 'open');
    const reader = {};
    for (const offset of range(0, 34)) cache.prefetch(logs[0]!, offset, reader);
    const remaining = open.mock.calls.filter(({ result }) => stored.isOpen(result!));
    assert.deepEqual(
      [open.mock.callCount(), remaining.length],
      [34, READ_LIMITS.streamsPerReaderAndLog.value],
    );
  });

  it('all finish if their first reads alone exceed the memory limit', async () => {
    const fixture = new ReadFixture({ ...SCALED, readCacheBytes: MB });
    for (const logId of range(0, 60)) await fixture.write([logId], { batches: 2, batchBytes: 20 * KB });
    const options = { rate: 0.1, partitionMaxBytes: KB };
    await fixture.scheduler.run(Promise.all(fixture.logs.map((log) => fixture.consume([log], options))));
    assert(fixture.peak.bytes < 1.2 * MB, `${fixture.peak.bytes} bytes`);
  });
});

describe('one reader of many partitions', () => {
  const PARTITIONS = range(0, 400);

  it('reads each object about once if objects mix small rows of random partitions', async () => {
    const fixture = new ReadFixture({ readCacheBytes: 3 * MB });
    const { random } = fixture.scheduler;
    for (const _ of range(0, 40)) {
      const logIds = PARTITIONS.filter(() => random.chance(0.25));
      await fixture.write(logIds, { batches: 1, batchBytes: 2 * KB });
    }
    const rate = await fixture.scheduler.run(fixture.consume(fixture.logs, { rate: 10 }));
    assert(rate > 8, `${rate} MB/s`);
    assert(fixture.objects.requests.get <= 50, `${fixture.objects.requests.get} requests`);
    assertAmplification(fixture, 1.2);
    assert(fixture.lookups <= 14 && fixture.peak.lookups === 2, `${fixture.lookups} lookups`);
  });

  it('combines neighboring merged rows, and skips the partitions of other readers', async () => {
    const fixture = new ReadFixture();
    await fixture.write(PARTITIONS, { batches: 4, batchBytes: 8 * KB, isIndexed: true });
    await fixture.scheduler.run(fixture.consume(fixture.logs.slice(100, 300)));
    assert(fixture.objects.requests.get <= 8, `${fixture.objects.requests.get} requests`);
    assertAmplification(fixture, 0.5);
  });
});

it('does not repeat a lookup of rows that are still in the journal until it needs them', async () => {
  const fixture = await withLogs(1, 2);
  const log = fixture.logs[0]!;
  const stopAfterBytes = fixture.storedBytes - 100 * KB;
  log.storedEnd += 10;
  await fixture.scheduler.run(fixture.consume([log], { ...FAST, stopAfterBytes }));
  assert(fixture.lookups <= 4, `${fixture.lookups} lookups`);
});
