// Accumulates the effects of one request or timeout on a classic group. The protocol functions update a
// working copy of the group, and collect the records to write, the replies to send and the sessions to
// restart. The coordinator's state changes only later, when it applies the finished transition.
import type { ErrorName } from '@moldau/protocol';
import type { CoordinatorRecord } from '../../runtime/coordinator-log.ts';
import type { DecisionContext, Reply, ReplyId } from '../../runtime/coordinator-runtime.ts';
import type { GroupCoordinatorConfig } from '../group-coordinator-config.ts';
import { groupMetadataRecord, rebalancingGroupRecord } from '../group-records.ts';
import type { ClassicGroup, ClassicGroupState, ClassicMember } from './classic-group.ts';

export interface JoinedMember {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly metadata: Uint8Array;
}

/** The result of JoinGroup, before conversion to a wire response. Omitted fields take their defaults. */
export interface JoinGroupResult {
  readonly error?: ErrorName;
  /** The member's ID, or an empty string if the client has no valid member ID. */
  readonly memberId: string;
  readonly generationId?: number;
  readonly protocolType?: string | null;
  readonly protocolName?: string | null;
  readonly leader?: string;
  /** If true, the leader must not compute a new assignment (KIP-814). */
  readonly skipAssignment?: boolean;
  /** All members and their protocol metadata. Only the leader receives this list. */
  readonly members?: readonly JoinedMember[];
}

/** The result of SyncGroup, before conversion to a wire response. Omitted fields take their defaults. */
export interface SyncGroupResult {
  readonly error?: ErrorName;
  readonly protocolType?: string | null;
  readonly protocolName?: string | null;
  readonly assignment?: Uint8Array;
}

/** Restarts a member's session, which then expires `timeoutMs` from now. */
export interface SessionStart {
  readonly memberId: string;
  readonly timeoutMs: number;
}

export class ClassicGroupTransition {
  readonly context: DecisionContext;
  readonly config: GroupCoordinatorConfig;
  readonly records: CoordinatorRecord[] = [];
  readonly replies: Reply[] = [];
  readonly sessions: SessionStart[] = [];
  #group: ClassicGroup;

  constructor(group: ClassicGroup, context: DecisionContext, config: GroupCoordinatorConfig) {
    this.#group = group;
    this.context = context;
    this.config = config;
  }

  /** The working copy of the group. */
  get group(): ClassicGroup {
    return this.#group;
  }

  update(changes: Partial<ClassicGroup>): void {
    this.#group = { ...this.#group, ...changes };
  }

  transitionTo(state: ClassicGroupState): void {
    this.update({ state, stateTimestampMs: this.context.nowMs });
  }

  /** Adds or replaces a member. */
  putMember(member: ClassicMember): void {
    this.update({ members: this.#group.members.with(member) });
  }

  updateMember(member: ClassicMember, changes: Partial<ClassicMember>): ClassicMember {
    const changed = { ...member, ...changes };
    this.putMember(changed);
    return changed;
  }

  /** Updates every member in one pass. */
  mapMembers(change: (member: ClassicMember) => ClassicMember): void {
    this.update({ members: this.#group.members.map(change) });
  }

  /**
   * Removes members, or member IDs that were issued but not yet used. A removed member's pending requests
   * fail with UNKNOWN_MEMBER_ID, so that the client rejoins if it is still running.
   */
  remove(memberIds: ReadonlySet<string>): void {
    for (const memberId of memberIds) {
      const member = this.#group.members.get(memberId);
      if (member === undefined) continue;
      this.replyToJoin(member, { error: 'UNKNOWN_MEMBER_ID', memberId: '' });
      this.replyToSync(member, { error: 'UNKNOWN_MEMBER_ID' });
    }
    const members = this.#group.members.withoutAll(memberIds);
    const { leaderId, pendingJoin, pendingSync } = this.#group;
    this.update({
      members,
      leaderId:
        leaderId !== null && !members.has(leaderId)
          ? (members.values().next().value?.memberId ?? null)
          : leaderId,
      pendingJoin: pendingJoin.difference(memberIds),
      pendingSync: pendingSync.difference(memberIds),
    });
  }

  /**
   * Responds to the member's pending JoinGroup. Returns false if no JoinGroup is pending. The caller must
   * clear `awaitingJoin`.
   */
  replyToJoin(member: ClassicMember, response: JoinGroupResult): boolean {
    return this.#replyTo(member.awaitingJoin, response);
  }

  /**
   * Responds to the member's pending SyncGroup. Returns false if no SyncGroup is pending. The caller must
   * clear `awaitingSync`.
   */
  replyToSync(member: ClassicMember, response: SyncGroupResult): boolean {
    return this.#replyTo(member.awaitingSync, response);
  }

  /** Responds to the current request. */
  reply(response: unknown): void {
    this.replies.push({ to: this.context.reply, response });
  }

  startSession(memberId: string, timeoutMs: number): void {
    this.sessions.push({ memberId, timeoutMs });
  }

  /** Adds a record with the group's current state. */
  store(): void {
    this.records.push(groupMetadataRecord(this.#group));
  }

  /**
   * Adds a record that marks the group as rebalancing. Does nothing for an Empty group, which was already
   * stored when it became Empty.
   */
  storeRebalancing(): void {
    if (this.#group.state !== 'Empty') this.records.push(rebalancingGroupRecord(this.#group));
  }

  #replyTo(to: ReplyId | undefined, response: JoinGroupResult | SyncGroupResult): boolean {
    if (to === undefined) return false;
    this.replies.push({ to, response });
    return true;
  }
}
