// Tier: ci, because it starts two simulated nodes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import { localCluster, readValues, send, simulatePair } from '../mirror/pair.ts';
import type { Side } from '../mirror/side.ts';
import { SECOND } from '../world.ts';

const contextOf = (side: Side) => localCluster(side).running.brokers[0]!.context;

test('a shared backup follows the owner through a switch, a failover and a failback', async () => {
  const backup = new SimulatedObjectStore();
  await simulatePair(
    { source: { backup }, target: { backup } },
    async ({ source, target, world, expectSoon }) => {
      const listWriters = async () =>
        [source, target].map((side) => contextOf(side).mirrors.backup!.pointAgeMs !== undefined);
      await target.follow(source, { standby: true });
      await send(source, ['1']);
      await expectSoon(listWriters, [true, false]);
      await target.switch();
      await expectSoon(listWriters, [false, true]);
      await world.sleep(15 * SECOND);

      // Only the owner record can tell the former primary about this failover.
      source.setLink(target, 'partition');
      await source.failOver();
      await expectSoon(listWriters, [true, false]);
      assert.equal(contextOf(target).owner.drill?.refusesClients, true);

      source.setLink(target, 'heal');
      await send(source, ['2']);
      await expectSoon(async () => contextOf(target).metadata.image.drill, null);
      await expectSoon(() => readValues(target), ['1', '2']);
      assert.deepEqual(await listWriters(), [true, false]);
    },
  );
});
