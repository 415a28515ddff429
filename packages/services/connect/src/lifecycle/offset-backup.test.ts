// Tier: slow, because it takes many seconds.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memorySink } from '../../test-support/memory-sink.ts';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import type { TopicEntry } from '../runtime/compacted-topic.ts';
import { ConnectorFailure } from '../api/connector.ts';
import { ConnectorOffsets } from '../rest/connector-offsets.ts';
import { ConnectorViews } from '../rest/connector-views.ts';
import { startConnectors } from '../process/start-connectors.ts';
import { configRecord, targetRecord } from '../worker/config-store.ts';
import { offsetsKey } from '../worker/status-store.ts';

const HOUR = 60 * MINUTE;
const CONFIG = { 'connector.class': 'memory', topics: 'payments' };
const ONE_HOUR_RETENTION = 'offsets.retention.minutes=60';
const AUTHORIZER = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
];

/** The sink `shop`, whose topic has the record 1. */
async function createShop(simulation: SimulatedConnect, config = {}) {
  const written: Record<string, unknown[]> = {};
  const errors = new Map<string, Error>();
  const plugins = [memorySink(written, errors)];
  await simulation.createTopic('payments');
  await simulation.produce('payments', 1);
  const start = {
    'startConnectors()': async (name = 'standalone') => {
      const running = await startConnectors({
        kafka: simulation.connect(name),
        plugins,
        connectors: { shop: { ...CONFIG, ...config } },
        logger: simulation.logger,
      });
      running.stopped.catch(() => {});
      return running;
    },
    async 'a worker'(name = 'worker') {
      const worker = await simulation.startWorker(plugins, { worker: name });
      if (worker.connectors.get('shop') === undefined)
        await worker.writeConfigs(configRecord('shop', { ...CONFIG, ...config }));
      return worker;
    },
  };
  const run = async (host: keyof typeof start): Promise<void> => {
    const running = await start[host]();
    await simulation.sleep(10 * SECOND);
    await running.close();
  };
  return { written, errors, start, run };
}

async function deny({ kafka }: SimulatedConnect, resourceType: 'topic' | 'cluster', resourceName: string) {
  const acl = { principal: 'User:*', host: '*', operation: 'all', permission: 'deny' } as const;
  await kafka.admin.acls.create({ ...acl, resourceType, resourceName });
}

const committed = ({ kafka }: SimulatedConnect) => kafka.admin.groups.committed('connect-shop');
const warnings = ({ logged }: SimulatedConnect): string[] =>
  logged.filter(({ level }) => level !== 'info').map(({ event }) => event);

for (const [from, expected] of [
  ['earliest', [1, 2]],
  ['latest', [2]],
] as const)
  test(`startConnectors() restores expired offsets with auto.offset.reset=${from}`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { written, run } = await createShop(simulation, { 'auto.offset.reset': from });
      await run('startConnectors()');
      await simulation.produce('payments', 2);
      await simulation.skip(8 * DAY);
      assert.deepEqual(await committed(simulation), []);
      await run('startConnectors()');
      assert.deepEqual([written.shop, warnings(simulation)], [expected, ['sink.offsets_restored']]);
    }));

for (const host of ['startConnectors()', 'a worker'] as const)
  test(`${host} distinguishes an expiry from a deletion if the retention is one hour`, () =>
    SimulatedConnect.run(
      async (simulation) => {
        const { written, run } = await createShop(simulation);
        await run(host);
        await simulation.skip(2 * HOUR);
        await simulation.produce('payments', 2);
        await run(host);
        assert.deepEqual(written.shop, [1, 2]);
        await simulation.kafka.admin.groups.delete('connect-shop');
        await run(host);
        assert.deepEqual(written.shop, [1, 2, 1, 2]);
      },
      [ONE_HOUR_RETENTION],
    ));

