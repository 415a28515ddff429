// Every valid int64 must get the same response as from Kafka. For example, seeking to the largest offset must
// not close the connection. The values are patched into the encoded request, because our codecs only write
// safe integers.
import assert from 'node:assert/strict';
import test from 'node:test';
import { errorName, Reader, responseHeaderVersion, type Codec } from '@moldau/protocol';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { deleteRecordsRequest, deleteRecordsResponse } from '@moldau/protocol/messages/delete-records';
import { endTxnRequest, endTxnResponse } from '@moldau/protocol/messages/end-txn';
import { fetchRequest, fetchResponse } from '@moldau/protocol/messages/fetch';
import { initProducerIdRequest, initProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import { listOffsetsRequest, listOffsetsResponse } from '@moldau/protocol/messages/list-offsets';
import {
  listTransactionsRequest,
  listTransactionsResponse,
} from '@moldau/protocol/messages/list-transactions';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/messages/offset-commit';
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from '@moldau/protocol/messages/txn-offset-commit';
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from '@moldau/protocol/messages/write-txn-markers';
import { createTopic } from '../../test-support/requests/topics.ts';
import { committedOffset, findCoordinator } from '../../test-support/requests/groups.ts';
import { encodeRequest, type SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';
import { initProducerWithRetry, connectToTxnCoordinator } from '../../test-support/requests/transactions.ts';
import { errorCodesIn, buildMessage } from '../../test-support/requests/send-request.ts';

/** A placeholder that is replaced in the encoded request. */
const PLACEHOLDER = 0x0012_3456_789a_bcde;
const PLACEHOLDER_BYTES = Buffer.from('00123456789abcde', 'hex');
const LARGEST = 2n ** 63n - 1n;
const SMALLEST = -(2n ** 63n);
const VALUES = [LARGEST, 2n ** 53n + 1n, SMALLEST];

const transaction = { transactionalId: 'x', producerEpoch: 0 };

/** Requests with the placeholder in one field, and the expected error for each of `VALUES`. */
const REQUESTS: readonly [Codec<never>, Codec<object>, number, Record<string, unknown>, ...string[]][] = [
  [
    fetchRequest,
    fetchResponse,
    12,
    { sessionEpoch: -1, topics: [{ topic: 't', partitions: [{ partition: 0, fetchOffset: PLACEHOLDER }] }] },
    'OFFSET_OUT_OF_RANGE',
    'OFFSET_OUT_OF_RANGE',
    'OFFSET_OUT_OF_RANGE',
  ],
  [
    listOffsetsRequest,
    listOffsetsResponse,
    7,
    { topics: [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: PLACEHOLDER }] }] },
    'NONE',
    'NONE',
    'UNSUPPORTED_VERSION',
  ],
  [
    deleteRecordsRequest,
    deleteRecordsResponse,
    2,
    { topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: PLACEHOLDER }] }], timeoutMs: 1000 },
    'OFFSET_OUT_OF_RANGE',
    'OFFSET_OUT_OF_RANGE',
    'OFFSET_OUT_OF_RANGE',
  ],
  [
    offsetCommitRequest,
    offsetCommitResponse,
    9,
    {
      groupId: 'g',
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset: PLACEHOLDER }] }],
    },
    'NONE',
    'NONE',
    'NONE',
  ],
  [
    offsetCommitRequest,
    offsetCommitResponse,
    4,
    {
      groupId: 'kept',
      retentionTimeMs: PLACEHOLDER,
      topics: [{ name: 't', partitions: [{ partitionIndex: 0 }] }],
    },
    'NONE',
    'NONE',
    'NONE',
  ],
  [
    txnOffsetCommitRequest,
    txnOffsetCommitResponse,
    3,
    {
      ...transaction,
      producerId: PLACEHOLDER,
      groupId: 'g',
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset: PLACEHOLDER }] }],
    },
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
  ],
  [
    initProducerIdRequest,
    initProducerIdResponse,
    5,
    { ...transaction, producerId: PLACEHOLDER, transactionTimeoutMs: 1000 },
    'PRODUCER_FENCED',
    'PRODUCER_FENCED',
    'PRODUCER_FENCED',
  ],
  [
    addPartitionsToTxnRequest,
    addPartitionsToTxnResponse,
    3,
    {
      v3AndBelowTransactionalId: 'x',
      v3AndBelowProducerId: PLACEHOLDER,
      v3AndBelowTopics: [{ name: 't', partitions: [0] }],
    },
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
  ],
  [
    addOffsetsToTxnRequest,
    addOffsetsToTxnResponse,
    4,
    { ...transaction, producerId: PLACEHOLDER, groupId: 'g' },
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
  ],
  [
    endTxnRequest,
    endTxnResponse,
    5,
    { ...transaction, producerId: PLACEHOLDER, committed: true },
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_PRODUCER_ID_MAPPING',
  ],
  [
    writeTxnMarkersRequest,
    writeTxnMarkersResponse,
    1,
    { markers: [{ producerId: PLACEHOLDER, topics: [{ name: 't', partitionIndexes: [0] }] }] },
    'NONE',
    'NONE',
    'NONE',
  ],
  [
    listTransactionsRequest,
    listTransactionsResponse,
    1,
    { producerIdFilters: [PLACEHOLDER], durationFilter: PLACEHOLDER },
    'NONE',
    'NONE',
    'NONE',
  ],
] as never;

async function sendWithValue(
  client: SimulatedClient,
  request: Codec<never>,
  response: Codec<object>,
  version: number,
  fields: Record<string, unknown>,
  value: bigint,
): Promise<object> {
  const frame = encodeRequest(request, buildMessage(request.name, fields) as never, version, 7).subarray(4);
  for (let at = frame.indexOf(PLACEHOLDER_BYTES); at >= 0; at = frame.indexOf(PLACEHOLDER_BYTES, at + 8))
    frame.writeBigInt64BE(value, at);
  assert.equal(frame.indexOf(PLACEHOLDER_BYTES), -1);
  const reader = new Reader(await client.requestBytes(frame, 7));
  if (responseHeaderVersion(request.apiKey, version) >= 1) reader.unknownTags();
  return response.decode(reader, version);
}

test('extreme int64 values get a response', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    await findCoordinator(client, 'g');
    await initProducerWithRetry(cluster, await connectToTxnCoordinator(cluster, client, 'x'), 'x');
    const actual: [string, string[]][] = [];
    for (const [request, response, version, fields] of REQUESTS) {
      const errors: string[] = [];
      for (const value of VALUES) {
        const result = await sendWithValue(client, request, response, version, fields, value);
        errors.push(errorName(Math.max(...errorCodesIn(result))));
      }
      actual.push([request.name, errors]);
    }
    assert.deepEqual(
      actual,
      REQUESTS.map(([request, , , , ...errors]) => [request.name, errors]),
    );
    const [request, response, version, fields] = REQUESTS[3]!;
    await sendWithValue(client, request, response, version, fields, LARGEST);
    const { offset } = await committedOffset(client, 'g', 't', 0);
    assert.equal(offset, Number.MAX_SAFE_INTEGER, 'MAX_SAFE_INTEGER represents the largest int64');
  }));
