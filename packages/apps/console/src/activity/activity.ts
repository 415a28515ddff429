// Sizes, rates, lag and history of a cluster, as one user may see them.
//
//   Activity ──> MoldauActivity     if the brokers support DescribeActivity
//            └─> SampledActivity    otherwise
//
// Invariant: an instance belongs to one Kafka client, so a cached value never reaches another user.
import type { Kafka } from '@moldau/client';
import type { TopicInfo } from '@moldau/client/cluster';
import type { Clock } from '@moldau/runtime';
import { ApiError } from '../api/api-error.ts';
import type {
  AuditEntry,
  ClusterSample,
  GroupActivity,
  LagSample,
  TopicActivity,
} from './activity-contract.ts';
import type { ActivitySource } from './activity-source.ts';
import { CachedValue } from './cached-value.ts';
import { type Clients, MoldauActivity, type Processes } from './moldau-activity.ts';
import { SampledActivity } from './sampled-activity.ts';

const instances = new WeakMap<Kafka, Activity>();

/** Every method can throw a KafkaError. Results are shared between requests and must not be modified. */
export class Activity {
  readonly #source: CachedValue<ActivitySource>;
  readonly #metadata: CachedValue<readonly TopicInfo[]>;
  readonly #topics: CachedValue<ReadonlyMap<string, TopicActivity>>;
  readonly #groups: CachedValue<readonly GroupActivity[]>;
  readonly #clients: CachedValue<Clients>;

  static of(kafka: Kafka, clock: Clock): Activity {
    let activity = instances.get(kafka);
    if (activity === undefined) instances.set(kafka, (activity = new Activity(kafka, clock)));
    return activity;
  }

  private constructor(kafka: Kafka, clock: Clock) {
    const moldau = new MoldauActivity(kafka);
    const sampled = new SampledActivity(kafka, clock);
    this.#source = new CachedValue<ActivitySource>(clock, async () =>
      (await moldau.isSupported()) ? moldau : sampled,
    );
    this.#metadata = new CachedValue(clock, async () => (await this.#source.get()).metadata());
    this.#topics = new CachedValue(clock, async () => (await this.#source.get()).topics());
    this.#groups = new CachedValue(clock, async () => (await this.#source.get()).groups());
    this.#clients = new CachedValue(clock, async () =>
      (await this.#requireMoldau('Client connections')).clients(),
    );
  }

  /** Whether the cluster supports `processes()`, `clients()` and `audit()`. */
  async isMoldau(): Promise<boolean> {
    return (await this.#source.get()) instanceof MoldauActivity;
  }

  /** The partitions and leaders of the topics that the user may describe, including internal topics. */
  metadata(): Promise<readonly TopicInfo[]> {
    return this.#metadata.get();
  }

  /** The topics that the user may describe, by name. A topic is missing while it has no leader. */
  topics(): Promise<ReadonlyMap<string, TopicActivity>> {
    return this.#topics.get();
  }

  /** The groups that the user may describe. */
  groups(): Promise<readonly GroupActivity[]> {
    return this.#groups.get();
  }

  /** The group's recent lag, oldest first. Empty if the user may not describe the group. */
  async groupHistory(group: string): Promise<LagSample[]> {
    // Loading the groups adds a sample.
    await this.groups();
    return (await this.#source.get()).groupHistory(group);
  }

  /** The cluster's recent throughput, oldest first. On Moldau, it needs DESCRIBE on the cluster. */
  async history(): Promise<ClusterSample[]> {
    if (!(await this.isMoldau())) await this.topics();
    return (await this.#source.get()).history();
  }

  /** The health and lease of each process. Needs DESCRIBE on the cluster. */
  async processes(): Promise<Processes> {
    return (await this.#requireMoldau('Health reports')).processes();
  }

  /** Needs DESCRIBE on the cluster. */
  clients(): Promise<Clients> {
    return this.#clients.get();
  }

  /** The recent audit entries of all processes, newest first. Needs ALTER on the cluster. */
  async audit(): Promise<AuditEntry[]> {
    return (await this.#requireMoldau('Audit entries')).audit();
  }

  /** Discards the cached topics and groups, after the user has changed something. */
  invalidate(): void {
    this.#metadata.invalidate();
    this.#topics.invalidate();
    this.#groups.invalidate();
  }

  async #requireMoldau(subject: string): Promise<MoldauActivity> {
    const source = await this.#source.get();
    if (source instanceof MoldauActivity) return source;
    throw new ApiError(501, 'UNSUPPORTED_BY_BROKER', `${subject} are available only from Moldau brokers.`);
  }
}
