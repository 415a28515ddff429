// Tests commit, abort and fencing of transactions on a real cluster.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { KafkaError, type Transaction, type TransactionalProducer } from '@moldau/client';
import { createAdmin } from '@moldau/client/admin';
import { openCluster, type OpenCluster } from '@moldau/client/cluster';
import { createTransactionalProducer } from '@moldau/client/test-support/internals';
import { eventually } from '@moldau/runtime/test-support';
import { clusterForFile, topicCreator } from '../cluster-under-test.ts';
import { highestVersions, skipUnlessSupported } from '../skip-unless-supported.ts';
import { readCommitted } from './read-committed.ts';

const testCluster = await clusterForFile();
const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers, clientId: 'transaction-test' }));
const newTopic = topicCreator(testCluster, createAdmin(cluster), 'tx-topic');

/**
 * Asserts the committed offsets of the group, by partition. Brokers before Kafka 2.5 cannot return stable
 * offsets (KIP-447) and apply transactional offsets slightly late, so poll on those.
 */
async function assertOffsets(group: string, topic: string, expected: readonly number[]): Promise<void> {
  const check = async (): Promise<void> => {
    // A request for all offsets omits a partition whose first offset is still pending.
    const partitions = [{ topic, partition: 0 }];
    const offsets = await createAdmin(cluster).groups.committed(group, { partitions, requireStable: true });
    assert.deepEqual(
      offsets.map(({ offset }) => offset),
      expected,
    );
  };
  const stable = ((await highestVersions(testCluster.brokers)).get('OffsetFetch') ?? 0) >= 7;
  await (stable ? check() : eventually(check));
}

function producer(transactionalId = testCluster.uniqueName('tx-id')): TransactionalProducer {
  return createTransactionalProducer(cluster, { transactionalId });
}

