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
} from '@moldau/protocol/messages/share-fetch';
import {
  newShareAcknowledgeResponse,
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  newShareAcknowledgeTopicResponse,
  newPartitionData as newAcknowledged,
} from '@moldau/protocol/messages/share-acknowledge';
import {
  newAssignment,
  newShareGroupHeartbeatResponse,
  newTopicPartitions,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';

import type { OpenCluster } from '../cluster/open-cluster.ts';
import {
  fetchChannel,
  processChannel,
  type FetchedMessage,
  type ProcessContext,
} from '../diagnostics/channels.ts';
import { forEachSeed, type Simulation } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster, type ScriptedPartition } from '../../test-support/scripted/scripted-cluster.ts';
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
  fault: (withAcknowledgements: boolean) => number | 'lose' | 'lose-after' | 'silent' | undefined = () =>
    undefined;
  lockMs = 30_000;
  readonly epochs: number[] = [];

  constructor(
    simulation: Simulation,
    cluster: ScriptedCluster,
    partition: ScriptedPartition,
    id: Uint8Array,
  ) {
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
            partitions.flatMap((item) => item.acknowledgementBatches),
          );
          const fault = this.fault(batches.length > 0);
          if (typeof fault === 'number') return newShareFetchResponse({ errorCode: fault });
          if (fault === 'silent') return newShareFetchResponse();
          if (fault !== 'lose') this.#applyAcknowledgements(batches);
          if (fault !== undefined) {
            connection.destroy();
            // Closing the connection ends the session and releases its locks.
            this.#acquired.clear();
            return undefined;
          }
          const respond = (): ReturnType<typeof newShareFetchResponse> =>
            this.#fetched(partition, id, index + 1);
          if (this.#next(partition) !== undefined || partition.leader !== index + 1 || batches.length > 0)
            return respond();
          void simulation.sleep(maxWaitMs).then(() => reply(respond()));
          return undefined;
        })
        .on(ACKNOWLEDGE, ({ topics }, _, __, connection) => {
          const batches = topics.flatMap(({ partitions }) =>
            partitions.flatMap((item) => item.acknowledgementBatches),
          );
          const fault = this.fault(batches.length > 0);
          if (typeof fault === 'number') return newShareAcknowledgeResponse({ errorCode: fault });
          if (fault === 'silent') return newShareAcknowledgeResponse();
          if (fault !== 'lose') this.#applyAcknowledgements(batches);
          if (fault !== undefined) {
            connection.destroy();
            this.#acquired.clear();
            return undefined;
          }
          return newShareAcknowledgeResponse({
            acquisitionLockTimeoutMs: this.lockMs,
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

  #applyAcknowledgements(batches: Batches): void {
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
      acquisitionLockTimeoutMs: this.lockMs,
      responses: [newShareFetchableTopicResponse({ topicId, partitions: [data] })],
    });
  }
}

interface Scenario {
  readonly simulation: Simulation;
  readonly client: OpenCluster;
  readonly partition: ScriptedPartition;
  readonly shared: SharedPartition;
  /** Makes all brokers stop responding. */
  silence(): void;
}

function scenario(name: string, notify: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 2 });
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
      const shared = new SharedPartition(simulation, cluster, partition!, cluster.topics.get('t')!.id);
      await cluster.listen();
      const client = cluster.client();
      const silence = (): void => {
        for (const broker of cluster.brokers)
          for (const api of [FETCH, ACKNOWLEDGE, HEARTBEAT])
            broker.on<unknown, unknown>(api, () => undefined);
      };
      await notify({ simulation, client, partition: partition!, shared, silence });
      await client.close();
    }),
  );
}

/** Accepts records until `count` distinct ones were seen. Returns them and the acknowledgement results. */
async function consumeAndAccept(
  { client, simulation }: Scenario,
  count: number,
  onRecord: (value: string) => void | Promise<void> = () => {},
): Promise<{ readonly observed: string[]; readonly results: AcknowledgeResult[] }> {
  const results: AcknowledgeResult[] = [];
  const consumer = createShareConsumer(client, {
    group: 's',
    topics: ['t'],
    acknowledge: 'explicit',
    onAcknowledged: (reported) => results.push(...reported),
  });
  const observed: string[] = [];
  for await (const record of consumer) {
    const value = Buffer.from(record.value as Uint8Array).toString();
    observed.push(value);
    await onRecord(value);
    record.accept();
    if (new Set(observed).size >= count) break;
  }
  await consumer.commit();
  await simulation.sleep(100);
  await consumer.close();
  return { observed, results };
}

const failedCount = (results: readonly AcknowledgeResult[]): number =>
  results.filter(({ error }) => error !== undefined).reduce((sum, { offsets }) => sum + offsets.length, 0);
const resultCount = (results: readonly AcknowledgeResult[]): number =>
  results.reduce((sum, { offsets }) => sum + offsets.length, 0);