test('restores offsets that expire soon after a worker has run without renewing them', () =>
  SimulatedConnect.run(async (simulation) => {
    const { written, start, run } = await createShop(simulation);
    const worker = await start['a worker']();
    await simulation.sleep(10 * SECOND);
    await worker.writeConfigs(targetRecord('shop', 'PAUSED'));
    await worker.close();
    await simulation.skip(7 * DAY - HOUR);
    await run('a worker');
    await simulation.skip(2 * HOUR);
    await (await start['a worker']()).writeConfigs(targetRecord('shop', 'STARTED'));
    await simulation.sleep(10 * SECOND);
    assert.deepEqual([written.shop, warnings(simulation)], [[1], ['sink.offsets_restored']]);
  }));

test('copies the last offsets of a sink as soon as it is paused', () =>
  SimulatedConnect.run(async (simulation) => {
    const { written, start } = await createShop(simulation);
    const worker = await start['a worker']('away');
    await simulation.sleep(10 * SECOND);
    await simulation.produce('payments', 2);
    await simulation.sleep(SECOND);
    await worker.writeConfigs(targetRecord('shop', 'PAUSED'));
    await simulation.sleep(SECOND);
    simulation.cluster.network.partition('away', simulation.cluster.address().host);
    await simulation.skip(8 * DAY);
    await (await start['a worker']()).writeConfigs(targetRecord('shop', 'STARTED'));
    await simulation.sleep(10 * SECOND);
    assert.deepEqual([written.shop, warnings(simulation)], [[1, 2], ['sink.offsets_restored']]);
  }));

test('renews the offsets of a paused sink within a retention of one hour', () =>
  SimulatedConnect.run(
    async (simulation) => {
      const worker = await (await createShop(simulation)).start['a worker']();
      await simulation.sleep(10 * SECOND);
      await worker.writeConfigs(targetRecord('shop', 'PAUSED'));
      for (let step = 0; step < 3; step++) await simulation.skip(40 * MINUTE);
      assert.deepEqual([(await committed(simulation)).length, warnings(simulation)], [1, []]);
    },
    [ONE_HOUR_RETENTION],
  ));

test('restores missing offsets if the principal may not read the retention', () =>
  SimulatedConnect.run(
    async (simulation) => {
      const { written, run } = await createShop(simulation);
      await deny(simulation, 'cluster', 'kafka-cluster');
      await run('a worker');
      await simulation.skip(2 * HOUR);
      await run('a worker');
      assert.deepEqual([written.shop, warnings(simulation)], [[1], ['sink.offsets_restored']]);
    },
    [...AUTHORIZER, ONE_HOUR_RETENTION],
  ));

test('startConnectors() warns once, delivers and renews the offsets if it may not keep a copy', () =>
  SimulatedConnect.run(
    async (simulation) => {
      const { written, errors, start } = await createShop(simulation);
      await deny(simulation, 'topic', 'connect-offsets');
      await deny(simulation, 'cluster', 'kafka-cluster');
      const running = await start['startConnectors()']();
      await simulation.sleep(10 * SECOND);
      errors.set('shop', new ConnectorFailure('wrong password'));
      await simulation.produce('payments', 2);
      for (let step = 0; step < 3; step++) await simulation.skip(40 * MINUTE);
      await running.close();
      assert.deepEqual([written.shop, (await committed(simulation)).length], [[1], 1]);
      assert.deepEqual(warnings(simulation), ['sink.offset_backup_disabled', 'connector.failed']);
      assert.match(simulation.logged[0]!.fields.reason!, /TOPIC_AUTHORIZATION_FAILED/);
    },
    [...AUTHORIZER, ONE_HOUR_RETENTION],
  ));

test('a sink is stalled until its offsets can be restored, and can be closed meanwhile', () =>
  SimulatedConnect.run(async (simulation) => {
    const { written, start, run } = await createShop(simulation);
    await run('startConnectors()');
    await simulation.skip(8 * DAY);
    await simulation.produce('payments', 2);
    await simulation.cluster.stop();
    const [closed, running] = [await start['startConnectors()'](), await start['startConnectors()']()];
    await simulation.sleep(MINUTE + 10 * SECOND);
    assert.equal(running.status.connectors[0]!.state, 'stalled');
    await closed.close();
    await simulation.cluster.start();
    await simulation.sleep(30 * SECOND);
    assert.deepEqual([written.shop, running.status.connectors[0]!.state], [[1, 2], 'running']);
  }));

