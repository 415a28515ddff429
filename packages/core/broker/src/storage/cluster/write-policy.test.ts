// Checks the throughput, latency and cost that the write policy gives to models of common producers.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { type ProducerModel, runWriteLoad } from '../../../test-support/storage/cluster/write-load.ts';
import { KB, OTHER_TOPIC_ID, range } from '../../../test-support/storage/log-fixture.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from './config.ts';
import { WritePolicy } from './write-policy.ts';

const MB = 1024 * KB;
const MAX_DOLLARS_PER_TB = 2.5;
/** The time from the start of an upload until its commit has finished, without the slow requests. */
const UPLOAD_COMMIT_MS = 54;

const librdkafka = (maxInFlight: number): ProducerModel => ({
  partitions: [0],
  batchBytes: 976 * KB,
  maxInFlight,
});
const java = (partitions: number): ProducerModel => ({
  partitions: range(0, partitions),
  batchBytes: 16 * KB,
  maxInFlight: 5,
});
/** 1,000 records of 1 KB per second, with `linger.ms=5`. */
const PACED: ProducerModel = { partitions: [1], batchBytes: 5 * KB, maxInFlight: Infinity, intervalMs: 5 };

/** Sends at a fixed rate, whatever the latency. */
const steadyLoad = (mbPerSecond: number, batchBytes = 64 * KB): ProducerModel => ({
  partitions: range(0, 32),
  batchBytes,
  batchesPerRequest: (128 * KB) / batchBytes,
  maxInFlight: Infinity,
  intervalMs: 125 / mbPerSecond,
});
/** Sends 20 records of 20 KB per second to its own topic. */
const SERVICE: ProducerModel = { ...PACED, topicId: OTHER_TOPIC_ID, batchBytes: 20 * KB, intervalMs: 50 };
/** Starts bulk mode. */
const BURST: ProducerModel = { ...librdkafka(8), requests: 8 };
const STEADY_RUN = { warmUpMs: 3000, ms: 2000, storeMbPerSecond: 80 };

function limitMbPerSecond({ partitions, batchBytes, maxInFlight }: ProducerModel, commitMs: number): number {
  return (partitions.length * batchBytes * maxInFlight) / MB / (commitMs / 1000);
}

function assertAtLeast(actual: number, expected: number): void {
  assert.ok(actual >= expected, `${actual} is less than ${expected}`);
}

function assertAtMost(actual: number, expected: number): void {
  assert.ok(actual <= expected, `${actual} is more than ${expected}`);
}

