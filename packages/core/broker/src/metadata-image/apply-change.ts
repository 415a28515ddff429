// Applies metadata changes to an image (an immutable snapshot of the metadata). Both new writes and recovery
// use this code, so a restart reproduces exactly the state that was committed.
//   image N --change--> image N+1     N is not modified, and shares everything unchanged with N+1
//
// A cluster can have hundreds of thousands of partitions, so the cost of a change must not depend on their
// number. Large maps use structural sharing (image-map.ts), and a topic's partition list is copied at most
// once per batch of changes.
//
// Invariant: a change that is inconsistent with the image (for example, one that names an unknown topic)
// throws an AssertionError and leaves the image unchanged. Such a change indicates a bug in the code that
// proposed it, or a metadata log that this release did not write.
import assert from 'node:assert/strict';
import { type AclBinding, aclKey } from '@moldau/protocol/acls';
import type { Mirror, MirroredTopic } from '@moldau/protocol/mirror';
import type { ConfigResource, MetadataChange } from './change.ts';
import { quotaEntityKey } from './client-quota-entity.ts';
import {
  type DelegationToken,
  type Logouts,
  type ScramCredential,
  scramKey,
  type StaticOverride,
} from './credentials.ts';
import { DEFAULT_FEATURES } from './features.ts';
import { forkMap } from './image-map.ts';
import type {
  BrokerImage,
  ConfigOverrides,
  DrillKind,
  EntityQuotas,
  MetadataImage,
  PartitionImage,
  TopicImage,
} from './image.ts';
import { unifiedName } from './topic-name.ts';
import { type DeletedTopicImage, listAwaitingOutcome, type Undeletion } from './deleted-topic.ts';

/** The length of `MetadataImage.deletedTopicIds` at most. */
const MAX_DELETED_TOPIC_IDS = 10_000;
/** The size of `MetadataImage.deletedTopicEpochs` at most. */
const MAX_DELETED_TOPIC_EPOCHS = 1000;

/**
 * Returns the image after one change.
 * @throws AssertionError if the change is inconsistent with the image
 */
export function applyChange(image: MetadataImage, change: MetadataChange): MetadataImage {
  return applyChanges(image, [change]);
}

/**
 * Returns the image after all changes, applied in order.
 * @throws AssertionError at the first inconsistent change
 */
export function applyChanges(image: MetadataImage, changes: readonly MetadataChange[]): MetadataImage {
  if (changes.length === 0) {
    return image;
  }
  const draft = new ImageDraft(image);
  for (const change of changes) {
    draft.apply(change);
  }
  return draft.finish();
}

/** Builds the next image. Call `apply` any number of times, then `finish` once. */
export class ImageDraft {
  #version: number;
  #clusterId: string;
  #nextProducerId: number;
  #runs: number;
  #brokers: ReadonlyMap<number, BrokerImage>;
  readonly #topics: DraftMap<string, TopicImage>;
  readonly #topicNamesById: DraftMap<string, string>;
  readonly #topicNamesByUnified: DraftMap<string, string>;
  /**
   * Partition counts by preferred leader. Every draft copies this map, which is cheap because it has only one
   * entry per broker.
   */
  readonly #partitionsByLeader: Map<number, number>;
  readonly #configs: Record<ConfigResource, DraftMap<string, ConfigOverrides>>;
  readonly #features: DraftMap<string, number>;
  readonly #clientQuotas: DraftMap<string, EntityQuotas>;
  readonly #acls: DraftMap<string, AclBinding>;
  readonly #scramCredentials: DraftMap<string, ScramCredential>;
  #protections: MetadataImage['protections'];
  #startupUsers: ReadonlySet<string>;
  readonly #staticOverrides: DraftMap<string, StaticOverride>;
  readonly #delegationTokens: DraftMap<string, DelegationToken>;
  readonly #topicKeys: DraftMap<string, string>;
  readonly #logouts: DraftMap<string, Logouts>;
  readonly #mirrors: DraftMap<string, Mirror>;
  readonly #mirroredTopics: DraftMap<string, MirroredTopic>;
  readonly #mirroredEntries: DraftMap<string, string>;
  #sharedProducerIdsBelow: number;
  #lastFailoverMs: number;
  #ownerEpoch: number;
  #drill: DrillKind | null;
  readonly #deletedTopicIds: { readonly before: readonly string[]; readonly added: string[] };
  readonly #deletedTopicEpochs: DraftMap<string, number>;
  readonly #deletedTopics: DraftMap<string, readonly DeletedTopicImage[]>;
  readonly #undeletions: DraftMap<string, Undeletion>;
  /** Partition lists that this draft has copied. Only these may be modified in place. */
  readonly #copiedPartitions = new Map<string, PartitionImage[]>();

