// Runs the preparer with a real worker thread.
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { CODEC_NAMES, type CodecName } from '@moldau/protocol/compression';
import {
  batchCodecId,
  batchMaxTimestamp,
  buildBatch,
  readRecords,
  setBatchMaxTimestamp,
} from '@moldau/protocol/records';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { poll } from '@moldau/runtime/test-support';
import type { RecordVisitor } from '@moldau/protocol/records/schema-validator';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { getTopicConfig, type TopicConfig } from '../config/topic-config.ts';
import { emptyImage } from '../metadata-image/apply-change.ts';
import { silentLogger } from '../instrumentation/logger.ts';
import { WorkerPool } from '../resources/worker-pool.ts';
import type { BatchValidationError } from './append-result.ts';
import { type BatchJob, runOnWorker } from './batch-job.ts';
import { BatchPreparer, type BatchWorkers, startBatchWorker } from './batch-preparer.ts';

const DEFAULTS = getTopicConfig(emptyImage(), parseBrokerConfig('', []).config, 'topic');
const MB = 1024 * 1024;
const INCOMPRESSIBLE = new SeededRandom(1).bytes(40_000);

const batchOf = (codec: CodecName, zeros = 0): Uint8Array =>
  buildBatch({
    codec,
    records: [INCOMPRESSIBLE, new Uint8Array(zeros)].map((value) => ({ timestamp: 7, value })),
  });

const jobOf = (records: Uint8Array): BatchJob => ({
  records,
  config: DEFAULTS,
  recompression: undefined,
  nowMs: 7,
});

async function setUp(t: TestContext) {
  const clock = new SimulatedClock();
  const pool: BatchWorkers = new WorkerPool({
    maxThreads: 1,
    clock,
    logger: silentLogger(),
    startThread: startBatchWorker,
  });
  t.after(() => pool.close());
  assert.ok(await poll(() => pool.find(16 * MB) !== undefined));
  const preparer = new BatchPreparer(new CooperativeScheduler(clock), undefined, undefined, pool);
  const prepare = (records: Uint8Array, config: Partial<TopicConfig> = {}, visit?: RecordVisitor) => {
    const prepared = preparer.prepare({ records, nowMs: 7, owner: pool }, { ...DEFAULTS, ...config }, visit);
    assert.ok(prepared instanceof Promise);
    return prepared;
  };
  return { pool, prepare };
}

describe('a worker thread', () => {
  it('prepares batches as the event loop does, and fails its jobs when it crashes', async (t) => {
    const { pool, prepare } = await setUp(t);
    for (const codec of CODEC_NAMES.slice(1)) {
      const batch = batchOf(codec);
      setBatchMaxTimestamp(batch, 0, 'CreateTime', 99);
      assert.equal(await prepare(batch), batch);
      assert.equal(batchMaxTimestamp(batch, 0), 7);

      const plain = (await prepare(batch, { compressionType: 'uncompressed' })) as Uint8Array;
      assert.deepEqual([batchCodecId(plain, 0), [...readRecords(plain)].length], [0, 2]);

      const withoutKeys = await prepare(batch, { log: { ...DEFAULTS.log, compacts: true } });
      assert.equal((withoutKeys as BatchValidationError).records?.length, 2);
      for (const rejected of [
        prepare(batch.subarray(0, -5)),
        prepare(batch, { maxDecompressedMessageBytes: 99 }),
      ])
        assert.equal(((await rejected) as BatchValidationError).error, ErrorCode.INVALID_RECORD);
    }
    for (const zeros of [5, 3 * MB]) {
      const batch = batchOf('zstd', zeros);
      setBatchMaxTimestamp(batch, 0, 'CreateTime', 99);
      const sizes: unknown[] = [];
      assert.equal(await prepare(batch, {}, ({ value }) => sizes.push(value?.length)), batch);
      assert.deepEqual([sizes, batchMaxTimestamp(batch, 0)], [[40_000, zeros], 7]);
    }
    const tooLargeForWorker = batchOf('zstd', 17 * MB);
    assert.equal(await prepare(tooLargeForWorker), tooLargeForWorker);

    const crash = pool.find(1)!({} as BatchJob, []);
    await Promise.all([crash, prepare(batchOf('lz4'))].map((job) => assert.rejects(job, /thread exited/)));
  });

  it('abandons a job if its output is too large, or if it takes too long', () => {
    assert.equal(
      runOnWorker(jobOf(batchOf('zstd', 17 * MB)), () => 0),
      undefined,
    );
    const job = jobOf(batchOf('zstd', MB));
    assert.equal(
      runOnWorker(job, () => 0),
      7,
    );
    let nowMs = 0;
    assert.equal(
      runOnWorker(job, () => (nowMs += 20)),
      undefined,
    );
  });
});
