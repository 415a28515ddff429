// A simulated client that takes groups of each protocol and transactional IDs through their whole life, so
// that faults hit every kind of coordinator request. Some requests go to the wrong broker.
//
// It checks that each request fails only with a retriable error and succeeds in the end, that a committed
// offset is kept, and that a deleted offset or group does not come back.
import { ErrorCode, type ErrorName } from '@moldau/protocol';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { commitOffset, committedOffset } from '../requests/groups.ts';
import { sendForErrorCodes } from '../requests/send-request.ts';
import { initProducer, type TestProducer } from '../requests/transactions.ts';
import { type BrokerConnections, retryUntilResponse } from './broker-connections.ts';
import { checkRetriable, recordViolation, type SimulatedRun } from './run-state.ts';
import type { SimulatedClient } from './simulated-client.ts';

/** An API, the request's fields, and the errors with which a repeated request may end. */
type Step = readonly [api: string, fields: Record<string, unknown>, ...expected: ErrorCode[]];

const { GROUP_ID_NOT_FOUND, UNKNOWN_MEMBER_ID } = ErrorCode;
const NOT_FOUND_ERRORS = new Set<number>([GROUP_ID_NOT_FOUND, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND]);

const LIVES: Readonly<Record<string, (id: string, topic: string) => Step[]>> = {
  consumer: (groupId, topic) => [
    [
      'ConsumerGroupHeartbeat',
      {
        groupId,
        memberId: 'a',
        rebalanceTimeoutMs: 1000,
        subscribedTopicNames: [topic],
        topicPartitions: [],
      },
    ],
    ['ConsumerGroupDescribe', { groupIds: [groupId] }],
    ['ConsumerGroupHeartbeat', { groupId, memberId: 'a', memberEpoch: -1 }, UNKNOWN_MEMBER_ID],
  ],
  share: (groupId, topicName) => [
    ['ShareGroupHeartbeat', { groupId, memberId: 'a', subscribedTopicNames: [topicName] }],
    ['DescribeShareGroupOffsets', { groups: [{ groupId, topics: null }] }],
    ['ShareGroupHeartbeat', { groupId, memberId: 'a', memberEpoch: -1 }, UNKNOWN_MEMBER_ID],
    ['AlterShareGroupOffsets', { groupId, topics: [{ topicName, partitions: [{ partitionIndex: 0 }] }] }],
  ],
  streams: (groupId, topic) => [
    [
      'StreamsGroupHeartbeat',
      {
        groupId,
        memberId: 'a',
        rebalanceTimeoutMs: 1000,
        topology: { subtopologies: [{ subtopologyId: '0', sourceTopics: [topic] }] },
        activeTasks: [],
        standbyTasks: [],
        warmupTasks: [],
      },
    ],
    ['StreamsGroupHeartbeat', { groupId, memberId: 'a', memberEpoch: -1 }, UNKNOWN_MEMBER_ID],
  ],
  transaction: (transactionalId) => [
    ['DescribeTransactions', { transactionalIds: [transactionalId] }],
    ['ListTransactions', {}],
  ],
};

export class CoordinatorChurn {
  /** Describes the current request, if its last attempt did not find the group or transactional ID. */
  notFound: string | undefined;
  readonly #state: SimulatedRun;
  readonly #connections: BrokerConnections;
  readonly #topic: string;
  readonly #random: SeededRandom;

  constructor(state: SimulatedRun, connections: BrokerConnections, topic: string) {
    this.#state = state;
    this.#connections = connections;
    this.#topic = topic;
    this.#random = state.cluster.random.fork();
  }