  constructor(image: MetadataImage) {
    this.#version = image.version;
    this.#clusterId = image.clusterId;
    this.#nextProducerId = image.nextProducerId;
    this.#runs = image.runs;
    this.#brokers = image.brokers;
    this.#topics = new DraftMap(image.topics);
    this.#topicNamesById = new DraftMap(image.topicNamesById);
    this.#topicNamesByUnified = new DraftMap(image.topicNamesByUnified);
    this.#partitionsByLeader = new Map(image.partitionsByLeader);
    this.#configs = {
      topic: new DraftMap(image.topicConfigs),
      broker: new DraftMap(image.brokerConfigs),
      group: new DraftMap(image.groupConfigs),
      'client-metrics': new DraftMap(image.clientMetricsConfigs),
    };
    this.#features = new DraftMap(image.features);
    this.#clientQuotas = new DraftMap(image.clientQuotas);
    this.#acls = new DraftMap(image.acls);
    this.#scramCredentials = new DraftMap(image.scramCredentials);
    this.#protections = image.protections;
    this.#startupUsers = image.startupUsers;
    this.#staticOverrides = new DraftMap(image.staticOverrides);
    this.#delegationTokens = new DraftMap(image.delegationTokens);
    this.#topicKeys = new DraftMap(image.topicKeys);
    this.#logouts = new DraftMap(image.logouts);
    this.#mirrors = new DraftMap(image.mirrors);
    this.#mirroredTopics = new DraftMap(image.mirroredTopics);
    this.#mirroredEntries = new DraftMap(image.mirroredEntries);
    this.#sharedProducerIdsBelow = image.sharedProducerIdsBelow;
    this.#lastFailoverMs = image.lastFailoverMs;
    this.#ownerEpoch = image.ownerEpoch;
    this.#drill = image.drill;
    this.#deletedTopicIds = { before: image.deletedTopicIds, added: [] };
    this.#deletedTopicEpochs = new DraftMap(image.deletedTopicEpochs);
    this.#deletedTopics = new DraftMap(image.deletedTopics);
    this.#undeletions = new DraftMap(image.undeletions);
  }

  get version(): number {
    return this.#version;
  }

  apply(change: MetadataChange): void {
    switch (change.kind) {
      case 'cluster-created':
        assert(this.#clusterId === '', `the cluster already exists with id ${this.#clusterId}`);
        assert(change.clusterId !== '', 'the cluster id must not be empty');
        this.#clusterId = change.clusterId;
        break;
      case 'brokers-set':
        this.#brokers = new Map(change.brokers.map((broker) => [broker.id, broker]));
        assert(this.#brokers.size === change.brokers.length, 'two brokers have the same id');
        this.#runs += 1;
        break;
      case 'topic-created':
        this.#createTopic(change);
        break;
      case 'topic-deleted': {
        const topic = this.#requireTopic(change.name);
        assert(topic.id === change.id, `topic ${change.name} has the id ${topic.id}, not ${change.id}`);
        this.#topics.writable().delete(change.name);
        this.#topicNamesById.writable().delete(change.id);
        const unified = unifiedName(change.name);
        if (unified !== undefined) this.#topicNamesByUnified.writable().delete(unified);
        countPartitions(this.#partitionsByLeader, topic.partitions, -1);
        this.#copiedPartitions.delete(change.name);
        if (this.#configs.topic.current.has(change.name)) {
          this.#configs.topic.writable().delete(change.name);
        }
        this.#mirroredTopics.update([[change.name, null]]);
        this.#undeletions.update([[change.name, null]]);
        this.#deletedTopicIds.added.push(change.id);
        this.#rememberEpoch(change.name, topic.partitions);
        break;
      }
      case 'deleted-topic-added':
        assert(!this.#topicNamesById.current.has(change.topic.id), `topic id ${change.topic.id} is in use`);
        this.#changeDeleted(change.topic.name, (topics) => [...topics, change.topic]);
        break;
      case 'deleted-topic-removed':
        this.#changeDeleted(change.name, (topics) => topics.filter(({ id }) => id !== change.id));
        break;
      case 'transaction-ended':
        this.#addOutcome(change);
        break;
      case 'undeletion-changed':
        this.#requireTopic(change.name);
        this.#undeletions.update([[change.name, change.undeletion]]);
        break;
      case 'partitions-added':
        this.#writablePartitions(change.topic).push(...change.partitions);
        countPartitions(this.#partitionsByLeader, change.partitions, 1);
        break;
      case 'partition-changed': {
        const partitions = this.#writablePartitions(change.topic);
        const previous = partitions[change.partition];
        assert(previous !== undefined, `topic ${change.topic} has no partition ${change.partition}`);
        assert(
          change.state.leaderEpoch >= previous.leaderEpoch,
          `the leader epoch of ${change.topic}-${change.partition} would decrease from ` +
            `${previous.leaderEpoch} to ${change.state.leaderEpoch}`,
        );
        partitions[change.partition] = change.state;
        countPartitions(this.#partitionsByLeader, [previous], -1);
        countPartitions(this.#partitionsByLeader, [change.state], 1);
        break;
      }
      case 'configs-changed':
        this.#changeConfigs(change);
        break;
      case 'features-changed':
        this.#changeFeatures(change.levels);
        break;
      case 'acls-changed':
        for (const acl of change.removed) this.#acls.writable().delete(aclKey(acl));
        for (const acl of change.added) this.#acls.writable().set(aclKey(acl), acl);
        this.#protections = change.protections ?? this.#protections;
        break;
      case 'scram-credentials-changed':
        for (const key of change.removed) this.#scramCredentials.writable().delete(key);
        for (const credential of change.added)
          this.#scramCredentials.writable().set(scramKey(credential.user, credential.mechanism), credential);
        if (change.startupUsers !== undefined)
          this.#startupUsers = this.#startupUsers.union(new Set(change.startupUsers));
        break;
      case 'static-passwords-overridden':
        for (const [user, override] of change.overrides) this.#staticOverrides.writable().set(user, override);
        break;
      case 'delegation-tokens-changed':
        for (const id of change.removed) this.#delegationTokens.writable().delete(id);
        for (const token of change.added) this.#delegationTokens.writable().set(token.id, token);
        break;
      case 'topic-keys-changed':
        this.#topicKeys.update(change.keys);
        break;
      case 'logouts-changed':
        for (const user of change.removed) this.#logouts.writable().delete(user);
        for (const logouts of change.added) this.#logouts.writable().set(logouts.user, logouts);
        break;
      case 'client-quotas-changed':
        this.#changeQuotas(change);
        break;
      case 'mirrors-changed':
        for (const [name] of change.topics ?? []) this.#requireTopic(name);
        // A topic that becomes a copy follows its source, so its own undeletion ends.
        for (const [name, mirrored] of change.topics ?? [])
          if (mirrored !== null && this.#undeletions.current.get(name)?.step !== 'done')
            this.#undeletions.update([[name, null]]);
        this.#mirrors.update(change.mirrors ?? []);
        this.#mirroredTopics.update(change.topics ?? []);
        this.#mirroredEntries.update(change.entries ?? []);
        this.#sharedProducerIdsBelow = change.sharedProducerIdsBelow ?? this.#sharedProducerIdsBelow;
        this.#lastFailoverMs = change.lastFailoverMs ?? this.#lastFailoverMs;
        break;
      case 'owner-changed':
        assert(
          Number.isSafeInteger(change.epoch) && change.epoch >= this.#ownerEpoch,
          `the owner epoch cannot change from ${this.#ownerEpoch} to ${change.epoch}`,
        );
        this.#ownerEpoch = change.epoch;
        this.#drill = change.drill;
        break;
      case 'producer-ids-allocated':
        assert(Number.isSafeInteger(change.next), `producer ids must not exceed ${Number.MAX_SAFE_INTEGER}`);
        assert(
          change.next > this.#nextProducerId,
          `producer ids below ${this.#nextProducerId} are already allocated`,
        );
        this.#nextProducerId = change.next;
        break;
      default:
        // A newer Moldau version wrote this change. Stopping is safer than ignoring it.
        assert.fail(`unknown kind of metadata change: ${String((change as { kind?: unknown }).kind)}`);
    }
    this.#version += 1;
  }

  #changeDeleted(name: string, change: (topics: readonly DeletedTopicImage[]) => DeletedTopicImage[]): void {
    const topics = change(this.#deletedTopics.current.get(name) ?? []);
    this.#deletedTopics.update([[name, topics.length === 0 ? null : topics]]);
  }

  #addOutcome({ name, producerId, committed }: Extract<MetadataChange, { kind: 'transaction-ended' }>): void {
    const awaiting = listAwaitingOutcome({ deletedTopics: this.#deletedTopics.current }, name, producerId);
    this.#changeDeleted(name, (topics) =>
      topics.map((topic) =>
        awaiting.includes(topic)
          ? { ...topic, outcomes: { ...topic.outcomes, [producerId]: committed } }
          : topic,
      ),
    );
  }

  #rememberEpoch(name: string, partitions: readonly PartitionImage[]): void {
    const highest = partitions.reduce((epoch, { leaderEpoch }) => Math.max(epoch, leaderEpoch), 0);
    if (highest === 0) return;
    const epochs = this.#deletedTopicEpochs.writable();
    epochs.delete(name);
    epochs.set(name, highest);
    if (epochs.size > MAX_DELETED_TOPIC_EPOCHS) epochs.delete(epochs.keys().next().value!);
  }

  finish(): MetadataImage {
    const { before, added } = this.#deletedTopicIds;
    return {
      version: this.#version,
      clusterId: this.#clusterId,
      brokers: this.#brokers,
      topics: this.#topics.current,
      topicNamesById: this.#topicNamesById.current,
      topicNamesByUnified: this.#topicNamesByUnified.current,
      partitionsByLeader: this.#partitionsByLeader,
      topicConfigs: this.#configs.topic.current,
      brokerConfigs: this.#configs.broker.current,
      groupConfigs: this.#configs.group.current,
      clientMetricsConfigs: this.#configs['client-metrics'].current,
      features: this.#features.current,
      runs: this.#runs,
      clientQuotas: this.#clientQuotas.current,
      acls: this.#acls.current,
      protections: this.#protections,
      scramCredentials: this.#scramCredentials.current,
      startupUsers: this.#startupUsers,
      staticOverrides: this.#staticOverrides.current,
      delegationTokens: this.#delegationTokens.current,
      topicKeys: this.#topicKeys.current,
      logouts: this.#logouts.current,
      nextProducerId: this.#nextProducerId,
      mirrors: this.#mirrors.current,
      mirroredTopics: this.#mirroredTopics.current,
      mirroredEntries: this.#mirroredEntries.current,
      sharedProducerIdsBelow: this.#sharedProducerIdsBelow,
      lastFailoverMs: this.#lastFailoverMs,
      ownerEpoch: this.#ownerEpoch,
      drill: this.#drill,
      deletedTopicIds: added.length === 0 ? before : before.concat(added).slice(-MAX_DELETED_TOPIC_IDS),
      deletedTopicEpochs: this.#deletedTopicEpochs.current,
      deletedTopics: this.#deletedTopics.current,
      undeletions: this.#undeletions.current,
    };
  }

  #createTopic(change: Extract<MetadataChange, { kind: 'topic-created' }>): void {
    const { name, id, internal, partitions, configs } = change;
    assert(!this.#topics.current.has(name), `topic ${name} already exists`);
    assert(!this.#topicNamesById.current.has(id), `topic id ${id} is in use`);
    assert(partitions.length > 0, `topic ${name} has no partitions`);
    this.#topics.writable().set(name, { name, id, internal, partitions });
    this.#topicNamesById.writable().set(id, name);
    const unified = unifiedName(name);
    if (unified !== undefined) this.#topicNamesByUnified.writable().set(unified, name);
    countPartitions(this.#partitionsByLeader, partitions, 1);
    const entries = Object.entries(configs);
    if (entries.length > 0) {
      this.#configs.topic.writable().set(name, new Map(entries));
    }
  }

  #changeConfigs(change: Extract<MetadataChange, { kind: 'configs-changed' }>): void {
    if (change.resource === 'topic') {
      this.#requireTopic(change.name);
    }
    const resources = this.#configs[change.resource];
    const overrides = new Map(resources.current.get(change.name));
    for (const [name, value] of Object.entries(change.configs)) {
      if (value === null) {
        overrides.delete(name);
      } else {
        overrides.set(name, value);
      }
    }
    if (overrides.size > 0) {
      resources.writable().set(change.name, overrides);
    } else if (resources.current.has(change.name)) {
      resources.writable().delete(change.name);
    }
  }

  #changeFeatures(levels: Readonly<Record<string, number>>): void {
    for (const [name, level] of Object.entries(levels)) {
      assert(Number.isSafeInteger(level) && level >= 0, `feature ${name} has the invalid level ${level}`);
      if (level === 0) {
        this.#features.writable().delete(name);
      } else {
        this.#features.writable().set(name, level);
      }
    }
  }

  #changeQuotas({ entity, values }: Extract<MetadataChange, { kind: 'client-quotas-changed' }>): void {
    const key = quotaEntityKey(entity);
    const next = new Map(this.#clientQuotas.current.get(key)?.values);
    for (const [name, value] of Object.entries(values)) {
      if (value === null) {
        next.delete(name);
      } else {
        assert(Number.isFinite(value) && value > 0, `quota ${name} has the invalid value ${value}`);
        next.set(name, value);
      }
    }
    if (next.size > 0) {
      this.#clientQuotas.writable().set(key, { entity, values: next });
    } else if (this.#clientQuotas.current.has(key)) {
      this.#clientQuotas.writable().delete(key);
    }
  }

  #requireTopic(name: string): TopicImage {
    const topic = this.#topics.current.get(name);
    assert(topic !== undefined, `there is no topic ${name}`);
    return topic;
  }

  /** Returns the topic's partition list for modification, copying it on first use. */
  #writablePartitions(name: string): PartitionImage[] {
    const copy = this.#copiedPartitions.get(name);
    if (copy !== undefined) {
      return copy;
    }
    const topic = this.#requireTopic(name);
    const partitions = [...topic.partitions];
    this.#topics.writable().set(name, { ...topic, partitions });
    this.#copiedPartitions.set(name, partitions);
    return partitions;
  }
}

/** A copy-on-write map. It shares the previous image's map until the first write. */
class DraftMap<Key, Value> {
  #current: ReadonlyMap<Key, Value>;
  #copy: ReturnType<typeof forkMap<Key, Value>> | undefined;

  constructor(shared: ReadonlyMap<Key, Value>) {
    this.#current = shared;
  }

  get current(): ReadonlyMap<Key, Value> {
    return this.#current;
  }

  writable(): ReturnType<typeof forkMap<Key, Value>> {
    this.#copy ??= forkMap(this.#current);
    this.#current = this.#copy;
    return this.#copy;
  }

  /** Sets each entry, or removes it if its value is null. */
  update(entries: readonly (readonly [Key, Value | null])[]): void {
    for (const [key, value] of entries) {
      if (value !== null) this.writable().set(key, value);
      else if (this.#current.has(key)) this.writable().delete(key);
    }
  }
}

/**
 * Indexes derived from all topics. The image stores them so that creating a topic or partition does not scan
 * every topic.
 */
type TopicIndexes = Pick<MetadataImage, 'partitionsByLeader' | 'topicNamesByUnified'>;

export function buildTopicIndexes(topics: Iterable<TopicImage>): TopicIndexes {
  const partitionsByLeader = new Map<number, number>();
  const topicNamesByUnified = new Map<string, string>();
  for (const { name, partitions } of topics) {
    countPartitions(partitionsByLeader, partitions, 1);
    const unified = unifiedName(name);
    if (unified !== undefined) topicNamesByUnified.set(unified, name);
  }
  return { partitionsByLeader, topicNamesByUnified };
}

/**
 * Updates the partition counts per preferred leader.
 * @param delta 1 for added partitions, -1 for removed ones
 */
function countPartitions(
  byLeader: Map<number, number>,
  partitions: readonly PartitionImage[],
  delta: 1 | -1,
): void {
  for (const { replicas } of partitions) {
    const leader = replicas[0] as number;
    const count = (byLeader.get(leader) ?? 0) + delta;
    if (count === 0) byLeader.delete(leader);
    else byLeader.set(leader, count);
  }
}

/**
 * Returns the image before the first change: version 0, no cluster id, and only the default feature levels.
 */
export function emptyImage(): MetadataImage {
  return {
    version: 0,
    clusterId: '',
    brokers: new Map(),
    topics: new Map(),
    topicNamesById: new Map(),
    ...buildTopicIndexes([]),
    topicConfigs: new Map(),
    brokerConfigs: new Map(),
    groupConfigs: new Map(),
    clientMetricsConfigs: new Map(),
    features: DEFAULT_FEATURES,
    runs: 0,
    clientQuotas: new Map(),
    acls: new Map(),
    protections: [],
    scramCredentials: new Map(),
    startupUsers: new Set(),
    staticOverrides: new Map(),
    delegationTokens: new Map(),
    topicKeys: new Map(),
    logouts: new Map(),
    nextProducerId: 0,
    mirrors: new Map(),
    mirroredTopics: new Map(),
    mirroredEntries: new Map(),
    sharedProducerIdsBelow: 0,
    lastFailoverMs: 0,
    ownerEpoch: 0,
    drill: null,
    deletedTopicIds: [],
    deletedTopicEpochs: new Map(),
    deletedTopics: new Map(),
    undeletions: new Map(),
  };
}
