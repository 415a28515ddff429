import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENGINES } from './brokers.ts';
import { DAY, MINUTE, SECOND, simulate } from './world.ts';

for (const engine of ENGINES) {
  for (const protocol of ['classic', 'consumer'] as const) {
    test(`skip() expires records and keeps a ${protocol} group stable on the ${engine} engine`, () =>
      simulate({ engine }, async (world) => {
        const kafka = world.connect();
        await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
        const producer = kafka.producer();
        await producer.send('orders', { value: 'a' });
        const seen: number[] = [];
        const consumer = world
          .connect()
          .consumer({ group: 'g', topics: ['orders'], from: 'earliest', protocol });
        void consumer.run({ handler: ({ offset }) => void seen.push(offset) });
        await world.sleep(20 * SECOND);
        const before = await kafka.admin.groups.describe('g');

        await world.skip(9 * DAY);

        assert.deepEqual(await kafka.admin.groups.describe('g'), before);
        await producer.send('orders', { value: 'b' });
        await world.until(MINUTE, () => seen.length === 2);
        assert.deepEqual(seen, [0, 1]);
        for await (const { offset } of kafka.consumer({
          assign: [{ topic: 'orders', partition: 0 }],
          from: 'earliest',
        })) {
          assert.equal(offset, 1);
          break;
        }
      }));
  }
}

test('a paused process runs its timers when it resumes, and a killed process never does', () =>
  simulate({}, async (world) => {
    const [paused, killed] = [world.spawn(), world.spawn()];
    const woken: string[] = [];
    for (const process of [paused, killed]) void process.sleep(SECOND).then(() => woken.push(process.host));
    paused.pause();
    killed.kill();
    await world.sleep(2 * SECOND);
    assert.equal(woken.length, 0);
    paused.resume();
    await world.sleep(1);
    assert.deepEqual(woken, [paused.host]);
  }));
