// Keeps the committed offsets of sinks that have no running task: paused, stopped and failed sinks.
//
// A broker deletes a group's offsets when the group has been empty for offsets.retention.minutes (KIP-211),
// and the sink would then deliver its topics again. A commit does not extend that period, because it starts
// when the last member leaves. The keeper therefore joins each empty group and leaves it again.
//
// Invariants:
// - The keeper never fetches and never commits, so it cannot change an offset.
// - A group is empty again after its renewal, so an operator can still alter or delete its offsets.

import { type Kafka, KafkaError, type Logger } from '@moldau/client';
import { createMembership, type GroupMetadata } from '@moldau/client/service';
import type { Timer } from '@moldau/runtime';
import { errorMessage, isRejection } from '../toolkit/retry.ts';

export interface OffsetKeeperOptions {
  readonly kafka: Kafka;
  /** Returns the consumer groups of the sinks. */
  readonly groups: () => readonly string[];
  /** Returns true if this process renews their offsets. */
  readonly isResponsible: () => boolean;
  /** Returns true if offsets that expire would be restored. */
  readonly hasBackup: () => boolean;
  /** Called at each search for groups that are due. */
  readonly onCheck: () => void;
  readonly logger: Logger;
}

/** The interval is a quarter of offsets.retention.minutes, if that is shorter. */
const MAX_RENEWAL_INTERVAL_MS = 12 * 3_600_000;
const RETENTION_CACHE_MS = 3_600_000;
/** How often the keeper looks for groups that are due. A failed renewal is retried at this interval. */
const CHECK_INTERVAL_MS = 60_000;
const JOIN_TIMEOUT_MS = 30_000;
/** A broker can reject a shorter timeout than the default of consumers (group.min.session.timeout.ms). */
const SESSION_TIMEOUT_MS = 45_000;
const HEARTBEAT_INTERVAL_MS = 2500;
const REBALANCE_TIMEOUT_MS = 10_000;

export class OffsetKeeper {
  readonly #options: OffsetKeeperOptions;
  readonly #closing = new AbortController();
  /** When each group was last renewed or had members. It is wall-clock time, which the broker also uses. */
  #renewedAt = new Map<string, number>();
  #retention: { readonly ms: number; readonly readAt: number } | undefined;
  #timer: Timer | undefined;
  #check: Promise<void> | undefined;

  constructor(options: OffsetKeeperOptions) {
    this.#options = options;
    this.#scheduleCheck();
  }

  /** Returns the last time at which the group is known to have had a member, or 0. */
  renewedAt(group: string): number {
    return this.#renewedAt.get(group) ?? 0;
  }

  /** Records that the group has a member now. */
  markRenewed(group: string): void {
    this.#renewedAt.set(group, this.#options.kafka.cluster.clock.now());
  }

  /**
   * Returns the broker's offsets.retention.minutes in ms, or 0 if the broker does not disclose it.
   *
   * @throws KafkaError if Kafka is unavailable
   */
  async retentionMs(options: { signal: AbortSignal | undefined; fresh?: boolean }): Promise<number> {
    const { kafka } = this.#options;
    const readAt = kafka.cluster.clock.now();
    const cached = options.fresh === true ? undefined : this.#retention;
    if (cached !== undefined && Math.abs(readAt - cached.readAt) < RETENTION_CACHE_MS) return cached.ms;
    const ms = await readRetentionMs(kafka, options.signal);
    this.#retention = { ms, readAt };
    return ms;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#timer?.cancel();
    await this.#check;
  }

