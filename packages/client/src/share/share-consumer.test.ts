// Tests a share consumer against leaders that lose responses, lose sessions and move. Every record must be
// delivered, and every acknowledgement must get one correct result.

import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  newPartitionData,
  newShareFetchableTopicResponse,
  newShareFetchResponse,
  newAcquiredRecords,
  shareFetchRequest,
  shareFetchResponse,
  type ShareFetchRequest,
} from '@moldau/protocol/generated/share-fetch.ts';
import {
  newShareAcknowledgeResponse,
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  newShareAcknowledgeTopicResponse,
  newPartitionData as newAcknowledged,
} from '@moldau/protocol/generated/share-acknowledge.ts';
import {
  newAssignment,
  newShareGroupHeartbeatResponse,
  newTopicPartitions,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';

import type { OpenCluster } from '../cluster/open-cluster.ts';
import {
  fetchChannel,
  processChannel,
  type FetchedMessage,
  type ProcessContext,
} from '../diagnostics/channels.ts';
import { inEachWorld, type World } from '../testing/scripted-broker.ts';
import { ScriptedCluster, type ScriptedPartition } from '../testing/scripted-cluster.ts';
import { createShareConsumer } from './share-consumer.ts';
import type { AcknowledgeResult } from './share-options.ts';

const FETCH = { request: shareFetchRequest, response: shareFetchResponse };
const ACKNOWLEDGE = { request: shareAcknowledgeRequest, response: shareAcknowledgeResponse };
const HEARTBEAT = { request: shareGroupHeartbeatRequest, response: shareGroupHeartbeatResponse };

type Batches = ShareFetchRequest['topics'][number]['partitions'][number]['acknowledgementBatches'];

/** A model share partition in which each offset is available, acquired or accepted. */
class SharedPartition {
  readonly accepted: number[] = [];
  readonly #acquired = new Set<number>();
  /**
   * Chooses a fault for a request: a top-level error code, `lose` (disconnect before processing),
   * `lose-after` (disconnect after processing) or `silent` (an empty response).
   */
  trouble: (withAcknowledgements: boolean) => number | 'lose' | 'lose-after' | 'silent' | undefined = () =>
    undefined;
  lock = 30_000;
  readonly epochs: number[] = [];

  constructor(world: World, cluster: ScriptedCluster, partition: ScriptedPartition, id: Uint8Array) {
    for (const [index, broker] of cluster.brokers.entries()) {
      broker
        .on(HEARTBEAT, ({ memberId }) =>
          newShareGroupHeartbeatResponse({
            memberId,
            memberEpoch: 1,
            heartbeatIntervalMs: 3_000,
            assignment: newAssignment({
              topicPartitions: [newTopicPartitions({ topicId: id, partitions: [0] })],
            }),
          }),
        )
        .on(FETCH, ({ topics, shareSessionEpoch, maxWaitMs }, _, reply, connection) => {
          this.epochs.push(shareSessionEpoch);
          const batches = topics.flatMap(({ partitions }) =>
            partitions.flatMap((one) => one.acknowledgementBatches),
          );
          const trouble = this.trouble(batches.length > 0);
          if (typeof trouble === 'number') return newShareFetchResponse({ errorCode: trouble });
          if (trouble === 'silent') return newShareFetchResponse();
          if (trouble !== 'lose') this.#settle(batches);
          if (trouble !== undefined) {
            connection.destroy();
            // Closing the connection ends the session and releases its locks.
            this.#acquired.clear();
            return undefined;
          }
          const answer = (): ReturnType<typeof newShareFetchResponse> =>
            this.#fetched(partition, id, index + 1);
          if (this.#next(partition) !== undefined || partition.leader !== index + 1 || batches.length > 0)
            return answer();
          void world.sleep(maxWaitMs).then(() => reply(answer()));
          return undefined;
        })
        .on(ACKNOWLEDGE, ({ topics }, _, __, connection) => {
          const batches = topics.flatMap(({ partitions }) =>
            partitions.flatMap((one) => one.acknowledgementBatches),
          );
          const trouble = this.trouble(batches.length > 0);
          if (typeof trouble === 'number') return newShareAcknowledgeResponse({ errorCode: trouble });
          if (trouble === 'silent') return newShareAcknowledgeResponse();
          if (trouble !== 'lose') this.#settle(batches);
          if (trouble !== undefined) {
            connection.destroy();
            this.#acquired.clear();
            return undefined;
          }
          return newShareAcknowledgeResponse({
            acquisitionLockTimeoutMs: this.lock,
            responses: [
              newShareAcknowledgeTopicResponse({
                topicId: id,
                partitions: [newAcknowledged({ partitionIndex: 0 })],
              }),
            ],
          });
        });
    }
  }

  #settle(batches: Batches): void {
    for (const { firstOffset, lastOffset, acknowledgeTypes } of batches) {
      for (let offset = firstOffset; offset <= lastOffset; offset++) {
        const type = acknowledgeTypes[Math.min(offset - firstOffset, acknowledgeTypes.length - 1)];
        this.#acquired.delete(offset);
        if (type === 1 && !this.accepted.includes(offset)) this.accepted.push(offset);
      }
    }
  }

  #next({ end }: ScriptedPartition): number | undefined {
    for (let offset = 0; offset < end; offset++)
      if (!this.accepted.includes(offset) && !this.#acquired.has(offset)) return offset;
    return undefined;
  }

  #fetched(
    partition: ScriptedPartition,
    topicId: Uint8Array,
    id: number,
  ): ReturnType<typeof newShareFetchResponse> {
    const acquiredRecords = [];
    let data = newPartitionData({ partitionIndex: 0, errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER });
    if (partition.leader === id) {
      const first = this.#next(partition);
      for (let offset = this.#next(partition); offset !== undefined; offset = this.#next(partition)) {
        this.#acquired.add(offset);
        acquiredRecords.push(
          newAcquiredRecords({ firstOffset: offset, lastOffset: offset, deliveryCount: 1 }),
        );
      }
      data = newPartitionData({
        partitionIndex: 0,
        acquiredRecords,
        records: first === undefined ? new Uint8Array(0) : partition.from(first),
      });
    }
    return newShareFetchResponse({
      acquisitionLockTimeoutMs: this.lock,
      responses: [newShareFetchableTopicResponse({ topicId, partitions: [data] })],
    });
  }
}

