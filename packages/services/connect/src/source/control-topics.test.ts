// Tier: slow, because it starts a simulated cluster.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSource, type SourceContext } from '../api/connector.ts';
import { startConnectors } from '../process/start-connectors.ts';

test('a source cannot route a record to a topic that controls a worker, a registry or a project', () =>
  SimulatedConnect.run(async ({ kafka }) => {
    const opened = Promise.withResolvers<Pick<SourceContext<never>, 'send' | 'transactions'>>();
    const router = defineSource({
      name: 'router',
      doc: 'for the test',
      configDef: {},
      open: async (context) => (opened.resolve(context), { close: async () => {} }),
    });
    const connectors = { router: { 'connector.class': 'router', topic: 'events' } };
    await using _ = await startConnectors({ kafka, plugins: [router], connectors });
    const source = await opened.promise;
    for (const topic of [
      '__moldau_connect_configs',
      '__moldau_services',
      '_schemas',
      '_schedules.connect-configs',
    ])
      await assert.rejects(source.send({ topic, key: 'a', value: 1 }), /internal topic/, topic);
    await source.send({ topic: 'order-status', value: 1 });
    const transactions = await source.transactions();
    await assert.rejects(
      transactions.run((tx) => tx.send([{ topic: '_schemas', value: 1 }])),
      /internal topic/,
    );
  }));
