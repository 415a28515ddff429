// Holds all consumer groups of one `__consumer_offsets` partition, with their timers and memory usage.
import { UndoLog, UndoMap } from '../../runtime/undo-log.ts';
import { ConsumerGroup } from './consumer-group.ts';
import { newConsumerMember } from './consumer-member.ts';
import type { ConsumerRecord } from './consumer-records.ts';
import type { ConsumerCoordinatorConfig } from '../group-coordinator-config.ts';
import { NO_PARTITIONS } from '../member-partitions.ts';
import { MemberTimers, type TimerStart } from '../member-timers.ts';

/** A change to a consumer group's in-memory state, for which no record is written to the log. */
export interface ConsumerChange {
  readonly kind: 'consumer';
  readonly groupId: string;
  readonly timers: readonly TimerStart[];
  readonly nowMs: number;
  /** True if all deadlines up to `nowMs` have been handled. */
  readonly deadlinesHandled?: boolean;
  /**
   * The version of the topic metadata (`TopicCatalog.version`) that the group's subscriptions were checked
   * against, and the group epoch at that time.
   */
  readonly checkedMetadata?: { readonly version: object; readonly groupEpoch: number };
}

export class ConsumerGroupStore {
  readonly timers = new MemberTimers();
  readonly #checkedMetadata = new Map<string, NonNullable<ConsumerChange['checkedMetadata']>>();
  readonly #undo: UndoLog;
  readonly #groups: UndoMap<string, ConsumerGroup>;
  #memberCount = 0;
  #memberBytes = 0;
  #idBytes = 0;
  /** Called when a record increases a group's epoch. */
  onEpochBump: () => void = () => {};

  constructor(undo: UndoLog) {
    this.#undo = undo;
    this.#groups = new UndoMap(undo, (before, after) => {
      this.#idBytes += (after?.groupId.length ?? 0) - (before?.groupId.length ?? 0);
    });
  }

  get size(): number {
    return this.#groups.size;
  }

  get memberCount(): number {
    return this.#memberCount;
  }

  /** Estimated memory used by all members. */
  get memberBytes(): number {
    return this.#memberBytes;
  }

  /** Total length of the group IDs. */
  get idBytes(): number {
    return this.#idBytes;
  }

  get(groupId: string): ConsumerGroup | undefined {
    return this.#groups.get(groupId);
  }

  values(): Iterable<ConsumerGroup> {
    return this.#groups.values();
  }

  /** Applies a record. Returns true if it created the group. */
  apply(record: ConsumerRecord): boolean {
    const { groupId } = record;
    let group = this.#groups.get(groupId);
    if (group !== undefined) {
      if (record.kind === 'epoch' && record.value === undefined) this.#delete(group);
      else this.#applyTo(group, record);
      return false;
    }
    // Ignore the remaining tombstones of a deleted group.
    if (record.value === undefined) return false;
    group = new ConsumerGroup(groupId, this.#undo, (members, bytes) => {
      this.#memberCount += members;
      this.#memberBytes += bytes;
    });
    this.#groups.set(groupId, group);
    this.#applyTo(group, record);
    return true;
  }

  #applyTo(group: ConsumerGroup, record: ConsumerRecord): void {
    const { groupEpoch } = group.epochs;
    applyTo(group, record);
    if (group.epochs.groupEpoch > groupEpoch) this.onEpochBump();
  }

  applyChange({ groupId, timers, nowMs, deadlinesHandled, checkedMetadata }: ConsumerChange): void {
    const group = this.#groups.get(groupId);
    if (group === undefined) {
      this.#clearTransientState(groupId);
      return;
    }
    this.timers.start(groupId, timers, nowMs);
    if (deadlinesHandled === true)
      this.timers.reschedule(groupId, nowMs, (memberId) => group.members.has(memberId));
    if (checkedMetadata !== undefined) this.#checkedMetadata.set(groupId, checkedMetadata);
  }

  /**
   * Returns true if the group's subscriptions have already been checked against this version of the topic
   * metadata. A check does not count if the group epoch has since been rolled back below the epoch at the
   * time of the check.
   */
  hasCheckedMetadata(groupId: string, version: object): boolean {
    const checkedMetadata = this.#checkedMetadata.get(groupId);
    const groupEpoch = this.#groups.get(groupId)?.epochs.groupEpoch ?? 0;
    return checkedMetadata?.version === version && checkedMetadata.groupEpoch <= groupEpoch;
  }

  /**
   * Starts each member's session and revocation timers, where they are needed and not already running. Called
   * after loading, and after a rollback, which can restore removed members.
   */
  restoreTimers(nowMs: number, config: ConsumerCoordinatorConfig): void {
    for (const { groupId, members } of this.#groups.values()) {
      const { sessionTimeoutMs } = config.forGroup(groupId);
      for (const { memberId, classic, state, rebalanceTimeoutMs } of members.values()) {
        const timers: TimerStart[] = [
          {
            memberId,
            kind: 'session',
            timeoutMs: classic?.sessionTimeoutMs ?? sessionTimeoutMs,
            unlessRunning: true,
          },
        ];
        if (state === 'UNREVOKED' && classic === undefined)
          timers.push({ memberId, kind: 'revocation', timeoutMs: rebalanceTimeoutMs, unlessRunning: true });
        this.timers.start(groupId, timers, nowMs);
      }
    }
  }

  #clearTransientState(groupId: string): void {
    this.timers.remove(groupId);
    this.#checkedMetadata.delete(groupId);
  }

  #delete(group: ConsumerGroup): void {
    this.#clearTransientState(group.groupId);
    for (const map of [group.members, group.targets, group.patterns])
      for (const key of map.keys()) map.delete(key);
    this.#groups.delete(group.groupId);
  }
}

