// Manages the share partitions that this broker leads.
//
// A share partition is loaded from the share coordinator on first use. It is closed when its group's last
// session on this broker ends. The next use loads the persisted state again, because an administrator might
// have reset the group's offsets in the meantime.
import type { CooperativeScheduler } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import type { Clock, Random } from '@moldau/runtime';
import type { ShareGroupConfig } from '../config/definitions/group-configs.ts';
import { shareKey, type SharePartitionId } from '../coordinator/share/share-records.ts';
import { EARLIEST_TIMESTAMP, findOffset, LATEST_TIMESTAMP } from '../partition/find-offset.ts';
import type { Partition } from '../partition/partition.ts';
import type { Decompressor } from '../resources/decompressor.ts';
import { InFlightRecords } from './in-flight-records.ts';
import { SharePartition, type SharePartitionOptions, toMemberError } from './share-partition.ts';
import type { ShareStateStore } from './share-state-store.ts';

const ISO_DURATION =
  /^([-+]?)P(?:([-+]?\d+)D)?(?:T(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+(?:[.,]\d*)?)S)?)?$/i;

export interface SharePartitionManagerOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly store: ShareStateStore;
  readonly getConfig: (groupId: string, isWorker?: boolean) => ShareGroupConfig;
  readonly deadLetters: SharePartitionOptions['deadLetters'];
  readonly onExhausted: SharePartitionOptions['onExhausted'];
  readonly onLost: SharePartitionOptions['onLost'];
  readonly scheduler: CooperativeScheduler;
  readonly decompression: Decompressor;
}

/** A partition that this broker leads, and its leader epoch. */
export interface LeaderPartition {
  readonly partition: Partition;
  readonly leaderEpoch: number;
  /** Whether a worker asks. A new group then has the defaults of workers. */
  readonly isWorker?: boolean;
  /** Whether a new group starts at the earliest record, whatever its config. */
  readonly startsAtEarliest?: boolean;
}

const BY_DURATION = 'by_duration:';
/** Reads the stored state without fencing a leader. */
const ANY_LEADER_EPOCH = -1;

export class SharePartitionManager {
  readonly #options: SharePartitionManagerOptions;
  readonly #open = new Map<string, SharePartition>();
  readonly #opening = new Map<string, Promise<SharePartition | ErrorCode>>();
  /** The closed share partitions that still have writes in flight, or dead letters to retry. */
  readonly #closing = new Map<string, SharePartition>();
  readonly #groups = new Map<string, Set<string>>();
  #closed = false;

  constructor(options: SharePartitionManagerOptions) {
    this.#options = options;
  }

  /** Lists the open share partitions. */
  all(): Iterable<SharePartition> {
    return this.#open.values().filter(({ closed }) => !closed);
  }

  /** Returns the share partition if it is open. */
  find(id: SharePartitionId): SharePartition | undefined {
    const found = this.#open.get(shareKey(id));
    return found?.closed === true ? undefined : found;
  }

  /** Returns the share partition, loading it if necessary. Resolves with an error code if loading fails. */
  get(id: SharePartitionId, leader: LeaderPartition): SharePartition | Promise<SharePartition | ErrorCode> {
    const key = shareKey(id);
    const open = this.#open.get(key);
    if (open !== undefined) {
      if (!open.closed && open.partition === leader.partition && open.leaderEpoch === leader.leaderEpoch)
        return open;
      this.#drop(id.groupId, key);
    }
    let opening = this.#opening.get(key);
    if (opening === undefined) {
      opening = this.#load(id, leader).finally(() => this.#opening.delete(key));
      this.#opening.set(key, opening);
    }
    return opening;
  }

  /**
   * Returns a copy of the durable state, without opening the share partition.
   * @param autoOffsetReset where a group starts that has never fetched. Default: the group's config.
   */
  async readStored(
    id: SharePartitionId,
    partition: Partition,
    autoOffsetReset = this.#options.getConfig(id.groupId).autoOffsetReset,
  ): Promise<InFlightRecords | ErrorCode> {
    const { store, getConfig } = this.#options;
    const { errorCode, startOffset, stateBatches } = await store.read(id, ANY_LEADER_EPOCH);
    const isInitialized = errorCode !== ErrorCode.INVALID_REQUEST;
    if (isInitialized && errorCode !== ErrorCode.NONE) return errorCode;
    if (partition.closed) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    if (isInitialized && startOffset >= 0) return new InFlightRecords(startOffset, stateBatches);
    return new InFlightRecords(
      await this.#resolveStartOffset(partition, { ...getConfig(id.groupId), autoOffsetReset }),
    );
  }

