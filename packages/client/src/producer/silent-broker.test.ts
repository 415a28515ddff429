// Tests a network partition in which connections stay open but nothing arrives.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { inEachWorld } from '../testing/scripted-broker.ts';
import { ScriptedCluster } from '../testing/scripted-cluster.ts';
import { createProducer } from './producer.ts';

void describe('an unresponsive leader', () => {
  void it('is abandoned after requestTimeout, and pending and new records go to the next leader', () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world, { brokers: 3 });
      const [partition] = cluster.topic('t', [{ leader: 2, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      const producer = createProducer(client);
      await producer.send('t', { value: 'a' });
      world.network.partition('client', 'b2');
      Object.assign(partition!, { leader: 3, epoch: 4 });
      const cut = client.clock.monotonic();
      const took = (): number => client.clock.monotonic() - cut;
      const first = producer.send('t', { value: 'b' });
      await world.sleep(client.requestTimeout / 2);
      const second = producer.send('t', { value: 'c' });
      await Promise.all([first, second]);
      assert.ok(took() < client.requestTimeout + 1_500, `${took()} ms`);
      const moved = took();
      await producer.send('t', { value: 'd' });
      assert.ok(took() - moved < 100, `${took() - moved} ms`);
      await producer.close();
      await client.close();
    }));
});
