// Plans fetches without visiting idle partitions.
//
//   active ──at the log end, and unchanged since the last request──> idle, in its broker's fetch session
//      │ └───paused────────────────────────────────────────────────> idle, in no session
//      └<──`markChanged()`, new metadata, a new assignment, or an expired preferred replica──┘
//
// A partition in any other condition, such as a backoff or a full buffer, stays active.
//
// Invariant: planning an idle partition would yield what its fetch session already has. A missed change would
// stall the partition silently, so an occasional audit checks this.

import { invariant } from '@moldau/primitives';
import type { Cluster, ClusterImage } from '../../cluster/cluster.ts';
import type { AssignedPartition, IdleWatch, Isolation } from '../assigned-partition.ts';
import { type FetchPlan, planFetches, type RequestedPartition } from './fetch-plan.ts';
import { FetchSessionHandler, isSameFetch } from './fetch-session.ts';

/** The average number of partitions that the audits visit per plan. */
const AUDITED_PER_PLAN = 4;

/** The fetch session of one broker, and the watch that its idle partitions share. */
export interface BrokerSession extends IdleWatch {
  readonly session: FetchSessionHandler<RequestedPartition>;
}

export class FetchPlanner {
  readonly #cluster: Pick<Cluster, 'image' | 'logger'>;
  readonly #partitions: ReadonlyMap<string, AssignedPartition>;
  readonly #isolation: Isolation;
  readonly #active = new Set<AssignedPartition>();
  readonly #sessions = new Map<number, BrokerSession>();
  readonly #pausedWatch: IdleWatch = { endConfirmedAt: 0, onChanged: (each) => this.#active.add(each) };
  #image: ClusterImage | undefined;
  /** The monotonic time from which a plan must visit all partitions, in ms. */
  #fullScanAt = -Infinity;
  #plansSinceAudit = 0;

  constructor(
    cluster: Pick<Cluster, 'image' | 'logger'>,
    partitions: ReadonlyMap<string, AssignedPartition>,
    isolation: Isolation,
  ) {
    this.#cluster = cluster;
    this.#isolation = isolation;
    this.#partitions = partitions;
  }

  get active(): ReadonlySet<AssignedPartition> {
    return this.#active;
  }

  /** Makes the next plan visit all partitions. */
  requireFullScan(): void {
    this.#fullScanAt = -Infinity;
  }

  sessionOf(broker: number): BrokerSession {
    const known = this.#sessions.get(broker);
    if (known !== undefined) return known;
    const session = new FetchSessionHandler<RequestedPartition>();
    const onChanged = (partition: AssignedPartition): void => {
      session.markActive(partition.key);
      this.#active.add(partition);
    };
    const created = { session, endConfirmedAt: 0, onChanged };
    this.#sessions.set(broker, created);
    return created;
  }

  /** Plans the active partitions. A broker that has only idle partitions gets an empty plan. */
  plan(now: number, allowance: number): FetchPlan {
    const { image } = this.#cluster;
    if (image !== this.#image || now >= this.#fullScanAt) this.#activateAll();
    else if (++this.#plansSinceAudit * AUDITED_PER_PLAN >= this.#partitions.size) this.#audit(now, allowance);
    const plan = planFetches(this.#active, image, now, allowance);
    for (const partition of plan.paused) this.#markIdle(partition, this.#pausedWatch);
    for (const [broker, { session }] of this.#sessions) {
      if (session.idle.size > 0 && !plan.brokers.has(broker))
        plan.brokers.set(broker, { requested: new Map(), draining: [] });
    }
    return plan;
  }

  /** Passes the partitions of the latest plan to the broker's session, and marks those that are idle. */
  prepare(broker: number, requested: Map<string, RequestedPartition>, now: number): void {
    const watch = this.sessionOf(broker);
    watch.session.prepare(requested);
    for (const [key, { assigned }] of requested) {
      const isAtEnd = assigned.fetchOffset >= assigned.endOffset(this.#isolation);
      // An idle partition adopts the confirmation of the previous response, which must have covered it.
      const isConfirmed = assigned.endConfirmedAt >= watch.endConfirmedAt;
      if (!isAtEnd || !isConfirmed || !watch.session.markIdle(key)) continue;
      this.#markIdle(assigned, watch);
      if (assigned.preferredUntil > now)
        this.#fullScanAt = Math.min(this.#fullScanAt, assigned.preferredUntil);
    }
  }

  #markIdle(partition: AssignedPartition, watch: IdleWatch): void {
    partition.idleWatch = watch;
    this.#active.delete(partition);
  }

  #activateAll(): void {
    this.#image = this.#cluster.image;
    this.#fullScanAt = Infinity;
    this.#active.clear();
    for (const partition of this.#partitions.values()) {
      partition.markChanged();
      this.#active.add(partition);
    }
  }

  #audit(now: number, allowance: number): void {
    const { image, logger } = this.#cluster;
    this.#plansSinceAudit = 0;
    const skipped = [...this.#partitions.values()].filter((partition) => !this.#active.has(partition));
    const { brokers, paused } = planFetches(skipped, image, now, allowance);
    let unexplained = skipped.length - paused.length;
    try {
      for (const [broker, { session }] of this.#sessions) {
        unexplained -= session.idle.size;
        for (const [key, idle] of session.idle) {
          const planned = brokers.get(broker)?.requested.get(key);
          const isCurrent = planned?.positionVersion === idle.positionVersion && isSameFetch(planned, idle);
          invariant(isCurrent, 'an idle partition has changed');
        }
      }
      invariant(unexplained === 0, 'an idle partition is neither paused nor in a fetch session');
    } catch (err) {
      logger.warn(
        { event: 'consumer.fetch_plan_outdated', err },
        'consumer has missed a change of a partition',
      );
      this.#activateAll();
    }
  }
}
