// Tests closing a consumer from its own handler, which must not deadlock.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { consume, scenario } from '../../test-support/consumer/consumer-scenario.ts';
import { BlockingHandlers, text } from '../../test-support/consumer/blocking-handlers.ts';

void describe('close()', () => {
  scenario(
    'in a handler returns, and the record is committed after the handler finishes',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      const startedAt = simulation.scheduler.clock.monotonic();
      const observed: string[] = [];
      await consumer.run({
        handler: async ({ value }) => {
          observed.push(text(value));
          if (observed.length < 2) return;
          await consumer.close();
          assert.equal(commits.at(-1), 1, 'processed records are committed');
          await simulation.sleep(100);
        },
      });
      assert.deepEqual(observed, ['a', 'b']);
      assert.equal(commits.at(-1), 2);
      await consumer.close();
      assert.ok(simulation.scheduler.clock.monotonic() - startedAt < 5_000);
    },
  );

  scenario(
    'in a handler that then throws does not commit the record',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      const appError = new Error('mine');
      const running = consumer.run({
        retry: { attempts: 1 },
        handler: async ({ value }) => {
          if (text(value) !== 'b') return;
          await consumer.close();
          throw appError;
        },
      });
      await assert.rejects(running, appError);
      await consumer.close();
      assert.equal(commits.at(-1), 1);
      await simulation.sleep(10);
    },
  );

  scenario(
    'in several concurrent handlers does not deadlock',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      const startedAt = simulation.scheduler.clock.monotonic();
      await consumer.run({ concurrency: 3, order: 'none', handler: () => consumer.close() });
      await consumer.close();
      assert.equal(commits.at(-1), 3);
      assert.ok(simulation.scheduler.clock.monotonic() - startedAt < 5_000);
    },
  );

  scenario('outside a handler waits for the handler', async ({ simulation, partition, client, commits }) => {
    partition.write('a', 'b');
    const consumer = consume(client);
    const handlers = new BlockingHandlers(simulation, consumer);
    await simulation.sleep(500);
    let closed = false;
    const closing = consumer.close().then(() => (closed = true));
    await simulation.sleep(1_000);
    assert.equal(closed, false);
    await handlers.end('a');
    await closing;
    assert.equal(commits.at(-1), 1);
  });

  scenario(
    'in a loop body does not commit the current record',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      const startedAt = simulation.scheduler.clock.monotonic();
      const observed: string[] = [];
      for await (const { value } of consumer) {
        observed.push(text(value));
        if (observed.length === 2) await consumer.close();
      }
      assert.deepEqual(observed, ['a', 'b']);
      assert.equal(commits.at(-1), 1);
      assert.ok(simulation.scheduler.clock.monotonic() - startedAt < 5_000);
    },
  );
});
