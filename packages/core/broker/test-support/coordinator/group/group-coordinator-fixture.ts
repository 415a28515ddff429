// A group coordinator test fixture. The test controls the clock, the topics and when appends become durable.
import { setImmediate } from 'node:timers/promises';
import { type Codec, ErrorCode, Reader, uuidToString, Writer } from '@moldau/protocol';
import { deleteGroupsRequest, deleteGroupsResponse } from '@moldau/protocol/messages/delete-groups';
import { describeGroupsRequest, describeGroupsResponse } from '@moldau/protocol/messages/describe-groups';
import { heartbeatRequest, heartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import {
  joinGroupRequest,
  type JoinGroupRequest,
  joinGroupResponse,
  type JoinGroupResponse,
  newJoinGroupRequest,
} from '@moldau/protocol/messages/join-group';
import { leaveGroupRequest, leaveGroupResponse } from '@moldau/protocol/messages/leave-group';
import { listGroupsRequest, listGroupsResponse } from '@moldau/protocol/messages/list-groups';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/messages/offset-commit';
import { offsetDeleteRequest, offsetDeleteResponse } from '@moldau/protocol/messages/offset-delete';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import { syncGroupRequest, syncGroupResponse } from '@moldau/protocol/messages/sync-group';
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from '@moldau/protocol/messages/txn-offset-commit';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import {
  DEFAULT_GROUP_COORDINATOR_CONFIG,
  type GroupCoordinatorConfig,
} from '../../../src/coordinator/group/group-coordinator-config.ts';
import { type ClientContext, GroupCoordinator } from '../../../src/coordinator/group/group-coordinator.ts';
import type { TopicCatalog } from '../../../src/coordinator/group/topic-catalog.ts';
import type { TransactionalProducer } from '../../../src/coordinator/runtime/coordinator-log.ts';
import type {
  PartitionVerifier,
  TransactionPartition,
} from '../../../src/coordinator/transaction/partition-verifier.ts';
import type { TransactionMarker } from '../../../src/partition/transaction-marker.ts';
import { MemoryCoordinatorLog } from '../memory-coordinator-log.ts';
import { type ClassicGroupApi, type ScenarioEnv, subscription } from './classic-transcript.ts';
import type { ConsumerGroupEnv } from './consumer-transcript.ts';
import type { ModernGroupEnv } from './modern-group-transcript.ts';
import type { ShareGroupApi } from './share-transcript.ts';
import type { StreamsGroupApi } from './streams-transcript.ts';

const FIRST_PRODUCER_ID = 1000;
const COORDINATOR_EPOCH = 0;

const PARTITION = 0;

export class GroupCoordinatorFixture {
  readonly clock = new SimulatedClock();
  readonly errors: unknown[] = [];
  config: GroupCoordinatorConfig;
  /** If true, appends made through a scenario environment are flushed automatically. */
  autoFlush = true;
  hasHadMirror = false;
  /** Keyed by topic name. */
  readonly topics = new Map<string, { id: string; partitions: number }>([
    ['orders', { id: 'AAAAAAAAAAAAAAAAAAAAAQ', partitions: 3 }],
    ['payments', { id: 'AAAAAAAAAAAAAAAAAAAAAg', partitions: 3 }],
  ]);
  readonly transactions = new FakeTransactionCoordinator(
    () => PARTITION,
    (partition, marker) => this.#complete(partition, marker),
  );
  log = new MemoryCoordinatorLog();
  /** Handles the initialization of a share partition. */
  initializeState: (request: { partition: number; startOffset: number }) => ErrorCode = () => ErrorCode.NONE;
  coordinator: GroupCoordinator;
  #epoch = 0;

  private constructor(config: Partial<GroupCoordinatorConfig>) {
    this.config = { ...DEFAULT_GROUP_COORDINATOR_CONFIG, ...config };
    this.coordinator = this.#create();
  }

  static async start(config: Partial<GroupCoordinatorConfig> = {}): Promise<GroupCoordinatorFixture> {
    const fixture = new GroupCoordinatorFixture(config);
    await fixture.#becomeLeader();
    return fixture;
  }

  /** Simulates a crash and restart. Only durable records survive. */
  async restart(config: Partial<GroupCoordinatorConfig> = {}): Promise<void> {
    this.coordinator.close();
    this.config = { ...this.config, ...config };
    this.log = this.log.restarted();
    this.coordinator = this.#create();
    await this.#becomeLeader();
  }

  client(apiVersion: number, clientId = 'client'): ClientContext {
    return { apiVersion, clientId, clientHost: '/127.0.0.1' };
  }

  /** Lets pending promises settle. */
  async tick(): Promise<void> {
    await setImmediate();
  }

  /** Flushes the log and returns the response. */
  async flushAndAwait<Response>(response: Promise<Response>): Promise<Response> {
    this.log.flush();
    await this.tick();
    return response;
  }

  /** Advances the clock and flushes the records that timers append. */
  async advance(ms: number): Promise<void> {
    this.clock.advance(ms);
    this.log.flush();
    await this.tick();
  }

  join(request: Partial<JoinGroupRequest>, apiVersion = 9): Promise<JoinGroupResponse> {
    return this.coordinator.joinGroup(
      newJoinGroupRequest({
        groupId: 'g',
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 60_000,
        protocolType: 'consumer',
        protocols: [{ name: 'range', metadata: subscription('orders') }],
        ...request,
      }),
      this.client(apiVersion),
    );
  }

  /** Joins the first member of a new group. Sends both JoinGroup requests and waits out the initial delay. */
  async joinFirstMember(groupId: string): Promise<JoinGroupResponse> {
    const { memberId } = await this.flushAndAwait(this.join({ groupId }));
    const joined = this.join({ groupId, memberId });
    await this.advance(this.config.initialRebalanceDelayMs);
    return joined;
  }

  /** The environment for classic group scenarios. Requests and responses are encoded as on the wire. */
  classicEnv(): ScenarioEnv {
    return {
      coordinator: withWireEncoding(() => this.coordinator),
      waitUntilIdle: async () => {
        // A transactional commit appends only after its verification resolves.
        await this.tick();
        if (this.autoFlush) this.log.flush();
        await this.tick();
      },
      advance: (ms) => this.advance(ms),
      timeScale: 1,
      transactions: this.transactions,
    };
  }

  /** The environment for streams group scenarios. Missing internal topics are created immediately. */
  streamsEnv(): ModernGroupEnv<StreamsGroupApi> {
    const { coordinator } = this;
    return {
      ...this.consumerEnv(),
      coordinator: {
        offsetCommit: (request, client) => coordinator.offsetCommit(request, client),
        offsetFetch: (request, client) => coordinator.offsetFetch(request, client),
        streamsGroupDescribe: (request) => coordinator.streamsGroupDescribe(request),
        streamsGroupTopologyDescriptionUpdate: (request) =>
          coordinator.streamsGroupTopologyDescriptionUpdate(request),
        streamsGroupHeartbeat: async (request, client) => {
          const { response, missing } = await coordinator.streamsGroupHeartbeat(request, client);
          for (const { name, partitions } of missing)
            this.topics.set(name, {
              id: uuidToString(new Uint8Array(16).fill(this.topics.size)),
              partitions,
            });
          return response;
        },
      },
    };
  }

  /** The environment for consumer group scenarios. */
  consumerEnv(): ConsumerGroupEnv {
    const classicEnv = this.classicEnv();
    return {
      ...classicEnv,
      waitUntilIdle: async () => {
        await classicEnv.waitUntilIdle();
        // A classic group's join phase ends on a timer, even if the delay is zero.
        await this.advance(1);
      },
      coordinator: this.coordinator,
      getTopicId: (name) => this.topics.get(name)?.id ?? '',
    };
  }

  /** The environment for share group scenarios. */
  shareEnv(): ModernGroupEnv<ShareGroupApi> {
    const classicEnv = this.consumerEnv();
    return {
      ...classicEnv,
      coordinator: this.coordinator,
      waitUntilIdle: async () => {
        // Three sequential steps: the heartbeat, share state initialization and the repeated heartbeat.
        for (let step = 0; step < 3; step++) await classicEnv.waitUntilIdle();
      },
    };
  }

  #create(): GroupCoordinator {
    return new GroupCoordinator({
      // A persister that responds immediately.
      persister: {
        initializeState: (request) => Promise.resolve(this.initializeState(request)),
        deleteState: () => Promise.resolve(ErrorCode.NONE),
        readSummary: () =>
          Promise.resolve({
            errorCode: ErrorCode.NONE,
            stateEpoch: 1,
            startOffset: 0,
            leaderEpoch: 0,
            deliveryCompleteCount: 0,
          }),
        getEndOffset: () => Promise.resolve(0),
      },
      clock: this.clock,
      random: new SeededRandom(7),
      config: this.config,
      partitions: () => 1,
      topics: createCatalog(this.topics, () => this.hasHadMirror),
      verifier: this.transactions,
      onError: (error) => this.errors.push(error),
    });
  }

  #complete(partition: number, marker: TransactionMarker): Promise<ErrorCode> {
    const completed = this.coordinator.completeTransaction(partition, marker);
    if (this.autoFlush) this.log.flush();
    return completed;
  }

  #becomeLeader(): Promise<void> {
    return this.coordinator.onElection(PARTITION, ++this.#epoch, this.log);
  }
}

