// Simulates the cluster's metadata store and leases. There is one authoritative image, which each process
// follows with a delay.
//
// A proposal is applied to the authoritative image and then replicated to all processes in order. It resolves
// once the proposer has received it.
//
// A disconnected process neither receives changes nor renews its lease. When the lease expires, the others
// remove it. It rejoins when it reconnects.
//
// Invariants: as in PostgreSQL, a leader change and its fencing are atomic.
import assert from 'node:assert/strict';
import { sleep } from '@moldau/primitives';
import type { SeededRandom, SimulatedScheduler } from '@moldau/runtime/simulated';
import { planMembershipChange } from '../../src/metadata/controller/membership.ts';
import { applyChanges, emptyImage } from '../../src/metadata-image/apply-change.ts';
import type { MetadataChange } from '../../src/metadata-image/change.ts';
import type { BrokerImage, MetadataImage } from '../../src/metadata-image/image.ts';
import {
  getChangedTopics,
  ImagePublisher,
  MetadataError,
  type MetadataStore,
} from '../../src/metadata/metadata-store.ts';
import { diffPartitionRows } from '../../src/metadata/postgres/metadata-tables.ts';
import type { SimulatedSequencer } from '../storage/cluster/simulated-sequencer.ts';

export const LEASE_MS = 500;
const RENEWALS_PER_LEASE = 5;
const ONE_WAY_LATENCY = { minMs: 0.2, maxMs: 3 };
const REQUEST_TIMEOUT_MS = 2_000;
const CLUSTER_ID = 'AAAAAAAAAAAAAAAAAAAAAQ';

interface ImageUpdate {
  readonly image: MetadataImage;
  readonly topics: ReadonlySet<string>;
}

export class SimulatedMetadata {
  readonly scheduler: SimulatedScheduler;
  readonly random: SeededRandom;
  readonly #sequencer: SimulatedSequencer;
  readonly members = new Set<MetadataMember>();
  readonly leaseMs: number;
  image: MetadataImage;

  constructor(
    scheduler: SimulatedScheduler,
    sequencer: SimulatedSequencer,
    leaseMs: number,
    clusterId = CLUSTER_ID,
  ) {
    this.leaseMs = leaseMs;
    this.scheduler = scheduler;
    this.random = scheduler.random.fork();
    this.#sequencer = sequencer;
    this.image = applyChanges(emptyImage(), [{ kind: 'cluster-created', clusterId }]);
  }

  /** Creates the metadata store of one process. */
  member(): MetadataMember {
    const member = new MetadataMember(this);
    this.members.add(member);
    return member;
  }

  change(changes: readonly MetadataChange[]): void {
    if (changes.length === 0) return;
    const before = this.image;
    this.image = applyChanges(before, changes);
    const { added, raised, deleted } = diffPartitionRows(before, this.image, getChangedTopics(changes));
    for (const { topicId, partition } of deleted) this.#sequencer.remove(topicId, partition);
    for (const { topicId, partition, epoch } of [...added, ...raised])
      this.#sequencer.lead(topicId, partition, epoch);
    for (const member of this.members)
      member.deliver({ image: this.image, topics: getChangedTopics(changes) });
  }

  /** Removes the brokers whose lease has expired. */
  expire(): void {
    const nowMs = this.scheduler.clock.monotonic();
    const expired = [...this.members].filter(
      (member) => member.joined && nowMs - member.renewedAtMs > this.leaseMs,
    );
    if (expired.length === 0 || expired.length === this.image.brokers.size) return;
    for (const member of expired) this.#removeMember(member);
    this.#setBrokers(new Set(expired.map(({ broker }) => broker.id)));
  }

  join(member: MetadataMember): void {
    for (const other of this.members)
      if (other !== member && other.joined && other.broker.id === member.broker.id) this.#removeMember(other);
    // Fence the in-flight writes of the broker's previous process.
    if (this.image.brokers.has(member.broker.id) && this.image.brokers.size > 1)
      this.#setBrokers(new Set([member.broker.id]));
    const others = [...this.image.brokers.values()].filter(({ id }) => id !== member.broker.id);
    this.change(planMembershipChange(this.image, [...others, member.broker]));
  }

  #removeMember(member: MetadataMember): void {
    member.joined = false;
    if (!member.alive) this.members.delete(member);
  }

  #setBrokers(removedIds: ReadonlySet<number>): void {
    const remaining = [...this.image.brokers.values()].filter(({ id }) => !removedIds.has(id));
    this.change(planMembershipChange(this.image, remaining));
  }
}

/** The MetadataStore of one process. */
export class MetadataMember implements MetadataStore {
  readonly #metadata: SimulatedMetadata;
  readonly #published: ImagePublisher;
  /** Updates that have not been delivered yet, oldest first. */
  readonly #inbox: ImageUpdate[] = [];
  #waiters: { readonly version: number; readonly done: () => void }[] = [];
  #broker: BrokerImage | undefined;
  #onSilence: (unreachable: boolean) => void = () => {};
  #alive = true;
  #disconnected = false;
  #hasLeft = false;
  joined = false;
  renewedAtMs = 0;
  /** Until this time, the membership is not confirmed although the lease is held. */
  confirmedFromMs = 0;

