// Tests that a group keeps rebalancing after the wall clock has jumped back. Groups store wall-clock times.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOUR, MINUTE, simulate } from '../world.ts';

test('a consumer group assigns a new member and a new topic after the clock has jumped back', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'orders-1', partitions: 2 });
    const join = () => {
      const consumer = world
        .connect()
        .consumer({ group: 'billing', topics: [/orders-.*/], protocol: 'consumer' });
      void consumer.run({ handler: () => {} });
    };
    join();
    await world.sleep(MINUTE);
    world.clock.jump(-HOUR);
    join();
    await world.sleep(MINUTE);
    await kafka.admin.topics.create({ topic: 'orders-2', partitions: 2 });
    await world.sleep(MINUTE);
    const { members } = await kafka.admin.groups.describe('billing');
    assert.deepEqual(
      members.map(({ assignment }) => assignment.length),
      [2, 2],
    );
  }));

test('a share group assigns a new member after the clock has jumped back', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'mails', partitions: 1 });
    const join = () =>
      void world
        .connect()
        .shareConsumer({ group: 'mailer', topics: ['mails'] })
        .run({ handler: () => {} });
    join();
    await world.sleep(MINUTE);
    world.clock.jump(-HOUR);
    join();
    await world.sleep(MINUTE);
    const { members } = await kafka.admin.groups.describe('mailer');
    assert.deepEqual(
      members.map(({ assignment }) => assignment.length),
      [1, 1],
    );
  }));
