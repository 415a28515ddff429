// Tier: slow, because it takes many seconds.
// Compaction triggers, and compaction running concurrently with other log operations.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  BATCH_CRC_AT,
  BATCH_LAST_OFFSET_DELTA_AT,
  BATCH_RECORD_COUNT_AT,
  batchBaseOffset,
  batchComputedCrc,
  batchPositions,
  buildBatch,
} from '@moldau/protocol/records';
import {
  COMPACTED,
  KeyedWriter,
  readContent,
  toTable,
} from '../../../../test-support/storage/compaction-fixture.ts';
import {
  batchAt,
  createCompactedLog,
  FILES_ONLY,
  KB,
  type LocalLogFixture,
  OTHER_TOPIC_ID,
  sliceBaseOffsets,
} from '../../../../test-support/storage/local-log-fixture.ts';
import type { LogConfig, PartitionLog } from '../../partition-log.ts';

const RETENTION = COMPACTED.deleteRetentionMs;

/** Appends `count` single-record batches that cycle through `keys` keys. */
async function fill(
  fixture: LocalLogFixture,
  writer: KeyedWriter,
  count: number,
  keys: number,
): Promise<void> {
  for (let i = 0; i < count; i++) writer.write({ records: [[`key-${i % keys}`, `${i} ${'.'.repeat(60)}`]] });
  await fixture.runFor(50);
}

async function compact(fixture: LocalLogFixture, log: PartitionLog) {
  const nowMs = fixture.scheduler.clock.now();
  return { nowMs, ...(await fixture.run(log.compact(nowMs))) };
}

async function segments(fixture: LocalLogFixture, directory = 'topic-0'): Promise<number[]> {
  return (await fixture.names(directory))
    .filter((name) => name.endsWith('.log'))
    .map((name) => Number(name.slice(0, 20)));
}

/** Waits for a moment of simulated time. */
function pause(fixture: LocalLogFixture): Promise<void> {
  return new Promise((resolve) => fixture.scheduler.clock.setTimer(0.05, resolve));
}

