// Tests which topics TopicWatcher reports, and when.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ErrorCode } from '@moldau/protocol';

import type { Cluster, ClusterImage, TopicInfo } from '../cluster/cluster.ts';
import { brokerError, clientError, type KafkaError } from '../errors/kafka-error.ts';
import { forEachSeed } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { Subscription } from './subscription.ts';
import { TopicWatcher } from './topic-watcher.ts';

const ID = new Uint8Array(16).fill(1);
const info = (name: string): TopicInfo => ({ name, id: ID, internal: false, partitions: [] });
const createImage = (...names: string[]): ClusterImage =>
  ({ topics: new Map(names.map((name) => [name, info(name)])) }) as unknown as ClusterImage;

/** Creates a watcher over a fake cluster that responds when `respond` is called. */
function createWatcher(subscribed: (string | RegExp)[], interval = 1_000, image = createImage()) {
  const reported: (readonly string[])[] = [];
  const topicList = Promise.withResolvers<readonly TopicInfo[]>();
  const timers: (() => void)[] = [];
  const waits: number[] = [];
  let publishImage: (image: ClusterImage) => void = () => {};
  const cluster = {
    image,
    onImage: (listener: typeof publishImage) => {
      publishImage = listener;
      return () => {};
    },
    allTopics: () => topicList.promise,
    topics: async () => new Map((await topicList.promise).map((topic) => [topic.name, topic])),
    retryBackoff: { initial: 10, max: 100 },
    clock: {
      now: () => 0,
      setTimer: (wait: number, callback: () => void) => {
        waits.push(wait);
        timers.push(callback);
        return { cancel: () => {} };
      },
    },
  } as unknown as Cluster;
  const watch = new TopicWatcher({
    cluster,
    subscription: new Subscription(subscribed),
    interval,
    onResolved: (topics) => reported.push(topics),
  });
  const respond = async (...names: string[]): Promise<void> => {
    topicList.resolve(names.map(info));
    while (timers.length === 0) await new Promise(setImmediate);
  };
  const fail = async (error: KafkaError): Promise<void> => {
    topicList.reject(error);
    while (timers.length === 0) await new Promise(setImmediate);
  };
  return { watch, reported, waits, respond, fail, publishImage: (now: ClusterImage) => publishImage(now) };
}

test('reports listed topics once, before any request', async () => {
  const { watch, reported, respond } = createWatcher(['pears', 'apples']);
  watch.start();
  assert.deepEqual(reported, [['apples', 'pears']]);
  await respond('apples', 'pears');
  assert.equal(reported.length, 1);
  watch.close();
});

test('reports nothing for a pattern until the topic list arrives', async () => {
  const { watch, reported, respond } = createWatcher(['pears', /^app/]);
  watch.start();
  assert.deepEqual(reported, []);
  await respond('apples', 'plums');
  assert.deepEqual(reported, [['apples', 'pears']]);
  watch.close();
});

test('polls quickly after a previously cached topic is deleted', async () => {
  const { watch, waits, respond, publishImage } = createWatcher(['pears'], 300_000, createImage('pears'));
  watch.start();
  await respond('pears');
  publishImage(createImage());
  assert.deepEqual(waits, [300_000, 250]);
  watch.close();
});

test('retries quickly after a connection error, but not after an authentication error', async () => {
  const transient = createWatcher(['pears']);
  transient.watch.start();
  await transient.fail(clientError('CONNECTION_FAILED', 'connection refused', { retriable: true }));
  assert.deepEqual(transient.waits, [100]);
  const permanent = createWatcher(['pears']);
  permanent.watch.start();
  await permanent.fail(brokerError(ErrorCode.SASL_AUTHENTICATION_FAILED));
  assert.deepEqual(permanent.waits, [1_000]);
});

test('detects added partitions after the interval', () =>
  forEachSeed(async (simulation) => {
    const scripted = new ScriptedCluster(simulation);
    const [partition] = scripted.topic('t', [{ leader: 1, epoch: 0 }]);
    await scripted.listen();
    const cluster = scripted.client();
    const watch = new TopicWatcher({
      cluster,
      subscription: new Subscription(['t']),
      interval: 10_000,
      onResolved: () => {},
    });
    watch.start();
    await simulation.sleep(5_000);
    scripted.topics.get('t')!.partitions.push(partition!);
    assert.equal(cluster.image.topics.get('t')?.partitions.length, 1);
    await simulation.sleep(10_000);
    assert.equal(cluster.image.topics.get('t')?.partitions.length, 2);
    watch.close();
    await cluster.close();
  }));

test('polls more often while a listed topic is missing', async () => {
  const { watch, waits, respond } = createWatcher(['pears', 'apples'], 30_000);
  watch.start();
  await respond('apples');
  assert.deepEqual(waits, [5_000]);
  assert.equal(watch.lastError?.topic, 'pears');
  watch.close();
});
