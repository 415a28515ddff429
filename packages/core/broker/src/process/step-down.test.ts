// Tests what clients see when their broker is disconnected from the cluster.
import assert from 'node:assert/strict';
import test from 'node:test';
import { testBatch } from '../../test-support/batches.ts';
import { createTopic, findLeaderIndex, produce } from '../../test-support/requests/topics.ts';
import { LEASE_MS } from '../../test-support/machines/simulated-metadata.ts';
import { SimulatedMachines } from '../../test-support/machines/simulated-machines.ts';

const FAILOVER_MS = LEASE_MS + 2_000;

async function startAndFindLeader(machines: SimulatedMachines): Promise<number> {
  await machines.startAll();
  const client = await machines.connect();
  await createTopic(client, 'clicks', 1, {}, 3);
  return findLeaderIndex(machines, client, 'clicks', 0);
}

async function isServed(machines: SimulatedMachines, broker: number): Promise<boolean> {
  const client = await machines.connect(broker);
  await machines.sleep(10);
  return !client.isClosed;
}

test('a replaced broker closes and rejects connections until it rejoins', async () => {
  const machines = new SimulatedMachines({ seed: 1, machines: 3 });
  await machines.scheduler.run(
    (async () => {
      const leader = await startAndFindLeader(machines);
      const client = await machines.connect(leader);
      machines.disconnectFromDatabase(leader);
      await machines.sleep(FAILOVER_MS);
      assert.equal(client.isClosed, true);
      assert.equal(await isServed(machines, leader), false);

      const other = (leader + 1) % 3;
      const next = await findLeaderIndex(machines, await machines.connect(other), 'clicks', 0);
      const { errorCode } = await produce(await machines.connect(next), 'clicks', testBatch(['one']));
      assert.equal(errorCode, 0);

      machines.reconnect(leader);
      await machines.sleep(FAILOVER_MS);
      assert.equal(await isServed(machines, leader), true);
    })(),
  );
});

test('connections stay open if all brokers lose the database', async () => {
  const machines = new SimulatedMachines({ seed: 1, machines: 3 });
  await machines.scheduler.run(
    (async () => {
      const client = await machines.connect(await startAndFindLeader(machines));
      for (const machine of [0, 1, 2]) machines.disconnectFromDatabase(machine);
      await machines.sleep(FAILOVER_MS);
      assert.equal(client.isClosed, false);
    })(),
  );
});
