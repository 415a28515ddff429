// Tests, on a simulated cluster, that a group that starts at the log end misses no records of new topics and
// partitions.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { simulate, type SimulatedCluster } from '@moldau/broker/test-support';
import { connect, type StartPosition, type Kafka } from '@moldau/client';

const COUNT = 40;

interface Scenario {
  readonly cluster: SimulatedCluster;
  readonly kafka: Kafka;
  /** Sends COUNT records, one every 50 ms. */
  readonly send: (partition?: number) => Promise<string[]>;
  /** The values that the group has consumed. */
  readonly seen: string[];
}

/** Defines a test in which two members with default options consume topic `t`. */
function scenario(
  name: string,
  { exists, from }: { readonly exists: boolean; readonly from: (now: number) => StartPosition },
  body: (scenario: Scenario) => Promise<void>,
): void {
  void it(name, () =>
    simulate({ seed: 7 }, async (cluster) => {
      const { host, port } = cluster.address();
      const open = (client: string): Kafka =>
        connect({
          brokers: [`${host}:${port}`],
          runtime: {
            clock: cluster.scheduler.clock,
            random: cluster.scheduler.random.fork(),
            network: cluster.network.host(client),
          },
        });
      const kafka = open('sender');
      if (exists) await kafka.admin.topics.create({ topic: 't', partitions: 2 });
      const seen: string[] = [];
      const readers = ['one', 'two'].map(open);
      for (const reader of readers) {
        const consumer = reader.consumer({
          topics: ['t'],
          group: 'g',
          from: from(cluster.scheduler.clock.now()),
        });
        void consumer.run({ handler: ({ value }) => void seen.push(Buffer.from(value!).toString()) });
      }
      await cluster.sleep(10_000);
      const producer = kafka.producer();
      const send = async (partition?: number): Promise<string[]> => {
        const values = Array.from({ length: COUNT }, (_, index) => `${partition ?? 'any'} ${index}`);
        for (const value of values) {
          await producer.send('t', { value, ...(partition === undefined ? {} : { partition }) });
          await cluster.sleep(50);
        }
        return values;
      };
      await body({ cluster, kafka, send, seen });
      await Promise.all([kafka, ...readers].map((each) => each.close()));
    }),
  );
}

void describe('a group that reads from the end', () => {
  scenario(
    'reads all records of a recreated topic',
    { exists: true, from: () => 'latest' },
    async ({ cluster, kafka, send, seen }) => {
      await kafka.admin.topics.delete('t');
      await cluster.sleep(1_000);
      await kafka.admin.topics.create({ topic: 't', partitions: 2 });
      const sent = await send(0);
      assert.ok(seen.length > 0, 'the new topic must be noticed within two seconds');
      sent.push(...(await send(1)));
      await cluster.sleep(3_000);
      assert.deepEqual(seen.toSorted(), sent.toSorted());
    },
  );

  scenario(
    'reads all records of an auto-created topic when starting from a time',
    { exists: false, from: (time) => ({ time }) },
    async ({ cluster, send, seen }) => {
      const sent = await send();
      await cluster.sleep(10_000);
      assert.deepEqual(seen.toSorted(), sent.toSorted());
    },
  );

  scenario(
    'reads all records of an added partition when starting from a time',
    { exists: true, from: (time) => ({ time }) },
    async ({ cluster, kafka, send, seen }) => {
      await kafka.admin.topics.addPartitions({ topic: 't', total: 3 });
      const sent = await send(2);
      await cluster.sleep(40_000);
      assert.deepEqual(seen.toSorted(), sent.toSorted());
    },
  );
});
