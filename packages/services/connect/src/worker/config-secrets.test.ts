import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '@moldau/client';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink } from '../api/connector.ts';
import { nonEmptyString, secret } from '../config/config-def.ts';
import { ConfigSecrets } from './config-secrets.ts';
import { configRecord } from './config-store.ts';
import type { ConnectWorker } from './worker.ts';

const CONFIG = { 'connector.class': 'locked', topics: 'clicks', word: 'hidden' };
const PLUGINS = [
  defineSink({
    name: 'locked',
    doc: 'for the test',
    configDef: { word: secret(nonEmptyString('a secret')) },
    open: () => ({ write: async () => {} }),
  }),
];

const store = async (worker: ConnectWorker): Promise<void> =>
  worker.writeConfigs(configRecord('shop', await worker.secrets.encrypt('shop', CONFIG)));

test('encrypts exactly the masked configs, and binds each to its connector and name', () =>
  SimulatedConnect.run(async (simulation) => {
    const { secrets } = await simulation.startWorker(PLUGINS);
    const config = { ...CONFIG, url: 'postgres://me:hidden@db/shop' };
    const encrypted = await secrets.encrypt('shop', config);
    assert.doesNotMatch(JSON.stringify(encrypted), /hidden/);
    assert.equal(encrypted.topics, 'clicks');
    assert.deepEqual(secrets.decrypt('shop', encrypted), config);
    assert.deepEqual(secrets.decrypt('other', encrypted), encrypted);
    assert.equal(secrets.decrypt('shop', { topics: encrypted.word! }).topics, encrypted.word);
  }));

for (const remedy of ['the key file is back', 'the secret is sent again'])
  test(`a connector whose key is lost says so, and runs when ${remedy}`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { cluster } = simulation;
      const moveKey = async (from: string, to: string): Promise<void> => {
        await cluster.stop();
        await cluster.disk.rename(`/data/${from}`, `/data/${to}`);
        await cluster.start();
      };
      await simulation.createTopic('clicks');
      const first = await simulation.startWorker(PLUGINS);
      await store(first);
      await first.close();
      await moveKey('secrets.key', 'lost');
      const one = await simulation.startWorker(PLUGINS, { worker: 'one' });
      const two = await simulation.startWorker(PLUGINS, { worker: 'two' });
      await simulation.sleep(10 * SECOND);
      assert.match(
        one.taskState('shop', 0)!.trace!,
        /"word" cannot be decrypted.*secrets\.key.*moldau apply/,
      );
      await (remedy === 'the key file is back' ? moveKey('lost', 'secrets.key') : store(one));
      await simulation.sleep(20 * SECOND);
      for (const worker of [one, two]) assert.deepEqual(worker.connectors.get('shop')!.config, CONFIG);
      assert.equal(two.taskState('shop', 0)!.state, 'RUNNING');
    }));

test('rejects a planted encrypted value, which it would decrypt for a destination of the caller', () =>
  SimulatedConnect.run(async (simulation) => {
    const worker = await simulation.startWorker(PLUGINS);
    const stolen = (await worker.secrets.encrypt('shop', CONFIG)).word!;
    for (const word of [[stolen], stolen])
      await assert.rejects(worker.plan('shop', { ...CONFIG, word }), /shop: "word" cannot be decrypted/);
  }));

/** `response` is that of a Moldau broker. Without it, the broker lacks the API, like Apache Kafka. */
function encryptWith(response?: object): Promise<object> {
  const cluster = { version: async () => response && 0, request: async () => ({ message: response }) };
  return new ConfigSecrets({ cluster } as unknown as Kafka, 'configs', PLUGINS).encrypt('shop', CONFIG);
}

test('fails instead of storing a secret in plain text if the brokers provide no key', async () => {
  await assert.rejects(
    encryptWith({ keys: [], errorMessage: 'denied' }),
    /^RetriableError: .*"word".*denied/,
  );
});

test('leaves the config unchanged for Apache Kafka, which has no keys', async () => {
  assert.deepEqual(await encryptWith(), CONFIG);
});
