// Tests SASL_INHERIT with a secured broker and its registry.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import { defineSource } from '../../api/connector.ts';
import { workerAccess } from '../../plan/connector-access.ts';
import { planConnectors } from '../../plan/connector-plan.ts';
import { startConnectors } from '../../process/start-connectors.ts';

const source = defineSource({
  name: 'one-record',
  doc: 'sends one record',
  configDef: {},
  async open({ send }) {
    await send({ value: 'text', valueSchema: { type: 'string' } });
    return { close: async () => {} };
  },
});

function createConfigs(url: string) {
  return {
    test: {
      'connector.class': source.name,
      topic: 'events',
      'value.converter': 'avro',
      'value.converter.schema.registry.url': url,
      'value.converter.request.timeout.ms': 120_000,
      'value.converter.basic.auth.credentials.source': 'SASL_INHERIT',
    },
  };
}

void it("registers a schema with the Kafka client's password and CA, but never over HTTP", async () => {
  await using broker = await startBroker({ secure: true, topics: { events: 1 } });
  await using kafka = connect(broker.connection);
  const run = (url: string) => startConnectors({ kafka, plugins: [source], connectors: createConfigs(url) });
  await assert.rejects(run('http://registry'), /in clear text/);
  await using _running = await run(broker.schemaRegistryUrl);
  assert.equal((await kafka.admin.offsets.list({ topic: 'events', partition: 0, at: 'latest' })).offset, 1);
});

void it('rejects SASL_INHERIT in a config that arrives over REST', async () => {
  const options = { access: workerAccess({}, {}, []), plugins: [source] };
  await assert.rejects(
    planConnectors(createConfigs('https://registry'), options),
    /cannot be SASL_INHERIT on a worker/,
  );
});
