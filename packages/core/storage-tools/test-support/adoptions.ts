// Test helpers that run `adopt` on a simulated disk and inspect the resulting data directory.
import assert from 'node:assert/strict';
import { batchBaseOffset, batchLastOffset, batchPositions } from '@moldau/protocol/records';
import type { Disk } from '@moldau/runtime';
import { SeededRandom, SimulatedScheduler } from '@moldau/runtime/simulated';
import { openLocalLogStore } from '@moldau/broker/test-support/internals';
import { TEST_CONFIG, RecordingObserver } from '@moldau/broker/test-support/storage';
import type { PartitionLog } from '@moldau/broker/storage';
import { openLocalMetadataStore } from '@moldau/broker/local-storage';
import type { MetadataImage } from '@moldau/broker/metadata';
import { KAFKA_LOG_DIR, snapshotDirectory, testTopicId } from './kafka-log-dir.ts';
import { AdoptError, type AdoptErrorCode } from '../src/adopt/adopt-error.ts';
import { adopt, type AdoptOptions, type AdoptReport } from '../src/adopt/adopt.ts';

export const DATA = '/moldau/data';

export function adoptOptions(disk: Disk, overrides: Partial<AdoptOptions> = {}): AdoptOptions {
  return {
    disk,
    clock: SimulatedScheduler.fromSeed(1).clock,
    random: new SeededRandom(1),
    from: [KAFKA_LOG_DIR],
    data: DATA,
    link: false,
    dryRun: false,
    topics: undefined,
    withoutGroups: false,
    withoutSecurity: false,
    allowMissing: false,
    allowGaps: false,
    ...overrides,
  };
}

/** Runs `adopt` and asserts that the source is unchanged, whether or not it succeeds. */
export async function runAdopt(disk: Disk, overrides: Partial<AdoptOptions> = {}): Promise<AdoptReport> {
  const before = await snapshotDirectory(disk, '/kafka');
  try {
    return await adopt(adoptOptions(disk, overrides));
  } finally {
    assert.deepEqual(await snapshotDirectory(disk, '/kafka'), before, 'the source must be unchanged');
  }
}

export async function assertAdoptRejected(
  disk: Disk,
  code: AdoptErrorCode,
  message: RegExp,
  overrides: Partial<AdoptOptions> = {},
): Promise<void> {
  await assert.rejects(runAdopt(disk, overrides), (error) => {
    assert.ok(error instanceof AdoptError, String(error));
    assert.equal(error.code, code, error.message);
    assert.match(error.message, message);
    return true;
  });
  if (await disk.exists(DATA))
    assert.equal((await readAdoptedImage(disk)).topics.size, 0, 'nothing was adopted');
}

export async function readAdoptedImage(disk: Disk): Promise<MetadataImage> {
  const store = await openLocalMetadataStore({ disk, directory: `${DATA}/metadata` });
  await store.close();
  return store.image;
}

/** Opens a partition of the adopted directory as a broker would at startup. */
export async function withLog<T>(
  disk: Disk,
  topic: string,
  partition: number,
  work: (log: PartitionLog, observer: RecordingObserver) => Promise<T>,
): Promise<T> {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const openAndRun = async (): Promise<T> => {
    const store = await openLocalLogStore({
      disk,
      clock: scheduler.clock,
      directory: `${DATA}/logs`,
      onFatal: (reason) => assert.fail(reason),
    });
    const observer = new RecordingObserver();
    try {
      const log = await store.open({ topic, topicId: testTopicId(topic), partition }, TEST_CONFIG, observer);
      return await work(log, observer);
    } finally {
      await store.close();
    }
  };
  return scheduler.run(openAndRun());
}

/** Returns the offset range of each readable batch, as `base-last`. */
export async function readAdoptedBatches(disk: Disk, topic: string, partition = 0): Promise<string[]> {
  return withLog(disk, topic, partition, (log) => readBatchRanges(log));
}

export async function readBatchRanges(log: PartitionLog): Promise<string[]> {
  const found: string[] = [];
  for (let offset = log.startOffset; offset < log.durableEndOffset;) {
    const slice = await log.read(offset, { maxBytes: 1e6, atLeastOneBatch: true, upToOffset: Infinity });
    assert.ok(slice.byteLength > 0, `nothing at ${offset}`);
    for (const bytes of slice.buffers) {
      for (const at of batchPositions(bytes)) {
        found.push(`${batchBaseOffset(bytes, at)}-${batchLastOffset(bytes, at)}`);
        offset = batchLastOffset(bytes, at) + 1;
      }
    }
  }
  return found;
}