describe('compaction', () => {
  it('keeps the latest record of each key at its offset, in fewer segments', async () => {
    const { fixture, log, writer } = await createCompactedLog();
    await fill(fixture, writer, 80, 4);
    const before = await segments(fixture);
    const sizeBefore = log.sizeInBytes;
    const result = await compact(fixture, log);
    assert.equal(result.cleanedTo, before.at(-1), 'up to the active segment');
    assert.equal(result.passes, 1);
    assert.deepEqual(
      (await readContent(fixture, log)).records,
      writer.applyCompaction(result.cleanedTo, result.nowMs, RETENTION),
    );
    assert.deepEqual(await segments(fixture), [0, result.cleanedTo]);
    assert.equal(sizeBefore - log.sizeInBytes, result.bytesBefore - result.bytesAfter);
    await fixture.runFor(50);
    assert.deepEqual(
      (await fixture.names('topic-0')).filter((name) => name.includes('deleted')),
      [],
    );
    assert.equal((await compact(fixture, log)).compacted, false, 'nothing is left to compact');
  });

  it('restores its progress after a restart, or repeats work that was not checkpointed', async () => {
    for (const restart of ['reopen', 'powerCut'] as const) {
      const { fixture, log, writer } = await createCompactedLog();
      await fill(fixture, writer, 80, 4);
      const { cleanedTo, nowMs } = await compact(fixture, log);
      await fixture[restart]();
      const again = await fixture.open(0, COMPACTED);
      assert.deepEqual(
        (await readContent(fixture, again)).records,
        writer.applyCompaction(cleanedTo, nowMs, RETENTION),
      );
      assert.equal((await compact(fixture, again)).compacted, restart === 'powerCut');
      assert.equal(
        again.sizeInBytes,
        (await content(fixture, 'topic-0')).reduce((sum, size) => sum + size, 0),
      );
    }
  });

  it('includes durable batches that have not been flushed', async () => {
    const { fixture, log, writer } = await createCompactedLog(COMPACTED, 1, {});
    await fill(fixture, writer, 80, 4);
    assert.deepEqual(await segments(fixture), []);
    const result = await compact(fixture, log);
    assert(result.cleanedTo > 70);
    assert.deepEqual(
      (await readContent(fixture, log)).records,
      writer.applyCompaction(result.cleanedTo, result.nowMs, RETENTION),
    );
  });

  it('recovers from a WAL that refers to segments replaced by compaction', async () => {
    const config = { ...COMPACTED, segmentBytes: 4 * KB };
    for (const restart of ['kill', 'powerCut'] as const) {
      const { fixture, log, writer } = await createCompactedLog(config, 1, {
        tailMaxBytes: 0,
        directMinBytes: 1,
      });
      // A second partition pins all WAL frames.
      (await fixture.open(1)).append([batchAt(0)]);
      for (let i = 0; i < 50; i++) await fill(fixture, writer, 2, 3);
      assert(fixture.count('writeDurably /data/log/topic-0/') > 3, 'direct writes should have been used');
      const result = await compact(fixture, log);
      const expected = writer.applyCompaction(result.cleanedTo, result.nowMs, RETENTION);
      await fill(fixture, writer, 3, 3);
      await fixture[restart]();
      const again = await fixture.open(0, config);
      assert.deepEqual((await readContent(fixture, again)).records.slice(0, expected.length), expected);
      assert.equal((await readContent(fixture, again)).records.length, expected.length + 3);
    }
  });

  it('does not compact at or above the last stable offset', async () => {
    const { fixture, log, writer } = await createCompactedLog();
    await fill(fixture, writer, 30, 2);
    writer.write({ records: [['t', '1']], producerId: 9, transactional: true });
    const stable = log.endOffset - 1;
    await fill(fixture, writer, 30, 2);
    const result = await compact(fixture, log);
    assert(result.cleanedTo <= stable && result.cleanedTo > stable - 10, `${result.cleanedTo} of ${stable}`);
    writer.end(9, 'commit');
    await fixture.runFor(50);
    assert((await compact(fixture, log)).cleanedTo > stable);
  });

  it('does not compact records younger than min.compaction.lag.ms', async () => {
    const { fixture, log, writer } = await createCompactedLog({ ...COMPACTED, minCompactionLagMs: 500 });
    await fill(fixture, writer, 40, 2);
    // Each timestamp is 1000 plus the offset.
    const result = await fixture.run(log.compact(1520));
    // The segment with offsets 14 to 20 is just old enough.
    assert.equal(result.cleanedTo, 21);
  });

  it('makes several passes if the keys do not fit in the key map', async () => {
    const { fixture, log, writer } = await createCompactedLog();
    fixture.cleaner = { ...fixture.cleaner, dedupeBufferBytes: 24 * 10 };
    await fill(fixture, writer, 120, 40);
    const result = await compact(fixture, log);
    assert(result.passes > 3, String(result.passes));
    assert.deepEqual(
      (await readContent(fixture, log)).records,
      writer.applyCompaction(result.cleanedTo, result.nowMs, RETENTION),
    );
  });

  it("drops an aborted transaction's index entry and marker after its records", async () => {
    const config = { ...COMPACTED, deleteRetentionMs: 1000 };
    const { fixture, log, writer } = await createCompactedLog(config);
    writer.write({ records: [['a', 'never']], producerId: 9, transactional: true });
    writer.end(9, 'abort');
    writer.write({ records: [['a', 'yes']], producerId: 9, transactional: true });
    writer.end(9, 'commit');
    const aborted = async () =>
      (await fixture.run(Promise.resolve(log.abortedTransactions(0, log.endOffset)))).length;
    const markers = async () =>
      (await readContent(fixture, log)).batches.filter(({ control }) => control).length;
    const next = async (): Promise<void> => {
      await fill(fixture, writer, 20, 2);
      await compact(fixture, log);
    };
    await next();
    assert.deepEqual(
      [await aborted(), await markers()],
      [1, 2],
      'consumers may still be reading the transaction',
    );
    await next();
    assert.deepEqual([await aborted(), await markers()], [0, 2]);
    await fixture.runFor(1001);
    await next();
    assert.deepEqual([await aborted(), await markers()], [0, 1], 'the commit marker still has data');
    assert.deepEqual(toTable((await readContent(fixture, log)).committed), writer.table());
  });

  it('keeps an emptied segment until it is merged with a neighbor', async () => {
    const { fixture, log, writer } = await createCompactedLog({
      ...COMPACTED,
      deleteRetentionMs: 0,
      segmentBytes: 400,
    });
    for (let i = 0; i < 12; i++) writer.write({ records: [[`key-${i}`, `${i} ${'.'.repeat(60)}`]] });
    for (let i = 0; i < 12; i++) writer.write({ records: [[`key-${i}`, null]] });
    await fill(fixture, writer, 8, 2);
    await compact(fixture, log);
    await fill(fixture, writer, 8, 2);
    await compact(fixture, log);
    const content = await readContent(fixture, log);
    assert.deepEqual(
      content.records.filter(({ value }) => value === null),
      [],
    );
    assert.deepEqual(toTable(content.records), writer.table());
    assert((await segments(fixture)).length < 8);
  });
});

