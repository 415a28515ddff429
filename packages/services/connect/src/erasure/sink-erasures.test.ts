import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ERASURES_TOPIC } from '@moldau/protocol';
import { MINUTE, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { digestKey } from '../toolkit/erased-keys.ts';
import { ErasureLog } from './erasure-log.ts';
import { addProgress } from './forget.ts';
import { SinkErasures } from './sink-erasures.ts';

const ADA = Buffer.from('ada');

/** Stores a request for `ada` up to the time 10. `rounds` gets each erased topic with its due times. */
async function setUp({ kafka, logger }: SimulatedConnect, host = kafka) {
  const { signal } = new AbortController();
  const log = new ErasureLog(kafka, signal);
  const forget = (key: Buffer, untilMs: number) => log.add([{ topic: 'clicks', key, untilMs }]);
  await log.open();
  await forget(ADA, 10);
  const rounds: string[] = [];
  const erasures = new SinkErasures({
    kafka: host,
    consumes: (topic) => topic === 'restored.clicks',
    flush: async () => {},
    erase: async ({ topic, due }) => void rounds.push(`${topic} ${[...due.values()].join()}`),
    logger,
    signal,
  });
  return { log, forget, rounds, erasures };
}

test('a request never shortens an earlier one, and a tombstone withdraws it', () =>
  SimulatedConnect.run(async (simulation) => {
    const { log, forget } = await setUp(simulation);
    await forget(ADA, 5);
    assert.equal(log.requests.findKeys('clicks')!.maxUntilMs, 10);
    const key = `clicks/${digestKey('clicks', ADA)}`;
    await simulation.kafka.producer().send(ERASURES_TOPIC, { key, value: null });
    await log.refresh();
    assert.equal(log.requests.findKeys('clicks'), undefined);
  }));

test('a sink waits until it has read the requests', () =>
  SimulatedConnect.run(async (simulation) => {
    const { erasures } = await setUp(simulation, simulation.connect('sink'));
    const reconnect = simulation.isolate('sink');
    const loaded = erasures.load(() => {}).then(() => erasures.findKeys('clicks')?.maxUntilMs);
    await simulation.sleep(3 * MINUTE);
    reconnect();
    assert.equal(await loaded, 10);
  }));

test('erases an extended request again, and every request after an hour, also in a restored topic', () =>
  SimulatedConnect.run(async (simulation) => {
    const { forget, rounds, erasures } = await setUp(simulation);
    await forget(Buffer.from('bob'), 20);
    await erasures.load(() => {});
    void erasures.run();
    await forget(ADA, 30);
    await simulation.sleep(61 * MINUTE);
    assert.deepEqual(rounds, ['restored.clicks 10,20', 'restored.clicks 30', 'restored.clicks 20,30']);
  }));

test('a drill erases nothing until it takes over', () =>
  SimulatedConnect.run(async (simulation) => {
    const { rounds, erasures } = await setUp(simulation);
    await simulation.startDrill();
    await erasures.load(() => {});
    void erasures.run();
    await simulation.sleep(MINUTE);
    assert.deepEqual([rounds, erasures.status?.offset], [[], 0]);
    await simulation.takeOver();
    await simulation.sleep(MINUTE);
    assert.deepEqual([rounds, erasures.status?.offset], [['restored.clicks 10'], 1]);
  }));

test('a copy counts as erased only if the sink has tasks, and each of them has passed the request', () => {
  const findOutcome = (offsets: readonly number[]) => {
    const tasks = offsets.map((offset) => ({ state: 'RUNNING', erasures: { topicId: 'id', offset } }));
    return addProgress(
      [{ kind: 'index', name: 'shop', outcome: 'planned' }],
      { topicId: 'id', offset: 4, untilMs: 0 },
      {
        topics: ['clicks'],
        connectors: { shop: { info: { config: { topics: 'clicks' } }, status: { tasks } } },
      },
    )[0]!.outcome;
  };
  assert.deepEqual([[5, 5], [5, 4], []].map(findOutcome), ['erased', 'waiting', 'waiting']);
});
