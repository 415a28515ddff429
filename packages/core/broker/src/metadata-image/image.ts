// The metadata image: the cluster's metadata as an immutable value. All components read the same image, and
// each change produces the next one.
//
// Invariants:
// - A published image never changes.
// - `version` increases by one with each change.
import type { AclBinding } from '@moldau/protocol/acls';
import type { MirrorImage } from '@moldau/protocol/mirror';
import type { QuotaEntity } from './client-quota-entity.ts';
import type { DelegationToken, Logouts, ScramCredential, StaticOverride } from './credentials.ts';
import type { DeletionsImage } from './deleted-topic.ts';
import type { Protection } from './protections.ts';

export interface BrokerImage {
  readonly id: number;
  /** The advertised host. */
  readonly host: string;
  readonly port: number;
  readonly rack: string | null;
  /**
   * The broker's endpoints, by listener name. Absent if the broker has only one listener. The
   * broker's own `host` and `port` fields repeat the endpoint of its first listener.
   */
  readonly endpoints?: Readonly<Record<string, { readonly host: string; readonly port: number }>>;
}

/** Returns the broker's advertised address on each listener. Only the config names a single listener. */
export function listEndpoints(
  { host, port, endpoints }: BrokerImage,
  listeners: readonly { readonly name: string }[],
): { name: string; host: string; port: number }[] {
  return Object.entries(endpoints ?? { [listeners[0]!.name]: { host, port } }).map(([name, address]) => ({
    name,
    ...address,
  }));
}

export interface PartitionImage {
  /** The leader's broker id, or -1 if there is none. */
  readonly leader: number;
  /**
   * The leader epoch, which increases with each leader change. Record batches, Metadata, Fetch and
   * OffsetForLeaderEpoch all use it.
   */
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
}

export interface TopicImage {
  readonly name: string;
  /** The topic ID: 16 bytes as base64url. It is never reused for another topic. */
  readonly id: string;
  /** True for internal topics such as `__consumer_offsets`. */
  readonly internal: boolean;
  readonly partitions: readonly PartitionImage[];
}

/** The dynamic configs of one resource, by name. Defaults are not included. */
export type ConfigOverrides = ReadonlyMap<string, string>;

/** The client quotas of one entity. `values` is keyed by quota name, such as `producer_byte_rate`. */
export interface EntityQuotas {
  readonly entity: QuotaEntity;
  readonly values: ReadonlyMap<string, number>;
}

/** Why a node is not the owner of its history. owner/drills.ts describes each kind. */
export type DrillKind = 'restored' | 'moved' | 'behind' | 'copied' | 'replaced';