  #scheduleCheck(): void {
    if (this.#closing.signal.aborted) return;
    this.#timer = this.#options.kafka.cluster.clock.setTimer(CHECK_INTERVAL_MS, () => {
      this.#check = this.#renewDueGroups().finally(() => this.#scheduleCheck());
    });
  }

  async #renewDueGroups(): Promise<void> {
    const { kafka, groups, logger } = this.#options;
    const { clock } = kafka.cluster;
    const { signal } = this.#closing;
    const current = groups();
    this.#renewedAt = new Map(current.map((group) => [group, this.renewedAt(group)]));
    if (!this.#options.isResponsible()) return;
    this.#options.onCheck();
    for (const group of current) {
      try {
        const intervalMs = await this.#renewalIntervalMs(signal);
        if (Math.abs(clock.now() - this.renewedAt(group)) < intervalMs) continue;
        const startedAt = clock.now();
        await renewIfEmpty(kafka, group, signal);
        this.#renewedAt.set(group, startedAt);
      } catch (error) {
        if (signal.aborted) return;
        logger.warn(
          { event: 'sink.offset_renewal_failed', group, reason: errorMessage(error) },
          'offsets of an idle sink could not be renewed, will retry',
        );
      }
    }
  }

  /** If the retention is unknown and there is no backup, only a renewal at every check is safe. */
  async #renewalIntervalMs(signal: AbortSignal): Promise<number> {
    const retentionMs = await this.retentionMs({ signal });
    if (retentionMs === 0 && this.#options.hasBackup()) return MAX_RENEWAL_INTERVAL_MS;
    return Math.min(retentionMs / 4, MAX_RENEWAL_INTERVAL_MS);
  }
}

async function readRetentionMs({ admin }: Kafka, signal: AbortSignal | undefined): Promise<number> {
  const name = 'offsets.retention.minutes';
  const options = signal && { signal };
  try {
    const [broker] = (await admin.cluster.describe(options)).brokers;
    const resource = { type: 'broker', name: String(broker!.id) } as const;
    const configs = await admin.configs.describe(resource, { ...options, names: [name] });
    return Number(configs.get(name)?.value) * 60_000 || 0;
  } catch (error) {
    if (isRejection(error)) return 0;
    throw error;
  }
}

async function renewIfEmpty(kafka: Kafka, group: string, signal: AbortSignal): Promise<void> {
  if (await hasMembers(kafka, group, signal)) return;
  const offsets = await kafka.admin.groups.committed(group, { signal });
  if (offsets.length > 0) await runAsMember(kafka, { group, offsets, signal }, async () => {});
}

/**
 * Returns false if the group is empty or does not exist.
 *
 * @throws KafkaError
 */
export async function hasMembers({ admin }: Kafka, group: string, signal?: AbortSignal): Promise<boolean> {
  try {
    return (await admin.groups.describe(group, signal && { signal })).state !== 'Empty';
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND') return false;
    throw error;
  }
}

interface MemberOptions {
  readonly group: string;
  /** The member subscribes to the topics of these offsets. */
  readonly offsets: readonly { readonly topic: string }[];
  readonly signal: AbortSignal | undefined;
}

/**
 * Joins the group, runs `action` and leaves the group. The member does not fetch.
 *
 * @throws an error if the member cannot join, or the error of `action`
 */
export async function runAsMember<T>(
  { cluster }: Kafka,
  { group, offsets, signal }: MemberOptions,
  action: (member: GroupMetadata) => Promise<T>,
): Promise<T> {
  signal?.throwIfAborted();
  const membership = createMembership(cluster, {
    groupId: group,
    protocol: 'classic',
    // A task that starts during the renewal must find a common assignor.
    assignors: ['cooperative-sticky', 'range'],
    sessionTimeout: SESSION_TIMEOUT_MS,
    heartbeatInterval: HEARTBEAT_INTERVAL_MS,
    rebalanceTimeout: REBALANCE_TIMEOUT_MS,
  });
  // While a group has members, the offsets of the topics that they do not subscribe to can expire.
  membership.subscribe([...new Set(offsets.map(({ topic }) => topic))]);
  const { promise: joined, resolve, reject } = Promise.withResolvers<GroupMetadata>();
  const onAbort = (): void => reject(signal?.reason);
  signal?.addEventListener('abort', onAbort);
  const timer = cluster.clock.setTimer(JOIN_TIMEOUT_MS, () =>
    reject(new Error(`Joining the group timed out after ${JOIN_TIMEOUT_MS} ms.`)),
  );
  try {
    membership.start({
      assigned: () => {},
      revoke: () => Promise.resolve(),
      lost: () => {},
      changed: (state) => {
        if (state.state === 'running') resolve(membership.metadata!);
        else if (state.state === 'failed') reject(state.error);
      },
    });
    return await action(await joined);
  } finally {
    timer.cancel();
    signal?.removeEventListener('abort', onAbort);
    await membership.leave();
  }
}
