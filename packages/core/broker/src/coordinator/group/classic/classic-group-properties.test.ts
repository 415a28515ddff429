// Property test for classic groups. For any sequence of requests, flushes, discards and restarts:
//
// - The group is valid. It has one leader, which is a member, and every wait has a deadline.
// - The generation never decreases, except after a restart or a discard. Each generation has one leader.
// - Every request gets a response within the timeouts.
// - Replaying the log reproduces all offsets and any group that is Empty or Stable.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import fc from 'fast-check';
import { MemoryCoordinatorLog } from '../../../../test-support/coordinator/memory-coordinator-log.ts';
import { CoordinatorRuntime } from '../../runtime/coordinator-runtime.ts';
import { UndoLog } from '../../runtime/undo-log.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG } from '../group-coordinator-config.ts';
import type { GroupChange, GroupDecision } from '../group-decision.ts';
import { GroupMetadataManager } from '../group-metadata-manager.ts';
import { commitOffsets } from '../offsets/offset-decisions.ts';
import type { JoinGroupResult, SyncGroupResult } from './classic-group-transition.ts';
import { type ClassicGroup, memberMetadata } from './classic-group.ts';
import { decideHeartbeat, decideJoin, decideLeave, decideSync } from './classic-requests.ts';

const CONFIG = { ...DEFAULT_GROUP_COORDINATOR_CONFIG, maxGroupSize: 3, newMemberJoinTimeoutMs: 60_000 };
/** Long enough for all timeouts to expire in sequence. */
const ALL_TIMEOUTS_MS = 10 * 60_000;
const GROUP = 'g';

const client = fc.integer({ min: 0, max: 3 });
const step = fc.oneof(
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constant('form' as const),
      clients: fc.uniqueArray(client, { minLength: 1 }),
      sync: fc.nat({ max: 4 }),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({
      do: fc.constant('join' as const),
      client,
      protocols: fc.constantFrom('xy', 'yx', 'x'),
      isOld: fc.boolean(),
    }),
  },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('sync' as const), client }) },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constantFrom('heartbeat' as const, 'leave' as const, 'commit' as const, 'forget' as const),
      client,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('pass' as const),
      ms: fc.constantFrom(1, 1_000, 3_000, 6_000, 12_000),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('flush' as const), count: fc.integer({ min: 1, max: 3 }) }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constantFrom('discard' as const, 'restart' as const) }) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

/** Client-side state. Clients 0 and 1 are static members. */
interface Client {
  memberId: string;
  generationId: number;
  readonly instance: string | null;
}

class GroupSimulation {
  readonly clock = new SimulatedClock();
  readonly random = new SeededRandom(3);
  readonly clients: Client[] = [0, 1, 2, 3].map((n) => ({
    memberId: '',
    generationId: -1,
    instance: n < 2 ? `i${n}` : null,
  }));
  log = new MemoryCoordinatorLog();
  shard = this.#create();
  /** The leader that was announced, by generation. */
  readonly #leaders = new Map<number, string>();
  #generation = 0;
  #pendingCount = 0;

