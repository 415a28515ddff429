// Tests that finding one partition's position never waits for another partition.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  newListOffsetsPartitionResponse,
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
} from '@moldau/protocol/messages/list-offsets';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartitions,
  newOffsetFetchResponseTopics,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import { SimulatedScheduler } from '@moldau/runtime/simulated';

import type { Cluster } from '../../cluster/cluster.ts';
import type { OffsetToCommit } from '../../record.ts';
import { forEachSeed, type Simulation } from '../../../test-support/scripted/scripted-broker.ts';
import { LIST_OFFSETS, ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
import { AssignedPartition } from '../assigned-partition.ts';
import { createConsumer } from '../consumer.ts';
import { ByteBudget } from '../fetch/byte-budget.ts';
import { OffsetFetcher } from './offset-fetcher.ts';

const OFFSET_FETCH = { request: offsetFetchRequest, response: offsetFetchResponse };

/** Consumes the given partitions for `ms`, and returns the values read and the final status. */
async function consumeFor(
  simulation: Simulation,
  cluster: ScriptedCluster,
  names: readonly (readonly [topic: string, partition: number])[],
  ms = 20_000,
): Promise<string> {
  await cluster.listen();
  const client = cluster.client();
  const consumer = createConsumer(client, {
    assign: names.map(([topic, partition]) => ({ topic, partition })),
    from: 'earliest',
  });
  const values: string[] = [];
  void (async (): Promise<void> => {
    for await (const { value } of consumer) values.push(Buffer.from(value as Uint8Array).toString());
  })();
  await simulation.sleep(ms);
  const { state } = consumer.status;
  await consumer.close();
  await client.close();
  return `${values.join(' ')}, ${state}`;
}

void describe('positions', () => {
  void it("are found while a transaction blocks another partition's committed offset, which the status reports", () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      const partitions = cluster.topic('t', [
        { leader: 1, epoch: 3 },
        { leader: 1, epoch: 3 },
      ]);
      for (const [index, partition] of partitions.entries()) partition.write(`${index}a`, `${index}b`);
      let pending = true;
      cluster.broker(1).on(OFFSET_FETCH, ({ groups }) =>
        newOffsetFetchResponse({
          groups: groups.map(({ groupId, topics }) =>
            newOffsetFetchResponseGroup({
              groupId,
              topics: (topics ?? []).map(({ name, topicId, partitionIndexes }) =>
                newOffsetFetchResponseTopics({
                  name,
                  topicId,
                  partitions: partitionIndexes.map((partitionIndex) =>
                    newOffsetFetchResponsePartitions(
                      partitionIndex === 1 && pending
                        ? { partitionIndex, errorCode: ErrorCode.UNSTABLE_OFFSET_COMMIT }
                        : { partitionIndex, committedOffset: 1 },
                    ),
                  ),
                }),
              ),
            }),
          ),
        }),
      );
      await cluster.listen();
      const client = cluster.client();
      const assign = [0, 1].map((partition) => ({ topic: 't', partition }));
      const consumer = createConsumer(client, { assign, group: 'g', autoCommit: false });
      const records = consumer[Symbol.asyncIterator]();
      const next = async (): Promise<string> =>
        Buffer.from((await records.next()).value!.value as Uint8Array).toString();
      assert.equal(await next(), '0b');
      const rest = next();
      await simulation.sleep(10_000);
      const { status } = consumer;
      assert.ok(status.state === 'stalled' && status.reason.includes('t-1'), JSON.stringify(status));
      pending = false;
      assert.equal(await rest, '1b');
      assert.equal(consumer.status.state, 'running');
      await consumer.close();
      await client.close();
    }));

  void it('are found while another partition has no leader', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 2 });
      const [led] = cluster.topic('t', [
        { leader: 1, epoch: 3 },
        { leader: -1, epoch: 4 },
      ]);
      led!.write('a', 'b');
      assert.equal(
        await consumeFor(simulation, cluster, [
          ['t', 0],
          ['t', 1],
        ]),
        'a b, stalled',
      );
    }));

  void it('are found while another topic is missing', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      const [existing] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      existing!.write('a');
      assert.equal(
        await consumeFor(simulation, cluster, [
          ['gone', 0],
          ['t', 0],
        ]),
        'a, stalled',
      );
    }));

  void it("are found while another partition's leader is unresponsive", () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 2 });
      const [onBroker1, onBroker2] = cluster.topic('t', [
        { leader: 1, epoch: 3 },
        { leader: 2, epoch: 3 },
      ]);
      onBroker1!.write('a');
      onBroker2!.write('never');
      cluster.broker(2).on(LIST_OFFSETS, () => undefined);
      const both = [
        ['t', 0],
        ['t', 1],
      ] as const;
      assert.equal(await consumeFor(simulation, cluster, both, 2_000), 'a, running');
    }));

  void it('by timestamp do not skip a record written just after an empty lookup', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      partition!.write('old');
      cluster.broker(1).on(LIST_OFFSETS, ({ topics }) => {
        const { timestamp } = topics[0]!.partitions[0]!;
        const offset = timestamp >= 0 ? -1 : partition!.end;
        if (timestamp >= 0) partition!.write('new');
        const partitions = [newListOffsetsPartitionResponse({ partitionIndex: 0, offset })];
        return newListOffsetsResponse({ topics: [newListOffsetsTopicResponse({ name: 't', partitions })] });
      });
      await cluster.listen();
      const client = cluster.client();
      const consumer = createConsumer(client, { assign: [{ topic: 't', partition: 0 }], from: { time: 5 } });
      const { value } = await consumer[Symbol.asyncIterator]().next();
      assert.equal(Buffer.from(value!.value as Uint8Array).toString(), 'new');
      await consumer.close();
      await client.close();
    }));

  void it('are retried with backoff when ListOffsets returns offset -1', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      cluster.broker(1).on(LIST_OFFSETS, ({ topics }) =>
        newListOffsetsResponse({
          topics: topics.map(({ name }) =>
            newListOffsetsTopicResponse({
              name,
              partitions: [newListOffsetsPartitionResponse({ partitionIndex: 0, offset: -1 })],
            }),
          ),
        }),
      );
      assert.equal(await consumeFor(simulation, cluster, [['t', 0]], 10_000), ', stalled');
      const requestCount = cluster.requests('ListOffsets').length;
      assert.ok(requestCount > 5 && requestCount < 20, `${requestCount} times`);
    }));

  void it('of many partitions are found in linear time', () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const count = 3_000;
    let accesses = 0;
    const committed = Array.from({ length: count }, (_, partition): OffsetToCommit => ({
      get topic() {
        accesses++;
        return 't';
      },
      partition,
      offset: 7,
      leaderEpoch: -1,
    }));
    const partitions = new Map<string, AssignedPartition>();
    const budget = new ByteBudget(1);
    const fakeCluster: Partial<Cluster> = { clock: scheduler.clock, retryBackoff: { initial: 1, max: 1 } };
    const serde = { name: 'none', serialize: () => null, deserialize: () => null };
    for (let partition = 0; partition < count; partition++) {
      const state = new AssignedPartition({
        topic: 't',
        partition,
        serdes: { key: serde, value: serde },
        cluster: fakeCluster as Cluster,
        budget,
        checkCrcs: true,
        maxDecompressedSize: 1,
        onReadable: () => {},
      });
      partitions.set(state.key, state);
    }
    return scheduler.run(
      new Promise<void>((resolve) => {
        const finder = new OffsetFetcher(
          fakeCluster as Cluster,
          {
            from: () => 'earliest',
            isolation: 'read_committed',
            committed: () => Promise.resolve({ found: committed, pending: [] }),
          },
          partitions,
          { onLookupFinished: () => resolve(), onReset: () => {}, onFatalError: assert.ifError },
        );
        finder.wake();
      }).then(() => {
        assert.ok([...partitions.values()].every(({ position }) => position === 7));
        assert.ok(accesses <= 5 * count, `${accesses} accesses for ${count} offsets`);
      }),
    );
  });
});
