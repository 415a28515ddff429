import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorName } from '@moldau/protocol';
import type { MirroredTopic } from '@moldau/protocol/mirror';
import { type BatchOptions, buildBatch } from '@moldau/protocol/records';
import { LocalLogFixture, OTHER_TOPIC_ID, TOPIC_ID } from '../../test-support/storage/local-log-fixture.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { getTopicConfig } from '../config/topic-config.ts';
import { emptyImage } from '../metadata-image/apply-change.ts';
import { BufferPool, MAX_POOLED_BYTES } from '../storage/buffer-pool.ts';
import { MirroredPartition } from './mirrored-partition.ts';
import { Partition } from './partition.ts';

const EPOCH = 10_000;
const IDEMPOTENT = { producerId: 3, producerEpoch: 0, baseSequence: 0 };
const TRANSACTIONAL = { ...IDEMPOTENT, transactional: true };

async function openCopy() {
  const fixture = await LocalLogFixture.start();
  await fixture.kill();
  const id = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
  const config = getTopicConfig(emptyImage(), parseBrokerConfig('', []).config, id.topic);
  const partition = new Partition(id, config, fixture.scheduler.clock);
  partition.attach(await fixture.run(fixture.store.open(id, config.log, partition)));
  const state = { leader: 0, leaderEpoch: EPOCH, replicas: [0], isr: [0] };
  const mirrored = { isClosing: false };
  const image = {
    ...emptyImage(),
    topics: new Map([[id.topic, { name: id.topic, id: TOPIC_ID, internal: false, partitions: [state] }]]),
    mirroredTopics: new Map([[id.topic, mirrored as MirroredTopic]]),
  };
  const log = new MirroredPartition(
    partition,
    EPOCH,
    () => image,
    fixture.scheduler.clock,
    new BufferPool(2 ** 20),
  );
  const timestamp = fixture.scheduler.clock.now();
  const batch = (options: BatchOptions, ageMs = 0): Uint8Array =>
    buildBatch({
      leaderEpoch: 2,
      ...options,
      records: [{ timestamp: timestamp - ageMs, value: Buffer.from('v') }],
    });
  const produce = (records: Uint8Array, fields = {}): Promise<string> =>
    fixture.run(
      new Promise((resolve) =>
        partition.append({
          records,
          memory: undefined,
          leaderEpoch: EPOCH,
          owner: {},
          done: ({ error, baseOffset }) => resolve(`${errorName(error)} ${baseOffset}`),
          ...fields,
        }),
      ),
    );
  return { fixture, partition, log, image, state, mirrored, batch, produce };
}

test('covers a gap with the epoch of the batch before it, and keeps the bytes of a batch', async () => {
  const { fixture, partition, log, batch } = await openCopy();
  const last = batch({ baseOffset: 2 ** 33, leaderEpoch: 5 });
  log.append(batch({ baseOffset: 0 }));
  log.append(last);
  await fixture.run(log.flush());
  assert.deepEqual(partition.log.endOffsetForEpoch(2), { epoch: 2, endOffset: 2 ** 33 });
  assert.deepEqual([...(await fixture.run(log.readLastBatch()))!], [...last]);
});

test('keeps a batch of any size after the caller has overwritten its bytes', async () => {
  const { fixture, partition, log } = await openCopy();
  const batches = [10, 5000, 5000, MAX_POOLED_BYTES].map((size, baseOffset) =>
    buildBatch({ baseOffset, leaderEpoch: 2, records: [{ value: Buffer.alloc(size, baseOffset + 1) }] }),
  );
  const expected = Buffer.concat(batches);
  for (const batch of batches) {
    log.append(batch);
    batch.fill(0);
  }
  await fixture.run(log.flush());
  const limits = { maxBytes: expected.length, atLeastOneBatch: true, upToOffset: batches.length };
  const { buffers } = await fixture.run(Promise.resolve(partition.read(0, limits)));
  assert.ok(Buffer.concat(buffers).equals(expected));
});

