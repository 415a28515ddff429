// Loads what the real libraries of earlier releases have left in a broker, after they ran shop.ts.
//
//   51f6fa967            defineShop(), killed while records waited in repartition topics
//   b8238f894            defineVisits(), stopped
//   b8238f894-51f6fa967  the same, continued with the further stores by 51f6fa967, and killed
//
// A recording has the committed records of the internal topics and of the output, and the group's offsets.
//
// Invariant: the records of a repartition topic get their recorded offsets. Only two things differ from the
// recording: the ids of the topics, and the commits lack the checksums of the batches that they have read.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import type { Kafka, TransactionalProducer } from '@moldau/client';
import { type Input, listInputs } from './shop.ts';

type Recorded = [
  offset: number,
  timestamp: number,
  key: string | null,
  value: string | null,
  headers: [string, string | null][],
];

export interface Recording {
  /** The inputs had this many steps. */
  readonly steps: number;
  readonly topics: readonly { topic: string; id: string; partitions: Recorded[][] }[];
  readonly offsets: readonly { topic: string; partition: number; offset: number; metadata: string }[];
}

export function readRecording(name: string): Recording {
  return JSON.parse(
    gunzipSync(readFileSync(new URL(`${name}.json.gz`, import.meta.url))).toString(),
  ) as Recording;
}

export async function loadRecording(kafka: Kafka, { steps, topics, offsets }: Recording): Promise<void> {
  const { admin } = kafka;
  const configs = { 'retention.ms': -1 };
  const created = topics.map(({ topic, partitions }) => ({ topic, partitions: partitions.length, configs }));
  (await admin.topics.create(created)).orThrow();
  const described = (await admin.topics.describe(topics.map(({ topic }) => topic))).orThrow();
  const adapt = (text: string): string =>
    topics
      .reduce((adapted, { id }, index) => adapted.replaceAll(id, described[index]!.id!), text)
      .replaceAll(/"position":"[^"]*",/g, '');
  // The simulated clock is before the time of the recording, which the records of a changelog have.
  const nowMs = Math.floor(kafka.cluster.clock.now());
  await sendInputs(kafka, listInputs(0, steps));
  await using producer = kafka.producer({ transactionalId: 'recording' });
  for (const { topic, partitions } of topics)
    for (const [partition, recorded] of partitions.entries()) {
      const records = recorded.map(([offset, timestamp, key, value, headers]) => ({
        offset,
        record: {
          partition,
          timestamp: Math.min(timestamp, nowMs),
          key,
          value: value && adapt(value),
          headers,
        },
      }));
      if (topic.endsWith('-repartition')) await sendAtOffsets(producer, topic, records);
      else
        await producer.transaction((tx) =>
          tx.sendMany(
            topic,
            records.map(({ record }) => record),
          ),
        );
    }
  const commits = offsets.map((each) => ({ ...each, metadata: adapt(each.metadata) }));
  (await admin.groups.alterOffsets('shop', commits)).orThrow();
}

export async function sendInputs(kafka: Kafka, inputs: readonly Input[]): Promise<void> {
  await using producer = kafka.producer();
  await Promise.all(inputs.map(({ topic, ...record }) => producer.send(topic, record)));
}

/** The marker of each transaction takes one offset, and an aborted transaction fills a longer gap. */
async function sendAtOffsets(
  producer: TransactionalProducer,
  topic: string,
  records: readonly { offset: number; record: { partition: number; value: string | null } }[],
): Promise<void> {
  let end = 0;
  for (const run of Map.groupBy(records, ({ offset }, index) => offset - index).values()) {
    const { offset, record } = run[0]!;
    if (offset > end) {
      const aborted = producer.transaction(async (tx) => {
        await tx.sendMany(
          topic,
          Array.from({ length: offset - end - 1 }, () => record),
        );
        throw new Error('filled');
      });
      await assert.rejects(aborted, /filled/);
    }
    const sent = await producer.transaction((tx) =>
      tx.sendMany(
        topic,
        run.map((each) => each.record),
      ),
    );
    assert.equal(sent.partitions[0]!.lastOffset, run.at(-1)!.offset);
    end = run.at(-1)!.offset + 2;
  }
}
