import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { fetchRequest, newFetchPartition, newFetchRequest, newFetchTopic } from './generated/fetch.ts';
import { newListOffsetsRequest, listOffsetsRequest } from './generated/list-offsets.ts';
import {
  newPartitionProduceData,
  newPartitionProduceResponse,
  newProduceRequest,
  newProduceResponse,
  newTopicProduceData,
  newTopicProduceResponse,
  produceRequest,
  produceResponse,
} from './generated/produce.ts';
import { DecodeError, EncodeError } from './protocol-error.ts';
import { Reader } from './reader.ts';
import { Writer } from './writer.ts';

function encode<T>(
  codec: { encode(writer: Writer, message: T, version: number): void },
  message: T,
  version: number,
) {
  const writer = new Writer();
  codec.encode(writer, message, version);
  return writer.toBytes();
}

const produce = newProduceRequest({
  acks: -1,
  topicData: [
    newTopicProduceData({
      name: 'orders',
      partitionData: [
        newPartitionProduceData({ index: 0 }),
        newPartitionProduceData({ index: 1, records: new Uint8Array(9) }),
      ],
    }),
  ],
});

test('a decode error includes the message name, version, path, reason and position', () => {
  const bytes = encode(produceRequest, produce, 8);
  assert.throws(
    () => produceRequest.decode(new Reader(bytes, 0, bytes.length - 1), 8),
    (error) =>
      error instanceof DecodeError &&
      error.code === 'ERR_PROTOCOL_DECODE' &&
      error.path === 'topicData[0].partitionData[1].records' &&
      error.message ===
        'ProduceRequest v8: topicData[0].partitionData[1].records: 8 bytes left, 9 needed (at byte 40)',
  );
});

test('an encode error includes the message name, version, path and reason', () => {
  const broken = newProduceRequest({
    topicData: [newTopicProduceData({ partitionData: [newPartitionProduceData({ index: 0.5 })] })],
  });
  assert.throws(
    () => encode(produceRequest, broken, 9),
    (error) =>
      error instanceof EncodeError &&
      error.code === 'ERR_PROTOCOL_ENCODE' &&
      error.message === 'ProduceRequest v9: topicData[0].partitionData[0].index: 0.5 is not a valid int32',
  );
});

test('rejects an unsupported version in both encode and decode', () => {
  for (const version of [2, 14, Number.NaN]) {
    assert.throws(() => produceRequest.decode(new Reader(new Uint8Array(100)), version), DecodeError);
    assert.throws(() => encode(produceRequest, produce, version), /versions 3 to 13 are supported/);
  }
});

test('omits an ignorable field and rejects a non-ignorable field that the version lacks', () => {
  const partition = newPartitionProduceResponse({ errorMessage: 'too large' });
  const response = newProduceResponse({
    responses: [newTopicProduceResponse({ partitionResponses: [partition] })],
  });
  const decoded = produceResponse.decode(new Reader(encode(produceResponse, response, 7)), 7);
  assert.equal(decoded.responses[0]?.partitionResponses[0]?.errorMessage, null);
  partition.currentLeader.leaderId = 3;
  assert.throws(
    () => encode(produceResponse, response, 9),
    /ProduceResponse v9: responses\[0\].partitionResponses\[0\].currentLeader: has a value, but this version/,
  );
});

test('round-trips unknown tagged fields alongside known ones', () => {
  const request = newFetchRequest({
    clusterId: 'c',
    unknownTaggedFields: [{ tag: 7, bytes: Uint8Array.of(1, 2) }],
  });
  const bytes = encode(fetchRequest, request, 13);
  const decoded = fetchRequest.decode(new Reader(bytes), 13);
  assert.deepEqual(
    decoded.unknownTaggedFields?.map(({ tag, bytes: content }) => [tag, [...content]]),
    [[7, [1, 2]]],
  );
  assert.deepEqual(encode(fetchRequest, decoded, 13), bytes);
  assert.throws(() => encode(fetchRequest, decoded, 11), EncodeError);
  const collision = newFetchRequest({ unknownTaggedFields: [{ tag: 0, bytes: new Uint8Array(1) }] });
  assert.throws(() => encode(fetchRequest, collision, 13), /tag 0 is a known field or occurs twice/);
});

test('a message without unknown tagged fields has no such property', () => {
  const decoded = fetchRequest.decode(new Reader(encode(fetchRequest, newFetchRequest(), 13)), 13);
  assert.ok(!('unknownTaggedFields' in decoded));
});

test('rejects a tagged field with a wrong size', () => {
  const request = newFetchRequest({
    topics: [newFetchTopic({ partitions: [newFetchPartition({ highWatermark: 5 })] })],
  });
  const bytes = encode(fetchRequest, request, 18);
  const at = Buffer.from(bytes).indexOf(Buffer.from([1, 1, 8, 0, 0, 0, 0, 0, 0, 0, 5]));
  bytes[at + 2] = 7;
  assert.throws(() => fetchRequest.decode(new Reader(bytes), 18), /highWatermark: tagged field ends at byte/);
});

test('encodes Number.MAX_SAFE_INTEGER as the maximum int64', () => {
  const request = newListOffsetsRequest({
    topics: [
      {
        name: 't',
        partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: Number.MAX_SAFE_INTEGER }],
      },
    ],
  });
  const bytes = encode(listOffsetsRequest, request, 5);
  assert.ok(Buffer.from(bytes).includes(Buffer.from('7fffffffffffffff', 'hex')));
  assert.deepEqual(listOffsetsRequest.decode(new Reader(bytes), 5), request);
});

test('does not share default objects between messages', () => {
  const first = newFetchRequest();
  first.topics.push(newFetchTopic());
  first.replicaState.replicaId = 1;
  assert.deepEqual(newFetchRequest().topics, []);
  assert.equal(newFetchRequest().replicaState.replicaId, -1);
});

test('works without the Buffer global', () => {
  const program = `
    delete globalThis.Buffer;
    const { Reader, Writer } = await import(${JSON.stringify(new URL('./index.ts', import.meta.url).href)});
    const { listGroupsRequest } = await import(${JSON.stringify(new URL('./generated/list-groups.ts', import.meta.url).href)});
    const writer = new Writer();
    const states = ['Stable', 'a state of a longer name', 'café', '안녕하세요 세계'];
    listGroupsRequest.encode(writer, { statesFilter: states, typesFilter: [] }, 5);
    const bytes = writer.toBytes();
    console.log(bytes.constructor.name, JSON.stringify(listGroupsRequest.decode(new Reader(bytes), 5).statesFilter));
  `;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' });
  assert.equal(output.trim(), 'Uint8Array ["Stable","a state of a longer name","café","안녕하세요 세계"]');
});
