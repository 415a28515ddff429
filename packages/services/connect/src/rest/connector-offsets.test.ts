import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink } from '../api/connector.ts';
import { configRecord, targetRecord, tasksRecord } from '../worker/config-store.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import { ConnectorOffsets } from './connector-offsets.ts';
import { ConnectorViews } from './connector-views.ts';

const at = (offset: number | null) => ({
  offsets: [
    {
      partition: { kafka_topic: 'clicks', kafka_partition: 0 },
      offset: offset === null ? null : { kafka_offset: offset },
    },
  ],
});

test('refuses to move the offsets of a sink back unless its destination follows', () =>
  SimulatedConnect.run(async (simulation) => {
    const resets: string[] = [];
    const common = { doc: 'for the test', configDef: {}, open: () => ({ write: () => Promise.resolve() }) };
    const plugins = [
      defineSink({ ...common, name: 'plain' }),
      defineSink({ ...common, name: 'archive', storesOffsets: true }),
      defineSink({
        ...common,
        name: 'database',
        storesOffsets: true,
        resetOffsets: async ({ name }) => void resets.push(name),
      }),
    ];
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2);
    const worker = await simulation.startWorker(plugins);
    for (const { name } of plugins)
      await worker.writeConfigs(configRecord(name, { 'connector.class': name, topics: 'clicks' }));
    await simulation.sleep(20 * SECOND);
    for (const { name } of plugins)
      await worker.writeConfigs(targetRecord(name, 'STOPPED'), tasksRecord(name, []));
    await simulation.sleep(20 * SECOND);
    await simulation.produce('clicks', 3, 4);

    const { groups } = simulation.kafka.admin;
    const offsetOf = async (name: string) => (await groups.committed(`connect-${name}`))[0]?.offset;
    await groups.seek('connect-plain', 'earliest');
    await groups.seek('connect-database', { shift: 1 });
    for (const name of ['archive', 'database'])
      for (const dryRun of [true, false])
        await assert.rejects(groups.seek(`connect-${name}`, 'earliest', { dryRun }), /would replay nothing/);

    const rest = new ConnectorOffsets(worker, new ConnectorViews(worker));
    await rest.alter('archive', at(3));
    for (const change of [
      () => rest.reset('archive'),
      ...[0, null].map((to) => () => rest.alter('archive', at(to))),
    ])
      await assert.rejects(change, /cannot be moved back/);
    await assert.rejects(groups.seek('connect-archive', 'earliest'), /would replay nothing/);
    await rest.alter('database', at(1));
    assert.deepEqual(await Promise.all(plugins.map(({ name }) => offsetOf(name))), [0, 3, 1]);
    assert.deepEqual(resets, ['database']);
    await worker.close();
  }));

/** Returns the offsets of a source whose open transaction commits before the source is fenced. */
function setUpSource(connector: object) {
  const stored = new Map<unknown, unknown>();
  const partition = { file: 'a' };
  const worker = {
    fenceSource: async () => stored.set(partition, { line: 9 }),
    offsets: {
      all: () => Array.from(stored.keys(), (each) => ({ partition: each })),
      entry: (_: string, ...entry: unknown[]) => entry,
    },
    writeOffsets: async (...entries: [unknown, unknown][]) => entries.forEach((each) => stored.set(...each)),
  };
  const views = { requireConnector: () => connector, type: () => 'source' };
  const rest = new ConnectorOffsets(worker as unknown as ConnectWorker, views as unknown as ConnectorViews);
  return { rest, stored, partition };
}

test("a source's last commit does not undo an altered offset", async () => {
  const { rest, stored, partition } = setUpSource({ targetState: 'STOPPED', slots: [] });
  await rest.alter('shop', { offsets: [{ partition, offset: { line: 1 } }] });
  assert.deepEqual(stored.get(partition), { line: 1 });
});

for (const connector of [
  { targetState: 'PAUSED', slots: [] },
  { targetState: 'STOPPED', slots: [0] },
])
  test(`changes no offset of a ${connector.targetState} connector with ${connector.slots.length} tasks`, async () => {
    await assert.rejects(setUpSource(connector).rest.reset('shop'), /must be in the STOPPED state/);
  });
