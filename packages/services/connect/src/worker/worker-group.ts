// This worker's membership in the worker group: the slots that it owns, and whether it is the leader.
//
//     joining ──> running (`slots` and `isLeader` are valid) ──rebalance──> sources are stopped ──> joining
//
// Members subscribe to the config and offsets topics only to have partitions assigned, and do not consume
// them through the group. Each partition of the offsets topic is a slot, whose owner runs the tasks that are
// placed in it. The owner of the config topic's single partition is the leader. The member that computes the
// assignment gives that partition to itself, because only that member knows the full assignment.
//
// Invariant: a source task is stopped before another worker can own its slot. Sink tasks keep running during
// a rebalance, because their own consumer groups guarantee one owner per partition. So do collectors.

import type { CustomAssignor, Kafka, SubscribedMember } from '@moldau/client';
import { createMembership, type Membership } from '@moldau/client/service';
import { CONNECT_ASSIGNOR } from '@moldau/protocol';
import { assignSlots, type SlotAssignment, type SlotLoad } from './task-assignment.ts';

export interface WorkerGroupOptions {
  readonly kafka: Kafka;
  readonly group: string;
  /** This worker's id, which is its address as host:port. */
  readonly worker: string;
  /** The name of the config topic. */
  readonly configTopic: string;
  /** The name of the offsets topic. */
  readonly offsetsTopic: string;
  readonly sessionTimeout: number;
  /** Returns the slots that have tasks, for computing an assignment. */
  readonly loads: () => readonly SlotLoad[];
  /** Stops this worker's sources, and resolves when they have stopped. */
  readonly stopSources: () => Promise<void>;
  /** Called when a rebalance has completed, whether or not the assignment changed. */
  readonly onStable: () => void;
  /** Called if two workers have the same id. */
  readonly onDuplicateId: () => void;
  readonly onFailure: (error: Error) => void;
}

const REBALANCE_TIMEOUT_MS = 60_000;
const HEARTBEATS_PER_SESSION = 3;

export class WorkerGroup {
  readonly #options: WorkerGroupOptions;
  readonly #membership: Membership;
  readonly #slots = new Set<number>();
  #isLeader = false;
  #assignment: SlotAssignment = new Map();
  #waiters: (() => void)[] = [];

  constructor(options: WorkerGroupOptions) {
    this.#options = options;
    const { kafka, group, sessionTimeout, configTopic, offsetsTopic } = options;
    this.#membership = createMembership(kafka.cluster, {
      groupId: group,
      protocol: 'classic',
      assignors: [this.#assignor()],
      sessionTimeout,
      heartbeatInterval: Math.ceil(sessionTimeout / HEARTBEATS_PER_SESSION) - 1,
      rebalanceTimeout: REBALANCE_TIMEOUT_MS,
    });
    this.#membership.subscribe([configTopic, offsetsTopic]);
  }

  /** True if no rebalance is in progress, so that `slots` and `isLeader` are valid. */
  get running(): boolean {
    return this.#membership.state.state === 'running';
  }

  /** Why the worker cannot join its group, if it keeps failing to. */
  get stallReason(): string | undefined {
    const { state } = this.#membership;
    if (state.state === 'running') return undefined;
    return state.state === 'stalled' ? state.reason : this.#options.kafka.cluster.unreachable?.message;
  }

  get slots(): ReadonlySet<number> {
    return this.#slots;
  }

  get isLeader(): boolean {
    return this.running && this.#isLeader;
  }

  /** The slots of all workers. Only the leader knows this assignment. */
  get assignment(): SlotAssignment {
    return this.#assignment;
  }

  join(): void {
    this.#membership.start({
      assigned: (partitions) => {
        for (const { topic, partition } of partitions)
          if (topic === this.#options.offsetsTopic) this.#slots.add(partition);
          else this.#isLeader = true;
      },
      // The rebalance protocol is eager, so every rebalance revokes all partitions.
      revoke: async () => {
        await this.#options.stopSources();
        this.#clearAssignment();
      },
      lost: () => {
        this.#clearAssignment();
        void this.#options.stopSources();
      },
      changed: (state) => {
        if (state.state === 'failed') this.#options.onFailure(state.error);
        if (state.state !== 'running') return;
        const waiters = this.#waiters;
        this.#waiters = [];
        for (const resolve of waiters) resolve();
        this.#options.onStable();
      },
    });
  }

  /** Resolves when no rebalance is in progress. */
  async waitUntilStable(): Promise<void> {
    if (!this.running) await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }

  leave(): Promise<void> {
    return this.#membership.leave();
  }

  #clearAssignment(): void {
    this.#slots.clear();
    this.#isLeader = false;
  }

  #assignor(): CustomAssignor {
    const { worker, configTopic, offsetsTopic, loads, onDuplicateId } = this.#options;
    const workerId = ({ userData }: SubscribedMember): string => Buffer.from(userData ?? []).toString();
    return {
      name: CONNECT_ASSIGNOR,
      userData: Buffer.from(worker),
      assign: (topics, members) => {
        // Workers with the same id cannot be distinguished, so only the first of them gets slots.
        const memberIdByWorker = new Map(
          members.toReversed().map((member) => [workerId(member), member.memberId]),
        );
        if (memberIdByWorker.size < members.length) onDuplicateId();
        this.#assignment = assignSlots([...memberIdByWorker.keys()], topics.get(offsetsTopic) ?? 0, loads());
        return new Map(
          [...memberIdByWorker].map(([name, member]) => {
            const slots = this.#assignment
              .get(name)!
              .map((partition) => ({ topic: offsetsTopic, partition }));
            return [member, name === worker ? [...slots, { topic: configTopic, partition: 0 }] : slots];
          }),
        );
      },
    };
  }
}
