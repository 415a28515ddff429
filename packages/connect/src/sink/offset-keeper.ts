// Keeps the committed offsets of sinks that have no running task: paused, stopped and failed sinks.
//
// A broker deletes a group's offsets when the group has been empty for offsets.retention.minutes (KIP-211),
// and the sink would then deliver its topics again. A commit does not extend that period, because it starts
// when the last member leaves. The keeper therefore joins each empty group and leaves it again.
//
// Invariants:
// - The keeper never fetches and never commits, so it cannot change an offset.
// - A group is empty again after its renewal, so an operator can still alter or delete its offsets.

import { type Kafka, KafkaError } from '@moldau/client';
import { createMembership } from '@moldau/client/internal';
import type { Timer } from '@moldau/runtime';
import type { ConnectorLogger } from '../connector-log.ts';
import { errorMessage } from './retry.ts';

export interface OffsetKeeperOptions {
  readonly kafka: Kafka;
  /** Returns the consumer groups of the sinks that this process is responsible for. */
  readonly groups: () => Iterable<string>;
  /** Called at each search for groups that are due. `signal` aborts when the keeper closes. */
  readonly onCheck?: (signal: AbortSignal) => void;
  readonly logger: ConnectorLogger;
}

/** Half of the shortest common offsets.retention.minutes, which was Kafka's default before 2.0. */
const RENEWAL_INTERVAL_MS = 12 * 3_600_000;
/** How often the keeper looks for groups that are due. A failed renewal is retried at this interval. */
const CHECK_INTERVAL_MS = 60_000;
const JOIN_TIMEOUT_MS = 30_000;
const SESSION_TIMEOUT_MS = 10_000;

export class OffsetKeeper {
  readonly #options: OffsetKeeperOptions;
  readonly #closing = new AbortController();
  /** When each group was last renewed or had members. It is wall-clock time, which the broker also uses. */
  #renewedAt = new Map<string, number>();
  #timer: Timer | undefined;
  #check: Promise<void> | undefined;

  constructor(options: OffsetKeeperOptions) {
    this.#options = options;
    this.#scheduleCheck();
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
    this.#options.onCheck?.(signal);
    this.#renewedAt = new Map(Array.from(groups(), (group) => [group, this.#renewedAt.get(group) ?? 0]));
    for (const [group, renewedAt] of this.#renewedAt) {
      if (Math.abs(clock.now() - renewedAt) < RENEWAL_INTERVAL_MS) continue;
      try {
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
}

async function renewIfEmpty({ admin, cluster }: Kafka, group: string, signal: AbortSignal): Promise<void> {
  const description = await admin.groups.describe(group, { signal }).catch((error: unknown) => {
    if (error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND') return undefined;
    throw error;
  });
  if (description?.state !== 'Empty') return;
  const topics = new Set((await admin.groups.committed(group, { signal })).map(({ topic }) => topic));
  if (topics.size === 0) return;
  signal.throwIfAborted();
  const membership = createMembership(cluster, {
    groupId: group,
    protocol: 'classic',
    // A task that starts during the renewal must find a common assignor.
    assignors: ['cooperative-sticky', 'range'],
    sessionTimeout: SESSION_TIMEOUT_MS,
    heartbeatInterval: SESSION_TIMEOUT_MS / 4,
    rebalanceTimeout: SESSION_TIMEOUT_MS,
  });
  // While a group has members, the offsets of the topics that they do not subscribe to can expire.
  membership.subscribe([...topics]);
  const { promise: joined, resolve, reject } = Promise.withResolvers<void>();
  const onAbort = (): void => reject(signal.reason);
  signal.addEventListener('abort', onAbort);
  const timer = cluster.clock.setTimer(JOIN_TIMEOUT_MS, () =>
    reject(new Error(`Joining the group timed out after ${JOIN_TIMEOUT_MS} ms.`)),
  );
  try {
    membership.start({
      assigned: () => {},
      revoke: () => Promise.resolve(),
      lost: () => {},
      changed: (state) => {
        if (state.state === 'running') resolve();
        else if (state.state === 'failed') reject(state.error);
      },
    });
    await joined;
  } finally {
    timer.cancel();
    signal.removeEventListener('abort', onAbort);
    await membership.leave();
  }
}