interface Story {
  readonly world: World;
  readonly client: OpenCluster;
  readonly partition: ScriptedPartition;
  readonly shared: SharedPartition;
  /** Makes all brokers stop responding. */
  silence(): void;
}

function story(name: string, tell: (story: Story) => Promise<void>): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world, { brokers: 2 });
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
      const shared = new SharedPartition(world, cluster, partition!, cluster.topics.get('t')!.id);
      await cluster.listen();
      const client = cluster.client();
      const silence = (): void => {
        for (const broker of cluster.brokers)
          for (const api of [FETCH, ACKNOWLEDGE, HEARTBEAT])
            broker.on<unknown, unknown>(api, () => undefined);
      };
      await tell({ world, client, partition: partition!, shared, silence });
      await client.close();
    }),
  );
}

/** Accepts records until `count` distinct ones were seen. Returns them and the acknowledgement results. */
async function work(
  { client, world }: Story,
  count: number,
  each: (value: string) => void | Promise<void> = () => {},
): Promise<{ readonly seen: string[]; readonly results: AcknowledgeResult[] }> {
  const results: AcknowledgeResult[] = [];
  const consumer = createShareConsumer(client, {
    group: 's',
    topics: ['t'],
    acknowledge: 'explicit',
    onAcknowledged: (told) => results.push(...told),
  });
  const seen: string[] = [];
  for await (const record of consumer) {
    const value = Buffer.from(record.value as Uint8Array).toString();
    seen.push(value);
    await each(value);
    record.accept();
    if (new Set(seen).size >= count) break;
  }
  await consumer.commit();
  await world.sleep(100);
  await consumer.close();
  return { seen, results };
}

const failed = (results: readonly AcknowledgeResult[]): number =>
  results.filter(({ error }) => error !== undefined).reduce((sum, { offsets }) => sum + offsets.length, 0);
const resultCount = (results: readonly AcknowledgeResult[]): number =>
  results.reduce((sum, { offsets }) => sum + offsets.length, 0);

