import assert from 'node:assert/strict';
import { it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  newMetadataResponse,
  newMetadataResponsePartition,
  newMetadataResponseTopic,
} from '@moldau/protocol/messages/metadata';

import type { Clock } from '@moldau/runtime';
import { KafkaError } from '../errors/kafka-error.ts';
import { EMPTY_IMAGE, mergeMetadata } from './cluster-image.ts';
import { DISPUTE_MS, DisputedLeaders, MAX_GAP_MS } from './disputed-leaders.ts';
import type { ClusterImage } from './cluster.ts';

const keepAll = (): boolean => true;

function mergeResponse(
  before: ClusterImage,
  id: number,
  leaderId: number,
  leaderEpoch: number,
  errorCode = 0,
  disputes?: DisputedLeaders,
): ClusterImage {
  const partitions = [newMetadataResponsePartition({ partitionIndex: 2, leaderId, leaderEpoch })];
  const topic = newMetadataResponseTopic({
    name: 't',
    topicId: new Uint8Array(16).fill(id),
    partitions,
    errorCode,
  });
  return mergeMetadata(before, newMetadataResponse({ topics: [topic] }), keepAll, disputes).image;
}

const leaders = (image: ClusterImage): number[] | undefined =>
  image.topics.get('t')?.partitions.map(({ leader }) => leader);

it('ignores older leader epochs and fills partition gaps', () => {
  const first = mergeResponse(EMPTY_IMAGE, 1, 5, 7);
  assert.deepEqual(leaders(first), [-1, -1, 5]);
  assert.deepEqual(leaders(mergeResponse(first, 1, 6, 6)), [-1, -1, 5]);
  assert.deepEqual(leaders(mergeResponse(first, 1, 6, 7)), [-1, -1, 6]);
  assert.deepEqual(leaders(mergeResponse(first, 1, 6, -1)), [-1, -1, 6], 'a broker without epochs');
});

it('accepts a lower epoch of the same leader, which can have been restored', () => {
  const image = mergeResponse(mergeResponse(EMPTY_IMAGE, 1, 5, 7), 1, 5, 3);
  assert.equal(image.topics.get('t')!.partitions[2]!.leaderEpoch, 3);
});

it('accepts another leader with a lower epoch only once frequent responses have all named it', () => {
  let nowMs = 0;
  const disputes = new DisputedLeaders({ monotonic: () => nowMs } as Clock);
  let image = mergeResponse(EMPTY_IMAGE, 1, 5, 7);
  const respond = (afterMs: number, leader: number, epoch: number): number | undefined => {
    nowMs += afterMs;
    image = mergeResponse(image, 1, leader, epoch, 0, disputes);
    return leaders(image)?.[2];
  };
  const half = DISPUTE_MS / 2;
  for (let refresh = 0; refresh < 5; refresh++) assert.equal(respond(MAX_GAP_MS + 1, 6, 3), 5);
  assert.deepEqual([respond(half, 6, 3), respond(1, 5, 7)], [5, 5]);
  assert.deepEqual([respond(half, 6, 3), respond(half, 6, 3), respond(half, 6, 3)], [5, 5, 6]);
});

it('resets leader epochs when the topic id changes', () => {
  assert.deepEqual(leaders(mergeResponse(mergeResponse(EMPTY_IMAGE, 1, 5, 7), 2, 6, 0)), [-1, -1, 6]);
});

it('removes a deleted topic and keeps a topic that has a transient error', () => {
  const first = mergeResponse(EMPTY_IMAGE, 1, 5, 7);
  assert.equal(leaders(mergeResponse(first, 1, 6, 8, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)), undefined);
  assert.deepEqual(leaders(mergeResponse(first, 1, 6, 8, ErrorCode.LEADER_NOT_AVAILABLE)), [-1, -1, 5]);
  const other = mergeMetadata(first, newMetadataResponse(), keepAll);
  assert.deepEqual(leaders(other.image), [-1, -1, 5]);
  assert.equal(mergeMetadata(first, newMetadataResponse(), () => false).image.topics.size, 0);
});

it('rejects an out-of-range partition index without allocating for it', () => {
  for (const partitionIndex of [-1, 20_000, 2 ** 31 - 1]) {
    const partitions = [newMetadataResponsePartition({ partitionIndex, leaderId: 1, leaderEpoch: 1 })];
    const response = newMetadataResponse({ topics: [newMetadataResponseTopic({ name: 't', partitions })] });
    assert.throws(
      () => mergeMetadata(EMPTY_IMAGE, response, keepAll),
      (error) => error instanceof KafkaError && error.code === 'PROTOCOL_ERROR' && error.topic === 't',
    );
  }
});

it('treats a topic without partitions as still being created', () => {
  const response = newMetadataResponse({ topics: [newMetadataResponseTopic({ name: 't' })] });
  const { image, errors } = mergeMetadata(EMPTY_IMAGE, response, keepAll);
  assert.equal(image.topics.size, 0);
  assert.equal(errors.get('t'), ErrorCode.LEADER_NOT_AVAILABLE);
});
