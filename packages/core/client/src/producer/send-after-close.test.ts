import assert from 'node:assert/strict';
import { it } from 'node:test';

import { forEachSeed } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { createProducer } from './producer.ts';

void it('send() during or after close() reports that the record was not sent', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation, { brokers: 1 });
    const [partition] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    await cluster.listen();
    const client = cluster.client();
    const producer = createProducer(client);
    const stored = producer.send('t', { value: 'in time' });
    const tooLate = {
      code: 'CLOSED',
      message: /the record was not sent because the producer is closed\. Stop sending before you close/,
    };
    const closing = producer.close();
    await assert.rejects(producer.send('t', { value: 'while it closes' }), tooLate);
    await closing;
    await stored;
    await assert.rejects(producer.send('t', { value: 'afterwards' }), tooLate);
    assert.deepEqual(partition!.values, ['in time']);
    await client.close();
  }));
