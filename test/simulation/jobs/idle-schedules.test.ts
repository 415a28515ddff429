// Tier: slow, because it simulates minutes of brokers and schedulers.
// Tests the schedule topics that share a long poll.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FetchSessionHandler, type OpenCluster } from '@moldau/client/cluster';
import { overrideLimits } from '@moldau/primitives';
import { describeScheduledTopics } from '@moldau/scheduler/admin';
import { ENGINES } from '../brokers.ts';
import { DAY, MINUTE, SECOND, simulate, type World } from '../world.ts';

const withoutOwnPolls = () =>
  overrideLimits(({ name, usual }) => (name === 'scheduler.long-polls' ? 0 : usual));

async function setUp(world: World) {
  const kafka = world.connect();
  const producer = kafka.producer();
  for (const topic of ['idle', 'active']) {
    await kafka.admin.topics.create({ topic, partitions: 1 });
    await producer.send(topic, { value: 'a', delay: DAY });
  }
  await world.sleep(MINUTE);
  const expectDelivery = async (topic: string): Promise<void> => {
    const readEnd = async () =>
      (await kafka.admin.offsets.list({ topic, partition: 0, at: 'latest' })).offset;
    const before = await readEnd();
    await producer.send(topic, { value: 'a', delay: 1 });
    await world.sleep(3 * SECOND);
    assert.equal(await readEnd(), before + 2);
  };
  return { kafka, expectDelivery };
}

test('no request names an idle topic while another topic is active', async (t) => {
  using _limits = withoutOwnPolls();
  await simulate({}, async (world) => {
    const { kafka, expectDelivery } = await setUp(world);
    const prototype = Object.getPrototypeOf(kafka.cluster) as { request: OpenCluster['request'] };
    const { request } = prototype;
    const apis = new Set<string>();
    const record = function (this: OpenCluster, ...[to, api, message, options]: Parameters<typeof request>) {
      const build = (version: number): unknown => {
        const built: unknown = typeof message === 'function' ? message(version) : message;
        if (JSON.stringify(built).includes('idle"')) apis.add(api.request.name);
        return built;
      };
      return request.call(this, to, api, build, options);
    };
    t.mock.method(prototype, 'request', record);
    for (let round = 0; round < 12; round++) await expectDelivery('active');
    assert.deepEqual([...apis], []);
    await expectDelivery('idle');
    assert(apis.has('FetchRequest'));
  });
});

for (const engine of ENGINES)
  test(`an idle topic notices a new schedule and an open transaction (${engine})`, async () => {
    using _limits = withoutOwnPolls();
    await simulate({ engine }, async (world) => {
      const { kafka, expectDelivery } = await setUp(world);
      await expectDelivery('active');
      await kafka.producer({ transactionalId: 'slow' }).transaction(async (transaction) => {
        await transaction.send('idle', { value: 'b', delay: DAY });
        await world.sleep(35 * SECOND);
        const { signal } = new AbortController();
        const described = await describeScheduledTopics(kafka, { signal, timeout: MINUTE });
        assert.match(JSON.stringify(described), /idle cannot be read beyond offset 1/);
      });
    });
  });

test('an idle topic is watched again after its shared poll has failed', async (t) => {
  using _limits = withoutOwnPolls();
  await simulate({}, async (world) => {
    const { expectDelivery } = await setUp(world);
    const { mock } = t.mock.method(FetchSessionHandler.prototype, 'build');
    mock.mockImplementationOnce(() => ({ sessionId: 1, sessionEpoch: 1000, topics: [], forgotten: [] }));
    await world.sleep(20 * SECOND);
    assert.equal(mock.calls[1]?.result?.sessionEpoch, 0);
    await expectDelivery('idle');
  });
});
