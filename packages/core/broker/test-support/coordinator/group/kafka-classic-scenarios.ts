// Runs the classic group scenarios against a real broker and prints the transcripts in golden file format:
//
//   node kafka-classic-scenarios.ts HOST:PORT [name filter]
//
// The broker needs a transaction coordinator and the topics `orders` and `payments` with 3 partitions each.
// Its config must be SCENARIO_CONFIG scaled by TIME_SCALE:
//
//   group.initial.rebalance.delay.ms=1500 group.min.session.timeout.ms=2500
//   group.max.session.timeout.ms=300000 group.max.size=3
import { setTimeout as sleep } from 'node:timers/promises';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
  newAddOffsetsToTxnRequest,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import { deleteGroupsRequest, deleteGroupsResponse } from '@moldau/protocol/messages/delete-groups';
import { describeGroupsRequest, describeGroupsResponse } from '@moldau/protocol/messages/describe-groups';
import { endTxnRequest, endTxnResponse, newEndTxnRequest } from '@moldau/protocol/messages/end-txn';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import { heartbeatRequest, heartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import { joinGroupRequest, joinGroupResponse } from '@moldau/protocol/messages/join-group';
import { leaveGroupRequest, leaveGroupResponse } from '@moldau/protocol/messages/leave-group';
import { listGroupsRequest, listGroupsResponse } from '@moldau/protocol/messages/list-groups';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/messages/offset-commit';
import { offsetDeleteRequest, offsetDeleteResponse } from '@moldau/protocol/messages/offset-delete';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import { syncGroupRequest, syncGroupResponse } from '@moldau/protocol/messages/sync-group';
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from '@moldau/protocol/messages/txn-offset-commit';
import type { ClientContext } from '../../../src/coordinator/group/group-coordinator.ts';
import type { TransactionalProducer } from '../../../src/coordinator/runtime/coordinator-log.ts';
import { createSenderFactory } from '../scenario-client.ts';
import { SCENARIOS } from './classic-scenarios.ts';
import { type ClassicGroupApi, GroupTranscript, type ScenarioTransactions } from './classic-transcript.ts';

const TIME_SCALE = 5;
/** How long to wait for responses that the broker does not delay. */
const IDLE_MS = 300;

const [address = '127.0.0.1:9092', filter = ''] = process.argv.slice(2);

const senderFor = createSenderFactory(address);

const coordinator: ClassicGroupApi = {
  joinGroup: senderFor(joinGroupRequest, joinGroupResponse),
  syncGroup: senderFor(syncGroupRequest, syncGroupResponse),
  heartbeat: senderFor(heartbeatRequest, heartbeatResponse),
  leaveGroup: senderFor(leaveGroupRequest, leaveGroupResponse),
  offsetCommit: senderFor(offsetCommitRequest, offsetCommitResponse),
  offsetFetch: senderFor(offsetFetchRequest, offsetFetchResponse),
  offsetDelete: senderFor(offsetDeleteRequest, offsetDeleteResponse),
  describeGroups: senderFor(describeGroupsRequest, describeGroupsResponse),
  listGroups: senderFor(listGroupsRequest, listGroupsResponse),
  txnOffsetCommit: senderFor(txnOffsetCommitRequest, txnOffsetCommitResponse),
  deleteGroups: senderFor(deleteGroupsRequest, deleteGroupsResponse),
};

const initProducerId = senderFor(initProducerIdRequest, initProducerIdResponse);
const addOffsetsToTxn = senderFor(addOffsetsToTxnRequest, addOffsetsToTxnResponse);
const endTxn = senderFor(endTxnRequest, endTxnResponse);
/** Versions from before KIP-890, in which ending a transaction does not bump the epoch. */
const VERSIONS = { initProducerId: 4, addOffsetsToTxn: 3, endTxn: 4 };
const TRANSACTION_TIMEOUT_MS = 60_000;
/** How long to wait for transaction markers. */
const MARKERS_MS = 500;
const RETRIABLE: ReadonlySet<number> = new Set([
  ErrorCode.CONCURRENT_TRANSACTIONS,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
]);

/** Retries on retriable errors, which occur while an earlier transaction is still completing. */
async function retryUntilSuccess<Response extends { readonly errorCode: number }>(
  send: () => Promise<Response>,
): Promise<Response> {
  for (;;) {
    const response = await send();
    if (response.errorCode === ErrorCode.NONE) return response;
    if (!RETRIABLE.has(response.errorCode)) throw new Error(errorName(response.errorCode));
    await sleep(IDLE_MS);
  }
}

class KafkaTransactions implements ScenarioTransactions {
  readonly #producers = new Map<string, TransactionalProducer>();

  async init(transactionalId: string): Promise<TransactionalProducer> {
    const request = newInitProducerIdRequest({
      transactionalId,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
      producerId: -1,
      producerEpoch: -1,
    });
    const { producerId, producerEpoch } = await retryUntilSuccess(() =>
      initProducerId(request, client(VERSIONS.initProducerId)),
    );
    this.#producers.set(transactionalId, { producerId, producerEpoch });
    return { producerId, producerEpoch };
  }

  async addGroup(transactionalId: string, groupId: string): Promise<void> {
    const request = newAddOffsetsToTxnRequest({
      transactionalId,
      ...this.#producers.get(transactionalId),
      groupId,
    });
    await retryUntilSuccess(() => addOffsetsToTxn(request, client(VERSIONS.addOffsetsToTxn)));
  }

  async end(transactionalId: string, committed: boolean): Promise<void> {
    const request = newEndTxnRequest({
      transactionalId,
      ...this.#producers.get(transactionalId),
      committed,
    });
    await retryUntilSuccess(() => endTxn(request, client(VERSIONS.endTxn)));
    await sleep(MARKERS_MS);
  }
}

const client = (apiVersion: number): ClientContext => ({
  apiVersion,
  clientId: 'producer',
  clientHost: '/127.0.0.1',
});

/** Triggers creation of the internal topics and waits until they have leaders. */
async function findCoordinators(): Promise<void> {
  const find = senderFor(findCoordinatorRequest, findCoordinatorResponse);
  for (const keyType of [0, 1]) {
    await retryUntilSuccess(async () => {
      const request = newFindCoordinatorRequest({ keyType, coordinatorKeys: ['any'] });
      const { coordinators } = await find(request, client(4));
      return { errorCode: coordinators[0]?.errorCode ?? ErrorCode.COORDINATOR_NOT_AVAILABLE };
    });
  }
}

await findCoordinators();
const runId = Date.now();
const transcripts = await Promise.all(
  Object.entries(SCENARIOS)
    .filter(([name]) => name.includes(filter))
    .map(async ([name, scenario], index) => {
      const env = {
        coordinator,
        waitUntilIdle: () => sleep(IDLE_MS),
        advance: (ms: number) => sleep(ms),
        timeScale: TIME_SCALE,
        transactions: new KafkaTransactions(),
      };
      const transcript = new GroupTranscript(env, `scenario-${runId}-${index}`);
      await scenario(transcript);
      return `## ${name}\n${transcript.read()}\n`;
    }),
);
process.stdout.write(transcripts.join('\n'), () => process.exit(0));
