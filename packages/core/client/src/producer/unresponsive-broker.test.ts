// Tests a leader that has died, and a network partition in which connections stay open but nothing arrives.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { forEachSeed } from '../../test-support/scripted/scripted-broker.ts';
import { METADATA, PRODUCE, ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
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

// A broker that has forgotten the producer accepts any sequence, so no batch may overtake the first.
void it('a producer that was idle for two minutes waits for the response to its first batch', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    await cluster.listen();
    await using client = cluster.client();
    const producer = createProducer(client);
    await producer.send('t', { value: 'a' });
    await simulation.sleep(125_000);
    cluster.broker(1).on(PRODUCE, () => undefined);
    for (const value of ['b', 'c']) {
      producer.send('t', { value }).catch(() => {});
      await simulation.sleep(500);
    }
    assert.equal(producer.status.requestsInFlight, 1);
  }));

void describe('a leader that has died', () => {
  // When the new metadata arrives, the batch is waiting either for a connection or for that metadata.
  for (const refreshedByOthers of [false, true]) {
    void it(`is replaced without a backoff once ${refreshedByOthers ? 'any' : "the batch's"} refresh names the next leader`, () =>
      forEachSeed(async (simulation) => {
        const cluster = new ScriptedCluster(simulation, { brokers: 2 });
        const [partition] = cluster.topic('t', [{ leader: 2, epoch: 3 }]);
        await cluster.listen();
        const client = cluster.client({ reconnectBackoff: { max: refreshedByOthers ? 60_000 : 1_000 } });
        const producer = createProducer(client);
        await producer.send('t', { value: 'a' });
        await cluster.broker(2).stop();
        const sent = producer.send('t', { value: 'b' });
        await simulation.sleep(refreshedByOthers ? 20_000 : 3_000);
        Object.assign(partition!, { leader: 1, epoch: 4 });
        let learnedAt = Infinity;
        cluster.broker(1).on(METADATA, () => {
          learnedAt = Math.min(learnedAt, client.clock.monotonic());
          const response = cluster.metadata(undefined);
          return { ...response, brokers: response.brokers.slice(0, 1) };
        });
        if (refreshedByOthers) await client.refreshMetadata();
        await sent;
        const elapsed = client.clock.monotonic() - learnedAt;
        assert.ok(elapsed < 50, `${elapsed} ms`);
        await producer.close();
        await client.close();
      }));
  }
});