  /**
   * Closes the share partitions of a group while it has no session on this broker. A share partition stays
   * open until the locks of disconnected workers have expired.
   */
  closeUnused(groupId: string, hasSession: () => boolean): void {
    if (hasSession()) return;
    for (const key of this.#groups.get(groupId) ?? []) {
      const open = this.#open.get(key)!;
      if (open.closed || !open.servesWorkers || open.state.acquiredCount === 0) this.#drop(groupId, key);
      else open.onUnlocked = () => this.closeUnused(groupId, hasSession);
    }
  }

  closePartition(id: SharePartitionId): void {
    this.#drop(id.groupId, shareKey(id));
  }

  close(): void {
    this.#closed = true;
    for (const [key, { groupId }] of this.#open) this.#drop(groupId, key);
    for (const closing of this.#closing.values()) closing.stopDeadLetters();
  }

  #drop(groupId: string, key: string): void {
    const open = this.#open.get(key);
    if (open !== undefined) {
      open.close();
      this.#closing.set(key, open);
      void open.flushed().then(() => this.#closing.get(key) === open && this.#closing.delete(key));
    }
    this.#open.delete(key);
    const keys = this.#groups.get(groupId);
    keys?.delete(key);
    if (keys?.size === 0) this.#groups.delete(groupId);
  }

  async #load(
    id: SharePartitionId,
    { partition, leaderEpoch, isWorker, startsAtEarliest = false }: LeaderPartition,
  ): Promise<SharePartition | ErrorCode> {
    const { clock, random, store, getConfig, deadLetters, onExhausted, onLost } = this.#options;
    // If this share partition was open before, wait until its remaining writes have completed.
    const previous = this.#closing.get(shareKey(id));
    previous?.stopDeadLetters();
    await previous?.flushed();
    const state = await store.read(id, leaderEpoch);
    if (state.errorCode !== ErrorCode.NONE) return toMemberError(state.errorCode);
    const needsStartOffset = state.startOffset < 0;
    const startOffset = needsStartOffset
      ? await this.#resolveStartOffset(partition, {
          ...getConfig(id.groupId, isWorker),
          ...(startsAtEarliest && { autoOffsetReset: 'earliest' }),
        })
      : state.startOffset;
    if (this.#closed) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    const config = (forWorker?: boolean): ShareGroupConfig => getConfig(id.groupId, forWorker);
    const opened = new SharePartition(
      { id, partition, leaderEpoch, clock, random, store, config, deadLetters, onExhausted, onLost },
      { ...state, startOffset },
    );
    if (needsStartOffset) {
      const error = await opened.storeStartOffset();
      if (error !== ErrorCode.NONE) {
        opened.close();
        return toMemberError(error);
      }
    }
    const key = shareKey(id);
    this.#open.set(key, opened);
    const keys = this.#groups.get(id.groupId) ?? new Set();
    this.#groups.set(id.groupId, keys.add(key));
    return opened;
  }

  /** Resolves `share.auto.offset.reset` for a group that has no start offset yet. */
  async #resolveStartOffset(
    partition: Partition,
    { autoOffsetReset, readCommitted }: ShareGroupConfig,
  ): Promise<number> {
    const { clock } = this.#options;
    const timestamp = autoOffsetReset.startsWith(BY_DURATION)
      ? Math.max(0, clock.now() - parseIsoDurationMs(autoOffsetReset.slice(BY_DURATION.length)))
      : autoOffsetReset === 'earliest'
        ? EARLIEST_TIMESTAMP
        : LATEST_TIMESTAMP;
    const { offset } = await findOffset(partition, timestamp, readCommitted, -1, {
      ...this.#options,
      owner: this,
    });
    // A negative offset means that no record exists at or after the timestamp.
    return offset < 0 ? partition.highWatermark : offset;
  }
}

/**
 * Parses an ISO 8601 duration as Java does (PnDTnHnMn.nS, with optional signs) and returns milliseconds.
 * Returns 0 for invalid text, which config validation has already excluded.
 */
function parseIsoDurationMs(text: string): number {
  const [, sign, days = '0', hours = '0', minutes = '0', seconds = '0'] = ISO_DURATION.exec(text) ?? [];
  const total =
    ((Number(days) * 24 + Number(hours)) * 60 + Number(minutes)) * 60 + Number(seconds.replace(',', '.'));
  return Math.round(total * 1000) * (sign === '-' ? -1 : 1);
}
