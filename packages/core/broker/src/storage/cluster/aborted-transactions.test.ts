import assert from 'node:assert/strict';
import { it } from 'node:test';

import { range } from '../../../test-support/storage/log-fixture.ts';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import { AbortedTransactions } from './aborted-transactions.ts';

const END = 1000;

function setUp(): { index: AbortedTransactions; database: { saved: AbortedTransaction[]; queries: number } } {
  const saved = range(0, END / 10).map((i) => ({
    producerId: i,
    firstOffset: 10 * i,
    lastOffset: 10 * i + 7,
    lastStableOffset: 10 * i + 8,
  }));
  const database = { saved, queries: 0 };
  const aborted = async (_logId: number, from: number, end: number, upTo: number) => {
    database.queries += 1;
    const found = database.saved.filter(({ lastOffset }) => lastOffset >= from && lastOffset < end);
    return found.filter((_, i) => i === 0 || found[i - 1]!.lastStableOffset < upTo);
  };
  const snapshot = { offset: END, content: undefined, epochs: [] };
  const partition = {
    logId: 1,
    startOffset: 0,
    nextOffset: END,
    sizeInBytes: 0,
    abortedEnd: END - 2,
    snapshot,
  };
  return { index: new AbortedTransactions({ aborted }, partition), database };
}

it('serves consecutive reads with few queries', async () => {
  const { index, database } = setUp();
  for (let from = 0; from < END; from += 13) {
    const expected = database.saved.filter((each) => each.lastOffset >= from && each.firstOffset < from + 13);
    assert.deepEqual(await index.find(from, from + 13), expected);
  }
  assert(database.queries <= 6, `${database.queries} queries`);
});

it('does not keep the result of a query that overlaps a compaction', async () => {
  const { index, database } = setUp();
  const pending = index.find(0, 10);
  database.saved = [];
  index.onCompacted(0, END, []);
  await pending;
  assert.deepEqual(await index.find(10, 20), []);
});

it('forgets exactly the compacted markers, both saved and unsaved ones', async () => {
  const { index } = setUp();
  const markers = range(END, END + 8);
  for (const offset of markers)
    index.add({ producerId: 1, firstOffset: offset, lastOffset: offset, lastStableOffset: offset + 1 });
  index.markSaved(END + 4);
  index.onCompacted(END + 1, END + 7, [END + 2, END + 5]);
  const relative = (entries: readonly AbortedTransaction[]) =>
    entries.map(({ lastOffset }) => lastOffset - END);
  assert.deepEqual(relative(await index.find(END, END + 8)), [0, 2, 5, 7]);
  assert.deepEqual(relative(index.unsavedBelow(END + 8)), [5, 7]);
});
