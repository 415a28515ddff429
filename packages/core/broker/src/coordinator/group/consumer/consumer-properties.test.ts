// Property test for consumer groups. For any sequence of heartbeats, lost responses and restarts, no two
// current members consume the same partition. Once the group converges, every partition is consumed.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type ConsumerGroupHeartbeatRequest,
  newConsumerGroupHeartbeatRequest,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { ErrorCode, uuidFromString, uuidToString } from '@moldau/protocol';
import fc from 'fast-check';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { DEFAULT_CONSUMER_COORDINATOR_CONFIG } from '../group-coordinator-config.ts';

const SESSION_MS = 10_000;
const MEMBERS = ['a', 'b', 'c', 'd'];
const SUBSCRIPTIONS = [['orders'], ['payments'], ['orders', 'payments']];

/** A model consumer. It keeps consuming its partitions until it applies the assignment that it received. */
class Consumer {
  readonly name: string;
  epoch = 0;
  subscription: string[] = [];
  owned = new Set<string>();
  received: Set<string> | undefined;
  /** After a lost response, KIP-848 requires a heartbeat with all fields. */
  lostResponse = false;

  constructor(name: string) {
    this.name = name;
  }

  /** Resets the consumer after it leaves or is removed. */
  stop(): void {
    this.epoch = 0;
    this.owned = new Set();
    this.received = undefined;
  }

  applyAssignment(): void {
    if (this.received !== undefined) this.owned = this.received;
    this.received = undefined;
  }
}

class Group {
  readonly fixture: GroupCoordinatorFixture;
  readonly consumers = new Map(MEMBERS.map((name) => [name, new Consumer(name)]));

  constructor(fixture: GroupCoordinatorFixture) {
    this.fixture = fixture;
  }

  async heartbeat(consumer: Consumer, overrides: Partial<ConsumerGroupHeartbeatRequest> = {}): Promise<void> {
    const { name, epoch, subscription, owned } = consumer;
    const joining = {
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: subscription,
      topicPartitions: [],
    };
    const byTopic = Map.groupBy(owned, (partition) => partition.slice(0, -2));
    const topicPartitions = [...byTopic].map(([topicId, partitions]) => ({
      topicId: uuidFromString(topicId),
      partitions: partitions.map((partition) => Number(partition.slice(-1))),
    }));
    const request = newConsumerGroupHeartbeatRequest({
      groupId: 'g',
      memberId: name,
      memberEpoch: epoch,
      ...(epoch === 0 || consumer.lostResponse ? joining : {}),
      ...(epoch === 0 ? {} : { topicPartitions }),
      ...overrides,
    });
    consumer.lostResponse = false;
    const client = { ...this.fixture.client(1), mayDescribe: () => true, yieldIfNeeded: () => undefined };
    const reply = this.fixture.coordinator.consumerGroupHeartbeat(request, client);
    // Let the regular expressions resolve before flushing.
    await this.fixture.tick();
    const response = await this.fixture.flushAndAwait(reply);
    if (response.errorCode !== ErrorCode.NONE || response.memberEpoch < 0) {
      consumer.stop();
      return;
    }
    consumer.epoch = response.memberEpoch;
    if (response.assignment === null) return;
    consumer.received = new Set(
      response.assignment.topicPartitions.flatMap(({ topicId, partitions }) =>
        partitions.map((partition) => `${uuidToString(topicId)}-${partition}`),
      ),
    );
  }

  /**
   * Returns the consumers that are still members. Removed ones are fenced, so their commits have no effect.
   */
  async currentMembers(): Promise<Consumer[]> {
    const request = { groupIds: ['g'], includeAuthorizedOperations: false };
    const { groups } = await this.fixture.flushAndAwait(
      this.fixture.coordinator.consumerGroupDescribe(request, this.fixture.client(1)),
    );
    const members = new Map(
      (groups[0]?.members ?? []).map((member) => [member.memberId, member.memberEpoch]),
    );
    return [...this.consumers.values()].filter(({ name, epoch }) => members.has(name) && epoch > 0);
  }

  async check(): Promise<void> {
    const readers = new Map<string, string>();
    for (const { name, owned } of await this.currentMembers()) {
      for (const partition of owned) {
        assert(
          !readers.has(partition),
          `${partition} is consumed by both ${readers.get(partition)} and ${name}`,
        );
        readers.set(partition, name);
      }
    }
  }
}

const action = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('heartbeat' as const), member: fc.constantFrom(...MEMBERS) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('apply' as const), member: fc.constantFrom(...MEMBERS) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('subscribe' as const),
      member: fc.constantFrom(...MEMBERS),
      topics: fc.constantFrom(...SUBSCRIPTIONS),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('leave' as const), member: fc.constantFrom(...MEMBERS) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('lose' as const), member: fc.constantFrom(...MEMBERS) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('pass' as const), ms: fc.constantFrom(500, 4_000, 12_000) }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('restart' as const) }) },
);

async function act(
  group: Group,
  step: typeof action extends fc.Arbitrary<infer Step> ? Step : never,
): Promise<void> {
  if (step.kind === 'pass') return group.fixture.advance(step.ms);
  if (step.kind === 'restart') return group.fixture.restart();
  const consumer = group.consumers.get(step.member) as Consumer;
  switch (step.kind) {
    case 'heartbeat':
      if (consumer.subscription.length > 0) await group.heartbeat(consumer);
      return;
    case 'apply':
      consumer.applyAssignment();
      return;
    case 'subscribe':
      consumer.subscription = step.topics;
      await group.heartbeat(consumer, { subscribedTopicNames: step.topics });
      return;
    case 'leave':
      if (consumer.epoch > 0) await group.heartbeat(consumer, { memberEpoch: -1 });
      return;
    case 'lose': {
      // Simulate a lost response.
      const { epoch, received } = consumer;
      if (epoch === 0) return;
      await group.heartbeat(consumer);
      if (consumer.epoch > 0) Object.assign(consumer, { epoch, received, lostResponse: true });
    }
  }
}

test('no partition ever has two owners, and each has one after the group converges', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(action, { minLength: 1, maxLength: 60 }), async (steps) => {
      const forGroup = () => ({
        sessionTimeoutMs: SESSION_MS,
        heartbeatIntervalMs: 3_000,
        assignmentIntervalMs: 1_000,
      });
      const fixture = await GroupCoordinatorFixture.start({
        consumer: { ...DEFAULT_CONSUMER_COORDINATOR_CONFIG, forGroup },
      });
      const group = new Group(fixture);
      for (const step of steps) {
        await act(group, step);
        await group.check();
      }
      await assertConverges(group);
      assert.deepEqual(fixture.errors, []);
    }),
    { numRuns: 100 },
  );
});

/** Runs heartbeats until the group converges, then checks that every subscribed partition is consumed. */
async function assertConverges(group: Group): Promise<void> {
  const consumers = [...group.consumers.values()].filter(({ subscription }) => subscription.length > 0);
  for (let round = 0; round < 8; round++) {
    for (const consumer of consumers) {
      await group.heartbeat(consumer);
      consumer.applyAssignment();
      await group.check();
    }
    await group.fixture.advance(1_000);
  }
  const topics = new Set(consumers.flatMap(({ subscription }) => subscription));
  const expected = [...topics].flatMap((topic) =>
    [0, 1, 2].map((partition) => `${group.fixture.topics.get(topic)?.id}-${partition}`),
  );
  assert.deepEqual(consumers.flatMap(({ owned }) => [...owned]).toSorted(), expected.toSorted());
}
