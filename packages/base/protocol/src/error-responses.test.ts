// Every error response must be decodable and carry its error code, in every version of its API.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { APIS, type Codec, EncodeError, ErrorCode, Reader, Writer } from './index.ts';
import { newFetchPartition, newFetchRequest, newFetchTopic, type FetchResponse } from './generated/fetch.ts';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  type ProduceResponse,
} from './generated/produce.ts';
import { isRejectable, createErrorResponse } from './error-responses.ts';

type Generated = Record<string, unknown>;

const topicId = new Uint8Array(16);
const commit = { partitionIndex: 0, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: null };

/** Non-empty sample requests: one for newer versions, and optionally one for older versions. */
const SAMPLE_REQUESTS: Readonly<Record<string, object | readonly object[]>> = {
  AddPartitionsToTxn: [
    {
      transactions: [
        {
          transactionalId: 't',
          producerId: 1,
          producerEpoch: 0,
          verifyOnly: false,
          topics: [{ name: 't', partitions: [0] }],
        },
      ],
    },
    { v3AndBelowTopics: [{ name: 't', partitions: [0] }] },
  ],
  CreatePartitions: { topics: [{ name: 't', count: 2, assignments: null }] },
  CreateTopics: {
    topics: [{ name: 't', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
  },
  DeleteGroups: { groupsNames: ['g'] },
  DeleteRecords: { topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: 1 }] }] },
  DeleteTopics: [{ topics: [{ name: 't', topicId }] }, { topicNames: ['t'] }],
  DescribeConfigs: { resources: [{ resourceType: 2, resourceName: 't', configurationKeys: null }] },
  DescribeGroups: { groups: ['g'] },
  FindCoordinator: [{ coordinatorKeys: ['g'] }, { key: 'g' }],
  IncrementalAlterConfigs: { resources: [{ resourceType: 2, resourceName: 't', configs: [] }] },
  ListOffsets: {
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }] }],
  },
  Metadata: { topics: [{ name: 't', topicId }] },
  OffsetCommit: [
    { topics: [{ name: '', topicId: new Uint8Array(16).fill(1), partitions: [commit] }] },
    { topics: [{ name: 't', topicId, partitions: [commit] }] },
  ],
  OffsetFetch: [
    { groups: [{ groupId: 'g', memberId: null, memberEpoch: -1, topics: null }] },
    { groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }] },
  ],
  OffsetForLeaderEpoch: {
    topics: [{ topic: 't', partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 0 }] }],
  },
  TxnOffsetCommit: { topics: [{ name: 't', topicId: new Uint8Array(16).fill(1), partitions: [commit] }] },
  Produce: [
    { acks: -1, topicData: [{ name: 't', topicId, partitionData: [{ index: 0, records: null }] }] },
    { acks: -1, topicData: [{ name: '', topicId, partitionData: [{ index: 0, records: null }] }] },
  ],
  Fetch: [
    { topics: [newFetchTopic({ topic: 't', partitions: [newFetchPartition()] })] },
    { topics: [newFetchTopic({ topicId, partitions: [newFetchPartition()] })] },
  ],
};

/** Round-trips a request through a version's codec. Returns undefined if that version cannot encode it. */
function roundTrip(codec: Codec<unknown>, message: unknown, version: number): unknown {
  const writer = new Writer();
  try {
    codec.encode(writer, message, version);
  } catch (error) {
    if (error instanceof EncodeError) return undefined;
    throw error;
  }
  const bytes = Buffer.concat(writer.finish());
  return codec.decode(new Reader(bytes, 0, bytes.length), version);
}

describe('the error response', () => {
  for (const { name, lowestVersion, highestVersion } of APIS.values()) {
    if (!isRejectable(name)) continue;
    it(`for ${name} carries the error code in every version`, async () => {
      const file = name.replaceAll(/(?<=[a-z])(?=[A-Z])/g, '-').toLowerCase();
      const generated = (await import(`./generated/${file}.ts`)) as Generated;
      const codec = generated[`${name[0]?.toLowerCase()}${name.slice(1)}Response`] as Codec<unknown>;
      const requestCodec = generated[`${name[0]?.toLowerCase()}${name.slice(1)}Request`] as Codec<unknown>;
      const create = generated[`new${name}Request`] as (init: object) => unknown;
      for (let version = lowestVersion; version <= highestVersion; version++) {
        const request: unknown = [SAMPLE_REQUESTS[name] ?? {}]
          .flat()
          .map((init) => roundTrip(requestCodec, create(init), version))
          .find((sent) => sent !== undefined);
        assert(request !== undefined, `version ${version} of the request can be encoded`);
        const response = createErrorResponse(name, ErrorCode.UNKNOWN_SERVER_ERROR, request);
        const writer = new Writer();
        codec.encode(writer, response, version);
        const bytes = Buffer.concat(writer.finish());
        const read = codec.decode(new Reader(bytes, 0, bytes.length), version);
        assert.match(JSON.stringify(read), /rrorCode":-1/, `version ${version}`);
      }
    });
  }

  it('for Produce with acks=0 is omitted', () => {
    assert.equal(createErrorResponse('Produce', 1, newProduceRequest({ acks: 0 })), undefined);
  });

  it('for Produce lists every requested partition', () => {
    const partitionData = [3, 5].map((index) => newPartitionProduceData({ index }));
    const topicData = [newTopicProduceData({ name: 't', partitionData })];
    const { responses } = createErrorResponse(
      'Produce',
      6,
      newProduceRequest({ acks: 1, topicData }),
    ) as ProduceResponse;
    const [topic] = responses;
    assert.deepEqual(
      topic?.partitionResponses.map(({ index, errorCode }) => [index, errorCode]),
      [
        [3, 6],
        [5, 6],
      ],
    );
  });

  it('for Fetch puts session errors at the top level', () => {
    const request = newFetchRequest({ sessionId: 9, topics: [newFetchTopic({ topic: 't' })] });
    const respondWith = (code: number) => createErrorResponse('Fetch', code, request) as FetchResponse;
    assert.deepEqual(
      [ErrorCode.FETCH_SESSION_ID_NOT_FOUND, ErrorCode.NOT_LEADER_OR_FOLLOWER]
        .map(respondWith)
        .map(({ errorCode, sessionId, responses }) => [errorCode, sessionId, responses.length]),
      [
        [70, 0, 0],
        [0, 9, 1],
      ],
    );
  });
});