interface Transaction {
  readonly producer: TransactionalProducer;
  /** The partitions of `__consumer_offsets` in the transaction. */
  readonly partitions: Set<number>;
}

/**
 * A minimal fake transaction coordinator for group scenarios. It issues producer IDs, tracks each
 * transaction's partitions and writes the markers.
 */
class FakeTransactionCoordinator implements PartitionVerifier {
  readonly #open = new Map<string, Transaction>();
  readonly #partitionFor: (groupId: string) => number;
  readonly #complete: (partition: number, marker: TransactionMarker) => Promise<ErrorCode>;
  /** The mode of each verification request, in order. */
  readonly verifications: string[] = [];

  constructor(
    partitionFor: (groupId: string) => number,
    complete: (partition: number, marker: TransactionMarker) => Promise<ErrorCode>,
  ) {
    this.#partitionFor = partitionFor;
    this.#complete = complete;
  }

  /** InitProducerId. */
  async init(transactionalId: string): Promise<TransactionalProducer> {
    const before = this.#open.get(transactionalId);
    if (before !== undefined && before.partitions.size > 0) await this.end(transactionalId, false);
    const { producerId, producerEpoch } = before?.producer ?? {
      producerId: FIRST_PRODUCER_ID + this.#open.size,
      producerEpoch: -1,
    };
    const producer = { producerId, producerEpoch: producerEpoch + 1 };
    this.#open.set(transactionalId, { producer, partitions: new Set() });
    return producer;
  }

