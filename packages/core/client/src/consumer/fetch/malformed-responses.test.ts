// Tests that malformed data in one partition neither blocks other partitions nor causes a busy fetch loop.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import type { PartitionData } from '@moldau/protocol/messages/fetch';
import { concatRecords } from '@moldau/protocol/records';

import { forEachSeed } from '../../../test-support/scripted/scripted-broker.ts';
import {
  FETCH,
  hasRecordsOrErrors,
  ScriptedCluster,
} from '../../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';

/** Overwrites the length field of the first batch. */
const withLength =
  (length: number) =>
  (data: PartitionData): PartitionData => {
    const records = new Uint8Array(concatRecords(data.records));
    new DataView(records.buffer).setInt32(8, length);
    return { ...data, records };
  };

const corruptions: Readonly<Record<string, (data: PartitionData) => PartitionData>> = {
  'a length above the request limit': withLength(2 ** 31 - 1),
  'a length that exceeds the data': withLength(2 ** 30),
  'a negative length': withLength(-5),
  'garbage instead of a batch': (data) => ({ ...data, records: new Uint8Array(200).fill(0xff) }),
};

void describe('a malformed partition response with', () => {
  for (const [name, change] of Object.entries(corruptions))
    void it(`${name} does not block other partitions`, () =>
      forEachSeed(async (simulation) => {
        const cluster = new ScriptedCluster(simulation);
        const [bad, good] = cluster.topic('t', [
          { leader: 1, epoch: 3 },
          { leader: 1, epoch: 3 },
        ]);
        bad!.write('never');
        good!.write('a');
        let fetchCount = 0;
        cluster.broker(1).on(FETCH, (request, _, reply) => {
          const response = cluster.fetch(1, request, (data) => {
            const { records } = data;
            if (data.partitionIndex !== 0 || records === null || records.length === 0) return data;
            fetchCount++;
            return change(data);
          });
          void simulation
            .sleep(hasRecordsOrErrors(response) ? 5 : request.maxWaitMs)
            .then(() => reply(response));
          return undefined;
        });
        await cluster.listen();
        const client = cluster.client();
        const consumer = createConsumer(client, {
          assign: [0, 1].map((partition) => ({ topic: 't', partition })),
          from: 'earliest',
        });
        const values: string[] = [];
        const streams = (async (): Promise<void> => {
          for await (const stream of consumer.partitionStreams()) {
            if (stream.partition !== 1) continue;
            void (async (): Promise<void> => {
              for await (const { value } of stream) values.push(Buffer.from(value as Uint8Array).toString());
            })();
          }
        })();
        await simulation.sleep(2_000);
        good!.write('b');
        await simulation.sleep(2_000);
        assert.deepEqual(values, ['a', 'b']);
        assert.ok(fetchCount < 60, `fetched ${fetchCount} times in 4 s`);
        await consumer.close();
        await streams;
        await client.close();
      }));
});