async function content(fixture: LocalLogFixture, directory: string): Promise<number[]> {
  const sizes: number[] = [];
  for (const name of await fixture.names(directory))
    if (name.endsWith('.log')) sizes.push((await fixture.content(`${directory}/${name}`)).length);
  return sizes;
}

describe('during compaction', () => {
  it('consumers can read every offset, regardless of file.delete.delay.ms', async () => {
    for (const fileDeleteDelayMs of [0, 10]) {
      const { fixture, log, writer } = await createCompactedLog({ ...COMPACTED, fileDeleteDelayMs });
      for (let round = 0; round < 3; round++) {
        await fill(fixture, writer, 60, 5);
        const state = { running: true };
        const compacting = compact(fixture, log).finally(() => {
          state.running = false;
        });
        // Four consumers read in a loop, each from its own start offset.
        const readers = [0, 13, 37, 55].map(async (start) => {
          for (let offset = start; state.running;) {
            const slice = await log.read(offset, {
              maxBytes: 300,
              atLeastOneBatch: true,
              upToOffset: Infinity,
            });
            const bases = sliceBaseOffsets(slice);
            assert(
              bases.length > 0 || offset >= log.endOffset,
              `no data at offset ${offset}, log end offset ${log.endOffset}`,
            );
            assert(
              bases.every((base) => base >= offset),
              `${bases.join()} at ${offset}`,
            );
            if (start === 13) assert((await log.findByTimestamp(1000 + offset)) !== undefined);
            if (start === 37) assert((await log.findMaxTimestamp()) !== undefined);
            await pause(fixture);
            offset = bases.length === 0 || bases.at(-1)! + 1 >= log.endOffset ? start : bases.at(-1)! + 1;
          }
        });
        const result = await compacting;
        assert(result.compacted);
        await fixture.run(Promise.all(readers));
        assert.deepEqual(
          (await readContent(fixture, log)).records,
          writer.applyCompaction(result.cleanedTo, result.nowMs, RETENTION),
        );
      }
      assert.deepEqual(fixture.warnings, []);
    }
  });

  it('appends become durable', async () => {
    const { fixture, log, writer } = await createCompactedLog();
    await fill(fixture, writer, 60, 5);
    const state = { running: true };
    const compacting = compact(fixture, log).finally(() => {
      state.running = false;
    });
    const appending = (async () => {
      let appended = 0;
      while (state.running) {
        const end = log.endOffset;
        writer.write({ records: [['k', 'v']] });
        appended += 1;
        while (log.durableEndOffset <= end)
          await new Promise<void>((resolve) => fixture.scheduler.clock.setTimer(0.1, resolve));
      }
      return appended;
    })();
    const result = await compacting;
    assert((await fixture.run(appending)) > 10);
    assert.deepEqual(
      (await readContent(fixture, log)).records,
      writer.applyCompaction(result.cleanedTo, result.nowMs, RETENTION),
    );
  });

  it('the log can be truncated, removed or closed', async () => {
    for (const [action, act] of [
      ['shortened', (log: PartitionLog) => log.deleteBefore(33)],
      ['removed', (log: PartitionLog, fixture: LocalLogFixture) => fixture.store.remove(log.id)],
      ['closed', (_log: PartitionLog, fixture: LocalLogFixture) => fixture.store.close()],
    ] as const) {
      for (let delay = 0; delay < 12; delay += 0.7) {
        const { fixture, log, writer } = await createCompactedLog();
        await fill(fixture, writer, 60, 5);
        const compacting = log.compact(fixture.scheduler.clock.now());
        await fixture.runFor(delay);
        await fixture.run(act(log, fixture));
        const result = await fixture.run(compacting);
        assert.deepEqual([fixture.fatal, fixture.warnings], [[], []], action);
        if (action === 'removed') {
          const next = await fixture.open(0, COMPACTED, OTHER_TOPIC_ID);
          assert.equal(next.endOffset, 0);
        } else {
          if (action === 'closed') {
            fixture.disk.processCrash();
            fixture.disk = fixture.disk.restart();
            await fixture.openStore();
          }
          const again = action === 'closed' ? await fixture.open(0, COMPACTED) : log;
          if (action === 'shortened') await compact(fixture, again);
          const { records } = await readContent(fixture, again);
          assert.deepEqual(
            toTable(records),
            toTable(writer.surviving().filter(({ offset }) => offset >= again.startOffset)),
            `${action} after ${delay} ms: ${JSON.stringify(result)}`,
          );
        }
      }
    }
  });

  it('a fetch in an offset gap returns the next batch, even if it is only in memory', async () => {
    const { fixture, log, writer } = await createCompactedLog(COMPACTED, 1, {
      flushBytes: 0,
      tailMaxBytes: 8 * KB,
    });
    await fill(fixture, writer, 40, 2);
    const { cleanedTo } = await compact(fixture, log);
    const { batches } = await readContent(fixture, log);
    for (let offset = 0; offset < log.endOffset; offset++) {
      const slice = await fixture.run(
        Promise.resolve(log.read(offset, { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity })),
      );
      assert.equal(
        sliceBaseOffsets(slice)[0],
        batches.find(({ lastOffset }) => lastOffset >= offset)!.baseOffset,
      );
    }
    assert(
      batches.some(({ lastOffset }) => lastOffset === cleanedTo - 1),
      'the last batch keeps its header',
    );
  });
});

