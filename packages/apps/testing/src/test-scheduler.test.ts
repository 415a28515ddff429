import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from './start-broker.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

for (const clock of ['real', 'manual'] as const) {
  test(`advancing the clock delivers what is due by then, and nothing else (${clock})`, async () => {
    await using broker = await startBroker({ topics: { mails: 1 }, clock });
    await using kafka = connect(broker.connection);
    const producer = kafka.producer();
    const endOffset = async () =>
      (await kafka.admin.offsets.list({ topic: 'mails', partition: 0, at: 'latest' })).offset;
    await producer.send('mails', { value: 'tomorrow', delay: DAY_MS });
    await broker.clock.advance(DAY_MS - HOUR_MS);
    assert.equal(await endOffset(), 0);
    // A delay counts from the broker's time, although the client's clock has not moved.
    await producer.send('mails', { value: 'later', delay: 2 * HOUR_MS });
    await broker.restart('power-cut');
    await broker.clock.advance(HOUR_MS);
    const values: string[] = [];
    assert.ok((await endOffset()) > 0);
    await broker.clock.advance(HOUR_MS);
    for await (const { value } of kafka.consumer({ assign: [{ topic: 'mails', partition: 0, offset: 0 }] }))
      if (values.push(Buffer.from(value!).toString()) === 2) break;
    assert.deepEqual(values, ['tomorrow', 'later']);
  });
}

test("a worker's acknowledgements arrive although a manual clock stands still", async () => {
  await using broker = await startBroker({ topics: { mails: 1 }, clock: 'manual' });
  await using kafka = connect(broker.connection);
  await kafka.admin.configs.alter({
    type: 'group',
    name: 'mailers',
    set: { 'share.auto.offset.reset': 'earliest' },
  });
  await kafka.producer().send('mails', { value: 'a' });
  const acknowledged = Promise.withResolvers<unknown>();
  const worker = kafka.shareConsumer({
    group: 'mailers',
    topics: ['mails'],
    onAcknowledged: acknowledged.resolve,
  });
  // The free slot starts a fetch before the job is done.
  const running = worker.run({ concurrency: 2, handler: () => kafka.admin.topics.list() });
  await acknowledged.promise;
  await Promise.all([worker.close(), running]);
});
