// Tier: slow, because it simulates minutes of a scheduler with many topics.
// Tests a broker that needs several timeouts to respond to one request of each scheduler task.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Dispatcher } from '@moldau/broker/test-support';
import { Mutex } from '@moldau/primitives';
import { Scheduler } from '@moldau/scheduler';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

const TOPICS = Array.from({ length: 150 }, (_, index) => `topic-${index}`);
const REQUEST_MS = 100;

/** Makes the broker start one request per REQUEST_MS. */
function slowDown(t: TestContext, world: World): void {
  const cpu = new Mutex();
  const { dispatch } = Dispatcher.prototype as { dispatch: Dispatcher['dispatch'] };
  const delayed = function (this: Dispatcher, ...request: Parameters<typeof dispatch>): void {
    void cpu.run(() => world.sleep(REQUEST_MS)).then(() => dispatch.apply(this, request));
  };
  t.mock.method(Dispatcher.prototype, 'dispatch', delayed);
}

for (const action of ['start', 'deliver'])
  test(`a slow broker delivers every schedule when all tasks ${action} at once`, (t) =>
    simulate({}, async (world) => {
      const { mock } = t.mock.method(Scheduler.prototype, 'assign');
      const kafka = world.connect();
      const producer = kafka.producer();
      await kafka.admin.topics.create(TOPICS.map((topic) => ({ topic, partitions: 1 })));
      await Promise.all(TOPICS.map((topic) => producer.send(topic, { value: 'a', delay: 20 * SECOND })));
      await world.sleep(10 * SECOND);
      if (action === 'start') await world.brokers.stop(0);
      slowDown(t, world);
      if (action === 'start') await world.brokers.start(0);
      // The schedule, its tombstone and the commit marker end at offset 3.
      const countDelivered = (): number => {
        const scheduler = mock.calls.at(-1)!.this as Scheduler;
        return TOPICS.filter((topic) => scheduler.isIdle(topic, 3)).length;
      };
      for (let minute = 0; minute < 20 && countDelivered() < TOPICS.length; minute++) {
        await world.sleep(MINUTE);
      }
      assert.equal(countDelivered(), TOPICS.length);
    }));