/** Returns two new workers, after the offsets of the paused sink have expired. */
async function expireOffsets(simulation: SimulatedConnect) {
  const { start } = await createShop(simulation);
  const first = await start['a worker']();
  await simulation.sleep(10 * SECOND);
  await first.writeConfigs(targetRecord('shop', 'PAUSED'));
  await simulation.sleep(2 * SECOND);
  await first.close();
  await simulation.skip(8 * DAY);
  return { leader: await start['a worker']('leader'), closing: await start['a worker']('closing') };
}

test('a restore whose commit is delayed does not undo a reset', (t) =>
  SimulatedConnect.run(async (simulation) => {
    const { leader, closing } = await expireOffsets(simulation);
    const { cluster } = closing.options.kafka;
    const request = cluster.request.bind(cluster);
    const commit = Promise.withResolvers<Parameters<typeof request>>();
    t.mock.method(cluster, 'request', async (...args: Parameters<typeof request>) => {
      if (args[1].request.name !== 'OffsetCommitRequest') return request(...args);
      commit.resolve(args);
      throw new Error('The request is delayed.');
    });
    const closed = closing.close();
    const [, codecs, message] = await commit.promise;
    await closed;
    await leader.writeConfigs(targetRecord('shop', 'STOPPED'));
    await simulation.sleep(15 * SECOND);
    await new ConnectorOffsets(leader, new ConnectorViews(leader)).reset('shop');
    const coordinator = { coordinator: 'group', key: 'connect-shop' } as const;
    await simulation.kafka.cluster.request(coordinator, codecs, message, { maxVersion: 9 });
    assert.deepEqual(await committed(simulation), []);
  }));

test('a restore that another worker has begun does not undo a reset', (t) =>
  SimulatedConnect.run(async (simulation) => {
    const { leader, closing } = await expireOffsets(simulation);
    // Looking up the topic IDs is the last step before the worker joins the group.
    const { topics } = closing.options.kafka.admin;
    const described = await topics.describe(['payments']);
    const describe = t.mock.method(topics, 'describe', async () => {
      await leader.writeConfigs(targetRecord('shop', 'STOPPED'));
      await simulation.sleep(SECOND);
      await new ConnectorOffsets(leader, new ConnectorViews(leader)).reset('shop');
      await simulation.sleep(SECOND);
      return described;
    });
    await closing.close();
    assert.deepEqual([describe.mock.callCount(), await committed(simulation)], [1, []]);
  }));

test('startConnectors() copies the start position at once, so a crash in its first minute skips nothing', () =>
  SimulatedConnect.run(async (simulation) => {
    const { written, start, run } = await createShop(simulation, { 'auto.offset.reset': 'latest' });
    await start['startConnectors()']('crashed');
    await simulation.sleep(15 * SECOND);
    simulation.cluster.network.partition('crashed', simulation.cluster.address().host);
    await simulation.sleep(MINUTE);
    await simulation.produce('payments', 2);
    await simulation.skip(8 * DAY);
    await run('startConnectors()');
    assert.deepEqual(written.shop, [2]);
  }));

for (const [host, from, produced, expected] of [
  ['startConnectors()', 'earliest', [], [1]],
  ['a worker', 'latest', [2], [2]],
] as const)
  test(`${host} restores offsets that expired while it was disconnected`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { written, start } = await createShop(simulation, { 'auto.offset.reset': from });
      const { cluster } = simulation;
      await start[host]('away');
      await simulation.sleep(15 * SECOND);
      cluster.network.partition('away', cluster.address().host);
      await simulation.sleep(MINUTE);
      await simulation.produce('payments', ...produced);
      await simulation.skip(8 * DAY);
      assert.deepEqual(await committed(simulation), []);
      cluster.network.heal('away', cluster.address().host);
      await simulation.sleep(MINUTE);
      const offsets = (await committed(simulation)).map(({ offset }) => offset);
      assert.deepEqual([written.shop, offsets], [expected, [1 + produced.length]]);
    }));

