// Tests that invalid consumer arguments are rejected by the call that receives them.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { forEachSeed } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from './consumer.ts';

const AT = { topic: 't', partition: 0 };
const invalidArgument = { name: 'KafkaError', code: 'INVALID_ARGUMENT' };

void describe('a consumer', () => {
  void it('rejects invalid offsets and timestamps, asynchronously in async methods', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      for (let count = 0; count < 60; count++) partition!.write('a');
      await cluster.listen();
      const client = cluster.client();
      const consumer = createConsumer(client, { assign: [AT], from: 'earliest' });
      const records = consumer[Symbol.asyncIterator]();
      for (let count = 0; count < 10; count++) await records.next();
      for (const offset of [-1, 1.5, Number.NaN, Infinity, '5', undefined, 5n]) {
        const input = { ...AT, offset: offset as number };
        assert.throws(() => consumer.processed(input), invalidArgument, `processed ${String(offset)}`);
        const commit = consumer.commit([input]);
        await assert.rejects(commit, invalidArgument, `commit ${String(offset)}`);
      }
      for (const time of [-1, -2, 0.5, Number.NaN, new Date(Number.NaN)]) {
        const lookup = consumer.offsetsForTimes([{ ...AT, time }]);
        await assert.rejects(lookup, invalidArgument, `time ${String(time)}`);
      }
      assert.equal(consumer.position(AT), 10);
      await consumer.close();
      await client.close();
    }));

  void it('rejects invalid assignors, and custom assignors with the consumer protocol', () =>
    forEachSeed(async (simulation) => {
      const client = new ScriptedCluster(simulation).client();
      const customAssignor = { name: 'mine', assign: () => new Map() };
      const consumer = (options: object): unknown =>
        createConsumer(client, { group: 'g', topics: ['t'], ...options });
      for (const assignors of [[], ['sticky'], ['toString'], [undefined], [null], [{ name: 'mine' }]])
        assert.throws(() => consumer({ assignors }), invalidArgument, JSON.stringify(assignors));
      assert.throws(() => consumer({ assignors: [customAssignor], protocol: 'consumer' }), invalidArgument);
      assert.ok(consumer({ assignors: [customAssignor, 'range'] }));
      await client.close();
    }));

  void it('is still readable after run() rejected its options', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('t', [{ leader: 1, epoch: 3 }])[0]!.write('a');
      await cluster.listen();
      const client = cluster.client();
      const consumer = createConsumer(client, { assign: [AT], from: 'earliest' });
      await assert.rejects(consumer.run({ handler: () => {}, concurrency: 0 }), invalidArgument);
      assert.equal((await consumer[Symbol.asyncIterator]().next()).done, false);
      await consumer.close();
      await client.close();
    }));

  void it('throws CLOSED instead of waiting if the client is closed', () =>
    forEachSeed(async (simulation) => {
      const client = new ScriptedCluster(simulation).client();
      const before = createConsumer(client, { assign: [AT] });
      await client.close();
      assert.throws(() => createConsumer(client, { assign: [AT] }), { code: 'CLOSED' });
      for (const consumer of [before, createConsumer(client, { group: 'g', topics: ['t'] })]) {
        assert.throws(() => consumer[Symbol.asyncIterator](), { code: 'CLOSED' });
        assert.throws(() => consumer.start(), { code: 'CLOSED' });
        await assert.rejects(
          consumer.run({ handler: () => {} }),
          (error) => (error as Error).name === 'KafkaError',
        );
      }
      await simulation.sleep(1);
    }));
});