function applyTo(group: ConsumerGroup, record: ConsumerRecord): void {
  const { epochs } = group;
  switch (record.kind) {
    case 'epoch':
      group.epochs = { ...epochs, ...record.value };
      return;
    case 'topics':
      group.epochs = { ...epochs, hasTopicsRecord: record.value !== undefined };
      return;
    case 'target-epoch':
      group.epochs = { ...epochs, ...(record.value ?? { assignmentEpoch: -1, assignedAtMs: 0 }) };
      return;
    case 'member-metadata':
      if (record.value === undefined) group.members.delete(record.memberId);
      else {
        const member = group.members.get(record.memberId) ?? newConsumerMember(record.memberId);
        group.members.set(record.memberId, { ...member, ...record.value });
      }
      return;
    case 'target':
      if (record.value === undefined) group.targets.delete(record.memberId);
      else group.targets.set(record.memberId, record.value);
      return;
    case 'assignment':
      applyAssignment(group, record);
      return;
    case 'pattern':
      if (record.value === undefined) group.patterns.delete(record.pattern);
      else group.patterns.set(record.pattern, record.value);
  }
}

function applyAssignment(
  group: ConsumerGroup,
  { memberId, value }: Extract<ConsumerRecord, { readonly kind: 'assignment' }>,
): void {
  const member = group.members.get(memberId);
  if (value !== undefined)
    group.members.set(memberId, { ...(member ?? newConsumerMember(memberId)), ...value });
  else if (member !== undefined) {
    // The member is being removed. Only clear its partitions here. The tombstone of the member's metadata
    // record comes later in the log and deletes the member.
    group.members.set(memberId, { ...member, assigned: NO_PARTITIONS, revoking: NO_PARTITIONS });
  }
}

/**
 * Creates a temporary empty group. It stands in for a group that is not stored yet, for example while the
 * first member joins.
 */
export const placeholderGroup = (groupId: string): ConsumerGroup => new ConsumerGroup(groupId, new UndoLog());
