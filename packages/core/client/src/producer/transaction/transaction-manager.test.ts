// Tests transactions against a coordinator that loses responses, moves, is busy or fences. Each transaction
// must end exactly as the application decided.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  newAddPartitionsToTxnPartitionResult,
  newAddPartitionsToTxnResponse,
  newAddPartitionsToTxnTopicResult,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { endTxnRequest, endTxnResponse, newEndTxnResponse } from '@moldau/protocol/messages/end-txn';
import { newInitProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import {
  newPartitionProduceResponse,
  newProduceResponse,
  newTopicProduceResponse,
} from '@moldau/protocol/messages/produce';

import type { OpenCluster } from '../../cluster/open-cluster.ts';
import { KafkaError } from '../../errors/kafka-error.ts';
import { forEachSeed, type Simulation } from '../../../test-support/scripted/scripted-broker.ts';
import {
  INIT_PRODUCER_ID,
  PRODUCE,
  ScriptedCluster,
  type ScriptedPartition,
} from '../../../test-support/scripted/scripted-cluster.ts';
import {
  createTransactionalProducer,
  type Transaction,
  type TransactionalProducer,
} from './transactional-producer.ts';

const ADD = { request: addPartitionsToTxnRequest, response: addPartitionsToTxnResponse };
const END = { request: endTxnRequest, response: endTxnResponse };

/** A model coordinator for one transactional id, served by every broker. */
class Coordinator {
  readonly decisions: string[] = [];
  epoch = -1;
  /** The last ended epoch and its result, so that a retried EndTxn gets the same response. */
  #lastEnded: { readonly epoch: number; readonly committed: boolean } | undefined;
  /**
   * Chooses a fault for a request: an error code, `lose` (dropped before processing) or `lose-after` (dropped
   * after processing).
   */
  fault: (request: string) => number | 'lose' | 'lose-after' | undefined = () => undefined;
  readonly requests: string[] = [];

  constructor(cluster: ScriptedCluster, protocol: 1 | 2) {
    for (const [index, broker] of cluster.brokers.entries()) {
      const isCoordinator = (): boolean => cluster.coordinator === index + 1;
      broker.on(INIT_PRODUCER_ID, (_, __, ___, connection) =>
        this.#respond(
          'init',
          isCoordinator(),
          (errorCode) => {
            if (errorCode !== 0) return newInitProducerIdResponse({ errorCode });
            this.epoch++;
            this.#lastEnded = undefined;
            return newInitProducerIdResponse({ producerId: 7, producerEpoch: this.epoch });
          },
          () => connection.destroy(),
        ),
      );
      broker.on(ADD, ({ v3AndBelowTopics, v3AndBelowProducerEpoch: epoch }, _, __, connection) =>
        this.#respond(
          'add',
          isCoordinator(),
          (errorCode) =>
            newAddPartitionsToTxnResponse({
              resultsByTopicV3AndBelow: v3AndBelowTopics.map(({ name, partitions }) =>
                newAddPartitionsToTxnTopicResult({
                  name,
                  resultsByPartition: partitions.map((partitionIndex) =>
                    newAddPartitionsToTxnPartitionResult({
                      partitionIndex,
                      partitionErrorCode:
                        errorCode !== 0 || epoch === this.epoch ? errorCode : ErrorCode.PRODUCER_FENCED,
                    }),
                  ),
                }),
              ),
            }),
          () => connection.destroy(),
        ),
      );
      broker.on(END, ({ producerEpoch, committed }, _, __, connection) =>
        this.#respond(
          'end',
          isCoordinator(),
          (errorCode) => {
            const id = { producerId: 7, producerEpoch: this.epoch };
            if (errorCode !== 0) return newEndTxnResponse({ errorCode });
            const isRetry = this.#lastEnded?.epoch === producerEpoch;
            if (isRetry)
              return newEndTxnResponse(
                this.#lastEnded!.committed === committed ? id : { errorCode: ErrorCode.INVALID_TXN_STATE },
              );
            if (producerEpoch !== this.epoch)
              return newEndTxnResponse({ errorCode: ErrorCode.PRODUCER_FENCED });
            if (protocol === 2) this.epoch++;
            if (protocol === 2) this.#lastEnded = { epoch: producerEpoch, committed };
            this.decisions.push(committed ? 'commit' : 'abort');
            return newEndTxnResponse({ producerId: 7, producerEpoch: this.epoch });
          },
          () => connection.destroy(),
        ),
      );
    }
  }

  /** @param done executes the request and builds its response */
  #respond<Response>(
    name: string,
    isCoordinator: boolean,
    done: (errorCode: number) => Response,
    lose: () => void,
  ): Response | undefined {
    this.requests.push(name);
    if (!isCoordinator) return done(ErrorCode.NOT_COORDINATOR);
    const fault = this.fault(name);
    if (typeof fault === 'number') return done(fault);
    if (fault === undefined) return done(0);
    if (fault === 'lose-after') done(0);
    lose();
    return undefined;
  }
}

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly client: OpenCluster;
  readonly coordinator: Coordinator;
  readonly partition: ScriptedPartition;
  readonly producer: TransactionalProducer;
}

