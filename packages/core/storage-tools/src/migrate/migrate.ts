// `moldau migrate` copies all data from a local data directory to a cluster (PostgreSQL and object storage),
// or from a cluster to a data directory. For clients, only the broker address changes.
//
// The command creates the topics, copies every partition, rereads and compares both sides, and then copies
// the remaining metadata. An interrupted migration resumes when it is run again with the same source.
//
// The metadata is copied in two steps, one before and one after the logs are copied.
// 1. Topics are created first, with their IDs and epochs but without leaders. Brokers assign leaders at
//    startup.
// 2. After the logs are copied and verified, the configs, ACLs, quotas, users and producer IDs follow. The
//    cluster ID is last.
//
// Invariants:
// - The source is modified only in the ways that a normal broker startup would modify it.
// - No broker starts on the target until the migration has been verified and completed.
// - A target that has topics but no cluster ID holds an unfinished migration. No broker starts on such a
//   target.
import { type BrokerConfig, getTopicConfig, GROUP_METADATA_TOPIC } from '@moldau/broker/config';
import type {
  ConfigOverrides,
  ConfigResource,
  MetadataChange,
  MetadataImage,
  PartitionImage,
  TopicImage,
} from '@moldau/broker/metadata';
import { Partition, planSecretsCopy, type Storage } from '@moldau/broker/local-storage';
import { LogError, type PartitionId } from '@moldau/broker/storage';
import { forEachConcurrent } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { CommittedGroups } from '../adopt/committed-groups.ts';
import { computeDigest, copyPartition } from './copy-partition.ts';
import { MigrateError } from './migrate-error.ts';

const NO_LEADER = -1;

/**
 * The number of partitions that are processed concurrently. Copying a small partition consists mostly of
 * waiting for I/O.
 */
const PARTITION_CONCURRENCY = 8;

export type MigrationEndpoint = Pick<Storage, 'metadata' | 'logs' | 'secretsKey' | 'close'>;

export interface MigrateOptions {
  /** Opens the source, which must not be in use. */
  readonly from: () => Promise<MigrationEndpoint>;
  /** Opens the target. Called twice, so that verification sees the data as a fresh startup would. */
  readonly to: () => Promise<MigrationEndpoint>;
  readonly config: BrokerConfig;
  readonly clock: Clock;
  /** Called frequently with the progress. */
  readonly onProgress?: (progress: MigrateProgress) => void;
}

export interface MigrateProgress {
  readonly step: 'copied' | 'compared';
  /** The partition being processed, as `topic-partition`. */
  readonly partition: string;
  readonly bytes: number;
  readonly totalBytes: number;
}

interface MigratedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly startOffset: number;
  readonly endOffset: number;
  readonly bytes: number;
  /** The SHA-256 digest on which both sides agree. */
  readonly checksum: string;
}

export interface MigrateReport {
  readonly clusterId: string;
  readonly topics: number;
  readonly partitions: readonly MigratedPartition[];
  /** The number of groups with committed offsets. */
  readonly groups: number;
}

/**
 * Runs the migration. After a failure, calling it again resumes the migration.
 * @throws MigrateError, MetadataError, LogError, or an error from opening either side
 */
export async function migrate(options: MigrateOptions): Promise<MigrateReport> {
  const from = await options.from();
  try {
    return await new Migration(options, from).run();
  } finally {
    await from.close();
  }
}

class Migration {
  readonly #options: MigrateOptions;
  readonly #from: MigrationEndpoint;
  readonly #image: MetadataImage;
  readonly #ids: readonly PartitionId[];
  readonly #sources = new Map<PartitionId, Partition>();
  #bytes = 0;
  #totalBytes = 0;