test('rejects a batch with a later epoch, and any batch after the topic has closed or the epoch has changed', async () => {
  const { log, state, mirrored, batch } = await openCopy();
  assert.throws(() => log.append(batch({ leaderEpoch: EPOCH + 1 })), /leader epoch 10001/);
  mirrored.isClosing = true;
  assert.throws(() => log.append(batch({})), /stopped copying/);
  state.leaderEpoch += 1;
  assert.throws(() => log.append(batch({})), /leader of the copy has changed/);
  assert.equal(log.endOffset, 0);
});

test('limits the offsets that the copy spans, because each 2^31 of them need a segment', async () => {
  const { log, batch } = await openCopy();
  log.extendTo(2 ** 43);
  assert.throws(() => log.extendTo(2 ** 43 + 1), /cannot span more than/);
  assert.throws(() => log.append(batch({ baseOffset: 2 ** 43 })), /cannot span more than/);
  assert.equal(log.endOffset, 2 ** 43);
});

test('aborts an open transaction when it is sealed, and fences its producer', async () => {
  const { fixture, partition, log, batch, produce } = await openCopy();
  log.append(batch({ ...TRANSACTIONAL, baseOffset: 4 }));
  await fixture.run(log.flush());
  assert.equal(partition.lastStableOffset, 4);
  assert.deepEqual(await fixture.run(log.seal()), [{ producerId: 3, firstOffset: 4 }]);
  assert.equal(partition.lastStableOffset, 6);
  assert.equal((await partition.log.abortedTransactions(0, 6)).length, 1);
  assert.equal(await produce(batch({ ...TRANSACTIONAL, baseSequence: 1 })), 'INVALID_PRODUCER_EPOCH -1');
});

test('leaves no transaction open when it skips expired records', async () => {
  const { fixture, partition, log, batch } = await openCopy();
  log.append(batch(TRANSACTIONAL));
  log.skipTo(100);
  await fixture.run(log.flush());
  assert.equal(partition.lastStableOffset, 100);
});

test("recognizes a retry of the source's producer, but not another batch of a producer with the same id", async () => {
  const { log, batch, produce } = await openCopy();
  log.append(batch({ ...IDEMPOTENT, baseOffset: 7 }, 5));
  assert.equal(await produce(batch(IDEMPOTENT, 5), { isIdShared: true }), 'NONE 7');
  assert.equal(await produce(batch(IDEMPOTENT), { isIdShared: true }), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1');
  assert.equal(await produce(batch({}), { leaderEpoch: 0 }), 'NOT_LEADER_OR_FOLLOWER -1');
  assert.equal(log.endOffset, 8);
});

test('rejects a batch once the topic is no longer mirrored, or has been replaced', async () => {
  const { log, image, batch } = await openCopy();
  const topic = image.topics.get('topic')!;
  topic.id = OTHER_TOPIC_ID;
  assert.throws(() => log.append(batch({})), /leader of the copy has changed/);
  topic.id = TOPIC_ID;
  image.mirroredTopics.clear();
  assert.throws(() => log.append(batch({})), /leader of the copy has changed/);
});

test('deletes no records after its leader epoch has ended', async () => {
  const { fixture, log, state, batch } = await openCopy();
  log.append(batch({}));
  await fixture.run(log.flush());
  state.leaderEpoch += 1;
  await assert.rejects(fixture.run(log.deleteBefore(1)), /leader of the copy has changed/);
  assert.equal(log.startOffset, 0);
});

test('does not skip expired records if the markers of its open transactions would not fit', async () => {
  const { log, batch } = await openCopy();
  for (const baseOffset of [0, 1])
    log.append(batch({ ...TRANSACTIONAL, producerId: baseOffset, baseOffset }));
  assert.throws(() => log.skipTo(3), /a transaction may have ended/);
  log.skipTo(4);
  assert.equal(log.endOffset, 4);
});
