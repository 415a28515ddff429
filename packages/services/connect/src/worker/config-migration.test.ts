import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink } from '../api/connector.ts';
import { nonEmptyString, secret } from '../config/config-def.ts';
import type { TopicEntry } from '../runtime/compacted-topic.ts';
import { configRecord, targetRecord } from './config-store.ts';

// The worker loads this module, and a simulation cannot wait for a file.
import '@moldau/migrations/connect/migrate-configs';

const SINK = { 'connector.class': 'locked', topics: 'clicks', word: 'hidden', name: 'shop' };
const COLLECTOR = { 'connector.class': 'http', topic: 'clicks', 'key.field': 'visitor', name: 'collect' };
const PLUGINS = [
  defineSink({
    name: 'locked',
    doc: 'for the test',
    configDef: { word: secret(nonEmptyString('a secret')) },
    open: () => ({ write: async () => {} }),
  }),
];

async function store(simulation: SimulatedConnect, ...records: readonly TopicEntry[]): Promise<void> {
  await simulation.createTopic('clicks');
  const worker = await simulation.startWorker(PLUGINS);
  await worker.writeConfigs(...records);
  await worker.close();
}

/** Returns the last value of each key in the config topic. */
async function readConfigs({ kafka }: SimulatedConnect): Promise<Map<string, string>> {
  const place = { topic: 'connect-configs', partition: 0 };
  const [end] = (await kafka.admin.offsets.list([{ ...place, at: 'latest' }])).orThrow();
  await using consumer = kafka.consumer({ assign: [{ ...place, offset: 0 }] });
  const values = new Map<string, string>();
  for await (const { key, value, offset } of consumer) {
    values.set(Buffer.from(key!).toString(), Buffer.from(value ?? []).toString());
    if (offset === end!.offset - 1) break;
  }
  return values;
}

test('runs the connectors of an earlier release, and stores them once, with encrypted secrets', () =>
  SimulatedConnect.run(async (simulation) => {
    await store(
      simulation,
      targetRecord('collect', 'STOPPED'),
      ['connector-shop', { properties: SINK }],
      ['connector-collect', { properties: { ...COLLECTOR, port: '8081' } }],
    );
    for (let start = 0; start < 2; start++) {
      const worker = await simulation.startWorker(PLUGINS);
      assert.deepEqual(worker.connectors.get('collect')!.config, COLLECTOR);
      await simulation.sleep(20 * SECOND);
      assert.deepEqual(worker.connectors.get('shop')!.config, SINK);
      assert.equal(worker.taskState('shop', 0)!.state, 'RUNNING');
      await worker.close();
    }
    const stored = await readConfigs(simulation);
    assert.doesNotMatch(stored.get('connector-shop')!, /hidden/);
    assert.deepEqual(JSON.parse(stored.get('connector-collect')!), { properties: COLLECTOR, format: 2 });
    assert.equal(simulation.logged.filter(({ event }) => event === 'connector.config_changed').length, 1);
  }));

test('does not overwrite the change of a request that is in progress', () =>
  SimulatedConnect.run(async (simulation) => {
    await store(simulation, ['connector-shop', { properties: SINK }]);
    const worker = await simulation.startWorker(PLUGINS);
    await worker.changeMutex.run(async () => {
      await simulation.sleep(5 * SECOND);
      await worker.writeConfigs(configRecord('shop', null));
    });
    await simulation.sleep(5 * SECOND);
    assert.deepEqual(worker.connectors.names, []);
    assert.ok(simulation.logged.every(({ event }) => event !== 'connector.config_migrated'));
  }));

test('refuses a connector of a later release', () =>
  SimulatedConnect.run(async (simulation) => {
    await store(simulation, ['connector-shop', { properties: SINK, format: 3 }]);
    await assert.rejects(simulation.startWorker(PLUGINS), /shop is stored in format 3.*Nothing was changed/);
  }));
