// Tier: slow, because it starts two simulated nodes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planDrill } from '@moldau/broker/metadata';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import { localCluster, send, simulatePair } from '../mirror/pair.ts';
import type { Side } from '../mirror/side.ts';
import { SECOND } from '../world.ts';

const contextOf = (side: Side) => localCluster(side).running.brokers[0]!.context;

test('a shared backup follows the owner through a switch, and through a failover once it takes over', async () => {
  const backup = new SimulatedObjectStore();
  await simulatePair(
    { source: { backup }, target: { backup } },
    async ({ source, target, world, expectSoon }) => {
      const listWriters = async () =>
        [source, target].map((side) => contextOf(side).mirrors.backup!.pointAgeMs !== undefined);
      await target.follow(source, { full: true });
      await send(source, ['1']);
      await expectSoon(listWriters, [true, false]);
      await target.switch();
      await expectSoon(listWriters, [false, true]);
      await world.sleep(15 * SECOND);

      await source.alter('failover');
      await world.sleep(15 * SECOND);
      assert.deepEqual(await listWriters(), [false, true]);
      // Only the owner record notifies the other node of this.
      await contextOf(source).owner.takeOver(false);
      await expectSoon(listWriters, [true, false]);
      assert.equal(contextOf(target).owner.drill?.serves, 'nothing');
    },
  );
});

test('the target of a move continues the backup, and uploads no record again', async () => {
  const backup = new SimulatedObjectStore();
  await simulatePair(
    { source: { backup }, target: { backup } },
    async ({ source, target, world, expectSoon }) => {
      const countBytes = (): number => backup.objects.values().reduce((sum, { length }) => sum + length, 0);
      const value = Buffer.from(localCluster(source).random.bytes(300_000)).toString('base64');
      await target.follow(source, { full: true });
      await send(source, [value]);
      await world.sleep(15 * SECOND);
      const bytesBefore = countBytes();
      assert(bytesBefore > 300_000);
      await target.switch();
      await expectSoon(async () => contextOf(target).mirrors.backup!.pointAgeMs !== undefined, true);
      assert(countBytes() - bytesBefore < bytesBefore / 10, `${countBytes() - bytesBefore} more bytes`);
    },
  );
});

test('a promoted full copy leaves the backup to its source, until it takes over', async () => {
  const backup = new SimulatedObjectStore();
  await simulatePair(
    { source: { backup }, target: { backup } },
    async ({ source, target, world, expectSoon }) => {
      const listDrills = async () => [source, target].map((side) => contextOf(side).metadata.image.drill);
      await target.follow(source, { full: true });
      const { findings } = await target.alter('promote');
      await world.sleep(15 * SECOND);
      assert.deepEqual(await listDrills(), [null, 'copied']);
      assert.equal(contextOf(target).mirrors.backup!.pointAgeMs, undefined);
      assert(findings.some(({ message }) => message.includes('"moldau takeover"')));
      await contextOf(target).owner.takeOver(false);
      await expectSoon(listDrills, ['replaced', null]);
    },
  );
});

test('the mirror of a drill leaves its source alone, until a takeover', async () => {
  await simulatePair({}, async ({ source, target, world, expectSoon }) => {
    const { metadata, owner } = contextOf(target);
    const isCopied = async () => metadata.image.topics.has('later');
    await target.follow(source);
    await metadata.propose((image) => ({ changes: planDrill(image, 'restored'), response: undefined }));
    await source.kafka.admin.topics.create({ topic: 'later' });
    await world.sleep(60 * SECOND);
    assert.equal(await isCopied(), false);
    await assert.rejects(target.alter('promote'), /drill.*"moldau takeover"/);
    await owner.takeOver(false);
    await expectSoon(isCopied, true);
  });
});
