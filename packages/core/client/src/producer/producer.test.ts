// Tests where, in which order and how often the producer stores its records, against a scripted broker.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import type { MetadataRequest } from '@moldau/protocol/messages/metadata';
import type { ProduceRequest } from '@moldau/protocol/messages/produce';

import { forEachSeed, type Simulation } from '../../test-support/scripted/scripted-broker.ts';
import { PRODUCE, ScriptedCluster, ScriptedPartition } from '../../test-support/scripted/scripted-cluster.ts';
import type { OpenCluster } from '../cluster/open-cluster.ts';
import { partitionForKey } from './partitioner.ts';
import { createProducer } from './producer.ts';

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly client: OpenCluster;
  /** The only partition of the topic `t`. */
  readonly partition: ScriptedPartition;
  /** The partitions of the topic `wide`. */
  readonly wide: ScriptedPartition[];
}

const LEADER = { leader: 1, epoch: 0 };

function scenario(name: string, run: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(
      async (simulation) => {
        const cluster = await new ScriptedCluster(simulation).listen();
        const [partition] = cluster.topic('t', [LEADER]);
        const wide = cluster.topic('wide', [LEADER, LEADER, LEADER]);
        await using client = cluster.client();
        await run({ simulation, cluster, client, partition: partition!, wide });
      },
      [1],
    ),
  );
}

/** Makes the partition respond to its next batches with these errors, without storing them. */
function rejectNext(partition: ScriptedPartition, ...errorCodes: number[]): void {
  const produce = partition.produce.bind(partition);
  partition.produce = (batch) =>
    errorCodes.length === 0 ? produce(batch) : { errorCode: errorCodes.shift()!, baseOffset: -1 };
}

void describe('the partition of a record', () => {
  scenario(
    'follows from its key, even an empty one, unless the record names one',
    async ({ cluster, client }) => {
      cluster.topic(
        'keyed',
        Array.from({ length: 50 }, () => LEADER),
      );
      const producer = createProducer(client);
      for (const key of ['', 'a', 'b']) {
        const { partition } = await producer.send('keyed', { key, value: '' });
        assert.equal(partition, partitionForKey(Buffer.from(key), 50));
        assert.equal((await producer.send('keyed', { key, value: '', partition: 0 })).partition, 0);
      }
    },
  );

  scenario('stays the same for a key while it has no leader', async ({ simulation, client, wide }) => {
    const target = wide[partitionForKey(Buffer.from('a'), 3)]!;
    target.leader = -1;
    const sent = createProducer(client).send('wide', { key: 'a', value: 'waited' });
    await simulation.sleep(3_000);
    target.leader = 1;
    await sent;
    assert.deepEqual(target.values, ['waited']);
  });

  scenario('has a leader with round-robin, whatever the key', async ({ client, wide }) => {
    wide[1]!.leader = -1;
    const records = Array.from('abcd', (value) => ({ key: 'same', value }));
    await createProducer(client, { partitioner: 'round-robin' }).sendMany('wide', records);
    assert.deepEqual(
      wide.map(({ end }) => end),
      [2, 0, 2],
    );
  });

  scenario('is the result of a custom partitioner, if that is valid', async ({ client }) => {
    const producer = createProducer(client, { partitioner: ({ key }) => Number(key) });
    for (const key of ['-1', '0.5', '3'])
      await assert.rejects(producer.send('wide', { key, value: '' }), { code: 'INVALID_ARGUMENT' });
    for (const key of ['0', '2'])
      assert.equal((await producer.send('wide', { key, value: '' })).partition, Number(key));
  });

  scenario('can be one that was just added, but not one that does not exist', async ({ client, wide }) => {
    const producer = createProducer(client);
    await producer.send('wide', { value: '' });
    wide.push(new ScriptedPartition(1, 0));
    assert.equal((await producer.send('wide', { value: '', partition: 3 })).partition, 3);
    await assert.rejects(producer.send('wide', { value: '', partition: 4 }), {
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
    });
  });
});

void describe('a record that waits', () => {
  const large = 'large'.padEnd(700);

  scenario('for memory is not overtaken by a smaller one', async ({ client, partition }) => {
    const producer = createProducer(client, { bufferMemory: 4096 });
    await producer.partitionsFor('t');
    const values = ['a'.repeat(1500), 'b'.repeat(3000), 'c'];
    await Promise.all(values.map((value) => producer.send('t', { value })));
    assert.deepEqual(partition.values, values);
  });

  scenario('for memory fails after maxBlock', async ({ simulation, cluster, client }) => {
    cluster.broker(1).on(PRODUCE, () => undefined);
    const producer = createProducer(client, { bufferMemory: 1024, maxBlock: 2_000 });
    producer.send('t', { value: large }).catch(() => {});
    const blocked = producer.send('t', { value: large });
    await assert.rejects(Promise.race([blocked, simulation.sleep(2_100)]), { code: 'BUFFER_FULL' });
  });

  for (const method of ['flush', 'close'] as const)
    for (const resource of ['metadata', 'memory'])
      scenario(`for ${resource} is stored before ${method}() returns`, async ({ client, partition }) => {
        const producer = createProducer(client, { bufferMemory: 1024, eager: false, linger: 60_000 });
        if (resource === 'memory') await producer.partitionsFor('t');
        const sent = Promise.allSettled([large, large].map((value) => producer.send('t', { value })));
        await producer[method]();
        assert.equal(partition.end, 2);
        await sent;
      });

  scenario('is not stored after its signal is aborted', async ({ client, partition }) => {
    const producer = createProducer(client);
    const controller = new AbortController();
    const { signal } = controller;
    const waiting = producer.send('t', { value: 'waiting' }, { signal });
    controller.abort();
    await assert.rejects(waiting, { code: 'ABORTED' });
    await producer.send('t', { value: 'kept' });
    await assert.rejects(producer.send('t', { value: 'late' }, { signal }), { code: 'ABORTED' });
    await producer.flush();
    assert.deepEqual(partition.values, ['kept']);
  });
});

