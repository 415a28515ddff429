import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSource, type SourceContext } from '../api/connector.ts';
import { startConnectors } from '../process/start-connectors.ts';

void test('a running source stops when its broker becomes a drill, and learns each new epoch', () =>
  SimulatedConnect.run(async (simulation) => {
    let context!: Pick<SourceContext<never>, 'ownerEpoch' | 'send' | 'signal'>;
    const source = defineSource({
      name: 'own',
      doc: '',
      configDef: {},
      async open(opened) {
        context = opened;
        return { close: async () => {} };
      },
    });
    await simulation.createTopic('clicks');
    await using _ = await startConnectors({
      kafka: simulation.kafka,
      plugins: [source],
      connectors: { shop: { 'connector.class': 'own', topic: 'clicks' } },
      logger: simulation.logger,
    });
    await context.send({ value: 1 });
    await simulation.startDrill();
    await simulation.sleep(4 * SECOND);
    await assert.rejects(context.send({ value: 2 }), /is a drill/);
    await simulation.takeOver();
    await context.send({ value: 3 });
    for (const change of ['takeOver', 'startDrill'] as const) {
      const { signal, ownerEpoch } = context;
      await ownerEpoch();
      await simulation[change]();
      await simulation.sleep(5 * SECOND);
      assert.equal(signal.aborted, true);
    }
    await assert.rejects(context.ownerEpoch(), /is a drill/);
  }));

void test('a collector stores events wherever a producer can', () =>
  SimulatedConnect.run(async (simulation) => {
    let context!: Pick<SourceContext<never>, 'send'>;
    const collector = defineSource({
      name: 'own',
      doc: '',
      configDef: {},
      collectorPath: () => '/own',
      async open(opened) {
        context = opened;
        return { close: async () => {} };
      },
    });
    await simulation.createTopic('clicks');
    await simulation.startDrill();
    await using _ = await startConnectors({
      kafka: simulation.kafka,
      plugins: [collector],
      connectors: { shop: { 'connector.class': 'own', topic: 'clicks' } },
      logger: simulation.logger,
    });
    assert.equal((await context.send({ value: 1 }))?.offset, 0);
  }));
