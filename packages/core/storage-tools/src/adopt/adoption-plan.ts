// Decides which topics and partitions `moldau adopt` imports from Kafka's log directories. The plan is based
// on the KRaft metadata log and the directory listings. No segment is read.
//
// - A partition directory whose topic ID differs from the one in the metadata is skipped, because its topic
//   was deleted or recreated.
// - A partition in two directories of one node is an error, as it is in Kafka.
// - A partition on several nodes is taken from its leader, or else from an in-sync replica.
// - A partition in none of the directories is an error, unless `--allow-missing` is set.
// A ZooKeeper-mode node has no metadata log. Its topics are derived from the directories, and their configs
// are unknown.
import { BROKER_CONFIG_DEFS, GROUP_METADATA_TOPIC, validateTopicConfigs } from '@moldau/broker/config';
import { AdoptError } from './adopt-error.ts';
import { KafkaSecurity } from './adopt-security.ts';
import type { ClusterMetadata, KafkaTopic } from './kraft-metadata.ts';
import type { KafkaLogDir, KafkaPartitionDirectory } from './kafka-log-dir.ts';

export interface AdoptionSelection {
  /** Topic name patterns, in which `*` matches any text. Undefined selects all topics. */
  readonly topics: readonly string[] | undefined;
  /** If true, `__consumer_offsets` and `__transaction_state` are skipped. */
  readonly withoutGroups: boolean;
  /** If true, ACLs, SCRAM credentials and client quotas are skipped. */
  readonly withoutSecurity: boolean;
  /** If true, a partition that is in none of the directories is created empty. */
  readonly allowMissing: boolean;
  /**
   * If true, an offset gap between two segments is accepted in any topic. Otherwise it is accepted only in
   * compacted topics.
   */
  readonly allowGaps: boolean;
}

interface PlannedPartition {
  readonly index: number;
  /**
   * The Kafka log directory and partition directory to import from. Undefined if the partition starts empty.
   */
  readonly source: { readonly dir: KafkaLogDir; readonly directory: KafkaPartitionDirectory } | undefined;
  readonly leaderEpoch: number;
}

export interface PlannedTopic {
  readonly name: string;
  /** The topic ID. Undefined if the topic has none in Kafka. */
  readonly id: string | undefined;
  readonly partitions: readonly PlannedPartition[];
  /** The replication factor in Kafka. */
  readonly replicationFactor: number;
  readonly configs: ReadonlyMap<string, string>;
}

export interface AdoptionPlan {
  readonly clusterId: string | undefined;
  readonly nextProducerId: number;
  readonly topics: readonly PlannedTopic[];
  readonly security: KafkaSecurity;
  readonly notices: readonly string[];
}

const TRANSACTION_TOPIC = '__transaction_state';
const SHARE_TOPIC = '__share_group_state';
const MAX_LISTED = 5;

/** @throws AdoptError `INVALID_SOURCE`, `MISSING_PARTITIONS` or `UNSUPPORTED` */
export function planAdoption(
  dirs: readonly KafkaLogDir[],
  metadata: ClusterMetadata | undefined,
  selection: AdoptionSelection,
): AdoptionPlan {
  const clusterIds = new Set(dirs.map((dir) => dir.clusterId).filter((id) => id !== undefined));
  if (clusterIds.size > 1) {
    throw new AdoptError(
      'INVALID_SOURCE',
      `The directories belong to different clusters (${[...clusterIds].join(', ')}). Adopt each ` +
        'cluster into its own data directory.',
    );
  }
  const planner = new Planner(dirs, metadata, selection);
  const topics = planner.topics();
  return {
    clusterId: [...clusterIds][0],
    nextProducerId: metadata?.nextProducerId ?? 0,
    topics,
    security: metadata === undefined || selection.withoutSecurity ? new KafkaSecurity() : metadata.security,
    notices: planner.notices,
  };
}

class Planner {
  readonly notices: string[] = [];
  readonly #dirs: readonly KafkaLogDir[];
  readonly #metadata: ClusterMetadata | undefined;
  readonly #selection: AdoptionSelection;
  /** The directories that contain each partition, keyed by `topic-partition`. */
  readonly #directories = new Map<string, { dir: KafkaLogDir; directory: KafkaPartitionDirectory }[]>();

  constructor(
    dirs: readonly KafkaLogDir[],
    metadata: ClusterMetadata | undefined,
    selection: AdoptionSelection,
  ) {
    this.#dirs = dirs;
    this.#metadata = metadata;
    this.#selection = selection;
    for (const dir of dirs) {
      this.notices.push(...dir.notices);
      for (const directory of dir.partitions) {
        const key = `${directory.topic}-${directory.partition}`;
        this.#directories.set(key, [...(this.#directories.get(key) ?? []), { dir, directory }]);
      }
    }
  }