  /** @param provoke called before each group or transactional ID */
  async run(name: string, provoke: () => void): Promise<void> {
    const kinds = [...Object.keys(LIVES), 'offsets'];
    for (let round = 0; !this.#state.draining; round++) {
      const kind = kinds[this.#random.integer(kinds.length)]!;
      const id = `${kind}-${name}-${round}`;
      provoke();
      if (kind === 'transaction') await this.#commitEmptyTransaction(id);
      if (kind === 'offsets') await this.#commitAndDeleteOffset(id);
      else for (const step of LIVES[kind]!(id, this.#topic)) await this.#send(id, step);
      if (kind === 'transaction') continue;
      await this.#send(id, ['DeleteGroups', { groupsNames: [id] }, GROUP_ID_NOT_FOUND]);
      const codes = await this.#send(id, ['DeleteGroups', { groupsNames: [id] }, GROUP_ID_NOT_FOUND]);
      if (codes?.length === 0) recordViolation(this.#state, `the deleted group ${id} came back`);
    }
  }

  /** The commit must fail, but not because the coordinator does not know the producer. */
  async #commitEmptyTransaction(id: string): Promise<void> {
    let producer: TestProducer | undefined;
    await this.#retry(id, 'InitProducerId', [], async (client) => {
      const result = await initProducer(client, id, { timeoutMs: 1000 });
      producer = result.producer;
      return [ErrorCode[result.error as ErrorName]];
    });
    // A delayed attempt of InitProducerId can fence the producer.
    const expected = [ErrorCode.INVALID_TXN_STATE, ErrorCode.PRODUCER_FENCED];
    await this.#send(id, ['EndTxn', { ...producer, committed: true }, ...expected]);
  }

  async #commitAndDeleteOffset(groupId: string): Promise<void> {
    const topic = this.#topic;
    const expectOffset = (expected: number) =>
      this.#retry(groupId, 'OffsetFetch', [], async (client) => {
        const { offset, error } = await committedOffset(client, groupId, topic, 0);
        if (error === ErrorCode.NONE && offset !== expected)
          recordViolation(this.#state, `${groupId} has the offset ${offset} instead of ${expected}`);
        return [error];
      });
    await this.#retry(groupId, 'OffsetCommit', [], async (client) => [
      await commitOffset(client, { groupId, memberId: '', generationId: -1 }, topic, 0, 7),
    ]);
    await this.#send(groupId, ['LeaveGroup', { groupId, members: [{ memberId: 'a' }] }, UNKNOWN_MEMBER_ID]);
    await expectOffset(7);
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0 }] }];
    await this.#send(groupId, ['OffsetDelete', { groupId, topics }, GROUP_ID_NOT_FOUND]);
    await expectOffset(-1);
  }

  #send(id: string, [api, fields, ...expected]: Step): Promise<number[] | undefined> {
    return this.#retry(id, api, expected, (client) => sendForErrorCodes(client, api, fields));
  }

  /** Repeats `attempt` while it returns a retriable error. Returns the errors of the last attempt. */
  #retry(
    id: string,
    api: string,
    expected: readonly ErrorCode[],
    attempt: (client: SimulatedClient) => Promise<number[]>,
  ): Promise<number[] | undefined> {
    const [state, connections] = [this.#state, this.#connections];
    return retryUntilResponse(
      state.cluster,
      () => state.finished,
      async () => {
        const coordinator = await (id.startsWith('transaction')
          ? connections.transactionCoordinator(id)
          : connections.coordinator(id));
        const codes = await connections.use(this.#random.chance(0.2) ? 0 : coordinator, attempt);
        const errors = codes.filter((code) => code !== ErrorCode.NONE);
        // A former coordinator may not know the ID. If the current one has lost it, the retries never end.
        const mayBeStale = state.cluster.hasMetadataLag && /Heartbeat|Describe/.test(api);
        const isNotFound = mayBeStale && errors.some((code) => NOT_FOUND_ERRORS.has(code));
        this.notFound = isNotFound ? `${api} does not find ${id}` : undefined;
        if (isNotFound) return undefined;
        return errors.some((code) => checkRetriable(state, `${api} of ${id}`, code, expected))
          ? undefined
          : errors;
      },
    );
  }
}
