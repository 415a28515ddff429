// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { startBroker } from '@moldau/testing';
import { PostgresServer } from '../../../harness/postgres-server.ts';
import { Fixture } from '../fixture.ts';
import { compareWithRecording, RECORDED_SCENARIOS } from './recorded-events.ts';

const OPTIONS = { short: true, seed: 1, scratch: () => assert.fail('a scenario writes no files') };

const cleanup = new AsyncDisposableStack();
let postgres: PostgresServer;

before(async () => {
  postgres = cleanup.use(await PostgresServer.start());
});
after(() => cleanup.disposeAsync());

for (const scenario of RECORDED_SCENARIOS)
  test(`as in Debezium's recording, ${scenario.name}`, async () => {
    await using broker = await startBroker();
    await using f = await Fixture.open({ broker, postgres }, OPTIONS);
    assert.deepEqual(await compareWithRecording(f, scenario), []);
  });
