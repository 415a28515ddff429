// Tests closing a consumer from its own handler, which must not deadlock.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { consume, story } from '../testing/consumer-story.ts';
import { Handlers, text } from '../testing/held-handlers.ts';

void describe('close()', () => {
  story(
    'in a handler returns, and the record is committed after the handler finishes',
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
          assert.equal(commits.at(-1), 1, 'processed records are committed');
          await world.sleep(100);
        },
      });
      assert.deepEqual(seen, ['a', 'b']);
      assert.equal(commits.at(-1), 2);
      await consumer.close();
      assert.ok(world.scheduler.clock.monotonic() - began < 5_000);
    },
  );

  story('in a handler that then throws does not commit the record', async ({ world, partition, client, commits }) => {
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

  story('in several concurrent handlers does not deadlock', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    const began = world.scheduler.clock.monotonic();
    await consumer.run({ concurrency: 3, order: 'none', handler: () => consumer.close() });
    await consumer.close();
    assert.equal(commits.at(-1), 3);
    assert.ok(world.scheduler.clock.monotonic() - began < 5_000);
  });

  story('outside a handler waits for the handler', async ({ world, partition, client, commits }) => {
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
    'in a loop body does not commit the current record',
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