describe('background compaction', () => {
  async function logs(
    configs: readonly LogConfig[],
  ): Promise<{ fixture: LocalLogFixture; logs: PartitionLog[]; writers: KeyedWriter[] }> {
    const { fixture, log, writer } = await createCompactedLog(configs[0]);
    fixture.cleaner = { backoffMs: 1000 };
    const opened = [log];
    const writers = [writer];
    for (const [i, config] of configs.entries()) {
      if (i === 0) continue;
      opened.push(await fixture.open(i, config));
      writers.push(new KeyedWriter(opened[i]!, fixture.observers[i]!));
    }
    // Reopen the store, because its first timer was set with the old backoff.
    await fixture.reopen();
    for (const [i, config] of configs.entries()) {
      opened[i] = await fixture.open(i, config);
      writers[i]!.reopened(opened[i], fixture.observers[i]!);
    }
    return { fixture, logs: opened, writers };
  }

  async function isCompacted(
    fixture: LocalLogFixture,
    log: PartitionLog,
    writer: KeyedWriter,
  ): Promise<boolean> {
    return (await readContent(fixture, log)).records.length < writer.surviving().length;
  }

  it('starts when min.cleanable.dirty.ratio or max.compaction.lag.ms is exceeded', async () => {
    const {
      fixture,
      logs: all,
      writers,
    } = await logs([
      COMPACTED,
      { ...COMPACTED, minCleanableDirtyRatio: 1 },
      { ...COMPACTED, minCleanableDirtyRatio: 1 },
      { ...COMPACTED, deletes: true, compacts: false },
    ]);
    // Timestamps start at 1000, so the records exceed the lag in 2500 ms.
    const maxCompactionLagMs = fixture.scheduler.clock.now() + 1500;
    all[2]!.configure({ ...COMPACTED, minCleanableDirtyRatio: 1, maxCompactionLagMs });
    for (const writer of writers) await fill(fixture, writer, 40, 2);
    const compacted = () => Promise.all(all.map((log, i) => isCompacted(fixture, log, writers[i]!)));
    assert.deepEqual(await compacted(), [false, false, false, false], 'not before the backoff');
    await fixture.runFor(1000);
    assert.deepEqual(await compacted(), [true, false, false, false]);
    await fixture.runFor(3000);
    assert.deepEqual(await compacted(), [true, false, true, false]);
  });

  it('applies config changes at the next check', async () => {
    const {
      fixture,
      logs: [log],
      writers: [writer],
    } = await logs([{ ...COMPACTED, compacts: false }]);
    await fill(fixture, writer!, 40, 2);
    await fixture.runFor(2000);
    assert.equal(await isCompacted(fixture, log!, writer!), false);
    log!.configure(COMPACTED);
    fixture.cleaner = { backoffMs: 1000, enabled: false };
    await fixture.runFor(2000);
    assert.equal(await isCompacted(fixture, log!, writer!), false, 'log.cleaner.enable');
    fixture.cleaner = { backoffMs: 1000 };
    await fixture.runFor(2000);
    assert.equal(await isCompacted(fixture, log!, writer!), true);
  });

  it('keeps an inconsistent batch unchanged and compacts the others', async () => {
    const { fixture, log, writer } = await createCompactedLog();
    await fill(fixture, writer, 20, 2);
    const offset = log.endOffset;
    const bytes = buildBatch({
      baseOffset: offset,
      records: [{ timestamp: 1, key: Buffer.from('key-0'), value: Buffer.from('v') }],
    });
    const view = new DataView(bytes.buffer, bytes.byteOffset);
    view.setInt32(BATCH_RECORD_COUNT_AT, 3);
    view.setInt32(BATCH_LAST_OFFSET_DELTA_AT, 2);
    view.setInt32(BATCH_CRC_AT, batchComputedCrc(bytes, 0));
    log.append([{ bytes, baseOffset: offset, lastOffset: offset + 2, leaderEpoch: 0, maxTimestamp: 1 }]);
    // Use a different key from now on. The latest readable record of each earlier key must survive.
    for (let i = 0; i < 40; i++) {
      const next = log.endOffset;
      const other = buildBatch({
        baseOffset: next,
        records: [{ timestamp: 1, key: Buffer.from('other'), value: Buffer.alloc(60) }],
      });
      log.append([{ bytes: other, baseOffset: next, lastOffset: next, leaderEpoch: 0, maxTimestamp: 1 }]);
    }
    await fixture.runFor(50);
    const result = await compact(fixture, log);
    assert.ok(result.compacted && result.cleanedTo > offset + 2);
    const limits = { maxBytes: 1_000_000, atLeastOneBatch: true, upToOffset: offset + 3 };
    const stored = Buffer.concat((await fixture.run(Promise.resolve(log.read(0, limits)))).buffers);
    const bases = [...batchPositions(stored)].map((at) => batchBaseOffset(stored, at));
    assert.deepEqual(bases, [offset - 2, offset - 1, offset]);
    assert.equal(fixture.warnings.length, 1);
  });

  it('logs a corrupt partition once and continues with the others', async () => {
    const { fixture, logs: all, writers } = await logs([COMPACTED, COMPACTED]);
    for (const writer of writers) await fill(fixture, writer, 40, 2);
    await fixture.overwrite('topic-0/00000000000000000000.log', 150, Buffer.from('damaged'));
    await fixture.runFor(5000);
    assert.equal(await isCompacted(fixture, all[1]!, writers[1]!), true);
    assert.equal(fixture.warnings.length, 1, fixture.warnings.join('\n'));
    assert.match(fixture.warnings[0]!, /^compaction failed, .*00000000000000000000.log is corrupt at byte/);
    assert.deepEqual(fixture.fatal, []);
    await fill(fixture, writers[0]!, 40, 2);
    await fixture.runFor(5000);
    assert.equal(fixture.warnings.length, 1);
  });

  it('also deletes old segments with cleanup.policy=compact,delete', async () => {
    const config = { ...COMPACTED, deletes: true, retentionMs: 300_000 };
    const {
      fixture,
      logs: [log],
      writers: [writer],
    } = await logs([config]);
    await fill(fixture, writer!, 40, 4);
    await fixture.runFor(2000);
    assert.equal(await isCompacted(fixture, log!, writer!), true);
    const { startOffset } = log!;
    await fixture.runFor(700_000);
    assert.equal(startOffset, 0);
    assert(log!.startOffset > 30, String(log!.startOffset));
  });

  it('reads no faster than log.cleaner.io.max.bytes.per.second', async () => {
    const { fixture, log, writer } = await createCompactedLog();
    fixture.cleaner = { ...fixture.cleaner, ioBytesPerSecond: 10_000 };
    await fill(fixture, writer, 60, 5);
    const startMs = fixture.scheduler.clock.now();
    const { bytesBefore } = await compact(fixture, log);
    const elapsedMs = fixture.scheduler.clock.now() - startMs;
    // The data is read twice: once for the key map and once for the rewrite.
    assert(
      elapsedMs > (bytesBefore * 2) / 10 - 100 && elapsedMs < bytesBefore * 0.3,
      `${elapsedMs} ms for ${bytesBefore} bytes`,
    );
  });
});

