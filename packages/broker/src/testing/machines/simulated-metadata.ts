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
import type { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import type { SimulatedScheduler } from '@moldau/runtime/simulated/simulated-scheduler.ts';
import { applyChanges, emptyImage } from '../../image/apply-change.ts';
import type { MetadataChange } from '../../image/change.ts';
import type { BrokerImage, MetadataImage } from '../../image/image.ts';
import type { SimulatedSequencer } from '../../log/cluster/simulated-sequencer.ts';
import { brokersForRun } from '../../metadata/brokers-for-run.ts';
import { MetadataError, type MetadataStore } from '../../metadata/metadata-store.ts';
import { PublishedImage, topicsOf } from '../../metadata/published-image.ts';

export const LEASE_MS = 500;
const RENEWAL_MS = 100;
const ONE_WAY = { minMs: 0.2, maxMs: 3 };
const PATIENCE_MS = 2_000;
const CLUSTER_ID = 'AAAAAAAAAAAAAAAAAAAAAQ';

interface Published {
  readonly image: MetadataImage;
  readonly topics: ReadonlySet<string>;
}

export class SimulatedMetadata {
  readonly scheduler: SimulatedScheduler;
  readonly random: SeededRandom;
  readonly #sequencer: SimulatedSequencer;
  readonly members = new Set<MetadataMember>();
  image: MetadataImage;

  constructor(scheduler: SimulatedScheduler, sequencer: SimulatedSequencer) {
    this.scheduler = scheduler;
    this.random = scheduler.random.fork();
    this.#sequencer = sequencer;
    this.image = applyChanges(emptyImage(), [{ kind: 'cluster-created', clusterId: CLUSTER_ID }]);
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
    for (const name of topicsOf(changes)) this.#fence(before, name);
    for (const member of this.members) member.hear({ image: this.image, topics: topicsOf(changes) });
  }

  /** Removes the brokers whose lease has expired. */
  expire(): void {
    const nowMs = this.scheduler.clock.monotonic();
    const ended = [...this.members].filter((member) => member.joined && nowMs - member.heardAtMs > LEASE_MS);
    if (ended.length === 0 || ended.length === this.image.brokers.size) return;
    for (const member of ended) this.#forget(member);
    this.#setBrokers(new Set(ended.map(({ broker }) => broker.id)));
  }

  join(member: MetadataMember): void {
    for (const other of this.members)
      if (other !== member && other.joined && other.broker.id === member.broker.id) this.#forget(other);
    // Fence the in-flight writes of the broker's previous process.
    if (this.image.brokers.has(member.broker.id) && this.image.brokers.size > 1)
      this.#setBrokers(new Set([member.broker.id]));
    const others = [...this.image.brokers.values()].filter(({ id }) => id !== member.broker.id);
    this.change(brokersForRun(this.image, [...others, member.broker]));
  }

  #forget(member: MetadataMember): void {
    member.joined = false;
    if (!member.alive) this.members.delete(member);
  }

  #setBrokers(gone: ReadonlySet<number>): void {
    const left = [...this.image.brokers.values()].filter(({ id }) => !gone.has(id));
    this.change(brokersForRun(this.image, left));
  }

  #fence(before: MetadataImage, name: string): void {
    const topic = this.image.topics.get(name);
    const old = before.topics.get(name);
    if (old !== undefined && old.id !== topic?.id)
      for (const index of old.partitions.keys()) this.#sequencer.remove(old.id, index);
    const known = old?.id === topic?.id ? old?.partitions : undefined;
    for (const [index, { leaderEpoch }] of (topic?.partitions ?? []).entries())
      if (known?.[index]?.leaderEpoch !== leaderEpoch) this.#sequencer.lead(topic!.id, index, leaderEpoch);
  }
}

/** The MetadataStore of one process. */
export class MetadataMember implements MetadataStore {
  readonly #metadata: SimulatedMetadata;
  readonly #published: PublishedImage;
  /** Updates that have not been delivered yet, oldest first. */
  readonly #coming: Published[] = [];
  #waiting: { readonly version: number; readonly done: () => void }[] = [];
  #broker: BrokerImage | undefined;
  #onSilence: (silent: boolean) => void = () => {};
  #alive = true;
  #disconnected = false;
joined = false;
  heardAtMs = 0;

  constructor(metadata: SimulatedMetadata) {
    this.#metadata = metadata;
    this.#published = new PublishedImage(metadata.image, (error) => {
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

  async propose<Answer>(
    decide: (image: MetadataImage) => {
      readonly changes: readonly MetadataChange[];
      readonly answer: Answer;
    },
  ): Promise<Answer> {
    await this.#travel();
    if (this.#disconnected) {
      await new Promise<void>((resolve) => this.#later({ minMs: PATIENCE_MS, maxMs: PATIENCE_MS }, resolve));
      throw new MetadataError('UNAVAILABLE', 'disconnected (simulated)');
    }
    const { changes, answer } = decide(this.#metadata.image);
    this.#metadata.change(changes);
    await this.#reached(this.#metadata.image.version);
    return answer;
  }

  async join(broker: BrokerImage): Promise<void> {
    this.#broker = broker;
    await this.#renew();
    await this.#reached(this.#metadata.image.version);
  }

  onSilence(callback: (silent: boolean) => void): void {
    this.#onSilence = callback;
  }

  get holdsLease(): boolean {
    return this.#metadata.scheduler.clock.monotonic() - this.heardAtMs <= LEASE_MS;
  }

  /** Leaves gracefully, so that other brokers take over immediately. */
  async leave(): Promise<void> {
    await this.#travel();
    if (this.#disconnected || !this.joined) return;
    this.heardAtMs = -Infinity;
    this.#metadata.expire();
    await this.#reached(this.#metadata.image.version);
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
  cut(): void {
    this.#disconnected = true;
  }

  heal(): void {
    if (!this.#disconnected) return;
    this.#disconnected = false;
    this.#receive();
  }

  hear(published: Published): void {
    this.#coming.push(published);
    this.#later(ONE_WAY, () => this.#receive());
  }

  #receive(): void {
    if (this.#disconnected || !this.#alive) return;
    const next = this.#coming.shift();
    if (next === undefined) return;
    this.#published.publish(next.image, next.topics);
    const { version } = this.image;
    const reached = this.#waiting.filter((each) => each.version <= version);
    this.#waiting = this.#waiting.filter((each) => each.version > version);
    for (const { done } of reached) done();
    if (this.#coming.length > 0) this.#later(ONE_WAY, () => this.#receive());
  }

  async #renew(): Promise<void> {
    await this.#travel();
    if (!this.#alive) return;
    if (!this.#disconnected) {
      this.heardAtMs = this.#metadata.scheduler.clock.monotonic();
      if (!this.joined) {
        this.joined = true;
        this.#metadata.join(this);
      }
    }
    if (!this.holdsLease) this.#onSilence(true);
    else if (this.image === this.#metadata.image) this.#onSilence(false);
    this.#later({ minMs: RENEWAL_MS, maxMs: RENEWAL_MS }, () => void this.#renew());
  }

  #reached(version: number): Promise<void> {
    if (this.image.version >= version) return Promise.resolve();
    return new Promise((done) => this.#waiting.push({ version, done }));
  }

  #travel(): Promise<void> {
    return new Promise((resolve) => this.#later(ONE_WAY, resolve));
  }

  #later(latency: { readonly minMs: number; readonly maxMs: number }, task: () => void): void {
    const { scheduler, random } = this.#metadata;
    scheduler.schedule(latency, random, () => {
      if (this.#alive) task();
    });
  }
}
