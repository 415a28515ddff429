import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { DeadLetterTopic } from '../runtime/dead-letter-topic.ts';
import { DeadLetters } from './dead-letters.ts';
import type { SinkConfig } from './sink-config.ts';

/** `reject` rejects records with an error that quotes the secret `hunter2`. */
function setUp({ kafka, logger }: SimulatedConnect, hasContext = true) {
  const config = {
    'connector.class': 'own',
    'errors.tolerance': 'all',
    'errors.deadletterqueue.topic.name': 'letters',
    'errors.deadletterqueue.context.headers.enable': hasContext,
  } as SinkConfig;
  const maskValues = (text: string): string => text.replaceAll('hunter2', '***');
  const options = { name: 'shop', task: 0, hasDefaultTolerance: false };
  const letters = new DeadLetters({ ...options, config, kafka, logger, maskValues });
  const { clock, random } = kafka.cluster;
  const retry = { clock, random, timeoutMs: 60_000, maxBackoffMs: 1000, onFailure() {}, onRecovery() {} };
  const record = { topic: 'clicks', partition: 0, timestamp: 5, key: null, value: null, headers: new Map() };
  const reason = new Error('wrong token hunter2');
  const reject = (...offsets: number[]): Promise<void> =>
    letters.handle(
      offsets.map((offset) => ({ record: { ...record, offset } as never, reason, stage: 'TASK_PUT' })),
      retry,
      new AbortController().signal,
    );
  return { letters, reject };
}

for (const hasContext of [true, false])
  test(`shows no secret in the status or in a dead letter ${hasContext ? 'with' : 'without'} context`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { letters, reject } = setUp(simulation, hasContext);
      await reject(0);
      assert.match(letters.warning!, /wrong token \*\*\*/);
      const assign = [{ topic: 'letters', partition: 0, offset: 0 }];
      await using consumer = simulation.kafka.consumer({ assign });
      const { headers } = (await consumer.source.poll(1))!.records[0]!;
      const text = Array.from(headers, ([name]) => headers.text(name)).join();
      assert.deepEqual([text.includes('wrong token'), text.includes('hunter2')], [hasContext, false]);
    }));

test('retries only the dead letter that is not stored, and fails if its topic denies it', (t) =>
  SimulatedConnect.run(async (simulation) => {
    const { letters, reject } = setUp(simulation);
    const { mock } = t.mock.method(DeadLetterTopic.prototype, 'send', async () => {});
    mock.mockImplementationOnce(() => Promise.reject(new KafkaError('TIMED_OUT')), 1);
    mock.mockImplementationOnce(() => Promise.reject(new KafkaError('TOPIC_AUTHORIZATION_FAILED')), 3);
    await reject(0, 1);
    assert.equal(mock.callCount(), 3);
    await assert.rejects(reject(2), { name: 'ConnectorFailure', message: /offset 2 cannot be written/ });
    assert.equal(letters.count, 2);
  }));