  /** AddOffsetsToTxn. */
  async addGroup(transactionalId: string, groupId: string): Promise<void> {
    this.#open.get(transactionalId)?.partitions.add(this.#partitionFor(groupId));
  }

  /** EndTxn as before KIP-890, without an epoch bump. */
  async end(transactionalId: string, committed: boolean): Promise<void> {
    const { producer, partitions } = this.#open.get(transactionalId) ?? { partitions: new Set<number>() };
    if (producer === undefined) return;
    for (const partition of partitions)
      await this.#complete(partition, {
        ...producer,
        coordinatorEpoch: COORDINATOR_EPOCH,
        committed,
        transactionVersion: 1,
      });
    partitions.clear();
  }

  async verifyOrAdd(request: TransactionPartition, mode: 'verify' | 'add'): Promise<ErrorCode> {
    this.verifications.push(mode);
    const transaction = this.#open.get(request.transactionalId);
    if (transaction?.producer.producerId !== request.producerId) return ErrorCode.INVALID_PRODUCER_ID_MAPPING;
    if (transaction.producer.producerEpoch !== request.producerEpoch) return ErrorCode.INVALID_PRODUCER_EPOCH;
    if (mode === 'add') transaction.partitions.add(request.partition);
    return transaction.partitions.has(request.partition) ? ErrorCode.NONE : ErrorCode.TRANSACTION_ABORTABLE;
  }
}

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Uses the topic count as the metadata version, so tests must not return to an earlier count. */
const createCatalog = (
  topics: ReadonlyMap<string, { readonly id: string; readonly partitions: number }>,
  hasHadMirror: () => boolean,
): TopicCatalog => ({
  get hasHadMirror() {
    return hasHadMirror();
  },
  topic: (name) => topics.get(name),
  topicName: (id) => [...topics].find(([, topic]) => topic.id === id)?.[0],
  names: () => topics.keys(),
  get namesVersion() {
    return topics.size;
  },
  get imageVersion() {
    return topics.size;
  },
  get version() {
    return {};
  },
  hash(name) {
    const partitions = topics.get(name)?.partitions;
    return partitions === undefined ? undefined : BigInt(partitions);
  },
});

