// This worker's membership in the worker group: the slots that it owns, and whether it is the leader.
//
//     joining ──> running (`slots` and `isLeader` are valid) ──rebalance──> sources are stopped ──> joining
//
// Members subscribe to the config and offsets topics, but do not consume them through the group. Each
// partition of the offsets topic is a slot. The single partition of the config topic stands for leadership.
// The group leader assigns that partition to itself, because it knows the full assignment.
//
// Invariants: a source is stopped before another worker can own its slot. Sinks keep running during a
// rebalance, because their own consumer groups guarantee one owner per partition.

import type { Kafka } from '@moldau/client';
import { createMembership } from '@moldau/client/consumer/group/create-membership.ts';
import type { OwnAssignor, SubscribedMember } from '@moldau/client/consumer/group/assignor/own-assignor.ts';
import type { Membership } from '@moldau/client/consumer/membership.ts';
import { shareSlots, type Shares, type SlotLoad } from './work-shares.ts';

export interface WorkerGroupOptions {
  readonly kafka: Kafka;
  readonly group: string;
  /** This worker's id, which is its address as host:port. */
  readonly worker: string;
  readonly configs: string;
  readonly offsets: string;
  readonly sessionTimeout: number;
  readonly loads: () => readonly SlotLoad[];
  /** Stops this worker's sources, and resolves when they have stopped. */
  readonly stopSources: () => Promise<void>;
  /** Called when a rebalance has completed. The assignment may have changed. */
  readonly settled: () => void;
  /** Called if two workers have the same id. */
  readonly twice: () => void;
  readonly failed: (error: Error) => void;
}

const REBALANCE_MS = 60_000;
const HEARTBEATS_A_SESSION = 3;

export class WorkerGroup {
  readonly #options: WorkerGroupOptions;
  readonly #membership: Membership;
  readonly #slots = new Set<number>();
  #leads = false;
  #shares: Shares = new Map();
  #waiting: (() => void)[] = [];

  constructor(options: WorkerGroupOptions) {
    this.#options = options;
    const { kafka, group, sessionTimeout, configs, offsets } = options;
    this.#membership = createMembership(kafka.cluster, {
      groupId: group,
      protocol: 'classic',
      assignors: [this.#assignor()],
      sessionTimeout,
      heartbeatInterval: Math.ceil(sessionTimeout / HEARTBEATS_A_SESSION) - 1,
      rebalanceTimeout: REBALANCE_MS,
    });
    this.#membership.subscribe([configs, offsets]);
  }

  /** True if no rebalance is in progress, so that `slots` and `isLeader` are valid. */
  get running(): boolean {
    return this.#membership.state.state === 'running';
  }

  get slots(): ReadonlySet<number> {
    return this.#slots;
  }

  get leads(): boolean {
    return this.running && this.#leads;
  }

  /** The slots of all workers. Known only on the leader. */
  get shares(): Shares {
    return this.#shares;
  }

  join(): void {
    this.#membership.start({
      assigned: (partitions) => {
        for (const { topic, partition } of partitions)
          if (topic === this.#options.offsets) this.#slots.add(partition);
          else this.#leads = true;
      },
      // The protocol is eager, so all partitions are revoked.
      revoke: async () => {
        await this.#options.stopSources();
        this.#forget();
      },
      lost: () => {
        this.#forget();
        void this.#options.stopSources();
      },
      changed: (state) => {
        if (state.state === 'failed') this.#options.failed(state.error);
        if (state.state !== 'running') return;
        const waiting = this.#waiting;
        this.#waiting = [];
        for (const resolve of waiting) resolve();
        this.#options.settled();
      },
    });
  }

  /** Resolves when no rebalance is in progress. */
  async rest(): Promise<void> {
    if (!this.running) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  leave(): Promise<void> {
    return this.#membership.leave();
  }

  #forget(): void {
    this.#slots.clear();
    this.#leads = false;
  }

  #assignor(): OwnAssignor {
    const { worker, configs, offsets, loads, twice } = this.#options;
    const nameOf = ({ userData }: SubscribedMember): string => Buffer.from(userData ?? []).toString();
    return {
      name: 'moldau-connect',
      userData: Buffer.from(worker),
      assign: (topics, members) => {
        // Workers with the same id cannot be distinguished, so only the first one gets slots.
        const byName = new Map(members.toReversed().map((member) => [nameOf(member), member.memberId]));
        if (byName.size < members.length) twice();
        this.#shares = shareSlots([...byName.keys()], topics.get(offsets) ?? 0, loads());
        return new Map(
          [...byName].map(([name, member]) => {
            const shared = this.#shares.get(name)!.map((partition) => ({ topic: offsets, partition }));
            return [member, name === worker ? [...shared, { topic: configs, partition: 0 }] : shared];
          }),
        );
      },
    };
  }
}