void describe('a share consumer', () => {
  story('delivers every record once and accepts them all', async (at) => {
    at.partition.write('a', 'b', 'c');
    const { seen, results } = await work(at, 3);
    assert.deepEqual(seen, ['a', 'b', 'c']);
    assert.deepEqual([resultCount(results), failed(results)], [3, 0]);
    assert.deepEqual(at.shared.accepted, [0, 1, 2]);
  });

  story('publishes fetch and process events on the diagnostics channels', async (at) => {
    at.partition.write('a', 'b');
    const heard: string[] = [];
    const fetched = (message: unknown): void => {
      const { group, topic, records } = message as FetchedMessage;
      heard.push(`${group} fetched ${records} of ${topic}`);
    };
    const begun = (context: unknown): void => void heard.push(`begun ${(context as ProcessContext).offset}`);
    const done = (context: unknown): void => void heard.push(`done ${(context as ProcessContext).offset}`);
    fetchChannel.subscribe(fetched);
    processChannel.start.subscribe(begun);
    processChannel.asyncEnd.subscribe(done);
    try {
      await work(at, 2);
    } finally {
      fetchChannel.unsubscribe(fetched);
      processChannel.start.unsubscribe(begun);
      processChannel.asyncEnd.unsubscribe(done);
    }
    assert.deepEqual(heard, ['s fetched 2 of t', 'begun 0', 'done 0', 'begun 1', 'done 1']);
  });

  for (const lost of ['lose', 'lose-after'] as const) {
    story(`reports an acknowledgement as failed if its response is lost (${lost})`, async (at) => {
      at.partition.write('a', 'b');
      let losses = 1;
      at.shared.trouble = (acknowledges) => (acknowledges && losses-- > 0 ? lost : undefined);
      const { seen, results } = await work(at, 2);
      assert.equal(resultCount(results), seen.length, 'each acknowledgement has one result');
      assert.ok(failed(results) > 0);
      assert.equal(at.shared.epochs.filter((epoch) => epoch === 0).length <= 2, true);
    });
  }

  story('reports an acknowledgement as failed if the response omits it', async (at) => {
    at.partition.write('a');
    at.shared.trouble = (acknowledges) => (acknowledges ? 'silent' : undefined);
    const { results } = await work(at, 1);
    assert.deepEqual([resultCount(results), failed(results)], [1, 1]);
    assert.deepEqual(at.shared.accepted, []);
  });

  story('opens a new session after SHARE_SESSION_NOT_FOUND', async (at) => {
    at.partition.write('a');
    let forgets = 1;
    at.shared.trouble = () =>
      at.shared.epochs.length > 1 && forgets-- > 0 ? ErrorCode.SHARE_SESSION_NOT_FOUND : undefined;
    const reading = work(at, 2);
    await at.world.sleep(2_000);
    at.partition.write('b');
    const { seen, results } = await reading;
    assert.deepEqual([...new Set(seen)], ['a', 'b']);
    assert.equal(resultCount(results), seen.length);
    assert.ok(at.shared.epochs.filter((epoch) => epoch === 0).length >= 2);
  });

  story('follows a leader change', async (at) => {
    at.partition.write('a');
    const reading = work(at, 2);
    await at.world.sleep(1_000);
    at.partition.leader = 2;
    at.partition.epoch++;
    at.partition.write('b');
    const { seen } = await reading;
    assert.deepEqual([...new Set(seen)], ['a', 'b']);
    assert.ok(at.shared.accepted.includes(1));
  });

  story('closes within the timeout when brokers are unresponsive', async (at) => {
    at.partition.write('a');
    const consumer = createShareConsumer(at.client, { group: 's', topics: ['t'], acknowledge: 'explicit' });
    const { value: record } = await consumer[Symbol.asyncIterator]().next();
    record?.accept();
    at.silence();
    const begun = at.client.clock.monotonic();
    await consumer.close();
    assert.ok(at.client.clock.monotonic() - begun < 8_100);
  });

  story('does not deliver records whose lock has expired', async (at) => {
    at.shared.lock = 1_000;
    at.partition.write('a', 'b', 'c');
    const consumer = createShareConsumer(at.client, { group: 's', topics: ['t'], acknowledge: 'explicit' });
    const records = consumer[Symbol.asyncIterator]();
    assert.equal((await records.next()).done, false);
    await at.world.sleep(5_000);
    let more = false;
    const next = records.next().then(({ done }) => (more = done !== true));
    await at.world.sleep(100);
    assert.equal(more, false, 'the locks of b and c have expired');
    await consumer.close();
    await next;
  });
});

void it('a share consumer names the required feature if share groups are disabled', () =>
  inEachWorld(async (world) => {
    const cluster = new ScriptedCluster(world);
    cluster
      .broker(1)
      .on(HEARTBEAT, () => newShareGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION }));
    await cluster.listen();
    const client = cluster.client();
    await using consumer = createShareConsumer(client, { group: 's', topics: ['t'] });
    await assert.rejects(consumer[Symbol.asyncIterator]().next(), {
      code: 'UNSUPPORTED_BY_BROKER',
      hint: /share\.version/,
    });
    await client.close();
  }));

void describe('a long-running share consumer', () => {
  story('uses a single timer to check for expired locks while it is full', async (at) => {
    at.partition.write('a', 'b');
    const consumer = createShareConsumer(at.client, {
      group: 's',
      topics: ['t'],
      acknowledge: 'explicit',
      maxRecords: 2,
    });
    const batches = consumer.batches();
    const { value } = await batches.next();
    assert.equal(value?.length, 2);
    const { clock } = at.world.scheduler;
    await at.world.sleep(1_000);
    const before = clock.pending;
    for (let count = 0; count < 50; count++) {
      await at.client.refreshMetadata('for an image');
      await at.world.sleep(20);
    }
    assert.ok(clock.pending <= before + 5, `${before} timers became ${clock.pending}`);
    await consumer.close();
  });

  story('leaks no timer or listener after close', async (at) => {
    const controller = new AbortController();
    const listeners = (): number =>
      getEventListeners(at.client.closed, 'abort').length +
      getEventListeners(controller.signal, 'abort').length;
    const before = listeners();
    const make = (): ReturnType<typeof createShareConsumer> =>
      createShareConsumer(at.client, { group: 's', topics: ['t'], signal: controller.signal });
    await make().close();
    const consumer = make();
    const next = consumer[Symbol.asyncIterator]().next();
    await at.world.sleep(3_000);
    await consumer.close();
    assert.equal((await next).done, true);
    assert.equal(listeners(), before);
    await at.client.close();
    // Let the scripted brokers and the network finish.
    await at.world.sleep(1_000);
    assert.equal(at.world.scheduler.clock.pending, 0);
  });
});