  constructor(options: MigrateOptions, from: MigrationEndpoint) {
    this.#options = options;
    this.#from = from;
    this.#image = from.metadata.image;
    this.#ids = [...this.#image.topics.values()].flatMap(({ name: topic, id: topicId, partitions }) =>
      Array.from(partitions, (_, partition) => ({ topic, topicId, partition })),
    );
  }

  async run(): Promise<MigrateReport> {
    if (this.#image.clusterId === '')
      throw new MigrateError(
        'INVALID_SOURCE',
        'There is nothing to migrate: no broker has ever started on the source.',
      );
    const [undeleting] = this.#image.undeletions.entries().find(([, { step }]) => step !== 'done') ?? [];
    if (undeleting !== undefined)
      throw new MigrateError(
        'INVALID_SOURCE',
        `The topic ${undeleting} is being undeleted. Start the broker, and let it finish first.`,
      );
    await this.#withTarget((to) => this.#copy(to));
    return this.#withTarget((to) => this.#finish(to));
  }

  async #withTarget<Result>(work: (to: MigrationEndpoint) => Promise<Result>): Promise<Result> {
    const to = await this.#options.to();
    try {
      return await work(to);
    } finally {
      await to.close();
    }
  }

  async #copy(to: MigrationEndpoint): Promise<void> {
    await to.metadata.propose((image) => {
      checkTarget(image, this.#image);
      return { changes: topicChanges(this.#image, image), response: undefined };
    });
    await forEachConcurrent(this.#ids, PARTITION_CONCURRENCY, async (id) => {
      this.#sources.set(id, await this.#open(this.#from, id));
    });
    this.#totalBytes = this.#sources.values().reduce((sum, { log }) => sum + log.sizeInBytes, 0);
    await forEachConcurrent(this.#ids, PARTITION_CONCURRENCY, async (id) => {
      const target = await this.#open(to, id);
      await copyPartition(this.#sources.get(id)!.log, target, (bytes) =>
        this.#reportProgress('copied', id, bytes),
      );
    });
  }

  async #finish(to: MigrationEndpoint): Promise<MigrateReport> {
    const partitions: MigratedPartition[] = [];
    const groups = new CommittedGroups();
    this.#bytes = 0;
    await forEachConcurrent(this.#ids, PARTITION_CONCURRENCY, async (id) => {
      const { topic, partition } = id;
      const source = await computeDigest(this.#sources.get(id)!.log, ({ bytes }) => {
        this.#reportProgress('compared', id, bytes.length);
        if (topic === GROUP_METADATA_TOPIC) groups.addBatch(bytes, 0);
      });
      const target = await computeDigest((await this.#open(to, id)).log);
      if (source.checksum !== target.checksum) throw mismatchError(id, source, target);
      partitions.push({ topic, partition, ...source });
    });
    if (this.#from.metadata.image !== this.#image)
      throw new MigrateError(
        'INVALID_SOURCE',
        'Brokers were started on the source during the migration. Stop them and retry.',
      );
    const secrets = await planSecretsCopy(this.#from, to.secretsKey);
    await to.metadata.propose((image) => ({
      changes: [...secrets, ...remainingMetadataChanges(this.#image, image)],
      response: undefined,
    }));
    partitions.sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
    const { clusterId, topics } = this.#image;
    return { clusterId, topics: topics.size, partitions, groups: groups.count };
  }

  async #open({ logs }: MigrationEndpoint, id: PartitionId): Promise<Partition> {
    const { config: brokerConfig, clock } = this.#options;
    const config = getTopicConfig(this.#image, brokerConfig, id.topic);
    // Disable retention and compaction during the copy and the comparison.
    const logConfig = { ...config.log, deletes: false, compacts: false };
    const partition = new Partition(id, { ...config, log: logConfig }, clock);
    const { leaderEpoch } = this.#image.topics.get(id.topic)!.partitions[id.partition]!;
    const open = () => logs.open(id, logConfig, partition, leaderEpoch);
    // Retry once if opening the log fails with FENCED. A delayed SQL statement from an interrupted migration
    // might reach the database only now. It uses the same leader epoch, so it can fence this attempt.
    const opened = await open().catch((error: unknown) => {
      if (error instanceof LogError && error.code === 'FENCED') return open();
      throw error;
    });
    partition.attach(opened);
    return partition;
  }

  #reportProgress(step: MigrateProgress['step'], { topic, partition }: PartitionId, bytes: number): void {
    this.#bytes += bytes;
    const totalBytes = this.#totalBytes;
    this.#options.onProgress?.({ step, partition: `${topic}-${partition}`, bytes: this.#bytes, totalBytes });
  }
}

/**
 * Checks that the target is empty or holds an unfinished migration of the same source.
 *
 * @throws MigrateError otherwise
 */
function checkTarget(target: MetadataImage, source: MetadataImage): void {
  if (target.clusterId !== '') {
    const content =
      target.clusterId === source.clusterId
        ? 'this cluster, which has already been migrated'
        : 'another cluster';
    throw new MigrateError(
      'INVALID_TARGET',
      `The target contains ${content}. Migrate to a target on which no broker has started.`,
    );
  }
  for (const topic of target.topics.values()) {
    if (isSameTopic(topic, source.topics.get(topic.name))) continue;
    throw new MigrateError(
      'INVALID_TARGET',
      `The target has an unfinished migration from another source: topic ${topic.name} differs. ` +
        'Empty the target and start over.',
    );
  }
}

function isSameTopic(topic: TopicImage, other: TopicImage | undefined): boolean {
  return topic.id === other?.id && topic.partitions.length === other.partitions.length;
}

interface OffsetBounds {
  readonly startOffset: number;
  readonly endOffset: number;
}

function mismatchError(
  { topic, partition }: PartitionId,
  source: OffsetBounds,
  target: OffsetBounds,
): MigrateError {
  const sourceRange = `${source.startOffset} to ${source.endOffset}`;
  const targetRange = `${target.startOffset} to ${target.endOffset}`;
  return new MigrateError(
    'VERIFICATION_FAILED',
    `${topic}-${partition} differs between the target (offsets ${targetRange}) and the source (${sourceRange}). ` +
      `If the source has been used since the migration began, empty the target and start over.`,
  );
}

/**
 * Returns the metadata changes that create the missing topics in the target. If an earlier attempt already
 * created a topic, the changes only update the leader epochs that have since changed in the source.
 */
function topicChanges(source: MetadataImage, target: MetadataImage): MetadataChange[] {
  return [...source.topics.values()].flatMap(({ name, id, internal, partitions }): MetadataChange[] => {
    const states = partitions.map(withoutLeader);
    const existing = target.topics.get(name);
    if (existing === undefined)
      return [{ kind: 'topic-created', name, id, internal, partitions: states, configs: {} }];
    return states.flatMap((state, partition) =>
      state.leaderEpoch === existing.partitions[partition]?.leaderEpoch
        ? []
        : [{ kind: 'partition-changed', topic: name, partition, state }],
    );
  });
}

/**
 * Clears the leader and ISR. The replica list is kept, which preserves the replication factor. Broker IDs
 * that do not exist in the target are replaced later.
 */
function withoutLeader({ leaderEpoch, replicas }: PartitionImage): PartitionImage {
  return { leader: NO_LEADER, leaderEpoch, replicas, isr: [] };
}

/**
 * Returns the metadata changes that `topicChanges` leaves out: configs, feature levels, quotas, ACLs,
 * credentials, producer IDs and the cluster ID.
 */
function remainingMetadataChanges(source: MetadataImage, target: MetadataImage): MetadataChange[] {
  const levels = new Map([
    ...Array.from(target.features.keys(), (name) => [name, 0] as const),
    ...source.features,
  ]);
  const changes: MetadataChange[] = [
    ...configChanges('topic', source.topicConfigs),
    ...configChanges('broker', source.brokerConfigs),
    ...configChanges('group', source.groupConfigs),
    ...configChanges('client-metrics', source.clientMetricsConfigs),
    { kind: 'features-changed', levels: Object.fromEntries(levels) },
    ...Array.from(source.clientQuotas.values(), ({ entity, values }) => ({
      kind: 'client-quotas-changed' as const,
      entity,
      values: Object.fromEntries(values),
    })),
    { kind: 'acls-changed', added: [...source.acls.values()], removed: [] },
    {
      kind: 'scram-credentials-changed',
      added: [...source.scramCredentials.values()],
      removed: [],
      startupUsers: [...source.startupUsers],
    },
    { kind: 'delegation-tokens-changed', added: [...source.delegationTokens.values()], removed: [] },
  ];
  if (source.staticOverrides.size > 0)
    changes.push({ kind: 'static-passwords-overridden', overrides: [...source.staticOverrides] });
  if (source.logouts.size > 0)
    changes.push({ kind: 'logouts-changed', added: [...source.logouts.values()], removed: [] });
  if (source.mirrors.size + source.sharedProducerIdsBelow + source.lastFailoverMs > 0)
    changes.push({
      kind: 'mirrors-changed',
      topics: [...source.mirroredTopics],
      entries: [...source.mirroredEntries],
      sharedProducerIdsBelow: source.sharedProducerIdsBelow,
      lastFailoverMs: source.lastFailoverMs,
    });
  if (source.ownerEpoch > 0 || source.drill !== null)
    changes.push({ kind: 'owner-changed', epoch: source.ownerEpoch, drill: source.drill });
  if (source.nextProducerId > target.nextProducerId)
    changes.push({ kind: 'producer-ids-allocated', next: source.nextProducerId });
  changes.push({ kind: 'cluster-created', clusterId: source.clusterId });
  return changes;
}

function configChanges(
  resource: ConfigResource,
  configsByResource: ReadonlyMap<string, ConfigOverrides>,
): MetadataChange[] {
  return Array.from(configsByResource, ([name, configs]) => ({
    kind: 'configs-changed',
    resource,
    name,
    configs: Object.fromEntries(configs),
  }));
}
