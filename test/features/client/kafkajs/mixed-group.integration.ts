// Tests a rolling migration with KafkaJS members and ours in one group, with either as leader. No record may
// be lost, and ours must not cause duplicates by failing to commit.
//
// KafkaJS itself may cause duplicates. It can lose its last commit in a rebalance, and can keep processing
// fetched records of a revoked partition.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import * as ours from '@moldau/kafkajs';
import { waitUntil } from '@moldau/runtime/test-support';

import { clusterForFile } from '../cluster-under-test.ts';
import { loadKafkajs, createExampleFixture, type Library, type ExampleFixture } from './example-fixture.ts';

const PARTITIONS = 6;

interface Member {
  readonly fixture: ExampleFixture;
  readonly consumer: ours.Consumer;
  /** The assignment from the last GROUP_JOIN event. */
  assigned: number[];
}

const real = await loadKafkajs();
const cluster = await clusterForFile();

describe('a group with both KafkaJS members and ours', () => {
  for (const [first, second] of [
    ['kafkajs', 'ours'],
    ['ours', 'kafkajs'],
  ] as const) {
    it(`${first} first, then ${second}`, async () => {
      const libraries: Record<string, Library> = { kafkajs: real, ours };
      const fixture = createExampleFixture(libraries[first]!, cluster);
      const topic = await fixture.topic(PARTITIONS);
      const groupId = fixture.uniqueName('mixed');
      /** The library that first consumed each record. */
      const read = new Map<string, Library>();
      const duplicates: { readonly partition: number; readonly offset: number }[] = [];
      /** The next offset that our members committed, by partition. */
      const committed = new Map<number, number>();
      const members: Member[] = [];
      const join = async (library: Library): Promise<void> => {
        const memberFixture = createExampleFixture(library, cluster);
        const consumer = memberFixture.kafka.consumer({
          groupId,
          maxWaitTimeInMs: 100,
          heartbeatInterval: 200,
        });
        const member: Member = { fixture: memberFixture, consumer, assigned: [] };
        members.push(member);
        consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
          member.assigned = payload.memberAssignment[topic] ?? [];
        });
        if (library === ours)
          consumer.on(consumer.events.COMMIT_OFFSETS, ({ payload }) => {
            for (const { partition, offset } of payload.topics.flatMap(({ partitions }) => partitions))
              committed.set(partition, Math.max(Number(offset), committed.get(partition) ?? 0));
          });
        await consumer.connect();
        await consumer.subscribe({ topics: [topic], fromBeginning: true });
        await consumer.run({
          eachMessage: async ({ partition, message }) => {
            const value = message.value!.toString();
            if (read.get(value) === ours) duplicates.push({ partition, offset: Number(message.offset) });
            if (!read.has(value)) read.set(value, library);
          },
        });
      };
      const waitUntilBalanced = async (): Promise<void> => {
        // The assignments may be from different generations, in which case they overlap.
        const each = PARTITIONS / members.length;
        const isBalanced = (): boolean =>
          members.every(({ assigned }) => assigned.length === each) &&
          new Set(members.flatMap(({ assigned }) => assigned)).size === PARTITIONS;
        await waitUntil(isBalanced, { intervalMs: 50 });
      };
      const producer = fixture.kafka.producer();
      await producer.connect();
      let sent = 0;
      const send = async (): Promise<void> => {
        const messages = Array.from({ length: 30 }, () => ({
          value: `m${sent}`,
          partition: sent++ % PARTITIONS,
        }));
        await producer.send({ topic, messages });
        await waitUntil(() => read.size >= sent);
      };

      await join(libraries[first]!);
      await send();
      await join(libraries[second]!);
      await waitUntilBalanced();
      await send();
      // The group leader leaves.
      await members.shift()!.consumer.disconnect();
      await waitUntilBalanced();
      await send();
      await members[0]!.consumer.disconnect();
      await producer.disconnect();
      await fixture[Symbol.asyncDispose]();
      assert.deepEqual(
        [...read.keys()].toSorted(),
        Array.from({ length: sent }, (_, index) => `m${index}`).toSorted(),
      );
      assert.deepEqual(
        duplicates.filter(({ partition, offset }) => offset >= (committed.get(partition) ?? 0)),
        [],
      );
    });
  }
});
