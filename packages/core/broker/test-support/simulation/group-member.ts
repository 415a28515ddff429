// A simulated member of a classic consumer group, with separate connections for the coordinator and for
// fetching. It joins, assigns partitions if it is the leader, consumes, commits and sends heartbeats.
// Occasionally it leaves or crashes, and returns as a new member.
import { ErrorCode } from '@moldau/protocol';
import {
  leaveGroupRequest,
  leaveGroupResponse,
  newLeaveGroupRequest,
  newMemberIdentity,
} from '@moldau/protocol/messages/leave-group';
import type { JoinGroupResponse } from '@moldau/protocol/messages/join-group';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { recordsIn } from '../batches.ts';
import { fetch } from '../requests/topics.ts';
import {
  commitOffset,
  committedOffset,
  heartbeat,
  joinGroup,
  syncGroup,
  type GroupMembership,
} from '../requests/groups.ts';
import { NoResponseError, type BrokerConnections } from './broker-connections.ts';
import { checkRetriable, recordViolation, type ClusterRun } from './run-state.ts';

const SESSION_TIMEOUT_MS = 1500;
const HEARTBEAT_INTERVAL_MS = SESSION_TIMEOUT_MS / 3;
const REBALANCE_TIMEOUT_MS = 2000;
/** A join may wait for the whole rebalance. */
const JOIN_TIMEOUT_MS = REBALANCE_TIMEOUT_MS + SESSION_TIMEOUT_MS + 1000;
const GROUP = 'group';

/** The errors that make a member rejoin. */
const REJOIN_ERRORS: readonly ErrorCode[] = [
  ErrorCode.REBALANCE_IN_PROGRESS,
  ErrorCode.ILLEGAL_GENERATION,
  ErrorCode.UNKNOWN_MEMBER_ID,
];

export class GroupMember {
  readonly #state: ClusterRun;
  readonly #name: string;
  readonly #connections: BrokerConnections;
  readonly #records: BrokerConnections;
  readonly #random: SeededRandom;
  #memberId = '';
  #coordinator = 0;
  /** The fetch position of each assigned partition. */
  readonly #positions = new Map<string, number>();
  /** The fetch in progress, which can outlast a generation. */
  #fetching: Promise<void> | undefined;

  constructor(state: ClusterRun, name: string, connections: BrokerConnections, records: BrokerConnections) {
    this.#state = state;
    this.#name = name;
    this.#connections = connections;
    this.#records = records;
    this.#random = state.cluster.random.fork();
  }

