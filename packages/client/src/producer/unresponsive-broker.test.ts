// Tests a network partition in which connections stay open but nothing arrives.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { forEachSeed } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { createProducer } from './producer.ts';

void describe('an unresponsive leader', () => {
  void it('is abandoned after requestTimeout, and pending and new records go to the next leader', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 3 });
      const [partition] = cluster.topic('t', [{ leader: 2, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      const producer = createProducer(client);
      await producer.send('t', { value: 'a' });
      simulation.network.partition('client', 'b2');
      Object.assign(partition!, { leader: 3, epoch: 4 });
      const partitionedAt = client.clock.monotonic();
      const elapsed = (): number => client.clock.monotonic() - partitionedAt;
      const first = producer.send('t', { value: 'b' });
      await simulation.sleep(client.requestTimeout / 2);
      const second = producer.send('t', { value: 'c' });
      await Promise.all([first, second]);
      assert.ok(elapsed() < client.requestTimeout + 1_500, `${elapsed()} ms`);
      const moved = elapsed();
      await producer.send('t', { value: 'd' });
      assert.ok(elapsed() - moved < 100, `${elapsed() - moved} ms`);
      await producer.close();
      await client.close();
    }));
});
