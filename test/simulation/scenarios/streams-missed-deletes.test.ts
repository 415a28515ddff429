// A table that was stopped for longer than its topic keeps tombstones is right, or does not start.
import assert from 'node:assert/strict';
import { before, it } from 'node:test';
import { nullable, string, topic } from '@moldau/client';
import type { StreamsOptions } from '@moldau/streams';
import { Application, collect, StateDatabase } from '@moldau/streams/test-support';
import { loadAdminModules } from '../admin-modules.ts';
import { DAY, HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

const serdes = { key: string(), value: nullable(string()) };
const users = topic('users', serdes);
const clicks = topic('clicks', serdes);
/** Without a deadline, the broker does not compact the only segment of a small topic. */
const DEADLINE = { 'max.compaction.lag.ms': HOUR };

before(loadAdminModules);

async function setUp(world: World, configs: object) {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'clicks', partitions: 1 });
  const compacted = { 'cleanup.policy': 'compact', ...configs };
  await kafka.admin.topics.create({ topic: 'users', partitions: 1, configs: compacted });
  const producer = kafka.producer();
  const create = (options: Partial<StreamsOptions> = {}) =>
    new Application(world.spawn('instance').connect(), { id: 'shop', ...options }, () => new StateDatabase());
  async function run<T>(app: Application, query: () => Promise<T>): Promise<T> {
    await world.within(MINUTE, app.start());
    await Promise.race([app.stopped, world.sleep(2 * SECOND)]);
    const result = await query();
    await app.close();
    return result;
  }
  return {
    create,
    run,
    write: async (...rows: readonly (readonly [string, string | null])[]) => {
      for (const [key, value] of rows) await producer.send(users, { key, value });
    },
    readKeys: (options?: Partial<StreamsOptions>) => {
      const app = create(options);
      const table = app.table(users);
      return run(app, () => collect(table.range(), ({ key }) => key));
    },
  };
}

for (const later of [[], [['cy', 'new']]] as const)
  it(`stops if compaction has removed an unread tombstone before ${later.length} more records`, () =>
    simulate({}, async (world) => {
      const { write, readKeys } = await setUp(world, DEADLINE);
      await write(['ada', 'old'], ['bo', 'old']);
      assert.deepEqual(await readKeys(), ['ada', 'bo']);
      await write(['ada', null], ...later);
      await world.skip(4 * DAY, 12 * HOUR);
      await assert.rejects(readKeys(), {
        code: 'DATA_LOST',
        message: /table users has missed .* users-0 after offset 1\..*acceptGaps.*moldau streams reset shop/,
      });
      const all = ['ada', 'bo', ...later.map(([key]) => key)];
      assert.deepEqual(await readKeys({ acceptGaps: ['users'] }), all);
      assert.deepEqual(await readKeys(), all);
    }));

it('continues after a long stop if the topic still has every unread record', () =>
  simulate({}, async (world) => {
    const { write, readKeys } = await setUp(world, {});
    await write(['ada', 'old'], ['bo', 'old']);
    await readKeys();
    await write(['ada', null], ['cy', 'new'], ['cy', 'newer']);
    await world.skip(4 * DAY, 12 * HOUR);
    assert.deepEqual(await readKeys(), ['bo', 'cy']);
  }));

it('continues the first pass through a compacted topic that an old application has just added', () =>
  simulate({}, async (world) => {
    const { create, run, write, readKeys } = await setUp(world, DEADLINE);
    const first = create();
    first.stream(clicks);
    await run(first, async () => {});
    await write(['ada', 'old'], ['bo', 'old'], ['cy', 'old'], ['di', 'old'], ['cy', null]);
    await world.skip(4 * DAY, 12 * HOUR);
    const interrupted = create();
    interrupted
      .table(users)
      .toStream()
      .peek((_, key) => assert.equal(key, 'ada'));
    await assert.rejects(
      run(interrupted, async () => {}),
      { code: 'RECORD_FAILED' },
    );
    assert.deepEqual(await readKeys(), ['ada', 'bo', 'di']);
  }));
