// Tests `SourceRecord.fallback`. The topic `rows` is compacted, so it rejects a record without a key.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSource } from '../api/connector.ts';
import type { SourceRecord, SourceTransactions } from '../api/source-api.ts';
import { startConnectors } from '../process/start-connectors.ts';

const VALID: SourceRecord = { key: 'a', value: 'valid' };
const KEYLESS: SourceRecord = { value: 'keyless', fallback: () => [{ key: 'b', value: 'fallback' }] };

/** Returns a function that sends records in a transaction, and then lists the topic's committed values. */
async function startSource({ kafka }: SimulatedConnect) {
  await kafka.admin.topics.create({ topic: 'rows', partitions: 1, configs: { 'cleanup.policy': 'compact' } });
  const opened = Promise.withResolvers<SourceTransactions>();
  const source = defineSource({
    name: 'manual',
    doc: 'for the test',
    configDef: {},
    async open(context) {
      opened.resolve(await context.transactions());
      return { close: async () => {} };
    },
  });
  const connectors = { shop: { 'connector.class': 'manual', topic: 'rows' } };
  await startConnectors({ kafka, connectors, plugins: [source] });
  const transactions = await opened.promise;
  return async (...records: readonly SourceRecord[]): Promise<string[]> => {
    await transactions.run((tx) => tx.send(records));
    await transactions.run((tx) => tx.send([{ key: 'end', value: null }]));
    const values: string[] = [];
    const assign = [{ topic: 'rows', partition: 0 }];
    for await (const { value } of kafka.consumer({ assign, from: 'earliest', isolation: 'read_committed' })) {
      if (value === null) break;
      values.push(Buffer.from(value).toString());
    }
    return values;
  };
}

test('the first rejection is retriable, and the next attempt writes the fallback', () =>
  SimulatedConnect.run(async (simulation) => {
    const send = await startSource(simulation);
    await assert.rejects(send(VALID, KEYLESS), { name: 'RetriableError' });
    assert.deepEqual(await send(VALID, KEYLESS), ['valid', 'fallback']);
  }));

test('with isSentSingly, even the first rejection uses the fallback', () =>
  SimulatedConnect.run(async (simulation) => {
    const send = await startSource(simulation);
    assert.deepEqual(await send(VALID, { ...KEYLESS, isSentSingly: true }), ['valid', 'fallback']);
  }));

test('never drops a rejected record without a fallback, also while its topic gets single records', () =>
  SimulatedConnect.run(async (simulation) => {
    const send = await startSource(simulation);
    await send({ ...VALID, isSentSingly: true });
    await assert.rejects(send(VALID, { value: 'keyless' }), { code: 'INVALID_RECORD' });
  }));

test('writes the fallback in the place of a record that does not match its schema', () =>
  SimulatedConnect.run(async (simulation) => {
    const send = await startSource(simulation);
    assert.deepEqual(await send({ ...KEYLESS, valueSchema: { type: 'int32' } }, VALID), [
      'fallback',
      'valid',
    ]);
  }));

test('writes the fallback of a record whose topic does not exist', () =>
  SimulatedConnect.run(
    async (simulation) => {
      const send = await startSource(simulation);
      assert.deepEqual(await send(VALID, { ...KEYLESS, topic: 'missing' }), ['valid', 'fallback']);
    },
    ['auto.create.topics.enable=false'],
  ));