for (const option of ['maxRequestSize', 'bufferMemory'])
  scenario(`rejects a record that is larger than ${option}`, async ({ client }) => {
    await assert.rejects(createProducer(client, { [option]: 1024 }).send('t', { value: 'x'.repeat(1024) }), {
      code: 'RECORD_TOO_LARGE',
      message: new RegExp(`larger than ${option}`),
    });
  });

scenario('sends acks and autoCreateTopics to the broker', async ({ cluster, client }) => {
  await createProducer(client, { acks: 1, autoCreateTopics: false }).send('t', { value: '' });
  const createsTopics = (): boolean =>
    cluster.requests('Metadata').some(({ message }) => (message as MetadataRequest).allowAutoTopicCreation);
  assert.equal(createsTopics(), false);
  await createProducer(client).send('wide', { value: '' });
  assert.equal(createsTopics(), true);
  const acks = cluster.requests('Produce').map(({ message }) => (message as ProduceRequest).acks);
  assert.deepEqual(acks, [1, -1]);
});

scenario('continues the sequence of a topic that was idle', async ({ simulation, client, partition }) => {
  const producer = createProducer(client);
  await producer.send('t', { value: 'before' });
  await simulation.sleep(200_000);
  await producer.send('t', { value: 'after' });
  assert.deepEqual(partition.values, ['before', 'after']);
});

void describe('a batch', () => {
  // After the first error, the batch may be in the log. After the second, no broker can detect a duplicate.
  for (const [first, second] of [
    ['REQUEST_TIMED_OUT', 'UNKNOWN_PRODUCER_ID'],
    ['NOT_ENOUGH_REPLICAS_AFTER_APPEND', 'UNKNOWN_PRODUCER_ID'],
    ['REQUEST_TIMED_OUT', 'INVALID_PRODUCER_EPOCH'],
  ] as const)
    scenario(`is not sent again after ${first} and ${second}`, async ({ client, partition }) => {
      rejectNext(partition, ErrorCode[first], ErrorCode[second]);
      await assert.rejects(createProducer(client).send('t', { value: 'a' }), { code: second });
      assert.deepEqual(partition.values, []);
    });

  scenario('counts as stored after DUPLICATE_SEQUENCE_NUMBER', async ({ client, partition }) => {
    rejectNext(partition, ErrorCode.DUPLICATE_SEQUENCE_NUMBER);
    assert.equal((await createProducer(client).send('t', { value: 'a' })).offset, -1);
  });

  scenario('gets a new producer id after INVALID_PRODUCER_EPOCH', async ({ cluster, client, partition }) => {
    rejectNext(partition, ErrorCode.INVALID_PRODUCER_EPOCH);
    await createProducer(client).send('t', { value: 'a' });
    assert.equal(cluster.requests('InitProducerId').length, 2);
  });
});

void describe('sendMany()', () => {
  scenario('returns the range of offsets across its batches', async ({ client, partition }) => {
    partition.write('earlier');
    const records = Array.from({ length: 10 }, () => ({ value: 'x'.repeat(100) }));
    const { partitions } = await createProducer(client, { batchSize: 256 }).sendMany('t', records);
    assert.deepEqual(partitions, [{ partition: 0, records: 10, firstOffset: 1, lastOffset: 10 }]);
  });

  scenario('fails if the broker rejects its last record', async ({ client, partition }) => {
    rejectNext(partition, ErrorCode.INVALID_RECORD);
    await assert.rejects(createProducer(client).sendMany('t', [{ value: 'a' }]), { code: 'INVALID_RECORD' });
  });
});

void describe('a source', () => {
  async function* slowly(simulation: Simulation, values: string): AsyncGenerator<{ value: string }> {
    for (const [index, value] of Array.from(values).entries()) {
      if (index > 0) await simulation.sleep(1_000);
      yield { value };
    }
  }

  scenario('of sendMany() ends at a rejected record', async ({ simulation, client, partition }) => {
    rejectNext(partition, ErrorCode.INVALID_RECORD);
    const sent = createProducer(client).sendMany('t', slowly(simulation, 'ab'));
    await assert.rejects(sent, { code: 'INVALID_RECORD' });
    assert.deepEqual(partition.values, []);
  });

  for (const [name, values] of [
    ['last', 'a'],
    ['first', 'ab'],
  ] as const)
    scenario(
      `of writable() fails at a rejected ${name} record`,
      async ({ simulation, client, partition }) => {
        rejectNext(partition, ErrorCode.INVALID_RECORD);
        const piped = ReadableStream.from(slowly(simulation, values)).pipeTo(
          createProducer(client).writable('t'),
        );
        await assert.rejects(piped, { code: 'INVALID_RECORD' });
        assert.deepEqual(partition.values, []);
      },
    );
});
