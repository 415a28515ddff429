// Tier: ci, because it needs PostgreSQL.
// An open transaction stands for a statement that is still running, or is waiting for the standby.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { describe, it, type TestContext } from 'node:test';
import {
  PostgresFixture,
  type TestConnection,
} from '../../../../test-support/storage/cluster/postgres-fixture.ts';
import { testDatabase } from '../../../../test-support/test-database.ts';
import { TOKEN_RANGE } from '../../postgres/journal-schema.ts';
import { groupIntoRuns, planMaterialization } from './journal.ts';

const FENCES: Record<string, (connection: TestConnection, writer: string) => Promise<unknown>> = {
  'the lookup of a lost response': ({ tables }, writer) => tables.advanceFencingToken(writer),
  'a new writer': ({ tables }, topicId) =>
    tables.assign(randomUUID(), [{ topicId, partition: 0, leaderEpoch: 0 }]),
  'a new leader epoch': (connection, writer) =>
    connection.sql('update partitions set leader_epoch = 1 where writer = $1', writer),
  'a deletion': (connection, writer) =>
    connection.sql('update partitions set deleted = true where writer = $1', writer),
};

const real = await testDatabase('fencing_races');

describe('fencing in PostgreSQL', { skip: real.missing }, () => {
  const fixture = new PostgresFixture(real);

  /** The next commit moves the token to another index key, which is the hardest case for a waiter. */
  async function setUp(t: TestContext) {
    const [first, second] = [fixture.connect(t), fixture.connect(t)];
    const [writer, token] = [await first.addWriter(), TOKEN_RANGE - 1];
    await first.sql('update fencing_tokens set turn = $2, turn_range = 0 where writer = $1', writer, token);
    const pid = await second.sql('select pg_backend_pid()');
    /** Commits the first connection's transaction once the second connection's statement waits for it. */
    const unblock = async <Result>(blocked: Promise<Result>): Promise<Result> => {
      let isDone = false;
      const result = blocked.finally(() => (isDone = true));
      while ((await first.sql('select cardinality(pg_blocking_pids($1))', pid)) === 0)
        assert(!isDone, 'the statement did not wait');
      await first.sql('commit');
      return result;
    };
    const entries = () => second.sql('select count(*) from live_journal where writer = $1', writer);
    await first.sql('begin');
    return { first, second, writer, token, unblock, entries };
  }

  for (const [name, fence] of Object.entries(FENCES)) {
    it(`${name} waits for a running commit, and rejects the next one`, async (t) => {
      const { first, second, writer, token, unblock, entries } = await setUp(t);
      assert(await first.commit(writer, token));
      await unblock(fence(second, writer));
      assert.equal(await first.commit(writer, token + 1), false);
      assert.equal(await entries(), 1);
    });

    it(`${name} rejects a commit that started before it was visible`, async (t) => {
      const { first, second, writer, token, unblock, entries } = await setUp(t);
      await fence(first, writer);
      assert.equal(await unblock(second.commit(writer, token)), false);
      assert.equal(await entries(), 0);
    });
  }

  it('accepts a token only once, also after materialization', async (t) => {
    const { first, second, writer, token, unblock } = await setUp(t);
    assert(await first.commit(writer, token));
    assert.equal(await unblock(second.commit(writer, token)), false);
    await first.materialize();
    assert.equal(await second.commit(writer, token), false);
  });

  it('applies both of two concurrent fences', async (t) => {
    const { first, second, writer, unblock } = await setUp(t);
    await first.tables.advanceFencingToken(writer);
    const between = await first.token(writer);
    await unblock(second.tables.advanceFencingToken(writer));
    assert((await first.token(writer)) > between);
  });

  it('rejects the successor of a commit that PostgreSQL has lost', async (t) => {
    const { first, second, writer, token } = await setUp(t);
    assert(await first.commit(writer, token));
    await first.sql('commit; begin');
    assert(await first.commit(writer, token + 1));
    await first.sql('rollback');
    assert.equal(await second.commit(writer, token + 2), false);
    await second.tables.advanceFencingToken(writer);
    assert.equal(await second.commit(writer, token + 2), false);
  });

  it('keeps the later of two concurrent producer snapshots', async (t) => {
    const { first, second, writer, unblock } = await setUp(t);
    const logId = await first.sql('select id from partitions where writer = $1', writer);
    const save = ({ tables }: TestConnection, offset: number) =>
      tables.saveSnapshots([{ logId, offset, epochs: [], content: undefined, aborted: [] }]);
    const saved = async () =>
      (await second.tables.describe([{ topicId: writer, partition: 0 }]))[0]!.snapshot!.offset;
    await save(first, 2);
    await save(second, 1);
    await first.sql('commit');
    assert.equal(await saved(), 2);
    for (const [running, waiting] of [
      [4, 3],
      [5, 6],
    ] as const) {
      await first.sql('begin');
      await save(first, running);
      await unblock(save(second, waiting));
      assert.equal(await saved(), Math.max(running, waiting));
    }
  });

  it('materializes an entry only once if two processes try', async (t) => {
    const { first, second, writer, token, unblock } = await setUp(t);
    const logId = await first.sql('select id from partitions where writer = $1', writer);
    const commit = (baseOffset: number) => {
      const row = { logId, baseOffset, nextOffset: baseOffset + 1, maxTimestamp: 0, position: 0, length: 1 };
      const write = {
        rows: [{ ...row, object: undefined }],
        objects: [],
        objectSizes: [],
        bytes: new Uint8Array(1),
      };
      return second.tables.commit(writer, token + baseOffset, write);
    };
    await commit(0);
    await first.materialize();
    await commit(1);
    await unblock(second.materialize());
    const [found] = await second.tables.describe([{ topicId: writer, partition: 0 }]);
    assert.deepEqual([found!.nextOffset, found!.sizeInBytes], [2, 2]);
  });

  it('commits during a materialization, which hides neither earlier nor later entries', async (t) => {
    const { first, second, writer, token, entries } = await setUp(t);
    for (const turn of [token, token + 1]) assert(await second.commit(writer, turn));
    const later = (await first.tables.journal({ writer, fencingToken: token + 1 })).slice(1);
    assert.equal(await first.tables.materialize(planMaterialization(later, groupIntoRuns(later))), 'done');
    assert(await second.commit(writer));
    await first.sql('commit');
    assert.equal(await entries(), 2);
  });
});
