// Tests closing a consumer from its own handler, which must not deadlock.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { consume, story } from '../testing/consumer-story.ts';
import { Handlers, text } from '../testing/held-handlers.ts';

void describe('close in a handler', () => {
  story(
    'returns, and its record is committed when it has ended',
    async ({ world, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      const began = world.scheduler.clock.monotonic();
      const seen: string[] = [];
      await consumer.run({
        handler: async ({ value }) => {
          seen.push(text(value));
          if (seen.length < 2) return;
          await consumer.close();
          assert.equal(commits.at(-1), 1, 'what is done is committed');
          await world.sleep(100);
        },
      });
      assert.deepEqual(seen, ['a', 'b']);
      assert.equal(commits.at(-1), 2);
      await consumer.close();
      assert.ok(world.scheduler.clock.monotonic() - began < 5_000);
    },
  );

  story('of a record that fails then: it is not committed', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    const mine = new Error('mine');
    const running = consumer.run({
      retry: { attempts: 1 },
      handler: async ({ value }) => {
        if (text(value) !== 'b') return;
        await consumer.close();
        throw mine;
      },
    });
    await assert.rejects(running, mine);
    await consumer.close();
    assert.equal(commits.at(-1), 1);
    await world.sleep(10);
  });

  story('several at once wait for nobody', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    const began = world.scheduler.clock.monotonic();
    await consumer.run({ concurrency: 3, order: 'none', handler: () => consumer.close() });
    await consumer.close();
    assert.equal(commits.at(-1), 3);
    assert.ok(world.scheduler.clock.monotonic() - began < 5_000);
  });

  story('from elsewhere waits for the handler', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b');
    const consumer = consume(client);
    const handlers = new Handlers(world, consumer);
    await world.sleep(500);
    let closed = false;
    const closing = consumer.close().then(() => (closed = true));
    await world.sleep(1_000);
    assert.equal(closed, false);
    await handlers.end('a');
    await closing;
    assert.equal(commits.at(-1), 1);
  });

  story(
    'in the body of a loop: the record in hand is not finished',
    async ({ world, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      const began = world.scheduler.clock.monotonic();
      const seen: string[] = [];
      for await (const { value } of consumer) {
        seen.push(text(value));
        if (seen.length === 2) await consumer.close();
      }
      assert.deepEqual(seen, ['a', 'b']);
      assert.equal(commits.at(-1), 1);
      assert.ok(world.scheduler.clock.monotonic() - began < 5_000);
    },
  );
});