/** Passes requests and responses through their codecs, which drops the fields that the API version lacks. */
function withWireEncoding(coordinator: () => GroupCoordinator): ClassicGroupApi {
  const wrap =
    <Request, Response>(
      request: Codec<Request>,
      response: Codec<Response>,
      handle: (message: Request, client: ClientContext) => Promise<Response>,
    ) =>
    async (message: Request, client: ClientContext): Promise<Response> =>
      roundTrip(response, await handle(roundTrip(request, message, client), client), client);
  return {
    joinGroup: wrap(joinGroupRequest, joinGroupResponse, (message, client) =>
      coordinator().joinGroup(message, client),
    ),
    syncGroup: wrap(syncGroupRequest, syncGroupResponse, (message, client) =>
      coordinator().syncGroup(message, client),
    ),
    heartbeat: wrap(heartbeatRequest, heartbeatResponse, (message, client) =>
      coordinator().heartbeat(message, client),
    ),
    leaveGroup: wrap(leaveGroupRequest, leaveGroupResponse, (message, client) =>
      coordinator().leaveGroup(message, client),
    ),
    offsetCommit: wrap(offsetCommitRequest, offsetCommitResponse, (message, client) =>
      coordinator().offsetCommit(message, client),
    ),
    offsetFetch: wrap(offsetFetchRequest, offsetFetchResponse, (message, client) =>
      coordinator().offsetFetch(message, client),
    ),
    offsetDelete: wrap(offsetDeleteRequest, offsetDeleteResponse, (message, client) =>
      coordinator().offsetDelete(message, client),
    ),
    describeGroups: wrap(describeGroupsRequest, describeGroupsResponse, (message, client) =>
      coordinator().describeGroups(message, client),
    ),
    listGroups: wrap(listGroupsRequest, listGroupsResponse, (message, client) =>
      coordinator().listGroups(message, client),
    ),
    txnOffsetCommit: wrap(txnOffsetCommitRequest, txnOffsetCommitResponse, (message, client) =>
      coordinator().txnOffsetCommit(message, client),
    ),
    deleteGroups: wrap(deleteGroupsRequest, deleteGroupsResponse, (message, client) =>
      coordinator().deleteGroups(message, client),
    ),
  };
}

function roundTrip<Message>(codec: Codec<Message>, message: Message, { apiVersion }: ClientContext): Message {
  const writer = new Writer();
  codec.encode(writer, message, apiVersion);
  return codec.decode(new Reader(writer.toBytes()), apiVersion);
}