void describe('a share consumer', () => {
  scenario('delivers every record once and accepts them all', async (context) => {
    context.partition.write('a', 'b', 'c');
    const { observed, results } = await consumeAndAccept(context, 3);
    assert.deepEqual(observed, ['a', 'b', 'c']);
    assert.deepEqual([resultCount(results), failedCount(results)], [3, 0]);
    assert.deepEqual(context.shared.accepted, [0, 1, 2]);
  });

  scenario('publishes fetch and process events on the diagnostics channels', async (context) => {
    context.partition.write('a', 'b');
    const received: string[] = [];
    const fetched = (message: unknown): void => {
      const { group, topic, records } = message as FetchedMessage;
      received.push(`${group} fetched ${records} of ${topic}`);
    };
    const onStart = (context: unknown): void =>
      void received.push(`begun ${(context as ProcessContext).offset}`);
    const done = (context: unknown): void => void received.push(`done ${(context as ProcessContext).offset}`);
    fetchChannel.subscribe(fetched);
    processChannel.start.subscribe(onStart);
    processChannel.asyncEnd.subscribe(done);
    try {
      await consumeAndAccept(context, 2);
    } finally {
      fetchChannel.unsubscribe(fetched);
      processChannel.start.unsubscribe(onStart);
      processChannel.asyncEnd.unsubscribe(done);
    }
    assert.deepEqual(received, ['s fetched 2 of t', 'begun 0', 'done 0', 'begun 1', 'done 1']);
  });

  for (const lost of ['lose', 'lose-after'] as const) {
    scenario(`reports an acknowledgement as failed if its response is lost (${lost})`, async (context) => {
      context.partition.write('a', 'b');
      let losses = 1;
      context.shared.fault = (acknowledges) => (acknowledges && losses-- > 0 ? lost : undefined);
      const { observed, results } = await consumeAndAccept(context, 2);
      assert.equal(resultCount(results), observed.length, 'each acknowledgement has one result');
      assert.ok(failedCount(results) > 0);
      assert.equal(context.shared.epochs.filter((epoch) => epoch === 0).length <= 2, true);
    });
  }

  scenario('reports an acknowledgement as failed if the response omits it', async (context) => {
    context.partition.write('a');
    context.shared.fault = (acknowledges) => (acknowledges ? 'silent' : undefined);
    const { results } = await consumeAndAccept(context, 1);
    assert.deepEqual([resultCount(results), failedCount(results)], [1, 1]);
    assert.deepEqual(context.shared.accepted, []);
  });

  scenario('opens a new session after SHARE_SESSION_NOT_FOUND', async (context) => {
    context.partition.write('a');
    let sessionLosses = 1;
    context.shared.fault = () =>
      context.shared.epochs.length > 1 && sessionLosses-- > 0 ? ErrorCode.SHARE_SESSION_NOT_FOUND : undefined;
    const reading = consumeAndAccept(context, 2);
    await context.simulation.sleep(2_000);
    context.partition.write('b');
    const { observed, results } = await reading;
    assert.deepEqual([...new Set(observed)], ['a', 'b']);
    assert.equal(resultCount(results), observed.length);
    assert.ok(context.shared.epochs.filter((epoch) => epoch === 0).length >= 2);
  });

  scenario('follows a leader change', async (context) => {
    context.partition.write('a');
    const reading = consumeAndAccept(context, 2);
    await context.simulation.sleep(1_000);
    context.partition.leader = 2;
    context.partition.epoch++;
    context.partition.write('b');
    const { observed } = await reading;
    assert.deepEqual([...new Set(observed)], ['a', 'b']);
    assert.ok(context.shared.accepted.includes(1));
  });

  scenario('closes within the timeout when brokers are unresponsive', async (context) => {
    context.partition.write('a');
    const consumer = createShareConsumer(context.client, {
      group: 's',
      topics: ['t'],
      acknowledge: 'explicit',
    });
    const { value: record } = await consumer[Symbol.asyncIterator]().next();
    record?.accept();
    context.silence();
    const onStart = context.client.clock.monotonic();
    await consumer.close();
    assert.ok(context.client.clock.monotonic() - onStart < 8_100);
  });

  scenario('does not deliver records whose first lock has expired', async (context) => {
    context.shared.fault = (acknowledges) => (acknowledges ? 'silent' : undefined);
    context.shared.lockMs = 1_000;
    context.partition.write('a', 'b', 'c');
    const consumer = createShareConsumer(context.client, {
      group: 's',
      topics: ['t'],
      acknowledge: 'explicit',
    });
    const records = consumer[Symbol.asyncIterator]();
    assert.equal((await records.next()).done, false);
    await context.simulation.sleep(5_000);
    let more = false;
    const next = records.next().then(({ done }) => (more = done !== true));
    await context.simulation.sleep(100);
    assert.equal(more, false, 'the locks of b and c have expired');
    await consumer.close();
    await next;
  });
});

void it('a share consumer names the required feature if share groups are disabled', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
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
  scenario('uses a single timer to check for expired locks while it is full', async (context) => {
    context.partition.write('a', 'b');
    const consumer = createShareConsumer(context.client, {
      group: 's',
      topics: ['t'],
      acknowledge: 'explicit',
      maxRecords: 2,
    });
    const batches = consumer.batches();
    const { value } = await batches.next();
    assert.equal(value?.length, 2);
    const { clock } = context.simulation.scheduler;
    await context.simulation.sleep(1_000);
    const before = clock.pending;
    for (let count = 0; count < 50; count++) {
      await context.client.refreshMetadata();
      await context.simulation.sleep(20);
    }
    assert.ok(clock.pending <= before + 5, `${before} timers became ${clock.pending}`);
    await consumer.close();
  });

  scenario('leaks no timer or listener after close', async (context) => {
    const controller = new AbortController();
    const listeners = (): number =>
      getEventListeners(context.client.closed, 'abort').length +
      getEventListeners(controller.signal, 'abort').length;
    const before = listeners();
    const make = (): ReturnType<typeof createShareConsumer> =>
      createShareConsumer(context.client, { group: 's', topics: ['t'], signal: controller.signal });
    await make().close();
    const consumer = make();
    const next = consumer[Symbol.asyncIterator]().next();
    await context.simulation.sleep(3_000);
    await consumer.close();
    assert.equal((await next).done, true);
    assert.equal(listeners(), before);
    await context.client.close();
    // Let the scripted brokers and the network finish.
    await context.simulation.sleep(1_000);
    assert.equal(context.simulation.scheduler.clock.pending, 0);
  });
});