  constructor(metadata: SimulatedMetadata) {
    this.#metadata = metadata;
    this.#published = new ImagePublisher(metadata.image, (error) => {
      throw error;
    });
  }

  get broker(): BrokerImage {
    assert(this.#broker !== undefined, 'the process has not joined');
    return this.#broker;
  }

  get image(): MetadataImage {
    return this.#published.current;
  }

  subscribe: MetadataStore['subscribe'] = (listener) => this.#published.subscribe(listener);

  async propose<Result>(
    decide: (image: MetadataImage) => {
      readonly changes: readonly MetadataChange[];
      readonly response: Result;
    },
  ): Promise<Result> {
    await this.#networkDelay();
    if (this.#disconnected) {
      await new Promise<void>((resolve) =>
        this.#later({ minMs: REQUEST_TIMEOUT_MS, maxMs: REQUEST_TIMEOUT_MS }, resolve),
      );
      throw new MetadataError('UNAVAILABLE', 'disconnected (simulated)');
    }
    const { changes, response } = decide(this.#metadata.image);
    this.#metadata.change(changes);
    await this.#waitForVersion(this.#metadata.image.version);
    return response;
  }

  async join(broker: BrokerImage): Promise<void> {
    this.#broker = broker;
    await this.#renew();
    await this.#waitForVersion(this.#metadata.image.version);
  }

  onSilence(callback: (unreachable: boolean) => void): void {
    this.#onSilence = callback;
  }

  get holdsLease(): boolean {
    return this.#metadata.scheduler.clock.monotonic() - this.renewedAtMs <= this.#metadata.leaseMs;
  }

  get isConfirmed(): boolean {
    return this.holdsLease && this.#metadata.scheduler.clock.monotonic() >= this.confirmedFromMs;
  }

  async waitForConfirmation(): Promise<void> {
    const { clock } = this.#metadata.scheduler;
    if (this.holdsLease) await sleep(clock, Math.max(0, this.confirmedFromMs - clock.monotonic()));
  }

  /** Leaves gracefully, so that other brokers take over immediately. */
  async leave(): Promise<void> {
    await this.#networkDelay();
    if (this.#disconnected || !this.joined) return;
    this.#hasLeft = true;
    this.renewedAtMs = -Infinity;
    this.#metadata.expire();
    await this.#waitForVersion(this.#metadata.image.version);
  }

  async close(): Promise<void> {
    this.kill();
  }

  /** Kills the process. Its lease remains until it expires. */
  kill(): void {
    this.#alive = false;
    if (!this.joined) this.#metadata.members.delete(this);
  }

  get alive(): boolean {
    return this.#alive;
  }

  /** Disconnects the process from the metadata until `heal` is called. */
  disconnect(): void {
    this.#disconnected = true;
  }

  heal(): void {
    if (!this.#disconnected) return;
    this.#disconnected = false;
    this.#receive();
  }

  deliver(published: ImageUpdate): void {
    this.#inbox.push(published);
    this.#later(ONE_WAY_LATENCY, () => this.#receive());
  }

  #receive(): void {
    if (this.#disconnected || !this.#alive) return;
    const next = this.#inbox.shift();
    if (next === undefined) return;
    this.#published.publish(next.image, next.topics);
    const { version } = this.image;
    const waitForVersion = this.#waiters.filter((waiter) => waiter.version <= version);
    this.#waiters = this.#waiters.filter((waiter) => waiter.version > version);
    for (const { done } of waitForVersion) done();
    if (this.#inbox.length > 0) this.#later(ONE_WAY_LATENCY, () => this.#receive());
  }

  async #renew(): Promise<void> {
    await this.#networkDelay();
    if (!this.#alive || this.#hasLeft) return;
    if (!this.#disconnected) {
      this.renewedAtMs = this.#metadata.scheduler.clock.monotonic();
      if (!this.joined) {
        this.joined = true;
        this.#metadata.join(this);
      }
    }
    if (!this.holdsLease) this.#onSilence(true);
    else if (this.image === this.#metadata.image) this.#onSilence(false);
    const renewalMs = this.#metadata.leaseMs / RENEWALS_PER_LEASE;
    this.#later({ minMs: renewalMs, maxMs: renewalMs }, () => void this.#renew());
  }

  #waitForVersion(version: number): Promise<void> {
    if (this.image.version >= version) return Promise.resolve();
    return new Promise((done) => this.#waiters.push({ version, done }));
  }

  #networkDelay(): Promise<void> {
    return new Promise((resolve) => this.#later(ONE_WAY_LATENCY, resolve));
  }

  #later(latency: { readonly minMs: number; readonly maxMs: number }, task: () => void): void {
    const { scheduler, random } = this.#metadata;
    scheduler.schedule(latency, random, () => {
      if (this.#alive) task();
    });
  }
}
