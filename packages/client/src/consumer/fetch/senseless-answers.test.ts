// Tests that malformed data in one partition neither blocks other partitions nor causes a busy fetch loop.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import type { PartitionData } from '@moldau/protocol/generated/fetch.ts';
import { inOnePiece } from '@moldau/protocol/records/record-pieces.ts';

import { inEachWorld } from '../../testing/scripted-broker.ts';
import { FETCH, hasNews, ScriptedCluster } from '../../testing/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';

/** Overwrites the length field of the first batch. */
const withLength =
  (length: number) =>
  (data: PartitionData): PartitionData => {
    const records = new Uint8Array(inOnePiece(data.records));
    new DataView(records.buffer).setInt32(8, length);
    return { ...data, records };
  };

const senseless: Readonly<Record<string, (data: PartitionData) => PartitionData>> = {
  'a length above the request limit': withLength(2 ** 31 - 1),
  'a length that exceeds the data': withLength(2 ** 30),
  'a negative length': withLength(-5),
  'garbage instead of a batch': (data) => ({ ...data, records: new Uint8Array(200).fill(0xff) }),
};

void describe('a malformed partition response with', () => {
  for (const [name, change] of Object.entries(senseless))
    void it(`${name} does not block other partitions`, () =>
      inEachWorld(async (world) => {
        const cluster = new ScriptedCluster(world);
        const [bad, good] = cluster.topic('t', [
          { leader: 1, epoch: 3 },
          { leader: 1, epoch: 3 },
        ]);
        bad!.write('never');
        good!.write('a');
        let asked = 0;
        cluster.broker(1).on(FETCH, (request, _, reply) => {
          const answer = cluster.fetch(1, request, (data) => {
            const { records } = data;
            if (data.partitionIndex !== 0 || records === null || records.length === 0) return data;
            asked++;
            return change(data);
          });
          void world.sleep(hasNews(answer) ? 5 : request.maxWaitMs).then(() => reply(answer));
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
        await world.sleep(2_000);
        good!.write('b');
        await world.sleep(2_000);
        assert.deepEqual(values, ['a', 'b']);
        assert.ok(asked < 60, `fetched ${asked} times in 4 s`);
        await consumer.close();
        await streams;
        await client.close();
      }));
});
