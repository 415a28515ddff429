// Corrupt `.txnindex` files must never change which records are aborted.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPACTED } from '../../../../test-support/storage/compaction-fixture.ts';
import { createCompactedLog, DIRECTORY } from '../../../../test-support/storage/local-log-fixture.ts';

const STEM = 'topic-0/00000000000000000000';
const INDEX = `${STEM}.txnindex`;

/** Writes two aborted transactions to the first segment, and one to a later segment. */
async function writeTransactions() {
  const { fixture, log, writer } = await createCompactedLog();
  for (const producerId of [1, 2, 3]) {
    writer.write({ records: [['key', 'aborted']], producerId, transactional: true });
    writer.end(producerId, 'abort');
    if (producerId > 1) writer.write({ records: [['key', '.'.repeat(900)]] });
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