/** Runs a test under both transaction protocols (KIP-890). */
function scenario(name: string, notify: (scenario: Scenario) => Promise<void>): void {
  for (const protocol of [1, 2] as const) {
    void it(`${name}, protocol ${protocol}`, () =>
      forEachSeed(async (simulation) => {
        const features = protocol === 2 ? { 'transaction.version': 2 } : {};
        const cluster = new ScriptedCluster(simulation, { brokers: 2, features });
        const [partition] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
        const coordinator = new Coordinator(cluster, protocol);
        await cluster.listen();
        const client = cluster.client();
        const producer = createTransactionalProducer(client, { transactionalId: 'x' });
        await notify({ simulation, cluster, client, coordinator, partition: partition!, producer });
        await client.close();
      }));
  }
}

/** Runs one transaction with these values. Returns how often its callback was called. */
async function transact(producer: TransactionalProducer, ...values: readonly string[]): Promise<number> {
  let calls = 0;
  await producer.transaction(async (tx) => {
    calls++;
    for (const value of values) await tx.send('t', { value });
  });
  return calls;
}

/** Injects `fault` into the first `times` requests of one kind. */
function injectFirst(
  times: number,
  name: string,
  fault: number | 'lose' | 'lose-after',
): Coordinator['fault'] {
  let remaining = times;
  return (request) => (request === name && remaining-- > 0 ? fault : undefined);
}

void describe('a commit', () => {
  for (const lost of ['lose', 'lose-after'] as const) {
    scenario(
      `is resent after a lost response and applied once (${lost})`,
      async ({ coordinator, partition, producer }) => {
        coordinator.fault = injectFirst(1, 'end', lost);
        assert.equal(await transact(producer, 'a', 'b'), 1);
        assert.ok(coordinator.decisions.length > 0);
        coordinator.fault = () => undefined;
        assert.equal(await transact(producer, 'c'), 1);
        assert.ok(coordinator.decisions.every((entry) => entry === 'commit'));
        assert.deepEqual(partition.values, ['a', 'b', 'c']);
      },
    );
  }

  scenario(
    'is not run again if its response was lost and the id has expired',
    async ({ coordinator, producer }) => {
      const faults = ['lose-after', ErrorCode.INVALID_PRODUCER_ID_MAPPING] as const;
      let ends = 0;
      coordinator.fault = (request) => (request === 'end' ? faults[ends++] : undefined);
      await assert.rejects(transact(producer, 'a'), {
        fatal: true,
        message: /outcome of the commit is unknown/,
      });
      assert.deepEqual(coordinator.decisions, ['commit']);
    },
  );

  scenario('follows a coordinator that moves', async ({ cluster, coordinator, partition, producer }) => {
    assert.equal(await transact(producer, 'a'), 1);
    let moved = false;
    coordinator.fault = (request) => {
      if (request !== 'end' || moved) return undefined;
      moved = true;
      cluster.coordinator = 2;
      return ErrorCode.NOT_COORDINATOR;
    };
    assert.equal(await transact(producer, 'b'), 1);
    assert.deepEqual(coordinator.decisions, ['commit', 'commit']);
    assert.deepEqual(partition.values, ['a', 'b']);
  });

  scenario(
    "is retried while the previous transaction's markers are being written",
    async ({ coordinator, partition, producer }) => {
      for (const kind of ['init', 'add', 'end']) {
        coordinator.fault = injectFirst(5, kind, ErrorCode.CONCURRENT_TRANSACTIONS);
        assert.equal(await transact(producer, kind), 1);
      }
      assert.deepEqual(coordinator.decisions, ['commit', 'commit', 'commit']);
      assert.deepEqual(partition.values, ['init', 'add', 'end']);
    },
  );

  scenario(
    'without a response reports an unknown outcome on close',
    async ({ simulation, client, coordinator, producer }) => {
      coordinator.fault = (request) => (request === 'end' ? 'lose' : undefined);
      const outcome = transact(producer, 'a').then(
        () => 'committed',
        (error: Error) => error.message,
      );
      await simulation.sleep(20_000);
      await client.close();
      assert.match(await outcome, /not known/);
      assert.deepEqual(coordinator.decisions, []);
    },
  );
});

void describe('an open transaction', () => {
  scenario('waits for an unawaited call before it commits', async ({ simulation, partition, producer }) => {
    async function* slowly(): AsyncGenerator<{ value: string }> {
      await simulation.sleep(1_000);
      yield { value: 'slow' };
    }
    await producer.transaction((tx) => void tx.sendMany('t', slowly()));
    assert.deepEqual(partition.values, ['slow']);
  });

  scenario(
    'admits neither a second transaction nor a record of the previous one',
    async ({ coordinator, partition, producer }) => {
      const previous: Transaction = await producer.transaction((tx) => tx);
      await producer.transaction(async (tx) => {
        await assert.rejects(transact(producer, 'second'), { message: /already has an open transaction/ });
        await assert.rejects(previous.send('t', { value: 'late' }), { code: 'INVALID_STATE' });
        await tx.send('t', { value: 'a' });
      });
      assert.deepEqual([partition.values, coordinator.decisions], [['a'], ['commit']]);
    },
  );
});