describe('transactions', () => {
  test('commits records in several partitions, including sends that were not awaited', async () => {
    const topic = await newTopic(3);
    await using p = producer();
    const result = await p.transaction(async (tx) => {
      for (let i = 0; i < 30; i++) void tx.send(topic, { key: `k${i}`, value: `v${i}` });
      const stored = await tx.send(topic, { key: 'last', value: 'v30', partition: 1 });
      assert.equal(stored.partition, 1);
      return 'done';
    });
    assert.equal(result, 'done');
    const values = await readCommitted(cluster, topic, 3);
    assert.deepEqual(values, Array.from({ length: 31 }, (_, i) => `v${i}`).sort());
  });

  test('aborts on an application error, rethrows it, and allows the next transaction', async () => {
    const topic = await newTopic(2);
    await using p = producer();
    const appError = new Error('not today');
    await assert.rejects(
      p.transaction(async (tx) => {
        await tx.send(topic, { value: 'aborted' });
        throw appError;
      }),
      (error) => error === appError,
    );
    for (let i = 0; i < 5; i++) await p.transaction((tx) => tx.send(topic, { value: `kept ${i}` }));
    assert.deepEqual(
      await readCommitted(cluster, topic, 2),
      [0, 1, 2, 3, 4].map((i) => `kept ${i}`),
    );
  });

  test('allows an empty transaction and rejects nesting and sending after the end', async () => {
    const topic = await newTopic(1);
    await using p = producer();
    await p.transaction(() => undefined);
    let kept: Transaction | undefined;
    await p.transaction(async (tx) => {
      kept = tx;
      await assert.rejects(
        p.transaction(() => undefined),
        { code: 'INVALID_STATE' },
      );
      await tx.send(topic, { value: 'one' });
    });
    await assert.rejects(kept!.send(topic, { value: 'late' }), { code: 'INVALID_STATE' });
    assert.deepEqual(await readCommitted(cluster, topic, 1), ['one']);
  });

  test('aborts without retrying after a permanent send failure, even if the error was caught', async () => {
    const topic = await newTopic(1);
    await using p = producer();
    let calls = 0;
    const failed = p.transaction(async (tx) => {
      calls++;
      await tx.send(topic, { value: 'small' });
      await tx.send(topic, { value: new Uint8Array(3_000_000) }).catch(() => {});
    });
    await assert.rejects(failed, (error) => error instanceof KafkaError);
    assert.equal(calls, 1);
    await p.transaction((tx) => tx.send(topic, { value: 'after' }));
    assert.deepEqual(await readCommitted(cluster, topic, 1), ['after']);
  });

  test('a new producer permanently fences the old one and aborts its transaction', async () => {
    const topic = await newTopic(1);
    const id = testCluster.uniqueName('tx-id');
    await using first = producer(id);
    await using second = producer(id);
    await first.transaction((tx) => tx.send(topic, { value: 'first' }));
    const fenced = first.transaction(async (tx) => {
      await tx.send(topic, { value: 'lost' });
      await second.transaction((other) => other.send(topic, { value: 'second' }));
      await tx.send(topic, { value: 'lost too' });
    });
    await assert.rejects(
      fenced,
      (error) => error instanceof KafkaError && error.fatal && error.code === 'PRODUCER_FENCED',
    );
    await assert.rejects(
      first.transaction(() => undefined),
      { code: 'PRODUCER_FENCED' },
    );
    await second.transaction((tx) => tx.send(topic, { value: 'third' }));
    assert.deepEqual(await readCommitted(cluster, topic, 1), ['first', 'second', 'third']);
  });

  test("aborts when the caller's signal is aborted", async () => {
    const topic = await newTopic(1);
    await using p = producer();
    const stop = new AbortController();
    const stopped = p.transaction(
      async (tx) => {
        await tx.send(topic, { value: 'aborted' });
        stop.abort();
      },
      { signal: stop.signal },
    );
    await assert.rejects(stopped, { code: 'ABORTED' });
    await p.transaction((tx) => tx.send(topic, { value: 'kept' }));
    assert.deepEqual(await readCommitted(cluster, topic, 1), ['kept']);
  });

  test('commits offsets only if the transaction commits', async () => {
    const topic = await newTopic(1);
    const group = testCluster.uniqueName('tx-group');
    await using p = producer();
    const metadata = { groupId: group, generationId: -1, memberId: '', groupInstanceId: null };
    await p.transaction(async (tx) => {
      await tx.send(topic, { value: 'x' });
      await tx.sendOffsets(metadata, [{ topic, partition: 0, offset: 5 }]);
    });
    await assertOffsets(group, topic, [5]);
    await p
      .transaction(async (tx) => {
        await tx.sendOffsets(metadata, [{ topic, partition: 0, offset: 9 }]);
        throw new Error('no');
      })
      .catch(() => {});
    await assertOffsets(group, topic, [5]);
  });

  test('rejects offsets from a non-member', async (t) => {
    if (await skipUnlessSupported(t, testCluster.brokers, { TxnOffsetCommit: 3 })) return;
    const topic = await newTopic(1);
    await using p = producer();
    const metadata = { groupId: testCluster.uniqueName('tx-group'), groupInstanceId: null };
    const nonMember = { ...metadata, generationId: 7, memberId: 'nobody' };
    await assert.rejects(
      p.transaction((tx) => tx.sendOffsets(nonMember, [{ topic, partition: 0, offset: 9 }])),
      (error) => error instanceof KafkaError && error.abortable,
    );
  });

  test('works with transaction version 1, which adds partitions and groups explicitly', async () => {
    const topic = await newTopic(3);
    const group = testCluster.uniqueName('tx-group');
    await using p = createTransactionalProducer(withTransactionVersion1(cluster), {
      transactionalId: testCluster.uniqueName('tx-id'),
    });
    const metadata = { groupId: group, generationId: -1, memberId: '', groupInstanceId: null };
    const kept: string[] = [];
    for (let round = 0; round < 6; round++) {
      const outcome = p.transaction(async (tx) => {
        for (let i = 0; i < 5; i++) void tx.send(topic, { key: `${i}`, value: `r${round} ${i}` });
        await tx.sendOffsets(metadata, [{ topic, partition: 0, offset: round }]);
        if (round % 3 === 2) throw new Error('no');
        if (round % 3 === 1) void tx.send(topic, { value: new Uint8Array(3_000_000) });
      });
      if (round % 3 !== 0) await assert.rejects(outcome);
      else {
        await outcome;
        await assertOffsets(group, topic, [round]);
        for (let i = 0; i < 5; i++) kept.push(`r${round} ${i}`);
      }
    }
    assert.deepEqual(await readCommitted(cluster, topic, 3), kept);
    await assertOffsets(group, topic, [3]);
  });
});

/** Returns a view of the cluster that reports `transaction.version` 1. */
function withTransactionVersion1(real: OpenCluster): OpenCluster {
  return new Proxy(real, {
    get: (target, name) => {
      if (name === 'feature')
        return (feature: string) => (feature === 'transaction.version' ? 1 : target.feature(feature));
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === 'function' ? (value as () => unknown).bind(target) : value;
    },
  });
}