export interface MetadataImage extends MirrorImage, DeletionsImage {
  readonly version: number;
  /** The cluster ID: 16 bytes as base64url. */
  readonly clusterId: string;
  readonly brokers: ReadonlyMap<number, BrokerImage>;
  readonly topics: ReadonlyMap<string, TopicImage>;
  readonly topicNamesById: ReadonlyMap<string, string>;
  /**
   * Topic names, keyed by `unifiedName` (the name with '.' replaced by '_'). Used to detect names that
   * collide because they differ only in '.' and '_'. Names that contain neither character are omitted.
   */
  readonly topicNamesByUnified: ReadonlyMap<string, string>;
  /**
   * The number of partitions for which each broker is the preferred leader (the first replica), by broker ID.
   */
  readonly partitionsByLeader: ReadonlyMap<number, number>;
  readonly topicConfigs: ReadonlyMap<string, ConfigOverrides>;
  /** Dynamic broker configs, keyed by broker id. The key '' holds the cluster-wide default (KIP-226). */
  readonly brokerConfigs: ReadonlyMap<string, ConfigOverrides>;
  readonly groupConfigs: ReadonlyMap<string, ConfigOverrides>;
  /** Client metrics subscriptions (KIP-714), keyed by subscription name. */
  readonly clientMetricsConfigs: ReadonlyMap<string, ConfigOverrides>;
  /** The finalized level of each feature (KIP-584). Features at level 0 are absent. */
  readonly features: ReadonlyMap<string, number>;
  /** The client quotas, keyed by `quotaEntityKey`. Entities without quotas are absent. */
  readonly clientQuotas: ReadonlyMap<string, EntityQuotas>;
  /** The ACL bindings, keyed by `aclKey`. */
  readonly acls: ReadonlyMap<string, AclBinding>;
  /** What every broker must enforce (remembered-security.ts). Null if an earlier release wrote the data. */
  readonly protections: readonly Protection[] | null;
  /** The SCRAM credentials, keyed by `scramKey`. */
  readonly scramCredentials: ReadonlyMap<string, ScramCredential>;
  /**
   * The users that a broker is configured to create at startup. A name stays after its user is removed, so
   * that no later startup undoes the removal.
   */
  readonly startupUsers: ReadonlySet<string>;
  /**
   * The users whose passwords in `sasl.jaas.config` no longer count. It also has names that no config lists,
   * because a broker does not know the configs of the others.
   */
  readonly staticOverrides: ReadonlyMap<string, StaticOverride>;
  /** The delegation tokens, keyed by token ID. The map can include expired tokens. */
  readonly delegationTokens: ReadonlyMap<string, DelegationToken>;
  /** The encrypted keys of Connect's config topics, by topic name (stored-secrets.ts). */
  readonly topicKeys: ReadonlyMap<string, string>;
  /** The console sessions that have ended, keyed by user. The map can include expired sessions. */
  readonly logouts: ReadonlyMap<string, Logouts>;
  /**
   * The number of times that the set of live brokers has been replaced. DescribeQuorum reports this number as
   * the quorum's leader epoch.
   */
  readonly runs: number;
  /** The first producer id that has not been allocated to a broker. */
  readonly nextProducerId: number;
  /** Producer ids below this one were allocated before the first mirror, and can equal a source's. */
  readonly sharedProducerIdsBelow: number;
  /** When a mirror of this cluster last failed over, or 0. It outlives the mirror. */
  readonly lastFailoverMs: number;
  /** Orders the owners of this history. It starts at 0, and only a takeover raises it. */
  readonly ownerEpoch: number;
  /** Set from when this node learns that it is not the owner, until it takes over or becomes a full copy. */
  readonly drill: DrillKind | null;
  /**
   * The ids of the latest deleted topics, oldest first. A mirror does not use them again, because the storage
   * engine may not have removed their data yet.
   */
  readonly deletedTopicIds: readonly string[];
  /** The highest leader epoch of the latest deleted topics, by name and oldest first, unless it was 0. */
  readonly deletedTopicEpochs: ReadonlyMap<string, number>;
}

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/**
 * Returns the broker's endpoint for a listener. Returns undefined if the broker does not have that listener,
 * in which case the listener's clients do not see the broker. For a broker without `endpoints`, returns its
 * `host` and `port` whatever the listener.
 */
export function findEndpoint(broker: BrokerImage, listener: string): Endpoint | undefined {
  return broker.endpoints === undefined ? broker : broker.endpoints[listener];
}

export interface BrokerNode extends Endpoint {
  readonly id: number;
  readonly rack: string | null;
}

/**
 * Returns the broker as clients of the listener see it, or undefined if the broker does not exist or does not
 * have that listener.
 */
export function findBrokerNode(
  brokers: ReadonlyMap<number, BrokerImage>,
  id: number,
  listener: string,
): BrokerNode | undefined {
  const broker = brokers.get(id);
  const endpoint = broker && findEndpoint(broker, listener);
  return broker === undefined || endpoint === undefined
    ? undefined
    : { id, rack: broker.rack, host: endpoint.host, port: endpoint.port };
}

/** Returns all brokers that have this listener. */
export function listBrokerNodes(brokers: ReadonlyMap<number, BrokerImage>, listener: string): BrokerNode[] {
  return [...brokers.keys()]
    .map((id) => findBrokerNode(brokers, id, listener))
    .filter((broker) => broker !== undefined);
}