void describe('a fenced producer', () => {
  scenario('commits nothing and never runs another callback', async ({ coordinator, producer }) => {
    await transact(producer, 'a');
    await assert.rejects(
      producer.transaction(async (tx) => {
        await tx.send('t', { value: 'b' });
        coordinator.epoch += 5;
      }),
      { code: 'PRODUCER_FENCED', fatal: true },
    );
    await assert.rejects(
      producer.transaction(() => assert.fail('the callback must not be called')),
      { code: 'PRODUCER_FENCED' },
    );
    assert.deepEqual(coordinator.decisions, ['commit']);
  });
});

void describe('a failed transaction', () => {
  scenario(
    'is aborted if its callback throws, and the error is rethrown unchanged',
    async ({ coordinator, producer }) => {
      const appError = new Error('no money');
      await assert.rejects(
        producer.transaction(async (tx) => {
          await tx.send('t', { value: 'a' });
          throw appError;
        }),
        (error) => error === appError,
      );
      assert.deepEqual(coordinator.decisions, ['abort']);
      assert.equal(await transact(producer, 'b'), 1);
      assert.deepEqual(coordinator.decisions, ['abort', 'commit']);
    },
  );

  scenario(
    'is aborted if an unawaited send fails, and the next one has a new epoch',
    async ({ cluster, coordinator, partition, producer }) => {
      cluster.broker(1).on(PRODUCE, ({ topicData }) =>
        newProduceResponse({
          responses: topicData.map(({ name, topicId }) =>
            newTopicProduceResponse({
              name,
              topicId,
              partitionResponses: [
                newPartitionProduceResponse({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }),
              ],
            }),
          ),
        }),
      );
      const before = coordinator.epoch;
      await assert.rejects(
        producer.transaction((tx) => {
          void tx.send('t', { value: 'a' });
        }),
        { code: 'TOPIC_AUTHORIZATION_FAILED' },
      );
      assert.deepEqual(coordinator.decisions, ['abort']);
      cluster.broker(1).on(PRODUCE, ({ topicData }) =>
        newProduceResponse({
          responses: topicData.map(({ name, topicId, partitionData }) =>
            newTopicProduceResponse({
              name,
              topicId,
              partitionResponses: partitionData.map(({ records }) =>
                newPartitionProduceResponse(partition.produce(records as Uint8Array)),
              ),
            }),
          ),
        }),
      );
      await transact(producer, 'b');
      assert.ok(coordinator.epoch > before + 1);
      assert.deepEqual(partition.values, ['b']);
      assert.deepEqual(coordinator.decisions, ['abort', 'commit']);
    },
  );

  scenario('is aborted even if its callback catches the error', async ({ coordinator, producer }) => {
    const ended = producer.transaction(async (tx) => {
      await tx.send('t', { value: 'a' });
      await tx.send('t', { value: 7 as never }).catch(() => {});
    });
    await assert.rejects(ended, { code: 'SERIALIZATION_FAILED' });
    assert.deepEqual(coordinator.decisions, ['abort']);
  });

  scenario('is aborted by its signal, and does not start after that', async ({ coordinator, producer }) => {
    const controller = new AbortController();
    const { signal } = controller;
    const body = async (tx: Transaction): Promise<void> => {
      await tx.send('t', { value: 'a' });
      controller.abort();
    };
    await assert.rejects(producer.transaction(body, { signal }), { code: 'ABORTED' });
    await assert.rejects(producer.transaction(body, { signal }), { code: 'ABORTED' });
    assert.deepEqual(coordinator.decisions, ['abort']);
  });

  scenario('does not wait for a record whose topic is missing', async ({ simulation, producer }) => {
    const ended = producer.transaction((tx) => {
      void tx.send('missing', { value: 'a' });
      throw new Error('no money');
    });
    await assert.rejects(Promise.race([ended, simulation.sleep(1_000)]), /no money/);
  });

  scenario('runs again `retries` times, and only after a transient error', async ({ producer }) => {
    const transient = new KafkaError('TIMED_OUT', { retriable: true });
    for (const [error, options, expected] of [
      [transient, {}, 4],
      [transient, { retries: 0 }, 1],
      [new Error('no money'), {}, 1],
    ] as const) {
      let calls = 0;
      const body = (): never => {
        calls++;
        throw error;
      };
      await assert.rejects(producer.transaction(body, options), error);
      assert.equal(calls, expected);
    }
  });

  scenario(
    'is retried after a transient AddPartitionsToTxn error',
    async ({ coordinator, partition, producer }) => {
      coordinator.fault = injectFirst(1, 'add', ErrorCode.TRANSACTION_ABORTABLE);
      const calls = await transact(producer, 'a');
      assert.ok(calls <= 2);
      assert.deepEqual(partition.values, ['a']);
      assert.equal(coordinator.decisions.at(-1), 'commit');
    },
  );
});