  topics(): PlannedTopic[] {
    const known = this.#metadata?.topics ?? this.#topicsFromDirectories();
    this.#reportStrays(known);
    this.#reportSkippedMetadata();
    const topics: PlannedTopic[] = [];
    for (const topic of [...known.values()].sort((a, b) => (a.name < b.name ? -1 : 1))) {
      if (topic.name === SHARE_TOPIC) {
        this.notices.push(
          `${SHARE_TOPIC} is skipped: share groups start without state, at share.auto.offset.reset.`,
        );
      } else if (this.#isSelected(topic.name)) topics.push(this.#planTopic(topic));
    }
    if (topics.length === 0) {
      const locationText = this.#dirs.map((dir) => dir.path).join(', ');
      throw new AdoptError('INVALID_SOURCE', `There is no topic to adopt in ${locationText}.`);
    }
    return topics;
  }

  #isSelected(name: string): boolean {
    const { topics, withoutGroups } = this.#selection;
    if (name === GROUP_METADATA_TOPIC || name === TRANSACTION_TOPIC) return !withoutGroups;
    return topics === undefined || topics.some((pattern) => matchesPattern(pattern, name));
  }

  #planTopic(topic: KafkaTopic): PlannedTopic {
    const configs = this.#configs(topic.name);
    const count = Math.max(-1, ...topic.partitions.keys()) + 1;
    const partitions: PlannedPartition[] = [];
    const missing: number[] = [];
    for (let index = 0; index < count; index++) {
      const source = this.#chooseSource(topic, index);
      if (source === undefined) missing.push(index);
      partitions.push({ index, source, leaderEpoch: topic.partitions.get(index)?.leaderEpoch ?? -1 });
    }
    if (missing.length > 0) this.#reportMissing(topic, missing, count);
    const replicationFactor = Math.max(1, topic.partitions.get(0)?.replicas.length ?? 1);
    return {
      name: topic.name,
      id: topic.id === '' ? undefined : topic.id,
      partitions,
      replicationFactor,
      configs,
    };
  }

  #reportMissing(topic: KafkaTopic, missing: readonly number[], count: number): void {
    const nodes = new Set(missing.flatMap((index) => topic.partitions.get(index)?.replicas ?? []));
    const listed = missing.slice(0, MAX_LISTED).join(', ') + (missing.length > MAX_LISTED ? ', ...' : '');
    const problem = `${missing.length} of the ${count} partitions of ${topic.name} (${listed}) are in none of the directories`;
    const locationText =
      nodes.size > 0 ? ` (they are on nodes ${[...nodes].sort((a, b) => a - b).join(', ')})` : '';
    if (this.#selection.allowMissing) {
      this.notices.push(`${problem}${locationText}. They start empty.`);
      return;
    }
    throw new AdoptError(
      'MISSING_PARTITIONS',
      `${problem}${locationText}. Stop those nodes and add their log directories with --from, or use ` +
        '--allow-missing to start the partitions empty. To leave the topic out, select other topics ' +
        'with --topic (for an internal topic, use --without-groups).',
    );
  }

  /** Chooses the directory to import the partition from. */
  #chooseSource(topic: KafkaTopic, index: number): PlannedPartition['source'] {
    const candidates = (this.#directories.get(`${topic.name}-${index}`) ?? []).filter(
      ({ directory }) => topic.id === '' || directory.topicId === undefined || directory.topicId === topic.id,
    );
    const byNode = new Map<number, (typeof candidates)[number]>();
    for (const candidate of candidates) {
      const other = byNode.get(candidate.dir.nodeId);
      if (other !== undefined) {
        throw new AdoptError(
          'INVALID_SOURCE',
          `${topic.name}-${index} is in both ${other.directory.path} and ${candidate.directory.path}, which belong ` +
            `to node ${candidate.dir.nodeId}. Give each directory only once. Kafka would not start on these ` +
            'directories either.',
        );
      }
      byNode.set(candidate.dir.nodeId, candidate);
    }
    if (candidates.length <= 1) return candidates[0];
    const state = topic.partitions.get(index);
    const nodesByPreference = [state?.leader ?? -1, ...(state?.isr ?? [])];
    const preferred = nodesByPreference
      .map((node) => byNode.get(node))
      .find((candidate) => candidate !== undefined);
    if (preferred === undefined) {
      throw new AdoptError(
        'INVALID_SOURCE',
        `${topic.name}-${index} is in ${candidates.map((candidate) => candidate.directory.path).join(', ')}, and it is ` +
          'unknown which replica was in sync. Give the directory of only one of these nodes.',
      );
    }
    return preferred;
  }

  /**
   * Returns the topic's configs, except those that are invalid in Moldau or unusable with a single replica.
   */
  #configs(name: string): Map<string, string> {
    const configs = new Map(this.#metadata?.topicConfigs.get(name) ?? this.#guessedConfigs(name));
    if (configs.get('remote.storage.enable') === 'true') {
      throw new AdoptError(
        'UNSUPPORTED',
        `${name} has part of its records in remote storage (remote.storage.enable), which Moldau ` +
          'cannot read. Move them back to local storage first, or select other topics with --topic.',
      );
    }
    for (const [key, value] of configs) {
      const [problem] = validateTopicConfigs(new Map([[key, value]]), []);
      if (problem === undefined) continue;
      configs.delete(key);
      this.notices.push(`${name}: config ${key}=${value} is skipped (${problem}).`);
    }
    const minInSyncReplicas = Number(configs.get('min.insync.replicas') ?? 1);
    if (minInSyncReplicas > 1) {
      configs.delete('min.insync.replicas');
      this.notices.push(
        `${name}: min.insync.replicas=${minInSyncReplicas} is skipped, because an adopted partition has one ` +
          'replica. Set it again once there are more brokers.',
      );
    }
    return configs;
  }

  /** Infers `cleanup.policy` from the node's files when there is no metadata log. */
  #guessedConfigs(name: string): [string, string][] {
    const compacted = this.#dirs.some((dir) =>
      [...dir.cleanedTo.keys()].some((key) => key.slice(0, key.lastIndexOf('-')) === name),
    );
    return compacted || name === GROUP_METADATA_TOPIC || name === TRANSACTION_TOPIC
      ? [['cleanup.policy', 'compact']]
      : [];
  }

  #topicsFromDirectories(): Map<string, KafkaTopic> {
    const topics = new Map<string, KafkaTopic>();
    for (const dir of this.#dirs) {
      for (const { topic, partition, topicId } of dir.partitions) {
        const known = topics.get(topic) ?? { name: topic, id: topicId ?? '', partitions: new Map() };
        topics.set(topic, known);
        known.partitions.set(partition, {
          replicas: [dir.nodeId],
          isr: [dir.nodeId],
          leader: dir.nodeId,
          leaderEpoch: -1,
        });
      }
    }
    return topics;
  }

  #reportStrays(known: ReadonlyMap<string, KafkaTopic>): void {
    for (const { dir, directory } of [...this.#directories.values()].flat()) {
      const topic = known.get(directory.topic);
      if (topic === undefined) {
        this.notices.push(`${directory.path} is skipped: the cluster has no topic ${directory.topic}.`);
      } else if (topic.id !== '' && directory.topicId !== undefined && directory.topicId !== topic.id) {
        this.notices.push(
          `${directory.path} is skipped: it belongs to an earlier topic of that name (ID ${directory.topicId}, ` +
            `node ${dir.nodeId}).`,
        );
      }
    }
  }

  #reportSkippedMetadata(): void {
    const metadata = this.#metadata;
    if (metadata === undefined) {
      this.notices.push(
        'Topic configs were stored in ZooKeeper and cannot be adopted. Set them again with ' +
          'kafka-configs, starting with retention. Compacted topics stay compacted.',
        'ACLs, SCRAM users and quotas were stored in ZooKeeper and cannot be adopted. Create them again.',
      );
      return;
    }
    const { acls, credentials, quotas } = metadata.security;
    if (this.#selection.withoutSecurity && acls.size + credentials.size + quotas.size > 0) {
      this.notices.push(
        `Not adopted: ${acls.size} ACLs, ${credentials.size} SCRAM credentials and ${quotas.size} quota ` +
          'entities (--without-security).',
      );
    }
    // Kafka sets some dynamic configs to their default values. Those configs need no notice.
    const changed = [...metadata.brokerConfigs].filter(
      ([name, value]) => BROKER_CONFIG_DEFS.get(name)?.default !== value,
    );
    if (changed.length > 0) {
      const config = changed.map(([name, value]) => `${name}=${value}`).join(', ');
      this.notices.push(`Dynamic broker configs are not adopted. Set them again if needed: ${config}.`);
    }
    for (const [kind, count] of metadata.skippedRecords) {
      this.notices.push(`Not adopted: ${count} x ${RECORD_DESCRIPTIONS[kind] ?? kind}.`);
    }
  }
}

const RECORD_DESCRIPTIONS: Readonly<Record<string, string>> = {
  DelegationTokenRecord: 'delegation token',
  ConfigRecord: 'group or client metrics config',
};

function matchesPattern(pattern: string, name: string): boolean {
  const parts = pattern.split('*').map((part) => part.replaceAll(/[.\\+^$(){}|[\]?]/g, '\\$&'));
  return new RegExp(`^${parts.join('.*')}$`).test(name);
}
