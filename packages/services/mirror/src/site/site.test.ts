import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { ErrorCode } from '@moldau/protocol';
import { MemoryMirror } from '../../test-support/memory-mirror.ts';

const AT = { topic: 'a', partition: 0, leader: 0, leaderEpoch: 0 };

function setUp() {
  const mirror = new MemoryMirror();
  mirror.addTopic('a', 2, 'abcd');
  const { source } = mirror;
  const readEnd = async (at = AT) => (await mirror.run(source.site.offsets([at], 'end', {}))).get('a:0');
  return { mirror, source, site: source.site, readEnd };
}

test('sorts the partitions of a topic, and reports none if one is missing', async () => {
  const { mirror, source, site } = setUp();
  const read = async () => (await mirror.run(site.metadata(['a'], {}))).topics.get('a')!;
  assert.deepEqual((await read()).partitions, [AT, { ...AT, partition: 1 }]);
  for (const [errorCode, indexes, expected] of [
    [ErrorCode.NONE, [0, 2], ErrorCode.LEADER_NOT_AVAILABLE],
    [ErrorCode.NONE, [], ErrorCode.LEADER_NOT_AVAILABLE],
    [ErrorCode.TOPIC_AUTHORIZATION_FAILED, [0], ErrorCode.TOPIC_AUTHORIZATION_FAILED],
  ] as const) {
    const partitions = indexes.map((partitionIndex) => ({ partitionIndex }));
    source.intercept['Metadata'] = () => ({
      topics: [{ name: null }, { name: 'a', topicId: new Uint8Array(16), errorCode, partitions }],
    });
    const topic = await read();
    assert.deepEqual([topic.errorCode, topic.partitions], [expected, []]);
  }
});

test('lists the start, the last stable offset and the end', async () => {
  const { mirror, source, site } = setUp();
  Object.assign(source.log('a'), { startOffset: 0, stableOffset: 2 });
  assert.deepEqual((await mirror.run(site.ranges([AT], {}))).get('a:0'), { ok: true, start: 0, end: 4 });
  assert.deepEqual((await mirror.run(site.offsets([AT], 'stable', {}))).get('a:0'), { ok: true, offset: 2 });
  assert.equal(source.requests('Metadata').length, 0);
});

test('asks the new leader of a partition that had none', async () => {
  const { source, readEnd } = setUp();
  assert.deepEqual(await readEnd({ ...AT, leader: -1 }), { ok: true, offset: 4 });
  assert.equal(source.requests('ListOffsets').length, 1);
});

const respond = (fields: object) => () => ({
  topics: [{ name: 'a', partitions: [{ partitionIndex: 0, errorCode: 0, offset: 1, ...fields }] }],
});

for (const [message, intercept] of [
  [/NOT_LEADER_OR_FOLLOWER/, respond({ errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER })],
  [/no offset/, respond({ offset: -1 })],
  [/omits/, () => ({ topics: [] })],
  [/refused/, () => Promise.reject(new KafkaError('CONNECTION_FAILED', { message: 'refused' }))],
] as const)
  test(`gives up an offset after two seconds, with a reason like ${message}`, async () => {
    const { mirror, source, site } = setUp();
    source.intercept['ListOffsets'] = intercept;
    const range = (await mirror.run(site.ranges([AT], {}))).get('a:0')!;
    assert.match(range.ok ? '' : range.message, message);
    assert.equal(Math.floor(mirror.clock.monotonic() / 1000), 2);
  });

test('reads complete batches, waits out a quota, and rejects a damaged first batch', async () => {
  const { mirror, source, site } = setUp();
  const read = () => mirror.run(site.reader(AT, {})(2, 1000));
  const log = source.log('a');
  let throttled = 2;
  source.intercept['Fetch'] = (usual) => (throttled-- > 0 ? { errorCode: 0, responses: [] } : usual());
  log.batches[3] = log.batches[3]!.subarray(0, -1);
  assert.deepEqual(await read(), { batches: [log.batches[2]], endOffset: 4 });
  log.batches.splice(2, 1);
  await assert.rejects(read(), { errorCode: ErrorCode.CORRUPT_MESSAGE });
});
