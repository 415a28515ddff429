// Tests which topics TopicWatcher reports, and when.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ErrorCode } from '@moldau/protocol';

import type { Cluster, ClusterImage, TopicInfo } from '../cluster/cluster.ts';
import { brokerError, clientError, type KafkaError } from '../errors/kafka-error.ts';
import { inEachWorld } from '../testing/scripted-broker.ts';
import { ScriptedCluster } from '../testing/scripted-cluster.ts';
import { Subscription } from './subscription.ts';
import { TopicWatch } from './topic-watch.ts';

const ID = new Uint8Array(16).fill(1);
const info = (name: string): TopicInfo => ({ name, id: ID, internal: false }) as TopicInfo;
const imageOf = (...names: string[]): ClusterImage =>
  ({ topics: new Map(names.map((name) => [name, info(name)])) }) as unknown as ClusterImage;

/** Creates a watcher over a fake cluster that responds when `respond` is called. */
function watchOf(subscribed: (string | RegExp)[], interval = 1_000, image = imageOf()) {
  const told: (readonly string[])[] = [];
  const asked = Promise.withResolvers<readonly TopicInfo[]>();
  const timers: (() => void)[] = [];
  const waits: number[] = [];
  let see: (image: ClusterImage) => void = () => {};
  const cluster = {
    image,
    onImage: (listener: typeof see) => {
      see = listener;
      return () => {};
    },
    allTopics: () => asked.promise,
    topics: async () => new Map((await asked.promise).map((topic) => [topic.name, topic])),
    retryBackoff: { initial: 10, max: 100 },
    clock: {
      setTimer: (wait: number, callback: () => void) => {
        waits.push(wait);
        timers.push(callback);
        return { cancel: () => {} };
      },
    },
  } as unknown as Cluster;
  const watch = new TopicWatch({
    cluster,
    subscription: new Subscription(subscribed),
    interval,
    resolved: (topics) => told.push(topics),
  });
  const answer = async (...names: string[]): Promise<void> => {
    asked.resolve(names.map(info));
    while (timers.length === 0) await new Promise(setImmediate);
  };
  const fail = async (error: KafkaError): Promise<void> => {
    asked.reject(error);
    while (timers.length === 0) await new Promise(setImmediate);
  };
  return { watch, told, waits, answer, fail, see: (now: ClusterImage) => see(now) };
}

test('reports listed topics once, before any request', async () => {
  const { watch, told, answer } = watchOf(['pears', 'apples']);
  watch.start();
  assert.deepEqual(told, [['apples', 'pears']]);
  await answer('apples', 'pears');
  assert.equal(told.length, 1);
  watch.close();
});

test('reports nothing for a pattern until the topic list arrives', async () => {
  const { watch, told, answer } = watchOf(['pears', /^app/]);
  watch.start();
  assert.deepEqual(told, []);
  await answer('apples', 'plums');
  assert.deepEqual(told, [['apples', 'pears']]);
  watch.close();
});

test('polls quickly after a previously cached topic is deleted', async () => {
  const { watch, waits, answer, see } = watchOf(['pears'], 300_000, imageOf('pears'));
  watch.start();
  await answer('pears');
  see(imageOf());
  assert.deepEqual(waits, [300_000, 250]);
  watch.close();
});

test('retries quickly after a connection error, but not after an authentication error', async () => {
  const soon = watchOf(['pears']);
  soon.watch.start();
  await soon.fail(clientError('CONNECTION_FAILED', 'connection refused', { retriable: true }));
  assert.deepEqual(soon.waits, [100]);
  const late = watchOf(['pears']);
  late.watch.start();
  await late.fail(brokerError(ErrorCode.SASL_AUTHENTICATION_FAILED));
  assert.deepEqual(late.waits, [1_000]);
});

test('detects added partitions after the interval', () =>
  inEachWorld(async (world) => {
    const scripted = new ScriptedCluster(world);
    const [partition] = scripted.topic('t', [{ leader: 1, epoch: 0 }]);
    await scripted.listen();
    const cluster = scripted.client();
    const watch = new TopicWatch({
      cluster,
      subscription: new Subscription(['t']),
      interval: 10_000,
      resolved: () => {},
    });
    watch.start();
    await world.sleep(5_000);
    scripted.topics.get('t')!.partitions.push(partition!);
    assert.equal(cluster.image.topics.get('t')?.partitions.length, 1);
    await world.sleep(10_000);
    assert.equal(cluster.image.topics.get('t')?.partitions.length, 2);
    watch.close();
    await cluster.close();
  }));

test('polls more often while a listed topic is missing', async () => {
  const { watch, waits, answer } = watchOf(['pears', 'apples'], 30_000);
  watch.start();
  await answer('apples');
  assert.deepEqual(waits, [5_000]);
  assert.equal(watch.trouble?.topic, 'pears');
  watch.close();
});
