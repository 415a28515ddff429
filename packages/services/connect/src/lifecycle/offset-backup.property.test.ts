// Tier: slow, because it takes many seconds.
//
// Delays each request of a worker that restores expired offsets, and resets the offsets in the meantime.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { memorySink } from '../../test-support/memory-sink.ts';
import { DAY, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { ConnectorOffsets } from '../rest/connector-offsets.ts';
import { ConnectorViews } from '../rest/connector-views.ts';
import { RestError } from '../rest/rest-error.ts';
import { configRecord, targetRecord } from '../worker/config-store.ts';

test('no delayed request undoes a reset', async (t) => {
  const outcomes: string[] = [];
  while (outcomes.at(-1) !== 'not reached')
    await SimulatedConnect.run(async (simulation) => {
      outcomes.push(await resetDuringRequest(t, simulation, outcomes.length));
    });
  assert.ok(outcomes.includes('reset'), outcomes.join());
});

async function resetDuringRequest(t: TestContext, simulation: SimulatedConnect, index: number) {
  const start = (worker: string) => simulation.startWorker([memorySink({})], { worker });
  await simulation.createTopic('payments');
  await simulation.produce('payments', 1);
  const first = await start('first');
  await first.writeConfigs(configRecord('shop', { 'connector.class': 'memory', topics: 'payments' }));
  await simulation.sleep(10 * SECOND);
  await first.writeConfigs(targetRecord('shop', 'PAUSED'));
  await simulation.sleep(2 * SECOND);
  await first.close();
  await simulation.skip(8 * DAY);
  const [leader, closing] = [await start('leader'), await start('closing')];

  const reset = async (): Promise<'reset' | 'rejected'> => {
    await leader.writeConfigs(targetRecord('shop', 'STOPPED'));
    await simulation.sleep(SECOND);
    try {
      await new ConnectorOffsets(leader, new ConnectorViews(leader)).reset('shop');
      return 'reset';
    } catch (error) {
      if (error instanceof RestError) return 'rejected';
      throw error;
    }
  };
  const { cluster } = closing.options.kafka;
  const request = cluster.request.bind(cluster);
  let count = 0;
  let resetting: ReturnType<typeof reset> | undefined;
  t.mock.method(cluster, 'request', async (...args: Parameters<typeof request>) => {
    if (count++ === index) await (resetting = reset());
    return request(...args);
  });
  await closing.close();
  const outcome = (await resetting) ?? 'not reached';
  await simulation.sleep(SECOND);
  const committed = await simulation.kafka.admin.groups.committed('connect-shop');
  if (outcome !== 'rejected')
    assert.equal(committed.length, outcome === 'reset' ? 0 : 1, `request ${index}: ${outcome}`);
  return outcome;
}