test('a reset works although the copy has a topic that the worker may no longer read', () =>
  SimulatedConnect.run(async (simulation) => {
    const { start, run } = await createShop(simulation);
    await run('a worker');
    await simulation.skip(8 * DAY);
    await deny(simulation, 'topic', 'payments');
    const worker = await start['a worker']();
    await worker.writeConfigs(targetRecord('shop', 'STOPPED'));
    await simulation.sleep(2 * SECOND);
    await new ConnectorOffsets(worker, new ConnectorViews(worker)).reset('shop');
    await simulation.sleep(2 * MINUTE);
    assert.deepEqual([await committed(simulation), typeof worker.states.resetId('shop')], [[], 'string']);
  }, AUTHORIZER));

test('a sink waits instead of failing while a member of its group prevents the restore', () =>
  SimulatedConnect.run(async (simulation) => {
    const { written, start, run } = await createShop(simulation);
    await run('startConnectors()');
    await simulation.skip(8 * DAY);
    await simulation.produce('payments', 2);
    const member = simulation.kafka.consumer({
      group: 'connect-shop',
      topics: ['payments'],
      autoCommit: false,
      from: 'earliest',
    });
    await member.source.poll(1);
    const running = await start['startConnectors()']();
    await simulation.sleep(SECOND);
    assert.equal(running.status.connectors[0]!.state, 'stalled');
    await member.close();
    await simulation.sleep(15 * SECOND);
    assert.deepEqual(written.shop, [1, 2]);
  }));

test('startConnectors() keeps no copy if a sink would deliver it', () =>
  SimulatedConnect.run(async (simulation) => {
    const { written, run } = await createShop(simulation, { topics: undefined, 'topics.regex': '.*' });
    await run('startConnectors()');
    await run('startConnectors()');
    assert.deepEqual([written.shop, warnings(simulation)[0]], [[1], 'sink.offset_backup_disabled']);
  }));

test('deleting the group resets a sink whose last run was short and committed nothing', () =>
  SimulatedConnect.run(async (simulation) => {
    const { written, run } = await createShop(simulation);
    await run('startConnectors()');
    simulation.cluster.scheduler.clock.jump(4 * DAY);
    await run('startConnectors()');
    await simulation.kafka.admin.groups.delete('connect-shop');
    await run('startConnectors()');
    assert.deepEqual(written.shop, [1, 1]);
  }));

test('a copy that another worker writes during a reset does not undo it', (t) =>
  SimulatedConnect.run(async (simulation) => {
    const { start } = await createShop(simulation);
    await deny(simulation, 'cluster', 'kafka-cluster');
    const worker = await start['a worker']();
    await simulation.sleep(10 * SECOND);
    await worker.writeConfigs(targetRecord('shop', 'STOPPED'));
    await simulation.sleep(2 * SECOND);
    t.mock.method(worker.options.kafka.admin.groups, 'delete', async (group: string) => {
      const copy = {
        ...(worker.states.sinkOffsets('shop') as object),
        resetId: worker.states.resetId('shop'),
      };
      await worker.writeStates([offsetsKey('shop'), copy]);
      await simulation.kafka.admin.groups.delete(group);
    });
    await new ConnectorOffsets(worker, new ConnectorViews(worker)).reset('shop');
    await simulation.sleep(2 * MINUTE);
    assert.deepEqual(await committed(simulation), []);
  }, AUTHORIZER));

