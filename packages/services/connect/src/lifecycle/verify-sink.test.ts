import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { trustedAccess } from '../plan/connector-access.ts';
import { planConnectors, type PlannedSink } from '../plan/connector-plan.ts';
import { defineSink, type SinkDefinition } from '../api/connector.ts';
import type { RawConfig } from '../config/parse-config.ts';
import { VERIFY_TIMEOUT_MS, verifySink } from './verify-sink.ts';

async function verify(
  { kafka }: SimulatedConnect,
  config: RawConfig,
  open: SinkDefinition['open'],
  supportsDryRun = true,
) {
  const plugins = [defineSink({ name: 'test', doc: 'for the test', configDef: {}, supportsDryRun, open })];
  const sink = { 'connector.class': 'test', 'value.converter': 'json', topics: 'clicks', ...config };
  const [planned] = await planConnectors({ sink }, { access: trustedAccess({}), plugins });
  return verifySink(planned as PlannedSink, kafka);
}

const writer = { write: () => assert.fail('a dry run must not write') };

test('reports a missing topic, and a record that the converter cannot read', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2, 3);
    const samples: unknown[] = [];
    const open: SinkDefinition['open'] = ({ dryRun }) => {
      samples.push(...dryRun!.records.map(({ value }) => value));
      return writer;
    };
    assert.deepEqual([await verify(simulation, {}, open), samples], [[], [3]]);

    await simulation.kafka.producer().send('clicks', { value: Uint8Array.of(0, 0, 0, 0, 1, 2) });
    const problems = await verify(simulation, { topics: 'clicks,clikcs' }, open);
    assert.equal(problems.length, 2);
    assert.match(problems[0]!, /^"topics" names the topic clikcs, which does not exist/);
    assert.match(problems[1]!, /^Check "value.converter". The task would fail at offset 3 of clicks-0/);
    assert.deepEqual(await verify(simulation, { 'errors.tolerance': 'all' }, open), []);
    assert.deepEqual(await simulation.kafka.admin.groups.list(), []);
  }));

test('gives up on a destination that hangs, and never opens a sink without a dry run', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('clicks');
    const hang = () => new Promise<never>(() => {});
    assert.deepEqual(await verify(simulation, {}, hang), [
      `The destination did not respond within ${VERIFY_TIMEOUT_MS} ms. Check its address and the firewall.`,
    ]);
    assert.deepEqual(await verify(simulation, {}, hang, false), []);
  }));

test('checks the destination without a sample if the topic ends with an aborted transaction', () =>
  SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('clicks');
    const aborted = simulation.kafka
      .producer({ transactionalId: 'shop' })
      .transaction(async (transaction) => {
        await transaction.send('clicks', { value: '1' });
        throw new Error('abort');
      });
    await assert.rejects(aborted, /abort/);
    const samples: unknown[] = [];
    const problems = await verify(simulation, {}, ({ dryRun }) => (samples.push(dryRun!.records), writer));
    assert.deepEqual([problems, samples], [[], [[]]]);
  }));