describe('WritePolicy', () => {
  for (const [mbPerSecond, p50Ms] of [
    [15, 6],
    [18, 15],
    [20, 50],
    [28, 90],
    [50, 130],
  ] as const)
    it(`has a median of at most ${p50Ms} ms at ${mbPerSecond} MB/s after a burst, and keeps a small producer fast`, async () => {
      const result = await runWriteLoad({
        ...STEADY_RUN,
        producers: [steadyLoad(mbPerSecond), SERVICE, BURST],
      });
      assertAtMost(result.producers[0]!.p50Ms, p50Ms);
      assertAtMost(result.producers[1]!.p99Ms, 25);
    });

  it('uploads larger objects at 100 MB/s, which lowers the cost', async () => {
    const result = await runWriteLoad({ ...STEADY_RUN, producers: [steadyLoad(100, 128 * KB)] });
    assertAtMost(result.dollarsPerTb, 1.3);
    assertAtMost(result.producers[0]!.p50Ms, 170);
  });

  it('keeps a bulk load of small batches out of PostgreSQL', async () => {
    const producers = [{ ...steadyLoad(50, 8 * KB), partitions: range(0, 1000) }, SERVICE];
    const result = await runWriteLoad({ ...STEADY_RUN, warmUpMs: 2000, ms: 500, producers });
    assertAtMost(result.inlineMbPerSecond, 1);
    assertAtMost(result.producers[1]!.p50Ms, 6);
  });

  it('gives a producer with 1 MB in flight more throughput than uploads alone, within the cost limit', async () => {
    const result = await runWriteLoad({ producers: [librdkafka(1)], ms: 6000 });
    assertAtLeast(result.mbPerSecond, 1.25 * limitMbPerSecond(librdkafka(1), UPLOAD_COMMIT_MS));
    assertAtMost(result.dollarsPerTb, MAX_DOLLARS_PER_TB);
  });

  it('commits 1 MB at 80 % of the inline limit if the inline budget allows it', async () => {
    const config = { inlineBytesPerSecond: 3 * 128 * MB };
    const result = await runWriteLoad({ producers: [librdkafka(1)], ms: 1000, config });
    assertAtLeast(result.mbPerSecond, 0.8 * limitMbPerSecond(librdkafka(1), 11));
  });

  for (const [name, producer] of [
    ['one partition', librdkafka(5)],
    ['64 partitions', java(64)],
  ] as const)
    it(`uploads 5 MB in flight for ${name} at 80 % of the limit, and spares PostgreSQL`, async () => {
      const result = await runWriteLoad({ producers: [producer], ms: 3000 });
      assertAtLeast(result.mbPerSecond, 0.8 * limitMbPerSecond(producer, UPLOAD_COMMIT_MS));
      assertAtMost(result.inlineMbPerSecond, 0.05 * result.mbPerSecond);
      assertAtMost(result.dollarsPerTb, MAX_DOLLARS_PER_TB);
    });

  it('holds a producer of many small commits to the inline budget, without uploading them', async () => {
    const config = { inlineBytesPerSecond: 3 * 4 * MB };
    const result = await runWriteLoad({ producers: [java(2)], ms: 2000, config });
    assertAtLeast(result.mbPerSecond, 4);
    // The budget starts with half a second's worth of bytes.
    assertAtMost(result.inlineMbPerSecond, (4 * 2.5) / 2);
    assert.equal(result.inlineMbPerSecond, result.mbPerSecond);
    // A new topic counts as small at first. When it no longer does, it waits once for what it has overdrawn.
    const steady = await runWriteLoad({ producers: [java(2)], warmUpMs: 500, ms: 2000, config });
    assertAtMost(steady.producers[0]!.p99Ms, UPLOAD_COMMIT_MS);
  });

  it('pipelines the uploads of 16 producers, and hedges the slow ones', async () => {
    const producers = range(0, 16).map(() => ({ ...java(1), batchBytes: 128 * KB }));
    const result = await runWriteLoad({ producers, ms: 3000 });
    assertAtLeast(result.mbPerSecond, 0.8 * 16 * limitMbPerSecond(producers[0]!, UPLOAD_COMMIT_MS + 4));
    assertAtMost(result.producers[0]!.p99Ms, 200);
    assertAtMost(result.dollarsPerTb, MAX_DOLLARS_PER_TB);
  });

  for (const maxInFlight of [1, 5])
    it(`keeps small writes under 25 ms beside a producer with ${maxInFlight} MB in flight`, async () => {
      const result = await runWriteLoad({ producers: [PACED, librdkafka(maxInFlight)], ms: 3000 });
      assertAtMost(result.producers[0]!.p99Ms, 25);
    });

  it('commits a large batch inline although another partition has new batches for every commit', async () => {
    const steady = { partitions: [0], batchBytes: 32 * KB, maxInFlight: Infinity, intervalMs: 1 };
    const rare = { partitions: [1], batchBytes: 1200 * KB, maxInFlight: 1, intervalMs: 100 };
    const config = { inlineBytesPerSecond: 3 * 128 * MB };
    const result = await runWriteLoad({ producers: [steady, rare], ms: 500, config });
    assertAtLeast(result.producers[1]!.mbPerSecond, 5);
  });

  it('divides 48 MB/s of inline writes among the busy processes of a large cluster', async () => {
    const producers = [SERVICE, steadyLoad(7)];
    const result = await runWriteLoad({ ...STEADY_RUN, producers, processes: 12 });
    assertAtMost(result.inlineMbPerSecond, 4.5);
    assertAtLeast(result.mbPerSecond, 6.5);
    assertAtMost(result.producers[0]!.p99Ms, 25);
  });

  for (const processes of [3, 24])
    for (const [name, producer] of [
      ['librdkafka', librdkafka(1)],
      ['Java', java(4)],
    ] as const)
      it(`gives a lone ${name} producer 45 MB/s among ${processes} processes`, async () => {
        const result = await runWriteLoad({
          ...STEADY_RUN,
          ms: 1000,
          producers: [producer],
          processes,
          areOthersIdle: true,
        });
        assertAtLeast(result.mbPerSecond, 45);
      });

  it('lingers longer and declares a stall later after a slow upload', () => {
    for (const [uploadMs, lingerMs, stalledInMs] of [
      [30, 20, 2000],
      [1000, 200, 3000],
      [60_000, 200, 6000],
    ] as const) {
      const clock = new SimulatedClock();
      const policy = new WritePolicy(
        clock,
        DEFAULT_CLUSTER_LOG_CONFIG,
        { isBehind: false },
        { bytesPerSecond: 100 * MB, inlineLimit: 16 * MB },
      );
      const decide = (bytes: number) => policy.decide({ bytes, readyBytes: bytes, hasOversizedBatch: false });
      assert.equal(decide(16 * MB), 'upload');
      policy.onUploadStarted(16 * MB);
      clock.advance(uploadMs);
      policy.onUploadsFinished(1);
      assert.equal(decide(100 * KB), lingerMs);
      clock.advance(lingerMs);
      assert.equal(decide(100 * KB), 'inline');
      policy.onUploadStarted(16 * MB);
      assert.equal(policy.stalledInMs, stalledInMs);
    }
  });

  it('slows down large writes instead of filling the journal while object storage is slow', async () => {
    const result = await runWriteLoad({ producers: [PACED, java(1)], ms: 4000, storeMs: 1500 });
    assert.equal(result.rewrittenBytes, 0);
    assertAtMost(result.producers[0]!.p99Ms, 25);
  });
});