  async run(): Promise<void> {
    const { cluster, group } = this.#state;
    while (!this.#state.finished) {
      try {
        this.#coordinator = await this.#connections.coordinator(GROUP);
        const membership = await this.#join();
        if (membership !== undefined && (await this.#initializePositions(membership)))
          await this.#consume(membership);
      } catch (error) {
        if (!(error instanceof NoResponseError)) throw error;
      } finally {
        group.onRevoked(this.#name);
      }
      await cluster.sleep(10 + this.#random.integer(80));
    }
  }

  /** Joins the group and receives its assignment. Returns undefined if it must retry. */
  async #join(): Promise<GroupMembership | undefined> {
    const init = {
      memberId: this.#memberId,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
    };
    const joined = await this.#connections.use(
      this.#coordinator,
      (client) => joinGroup(client, GROUP, init),
      JOIN_TIMEOUT_MS,
    );
    if (joined.errorCode !== ErrorCode.NONE) return this.#onError('JoinGroup', joined.errorCode);
    this.#memberId = joined.memberId;
    const membership = { groupId: GROUP, memberId: joined.memberId, generationId: joined.generationId };
    const assignments = joined.members.length > 0 ? this.#assign(joined) : {};
    const synced = await this.#connections.use(
      this.#coordinator,
      (client) => syncGroup(client, membership, assignments),
      JOIN_TIMEOUT_MS,
    );
    if (synced.errorCode !== ErrorCode.NONE) return this.#onError('SyncGroup', synced.errorCode);
    this.#positions.clear();
    const assigned = Buffer.from(synced.assignment).toString();
    for (const partition of assigned === '' ? [] : assigned.split(' ')) this.#positions.set(partition, -1);
    return membership;
  }

  /** Assigns the partitions round-robin. */
  #assign({ members }: JoinGroupResponse): Record<string, string> {
    const assignments = new Map<string, string[]>(members.map(({ memberId }) => [memberId, []]));
    const ids = [...assignments.keys()];
    for (const [i, partition] of [...this.#state.partitions.keys()].entries())
      assignments.get(ids[i % ids.length]!)!.push(partition);
    return Object.fromEntries([...assignments].map(([id, partitions]) => [id, partitions.join(' ')]));
  }

  #onError(api: string, error: number): undefined {
    if (
      !checkRetriable(this.#state, `${api} of ${this.#name}`, error, REJOIN_ERRORS) &&
      error === ErrorCode.UNKNOWN_MEMBER_ID
    )
      this.#memberId = '';
    return undefined;
  }

  /** Fetches the committed offsets. Returns false if the member must rejoin. */
  async #initializePositions(membership: GroupMembership): Promise<boolean> {
    const { group, cluster, partitions } = this.#state;
    for (const key of this.#positions.keys()) {
      const { topic, index } = partitions.get(key)!;
      for (;;) {
        const before = group.committed(key);
        const { offset, error } = await this.#connections.use(this.#coordinator, (client) =>
          committedOffset(client, GROUP, topic, index),
        );
        if (error === ErrorCode.NONE) {
          if (offset < before)
            recordViolation(
              this.#state,
              `${this.#name} fetched committed offset ${offset} of ${key} after a commit of ${before} had ` +
                'been acknowledged',
            );
          this.#positions.set(key, Math.max(0, offset));
          break;
        }
        if (
          !checkRetriable(this.#state, `OffsetFetch of ${this.#name}`, error, REJOIN_ERRORS) ||
          error === ErrorCode.NOT_COORDINATOR
        )
          return false;
        await cluster.sleep(20);
      }
    }
    group.onAssigned(this.#name, membership.generationId, [...this.#positions.keys()]);
    return true;
  }

  /** Consumes and commits until the member must rejoin or departs. */
  async #consume(membership: GroupMembership): Promise<void> {
    const { cluster } = this.#state;
    while (!this.#state.finished) {
      if (!(await this.#sendHeartbeat(membership))) return;
      for (const key of this.#positions.keys())
        if (!(await this.#readWithHeartbeats(key, membership))) return;
      if (this.#random.chance(0.5) && !(await this.#commit(membership))) return;
      if (!this.#state.draining && this.#random.chance(0.02)) return this.#depart(membership);
      await cluster.sleep(this.#random.integer(100));
    }
  }

  async #sendHeartbeat(membership: GroupMembership): Promise<boolean> {
    const error = await this.#connections.use(this.#coordinator, (client) => heartbeat(client, membership));
    if (error !== ErrorCode.NONE) this.#onError('Heartbeat', error);
    return error === ErrorCode.NONE;
  }

  /**
   * With small limits, a fetch from object storage can take longer than the session. A real consumer sends
   * heartbeats meanwhile (KIP-62). Returns false if the member must rejoin.
   */
  async #readWithHeartbeats(key: string, membership: GroupMembership): Promise<boolean> {
    this.#fetching ??= this.#read(key).finally(() => (this.#fetching = undefined));
    const fetched = this.#fetching.then(() => true);
    while ((await Promise.race([fetched, this.#state.cluster.sleep(HEARTBEAT_INTERVAL_MS)])) !== true)
      if (!(await this.#sendHeartbeat(membership))) return false;
    return true;
  }

  async #read(key: string): Promise<void> {
    const position = this.#positions.get(key)!;
    const { topic, index: partition } = this.#state.partitions.get(key)!;
    try {
      const leader = await this.#records.leader(topic, partition);
      const data = await this.#records.use(leader, (client) =>
        fetch(client, topic, position, { partition, maxWaitMs: 20 }),
      );
      if (data.errorCode !== ErrorCode.NONE) {
        checkRetriable(this.#state, `Fetch of ${key} at ${position} by ${this.#name}`, data.errorCode);
        this.#records.invalidateLeaders();
        return;
      }
      const records = recordsIn(data.records).filter(({ offset }) => offset >= position);
      for (const violation of this.#state.partitions.get(key)!.read(records))
        recordViolation(this.#state, violation);
      if (records.length > 0 && this.#positions.get(key) === position)
        this.#positions.set(key, records.at(-1)!.offset + 1);
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error;
    }
  }

  async #commit(membership: GroupMembership): Promise<boolean> {
    for (const [key, offset] of this.#positions) {
      const { topic, index } = this.#state.partitions.get(key)!;
      const error = await this.#connections.use(this.#coordinator, (client) =>
        commitOffset(client, membership, topic, index, offset),
      );
      if (error !== ErrorCode.NONE) {
        this.#onError('OffsetCommit', error);
        return false;
      }
      this.#state.group.commitAcknowledged(key, offset);
    }
    return true;
  }

  /** Leaves the group or just stops sending heartbeats. Returns later as a new member. */
  async #depart(membership: GroupMembership): Promise<void> {
    this.#state.group.onRevoked(this.#name);
    if (this.#random.chance(0.5)) {
      const message = newLeaveGroupRequest({
        groupId: GROUP,
        members: [newMemberIdentity({ memberId: membership.memberId })],
      });
      await this.#connections.request(this.#coordinator, leaveGroupRequest, leaveGroupResponse, message, 5);
    }
    this.#memberId = '';
    await this.#state.cluster.sleep(this.#random.integer(2 * SESSION_TIMEOUT_MS));
  }

  /** The fetch position of each assigned partition. */
  get positions(): ReadonlyMap<string, number> {
    return this.#positions;
  }
}
