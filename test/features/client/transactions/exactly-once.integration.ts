// Tests an exactly-once copy between two topics under disconnects, handler errors and rebalances. A
// read_committed consumer must see each input record exactly once in the output.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAdmin } from '@moldau/client/admin';
import { openCluster } from '@moldau/client/cluster';
import {
  createConsumer,
  createProducer,
  createTransactionalProducer,
  exactlyOnce,
} from '@moldau/client/test-support/internals';
import { createMembership } from '@moldau/client/service';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { SeededRandom } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { clusterForFile } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { DisconnectingNetwork } from '../disconnecting-network.ts';
import { readCommitted } from './read-committed.ts';

const RECORDS = 2_000;
const PARTITIONS = 3;

const testCluster = await clusterForFile();
const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers, clientId: 'exactly-once-test' }));

interface Names {
  readonly input: string;
  readonly output: string;
  readonly group: string;
  readonly protocol: 'classic' | 'consumer';
}

/** One copying client with its own network. */
class Copier {
  readonly network = new DisconnectingNetwork();
  readonly stop = new AbortController();
  readonly ended: Promise<void>;
  failure: { readonly error: unknown } | undefined;
  copied = 0;
  thrown = 0;

  constructor(names: Names, random: SeededRandom, transactionalId: string) {
    this.ended = this.#run(names, random, transactionalId);
    this.ended.catch((error: unknown) => (this.failure = { error }));
  }

  async #run(names: Names, random: SeededRandom, transactionalId: string): Promise<void> {
    const ownCluster = openCluster({
      brokers: testCluster.brokers,
      clientId: transactionalId,
      runtime: { clock: new NodeClock(), random: new NodeRandom(), network: this.network },
    });
    const consumer = createConsumer(
      ownCluster,
      {
        topics: [names.input],
        group: names.group,
        from: 'earliest',
        autoCommit: false,
        protocol: names.protocol,
        sessionTimeout: 10_000,
      },
      { createMembership },
    );
    const producer = createTransactionalProducer(ownCluster, { transactionalId });
    try {
      await exactlyOnce(
        consumer,
        {
          producer,
          maxRecords: 100,
          maxWait: 20,
          signal: this.stop.signal,
          retry: { attempts: 20, backoff: { initial: 10 } },
        },
        async (records, tx) => {
          for (const { key, value } of records) void tx.send(names.output, { key, value });
          if (random.integer(4) === 0) {
            this.thrown++;
            throw new Error('injected handler failure');
          }
          this.copied += records.length;
        },
        ownCluster,
      );
    } finally {
      await consumer.close();
      await producer.close();
      await ownCluster.close();
    }
  }
}

async function copied(protocol: Names['protocol']): Promise<void> {
  const names: Names = {
    input: testCluster.uniqueName('eo-in'),
    output: testCluster.uniqueName('eo-out'),
    group: testCluster.uniqueName('eo-group'),
    protocol,
  };
  const admin = createAdmin(cluster);
  for (const topic of [names.input, names.output])
    await admin.topics.create({ topic, partitions: PARTITIONS });
  const values = Array.from({ length: RECORDS }, (_, i) => `v${i}`);
  const feeder = createProducer(cluster);
  const random = new SeededRandom(7);
  const copiers = [new Copier(names, random, testCluster.uniqueName('eo-tx'))];
  for (const [i, value] of values.entries()) {
    void feeder.send(names.input, { key: `k${i % 97}`, value });
    if (i % 40 === 0) await stimulusDelay(10);
    if (i % 400 === 399) copiers.at(-1)!.network.disconnectAll();
    // Members join and leave, causing rebalances in the middle of transactions.
    if (i === 600) copiers.push(new Copier(names, random, testCluster.uniqueName('eo-tx')));
    if (i === 1_200) copiers[0]!.stop.abort();
    if (i === 1_500) copiers.push(new Copier(names, random, testCluster.uniqueName('eo-tx')));
  }
  await feeder.close();
  let lags: unknown[] = [];
  const isCopied = async (): Promise<boolean> => {
    for (const { failure } of copiers) if (failure !== undefined) throw failure.error;
    const lag = await admin.groups.lag(names.group, { topics: [names.input] });
    lags = lag.partitions.map((each) => each.lag);
    return lags.length === PARTITIONS && lags.every((each) => each === 0);
  };
  const message = (): string => `not everything was copied. The lags: ${lags.join()}`;
  await waitUntil(isCopied, { timeoutMs: 120_000, intervalMs: 200, message });
  for (const copier of copiers) copier.stop.abort();
  for (const copier of copiers) await copier.ended;
  assert.deepEqual(await readCommitted(cluster, names.output, PARTITIONS), values.sort());
  assert(
    copiers.some((copier) => copier.thrown > 0),
    'no handler threw',
  );
  assert(
    copiers.some((copier) => copier.network.disconnects > 0),
    'no connection was broken',
  );
}

test('classic group: disconnects, handler errors and rebalances cause no loss or duplicates', async (t) => {
  // TxnOffsetCommit v3 identifies the member, so that the coordinator can fence former members (KIP-447).
  if (await skipUnlessSupported(t, testCluster.brokers, { TxnOffsetCommit: 3 })) return;
  await copied('classic');
});
test('KIP-848 group: disconnects, handler errors and rebalances cause no loss or duplicates', async (t) => {
  await cluster.allTopics();
  if (cluster.feature('group.version') < 1) return t.skip('the brokers do not have KIP-848 groups');
  await copied('consumer');
});
