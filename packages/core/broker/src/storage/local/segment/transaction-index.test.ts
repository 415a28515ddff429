// Corrupt `.txnindex` files must never change which records are aborted.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeFileUnsynced } from '@moldau/runtime';
import { COMPACTED } from '../../../../test-support/storage/compaction-fixture.ts';
import { createCompactedLog, DIRECTORY } from '../../../../test-support/storage/local-log-fixture.ts';
import { ABORTED_ENTRY_BYTES } from './transaction-index.ts';

const STEM = 'topic-0/00000000000000000000';
const INDEX = `${STEM}.txnindex`;

/** Writes two aborted transactions to the first segment, and one to a later segment. */
async function writeTransactions() {
  const { fixture, log, writer } = await createCompactedLog();
  for (const producerId of [1, 2, 3]) {
    writer.write({ records: [['key', 'aborted']], producerId, transactional: true });
    writer.end(producerId, 'abort');
    if (producerId === 2) writer.write({ records: [['key', '.'.repeat(900)]] });
  }
  await fixture.runFor(50);
  const expected = await log.abortedTransactions(0, log.endOffset);
  assert.equal(expected.length, 3);
  /** Restarts, and returns all aborted transactions. */
  const find = async () => {
    await fixture.reopen();
    writer.reopened(await fixture.open(0, COMPACTED), fixture.observers[0]!);
    return fixture.run(Promise.resolve(writer.log.abortedTransactions(0, writer.log.endOffset)));
  };
  assert.deepEqual(await find(), expected);
  return { fixture, writer, expected, find };
}

test('rebuilds an index again if the first rebuild could not write it', async () => {
  const { fixture, expected, find } = await writeTransactions();
  await fixture.overwrite(INDEX, 0, Uint8Array.of(0xff));
  const { length } = await fixture.content(INDEX);
  fixture.disk.faults.fail({ operation: 'write', path: `${DIRECTORY}/${INDEX}` });
  await assert.rejects(find(), { code: 'IO' });
  assert.equal((await fixture.content(INDEX)).length, length, 'a shorter index could be valid');
  assert.deepEqual(await find(), expected);
});

test('detects a flipped bit that leaves an entry plausible', async () => {
  const { fixture, expected, find } = await writeTransactions();
  // The lowest bytes of the producer ID and of the three offsets, in both entries.
  for (const at of [9, 17, 25, 33].flatMap((field) => [field, field + ABORTED_ENTRY_BYTES])) {
    const intact = await fixture.content(INDEX);
    await fixture.overwrite(INDEX, at, Uint8Array.of(intact[at]! ^ 1));
    assert.deepEqual(await find(), expected, `byte ${at}`);
  }
});

test('detects that the index of an older segment has lost its last entry', async () => {
  const { fixture, expected, find } = await writeTransactions();
  const file = await fixture.run(fixture.disk.open(`${DIRECTORY}/${INDEX}`, { mode: 'write' }));
  await fixture.run(file.truncate(ABORTED_ENTRY_BYTES));
  assert.deepEqual(await find(), expected);
});

test('does not trust an index that has lost its checksums', async () => {
  const { fixture, expected, find } = await writeTransactions();
  await fixture.run(fixture.store.close());
  await fixture.run(fixture.disk.remove(`${DIRECTORY}/${STEM}.txncrc`));
  await fixture.overwrite(INDEX, 9, Uint8Array.of(5));
  await fixture.kill();
  assert.deepEqual(await find(), expected);
});

test('replaces or removes stale checksums', async () => {
  const { fixture, expected, find } = await writeTransactions();
  await fixture.overwrite(`${STEM}.txncrc`, 0, new Uint8Array(12).fill(7));
  const orphan = `${DIRECTORY}/topic-0/00000000000000000001.txncrc`;
  await fixture.run(writeFileUnsynced(fixture.disk, orphan, Uint8Array.of(1, 2, 3, 4)));
  for (let i = 0; i < 2; i++) assert.deepEqual(await find(), expected);
  assert.deepEqual(fixture.warnings, ['rebuilt a missing or corrupt transaction index']);
  assert.equal(await fixture.run(fixture.disk.exists(orphan)), false);
});

test('detects a flipped bit in an index that compaction has written', async () => {
  const { fixture, writer, expected, find } = await writeTransactions();
  await fixture.run(writer.log.compact(fixture.scheduler.clock.now()));
  assert.deepEqual([await find(), fixture.warnings], [expected, []]);
  await fixture.overwrite(INDEX, 9, Uint8Array.of(5));
  assert.deepEqual(await find(), expected);
});

test('finds the aborted transactions on both sides of a block boundary of a large index', async () => {
  const { fixture, writer } = await createCompactedLog({ ...COMPACTED, segmentBytes: 1e6, rollBytes: 1e6 });
  for (let i = 0; i < 520; i++) {
    writer.write({ records: [['key', 'aborted']], producerId: 1, transactional: true });
    writer.end(1, 'abort');
  }
  await fixture.runFor(50);
  await fixture.reopen();
  const reopened = await fixture.open(0, COMPACTED);
  // A block has 512 entries, and each transaction has two offsets.
  for (const from of [1022, 1024, 1026]) {
    const found = await fixture.run(Promise.resolve(reopened.abortedTransactions(from, from + 4)));
    assert.deepEqual(
      found.map(({ firstOffset }) => firstOffset),
      [from, from + 2],
    );
  }
  assert.deepEqual(fixture.warnings, []);
});
