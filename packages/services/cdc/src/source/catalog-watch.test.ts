import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readEvents } from '../../test-support/check-topics.ts';
import { parseSourceConfigs, SimulatedSource } from '../../test-support/simulated-source.ts';
import { CatalogWatch } from './catalog-watch.ts';

const config = await parseSourceConfigs();

test('copies a new table within three seconds, and then seldom queries the idle database', () =>
  run(async (source) => {
    const table = source.model.createTable('items', 'keyed');
    source.writers.fill(table, 2);
    await source.runFor(3000);
    assert.equal(readEvents(source.kafka, table).length, 2);
    await source.runFor(3000);
    const steps: string[] = [];
    source.onStep = (name) => void steps.push(name);
    await source.runFor(60_000);
    assert(!steps.includes('read the version') && !steps.includes('look for a verifier'));
    assert(steps.filter((name) => name === 'read the definitions').length <= 3);
  }));

test('commits a position without events early only while a verifier waits', () =>
  run(async (source) => {
    const { model, kafka } = source;
    for (const isWaiting of [false, true]) {
      model.hasWaitingVerifier = isWaiting;
      model.transact(() => {});
      await source.runFor(2000);
      assert.equal(kafka.get({ server: 'shop' })!['lsn_commit'] === model.endLsn, isWaiting);
    }
  }));

test('leaves a busy database with 1,000 tables to the periodic check', async () => {
  const position = { lsn: 0 };
  const guard = { readNow: () => assert.fail('the catalog was read') };
  const context = { position, clock: { monotonic: () => position.lsn * 1000 } };
  const watch = new CatalogWatch(context as never, guard as never, { text: '', tables: 1000 } as never);
  for (let lsn = 1; lsn <= 60; lsn++) {
    position.lsn = lsn;
    assert.equal(await watch.hasChanged(), false);
  }
});

test('limits the checks that a session with the name of a verifier can cause', async () => {
  const position = { lsn: 0 };
  const catalog = { hasWaitingVerifier: () => true };
  const context = { position, catalog, clock: { monotonic: () => position.lsn * 10 } };
  const watch = new CatalogWatch(context as never, {} as never, { text: '', tables: 1000 } as never);
  let checks = 0;
  for (let lsn = 1; lsn <= 1000; lsn++) {
    position.lsn = lsn;
    if (await watch.isAwaited(0)) checks++;
  }
  assert.equal(checks, 2);
});

function run(script: (source: SimulatedSource) => Promise<void>): Promise<void> {
  const source = new SimulatedSource({
    seed: 1,
    config,
    partitions: 1,
    routedTopic: undefined,
    maxLatencyMs: 4,
  });
  source.model.createTable('orders', 'keyed');
  return source.run(async () => {
    source.start();
    await source.settle();
    await script(source);
  });
}
