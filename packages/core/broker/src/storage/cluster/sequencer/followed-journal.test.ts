import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FollowedJournal } from './followed-journal.ts';
import type { JournalCommit } from './journal.ts';

const LIMITS = { maxRows: 10, maxBytes: 1000, maxInlineBytes: 1000, isReadAhead: false };

/** The journal has one commit, with the offsets 0 to 4 of the logs 1 and 2 in an object. */
function setUp() {
  const row = { baseOffset: 0, nextOffset: 5, maxTimestamp: 0, length: 100, object: 'object', position: 0 };
  const database = { isReplicated: true, hasEntry: true };
  const journal = new FollowedJournal({
    async follow(logIds, seen) {
      const commit: JournalCommit = {
        writer: 'w',
        fencingToken: 1,
        rows: logIds.map((logId) => ({ ...row, logId })),
      };
      return {
        materialized: new Map(logIds.map((logId) => [logId, { startOffset: 0, nextOffset: 0 }])),
        commits: seen.has('w') || !database.hasEntry ? [] : [commit],
      };
    },
    readJournalBytes: async (ranges) => (database.hasEntry ? ranges.map(() => new Uint8Array()) : undefined),
    awaitReplication: async () => assert(database.isReplicated, 'not replicated'),
  });
  const pollEnds = async (...logIds: number[]) =>
    Array.from((await journal.poll(logIds)).values(), ({ nextOffset }) => nextOffset);
  return { database, journal, pollEnds };
}

test('reports an end offset only once it would survive a failover of PostgreSQL', async () => {
  const { database, pollEnds } = setUp();
  database.isReplicated = false;
  await assert.rejects(pollEnds(1), /not replicated/);
  await assert.rejects(pollEnds(1), /not replicated/, 'the retry must wait too');
  database.isReplicated = true;
  assert.deepEqual(await pollEnds(1), [5]);
});

test('finds the rows of a newly followed partition in a commit that it has already seen', async () => {
  const { pollEnds } = setUp();
  await pollEnds(1);
  assert.deepEqual(await pollEnds(1, 2), [5, 5]);
});

test('does not name an object again after its journal entry is gone, because a merge can replace it', async () => {
  const { database, journal, pollEnds } = setUp();
  const findObject = async () => (await journal.rows({ logId: 1, offset: 0, ...LIMITS }))?.[0]!.object;
  await pollEnds(1);
  assert.equal(await findObject(), 'object');
  database.hasEntry = false;
  assert.equal(await findObject(), undefined);
});
