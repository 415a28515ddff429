// Gives Debezium and our source the same database and the same config, and compares their events.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { startConnectWorker } from '@moldau/connect';
import { brief, type CaseTable, type Fixture, WITH_SCHEMAS } from '../fixture.ts';
import { compareEvents } from './compare-events.ts';
import { debeziumConfig, startDebeziumWorker } from './debezium-programs.ts';
import { followDebezium, followSource, readEvents, runScenario } from './run-scenario.ts';
import { createScenarios } from './scenarios.ts';

export const CASES: CaseTable = {
  ...createComparisons(true),

  async "a worker takes over Debezium's slot and offsets without a snapshot"(f) {
    await f.sql('create table t (id int primary key); insert into t values (0)');
    const config = {
      ...debeziumConfig(f.postgres, f.name),
      'key.converter': WITH_SCHEMAS['key.converter'],
      'value.converter': WITH_SCHEMAS['value.converter'],
      'key.converter.schemas.enable': 'false',
      'value.converter.schemas.enable': 'false',
    };
    const debezium = await startDebeziumWorker({
      bootstrap: f.broker.brokers.join(),
      group: f.name,
      directory: f.options.scratch(),
    });
    f.cleanup.defer(() => debezium.process.kill());
    await debezium.rest.callWithRetry('PUT', '/connectors/shop/config', config, 600_000);
    await f.events('t', 1);
    await f.sql('insert into t values (1)');
    await f.sql("copy t from program 'seq 2 1000'");
    await f.events('t', 1001);
    await debezium.process.stop();
    await f.sql('insert into t values (1001)');
    const topics = {
      configs: `${f.name}-new-configs`,
      offsets: `${f.name}-offsets`,
      states: `${f.name}-new-status`,
    };
    const listen = { host: '127.0.0.1', port: 0 };
    await using worker = await startConnectWorker({
      plugins: cdcConnectors,
      kafka: f.kafka,
      group: `${f.name}-new`,
      topics,
      listen,
    });
    const request = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(config),
    };
    assert.equal((await fetch(`http://${worker.address}/connectors/shop/config`, request)).status, 201);
    await f.sql('insert into t values (1002)');
    assert.deepEqual((await f.events('t', 1003)).map(brief), [
      'r0',
      ...Array.from({ length: 1002 }, (_, index) => `c${index + 1}`),
    ]);
  },
};

export const MORE_CASES: CaseTable = createComparisons(false);

function createComparisons(isShort: boolean): CaseTable {
  // The names and the order of the scenarios do not depend on the seed or the size.
  return Object.fromEntries(
    createScenarios(0, 0, 0).flatMap((scenario, index) =>
      scenario.isShort === isShort ? [[scenario.name, (f: Fixture) => compare(f, index)]] : [],
    ),
  );
}

async function compare(f: Fixture, index: number): Promise<string> {
  const { seed, short } = f.options;
  const scenario = createScenarios(seed, short ? 15 : 60, short ? 150 : 1500)[index]!;
  const [theirs = []] = await runScenario(f, scenario, [followDebezium, followSource]);
  assert.deepEqual(compareEvents(await readEvents(f, theirs), theirs), []);
  return `${theirs.length} events`;
}
