// A consumer whose failed records wait in its retry topic, while their partition continues.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deadLetter } from '@moldau/client';
import { MINUTE, SECOND, simulate } from '../world.ts';

test('counts the attempts across the retry topic and a restart, and then writes one dead letter', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'hooks', partitions: 1 });
    await kafka.admin.topics.create({ topic: 'hooks.failed', partitions: 1 });
    await kafka.producer().sendMany('hooks', [{ value: 'down' }, { value: 'up' }]);
    const calls: string[] = [];
    const runFor = async (ms: number): Promise<void> => {
      await using consumer = kafka.consumer({ group: 'caller', topics: ['hooks'], from: 'earliest' });
      const running = consumer.run({
        retry: { backoff: [MINUTE, 2 * MINUTE] },
        onFailure: deadLetter('hooks.failed'),
        handler: ({ topic, offset }, { attempt, lastError }) => {
          calls.push(`${topic}@${offset} ${attempt} ${lastError}`);
          if (offset === 0) throw new Error(`failure ${attempt}`);
        },
      });
      await world.sleep(ms);
      await consumer.close();
      await running;
    };

    await runFor(30 * SECOND);
    assert.deepEqual(calls.splice(0), ['hooks@0 1 undefined', 'hooks@1 1 undefined']);
    await runFor(6 * MINUTE);
    assert.deepEqual(calls, ['hooks@0 2 failure 1', 'hooks@0 3 failure 2']);
    const ends = await kafka.admin.offsets.list([{ topic: 'hooks.failed', partition: 0, at: 'latest' }]);
    assert.equal(ends.orThrow()[0]!.offset, 1);
  }));
