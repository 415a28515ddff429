// Tier: slow, because it simulates several clusters.
// Runs the search sinks of several clusters against one simulated engine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MINUTE, SECOND, SimulatedConnect } from '../../../test-support/simulated-connect.ts';
import { SimulatedSearchEngine } from '../../../test-support/simulated-search-engine.ts';
import { connectTo, withTransport } from '../../../test-support/simulated-search-sink.ts';
import { findForeignDestinations } from '../../lifecycle/sink-destinations.ts';
import { trustedAccess } from '../../plan/connector-access.ts';
import { planConnectors } from '../../plan/connector-plan.ts';
import { startConnectors } from '../../process/start-connectors.ts';

interface Environment {
  readonly simulation: SimulatedConnect;
  /** Runs a sink for one new record, and returns its status as text. */
  readonly run: (name: string, config?: object) => Promise<string>;
  readonly findForeign: (options?: { takesOver: boolean }) => Promise<string[]>;
}

function withCluster(
  engine: SimulatedSearchEngine,
  number: number,
  body: (environment: Environment) => Promise<void>,
) {
  const plugins = [withTransport(connectTo(engine), 'search')];
  const base = { 'connector.class': 'simulated', topics: 'clicks', 'connection.url': 'http://search' };
  return SimulatedConnect.run(
    async (simulation) => {
      const { kafka, logger } = simulation;
      // All simulations have one seed, so their first topics have one id.
      for (let index = 0; index < number; index++) await simulation.createTopic(`other-${index}`);
      await simulation.createTopic('clicks');
      await simulation.sleep(number * SECOND);
      const producer = kafka.producer();
      await body({
        simulation,
        async run(name, config) {
          await producer.send('clicks', { value: JSON.stringify({ cluster: number }) });
          const running = await startConnectors({
            kafka,
            plugins,
            connectors: { [name]: { ...base, ...config } },
            logger,
          });
          await simulation.sleep(MINUTE / 2);
          const status = JSON.stringify(running.status);
          await running.close();
          return status;
        },
        async findForeign(options) {
          const [planned] = await planConnectors({ index: base }, { access: trustedAccess({}), plugins });
          assert.equal(planned?.kind, 'sink');
          return (await findForeignDestinations(planned, kafka, options)).map(({ name }) => name);
        },
      });
    },
    [`moldau.cluster.id=cluster-${number}`],
  );
}

const listClusters = (engine: SimulatedSearchEngine, index: string) =>
  Object.values(engine.documents(index)).map((source) => (source as { cluster: number }).cluster);

void test('another cluster changes nothing under any connector name, until it takes the index over', async () => {
  const engine = new SimulatedSearchEngine();
  await withCluster(engine, 1, async ({ run }) => void (await run('index')));
  const before = engine.documents('moldau-offsets');
  await withCluster(engine, 2, async ({ simulation, run, findForeign }) => {
    await simulation.takeOver();
    assert.deepEqual(await findForeign(), ['the index clicks']);
    for (const name of ['index', 'renamed'])
      assert.match(await run(name), /Another cluster.* owns the index clicks/);
    assert.deepEqual(engine.documents('moldau-offsets'), before);
    assert.deepEqual(listClusters(engine, 'clicks'), [1]);

    await findForeign({ takesOver: true });
    assert.doesNotMatch(await run('index'), /Another cluster/);
    assert.deepEqual(listClusters(engine, 'clicks'), [1, 2, 2, 2]);
  });
});

void test('the index that a transform names is the destination', async () => {
  const engine = new SimulatedSearchEngine();
  const routeTo = (index: string) => ({
    transforms: 'route',
    'transforms.route.type': 'org.apache.kafka.connect.transforms.RegexRouter',
    'transforms.route.regex': '.+',
    'transforms.route.replacement': index,
  });
  await withCluster(engine, 1, async ({ run }) => void (await run('index', routeTo('live'))));
  await withCluster(engine, 2, async ({ run }) => {
    assert.match(await run('direct', { index: 'live' }), /Another cluster.* owns the index live/);
    await run('other', routeTo('staging'));
  });
  assert.deepEqual([listClusters(engine, 'live'), listClusters(engine, 'staging')], [[1], [2, 2]]);
});

for (const isEarlier of [false, true])
  void test(`connectors of one name write different indexes, beside ${isEarlier ? 'an earlier' : 'this'} release`, async () => {
    const engine = new SimulatedSearchEngine();
    const index = { index: 'clicks-{day}' };
    await withCluster(engine, 1, async ({ run }) => void (await run('index', index)));
    if (isEarlier) {
      const kept = Object.entries(engine.documents('moldau-offsets')).filter(([id]) => !/^\+|-2$/.test(id));
      engine.handle('DELETE', '/moldau-offsets');
      for (const [id, source] of kept)
        engine.handle('PUT', `/moldau-offsets/_doc/${encodeURIComponent(id)}`, JSON.stringify(source));
    }
    const before = engine.documents('moldau-offsets');
    await withCluster(engine, 2, async ({ run }) => {
      assert.match(await run('index', index), /Another cluster.* owns the index clicks-2\*/);
      for (const _ of ['first', 'restarted'])
        assert.doesNotMatch(await run('index', { index: 'staging' }), /warning|Another/);
    });
    assert.deepEqual(listClusters(engine, 'staging'), [2, 2, 2]);
    assert.partialDeepStrictEqual(engine.documents('moldau-offsets'), before);
  });