  #create(): CoordinatorRuntime<GroupChange, GroupMetadataManager> {
    return new CoordinatorRuntime(
      {
        log: this.log,
        clock: this.clock,
        random: this.random,
        maxPendingRequests: 1_000,
        retryDelayMs: 100,
        onError: (error) => assert.fail(String(error)),
      },
      (undo) => new GroupMetadataManager(CONFIG, undo),
    );
  }

  get group(): ClassicGroup | undefined {
    return this.shard.state.classicGroup(GROUP);
  }

  async perform(action: Step): Promise<void> {
    switch (action.do) {
      case 'pass':
        this.clock.advance(action.ms);
        break;
      case 'flush':
        this.log.flush(action.count);
        break;
      case 'discard':
        this.log.discard();
        this.#resetGenerations();
        break;
      case 'restart':
        this.shard.close();
        this.log = this.log.restarted();
        this.shard = this.#create();
        await this.shard.load();
        this.#resetGenerations();
        break;
      case 'form':
        await this.#form(action.clients, action.sync);
        break;
      default:
        this.#request(action);
    }
    await setImmediate();
    this.check();
  }

  /** Joins all given clients and syncs the first `sync` of them. Random steps rarely get this far. */
  async #form(clients: readonly number[], sync: number): Promise<void> {
    const join = { do: 'join', protocols: 'xy', isOld: false } as const;
    for (const n of [...clients, ...clients])
      await this.perform({ ...join, client: n }).then(() => this.perform({ do: 'flush', count: 9 }));
    await this.perform({ do: 'pass', ms: 6_000 });
    for (const n of clients.slice(0, sync)) await this.perform({ do: 'sync', client: n });
  }

  #request(action: Extract<Step, { readonly client: number }>): void {
    const clientState = this.clients[action.client];
    assert(clientState !== undefined);
    const ids = {
      memberId: clientState.memberId,
      groupInstanceId: clientState.instance,
      generationId: clientState.generationId,
    };
    if (action.do === 'forget') clientState.memberId = '';
    else if (action.do === 'join') this.#join(clientState, action);
    else if (action.do === 'sync') {
      const assignments = this.clients.map(({ memberId }) => ({
        memberId,
        assignment: Uint8Array.of(clientState.generationId),
      }));
      void this.#decide<SyncGroupResult>((state, context) =>
        decideSync(state, context, GROUP, { ...ids, protocolType: null, protocolName: null, assignments }),
      );
    } else if (action.do === 'heartbeat')
      void this.#decide((state, context) => decideHeartbeat(state, context, GROUP, ids));
    else if (action.do === 'leave')
      void this.#decide((state, context) => decideLeave(state, context, GROUP, [ids]));
    else {
      const partition = {
        topic: 't',
        topicId: 'AAAAAAAAAAAAAAAAAAAAAQ',
        partition: action.client,
        offset: this.clock.now(),
        leaderEpoch: -1,
        metadata: '',
      };
      const request = { ...ids, apiVersion: 9, groupId: GROUP, retentionTimeMs: -1, partitions: [partition] };
      void this.#decide((state, context) => commitOffsets(state, context, request));
    }
  }

  #join(
    clientState: Client,
    { protocols, isOld }: { readonly protocols: string; readonly isOld: boolean },
  ): void {
    const request = {
      apiVersion: isOld ? 3 : 9,
      clientId: 'c',
      clientHost: '/h',
      memberId: clientState.memberId,
      groupInstanceId: clientState.instance,
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 5_000,
      protocolType: 'consumer',
      protocols: Array.from(protocols, (name) => ({ name, metadata: new Uint8Array(6) })),
    };
    void this.#decide<JoinGroupResult>((state, context) => decideJoin(state, context, GROUP, request)).then(
      (response) => {
        if (response === undefined) return;
        if (response.error === 'MEMBER_ID_REQUIRED') clientState.memberId = response.memberId;
        if (response.error !== undefined) return;
        clientState.memberId = response.memberId;
        clientState.generationId = response.generationId ?? -1;
      },
    );
  }

  #decide<Response>(
    decide: (...parameters: Parameters<Parameters<typeof this.shard.request>[0]>) => GroupDecision,
  ): Promise<Response | undefined> {
    this.#pendingCount++;
    const onResponse = (response: Response | undefined): Response | undefined => {
      this.#pendingCount--;
      return response;
    };
    return this.shard.request<Response>(decide).then(onResponse, () => onResponse(undefined));
  }

  /** A generation that was never durable may be reused with different members. */
  #resetGenerations(): void {
    this.#leaders.clear();
    this.#generation = this.group?.generationId ?? 0;
  }

  check(): void {
    const { group } = this;
    assert.equal(this.shard.pendingRequests, this.#pendingCount);
    if (group === undefined) return;
    const members = [...group.members.values()];
    assert.equal(
      group.leaderId === null,
      members.length === 0,
      'a group has a leader exactly when it has members',
    );
    assert(group.leaderId === null || group.members.has(group.leaderId), 'the leader is a member');
    assert.equal(
      group.members.size === 0,
      group.state === 'Empty' || (group.state === 'PreparingRebalance' && members.length === 0),
    );
    assert(group.pendingJoin.isDisjointFrom(new Set(members.map(({ memberId }) => memberId))));
    assert(group.pendingSync.isSubsetOf(new Set(members.map(({ memberId }) => memberId))));
    const instances = members.flatMap(({ groupInstanceId }) => groupInstanceId ?? []);
    assert.equal(new Set(instances).size, instances.length, 'instance IDs are unique');
    if (group.state !== 'PreparingRebalance')
      assert(members.every(({ awaitingJoin }) => awaitingJoin === undefined));
    if (group.state !== 'CompletingRebalance')
      assert(members.every(({ awaitingSync }) => awaitingSync === undefined));
    assert.equal(
      group.joinDeadline !== undefined,
      group.state === 'PreparingRebalance',
      'a join phase has a deadline',
    );
    if (group.pendingSync.size > 0)
      assert(group.syncDeadlineMs !== undefined, 'pending syncs have a deadline');
    assert(group.generationId >= this.#generation, 'the generation never decreases');
    this.#generation = group.generationId;
    if (group.leaderId !== null && group.state === 'CompletingRebalance') {
      const announced = this.#leaders.get(group.generationId) ?? group.leaderId;
      assert.equal(group.leaderId, announced, 'a generation has one leader');
      this.#leaders.set(group.generationId, announced);
    }
  }

  /** Checks that replaying the log reproduces the live state. */
  checkRecovery(): void {
    const recovered = new GroupMetadataManager(CONFIG, new UndoLog());
    for (const [offset, record] of this.log.records.entries()) recovered.apply(record, offset);
    assert.deepEqual(listOffsets(recovered), listOffsets(this.shard.state));
    const live = this.group;
    const stored = recovered.classicGroup(GROUP);
    if (live === undefined) assert.equal(stored, undefined);
    else if (live.state === 'Stable')
      assert.deepEqual(stored && persistedFields(stored), persistedFields(live));
    else if (live.state === 'Empty' && live.protocolType !== null)
      assert.deepEqual(stored && persistedFields(stored), persistedFields(live));
  }
}

const listOffsets = (state: GroupMetadataManager): unknown =>
  [...state.offsets.forGroup(GROUP)].map(([topic, partitions]) => [topic, new Map(partitions)]);

const persistedFields = (group: ClassicGroup): unknown => ({
  state: group.state,
  stateTimestampMs: group.stateTimestampMs,
  generationId: group.generationId,
  protocolType: group.protocolType,
  protocolName: group.protocolName,
  leaderId: group.leaderId,
  subscribedTopics: group.subscribedTopics,
  members: new Map(
    [...group.members.values()].map((member) => [
      member.memberId,
      {
        ...member,
        protocols: memberMetadata(member, group.protocolName),
        isNew: undefined,
        awaitingJoin: undefined,
        awaitingSync: undefined,
      },
    ]),
  ),
});

void test('classic groups keep their invariants under random requests, discards and restarts', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 40, size: 'max' }), async (steps) => {
      const run = new GroupSimulation();
      await run.shard.load();
      for (const action of steps) {
        await run.perform(action);
        run.checkRecovery();
      }
      for (let ms = 0; ms < ALL_TIMEOUTS_MS; ms += 5_000) {
        run.clock.advance(5_000);
        run.log.flush();
        await setImmediate();
      }
      run.check();
      run.checkRecovery();
      assert.equal(run.shard.pendingRequests, 0, 'every request gets a response');
      assert.equal(run.group?.state ?? 'Empty', 'Empty', 'members that miss their heartbeats are removed');
    }),
    { numRuns: Number(process.env['GROUP_PROPERTY_RUNS'] ?? 300) },
  );
});