test('a copy that a stalled worker writes after a reset does not undo it', (t) =>
  SimulatedConnect.run(async (simulation) => {
    const { start } = await createShop(simulation);
    await deny(simulation, 'cluster', 'kafka-cluster');
    const leader = await start['a worker']('leader');
    const follower = await start['a worker']('follower');
    await simulation.sleep(15 * SECOND);
    await simulation.produce('payments', 2);
    await simulation.sleep(15 * SECOND);
    const writeStates = follower.writeStates.bind(follower);
    let isReset = false;
    t.mock.method(follower, 'writeStates', async (...records: TopicEntry[]) => {
      if (records[0]?.[0] === offsetsKey('shop') && !isReset) {
        await leader.writeConfigs(targetRecord('shop', 'STOPPED'));
        await simulation.sleep(2 * SECOND);
        await new ConnectorOffsets(leader, new ConnectorViews(leader)).reset('shop');
        isReset = true;
      }
      await writeStates(...records);
    });
    await follower.close();
    await simulation.sleep(2 * MINUTE);
    assert.deepEqual([isReset, await committed(simulation)], [true, []]);
  }, AUTHORIZER));

test('a sink starts although its copy has a former topic that it may no longer read', () =>
  SimulatedConnect.run(async (simulation) => {
    const config = { topics: 'payments' };
    const { written, run } = await createShop(simulation, config);
    await run('startConnectors()');
    await deny(simulation, 'topic', 'payments');
    await deny(simulation, 'cluster', 'kafka-cluster');
    config.topics = 'orders';
    await simulation.createTopic('orders');
    await simulation.produce('orders', 2);
    await run('startConnectors()');
    assert.deepEqual(written.shop, [1, 2]);
  }, AUTHORIZER));

test('startConnectors() closes cleanly after its offsets topic was deleted, and does not auto-create it', () =>
  SimulatedConnect.run(async (simulation) => {
    const running = await (await createShop(simulation)).start['startConnectors()']();
    await simulation.sleep(SECOND);
    await simulation.kafka.admin.topics.delete('connect-offsets');
    await simulation.sleep(10 * SECOND);
    await running.close();
    const topics = await simulation.kafka.admin.topics.list();
    assert.deepEqual(topics.map(({ name }) => name).sort(), ['__moldau_sinks', 'payments']);
  }));

test('the task of a disconnected worker does not undo a reset when it reconnects', (t) =>
  SimulatedConnect.run(async (simulation) => {
    const { start } = await createShop(simulation);
    const { network } = simulation.cluster;
    const away = await start['a worker']('away');
    await simulation.sleep(15 * SECOND);
    network.partition('away', simulation.cluster.address().host);
    const leader = await start['a worker']('leader');
    await leader.writeConfigs(targetRecord('shop', 'STOPPED'));
    await simulation.sleep(MINUTE);
    await new ConnectorOffsets(leader, new ConnectorViews(leader)).reset('shop');
    await simulation.skip(4 * DAY);
    // The task reaches its group before the worker has read its topics.
    t.mock.method(away.connectors, 'apply', () => {});
    const copy = away.states.sinkOffsets('shop');
    const resetId = away.states.resetId('shop');
    const stale = [
      t.mock.method(away.states, 'sinkOffsets', () => copy),
      t.mock.method(away.states, 'resetId', () => resetId),
    ];
    network.heal('away', simulation.cluster.address().host);
    while (!warnings(simulation).includes('sink.offsets_restored')) await simulation.sleep(1);
    for (const { mock } of stale) mock.restore();
    await simulation.sleep(MINUTE);
    assert.deepEqual(await committed(simulation), []);
  }));

test('a follower that closes leaves the copy of a stopped sink to the leader', (t) =>
  SimulatedConnect.run(async (simulation) => {
    const { start } = await createShop(simulation);
    const leader = await start['a worker']('leader');
    const follower = await start['a worker']('follower');
    await simulation.sleep(15 * SECOND);
    await leader.writeConfigs(targetRecord('shop', 'STOPPED'));
    await simulation.sleep(2 * SECOND);
    const read = t.mock.method(follower.options.kafka.admin.groups, 'committed');
    await follower.close();
    assert.equal(read.mock.callCount(), 0);
  }));