describe('compaction on a failing disk', () => {
  it('leaves the log unchanged if the disk is full, and succeeds later', async () => {
    const { fixture, log, writer } = await createCompactedLog();
    await fill(fixture, writer, 60, 50);
    fixture.disk.faults.fail({ operation: 'write', path: '.log.cleaned', code: 'NO_SPACE' });
    await assert.rejects(compact(fixture, log), { name: 'LogError', code: 'NO_SPACE' });
    assert.deepEqual((await readContent(fixture, log)).records, writer.surviving());
    assert.deepEqual(
      (await fixture.names('topic-0')).filter((name) => name.includes('cleaned')),
      [],
    );
    assert.equal((await compact(fixture, log)).compacted, true);
    assert.deepEqual(fixture.fatal, []);
  });

  it('fails the engine if a swap is interrupted, and finishes the swap at startup', async () => {
    for (let after = 0; after < 12; after++) {
      const { fixture, log, writer } = await createCompactedLog(COMPACTED, 1, {
        ...FILES_ONLY,
        reserveBytes: 0,
      });
      await fill(fixture, writer, 60, 5);
      let seen = false;
      fixture.onCall = () => {
        if (seen || !fixture.calls.at(-1)!.includes('.swap.tmp')) return;
        seen = true;
        fixture.disk.faults.fail({ operation: 'metadata', path: '/topic-0', code: 'NO_SPACE', after });
      };
      const failed = await compact(fixture, log).then(
        () => false,
        () => true,
      );
      if (failed) {
        await fixture.powerCut();
        fixture.disk.faults.clear();
        const again = await fixture.open(0, COMPACTED);
        assert.deepEqual(toTable((await readContent(fixture, again)).records), writer.table());
        const result = await compact(fixture, again);
        const expected = writer.applyCompaction(again.endOffset, result.nowMs, RETENTION);
        assert.equal((await readContent(fixture, again)).records.length >= expected.length, true);
      } else {
        assert(after > 5, `${after}`);
      }
    }
  });
});
