// The interface between the broker and @moldau/mirror, which must not import each other. The broker stores
// the state of mirrors and appends their batches. The mirror reads the source, and decides what to append.
// See docs/internals/mirroring.md.
//
// Invariant: only `MirrorTarget.apply` changes the state, and the change is durable when it resolves.
import type {
  AlterMirrorRequest,
  AlterMirrorResponse,
  MirrorDefinition,
  MirrorSource,
} from './generated/alter-mirror.ts';
import type {
  DescribedMirror,
  ExportedCredential,
  ExportedToken,
  ListenerEndpoint,
  OverriddenUser,
} from './generated/describe-mirrors.ts';

/** The mirror that `moldau serve --move-from` creates. */
export const MOVE_MIRROR = 'move';
/** Starts the name of a move token's owner, and that of the user which the target gets for the token. */
export const MOVE_USER_PREFIX = 'moldau-move-';

/** What the new target of a move has learned from its source. */
export interface JoinedSource {
  readonly clusterId: string;
  readonly source: MirrorSource;
  /** The users that both nodes create at startup. The source's password applies. */
  readonly sharedUsers: readonly string[];
}

/** An operation on a mirror has failed. The message is for the operator. */
export class MirrorError extends Error {
  override readonly name = 'MirrorError';
  /** The Kafka error code for the response. */
  readonly errorCode: number;
  constructor(errorCode: number, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.errorCode = errorCode;
  }
}

/**
 *   fenced -> reversing -> following --> promoting or switching -> promoted
 *                              +-------> failing-over -----------> failed-over
 *
 * Only the mirror that a switch stores on its source starts as `fenced`.
 */
type MirrorState =
  | 'fenced'
  | 'reversing'
  | 'following'
  | 'switching'
  | 'promoting'
  | 'failing-over'
  | 'promoted'
  | 'failed-over';

export interface Mirror {
  readonly name: string;
  readonly state: MirrorState;
  readonly definition: MirrorDefinition;
  /** The source's bootstrap addresses. */
  readonly brokers: readonly string[];
  /** Describes the connection for display, such as `TLS, SCRAM-SHA-512`. */
  readonly security: string;
  /** The result of `MirrorTarget.encrypt` for the connection config. Empty after the mirror has ended. */
  readonly encryptedSource: string;
  readonly sourceClusterId: string;
  /** Every partition had the records that the source had at this time, in ms since the Unix epoch. */
  readonly completeAsOfMs: number;
  /** When the promotion, the failover or the switch began, in ms since the Unix epoch. */
  readonly tookOverAtMs?: number | undefined;
  /** The topics that were made writable ahead of the others. The mirror does not copy them again. */
  readonly releasedTopics: readonly string[];
  /** The switch that has fenced this node, or in which it has taken over. Absent while the mirror follows. */
  readonly switchId?: string | undefined;
  /** Where this node sends its clients after a switch. */
  readonly movedTo?: readonly ListenerEndpoint[] | undefined;
  /** What replaces the internal topics while the mirror is `switching` or `reversing`. */
  readonly coordinators?: readonly CoordinatorTopic[] | undefined;
}

/** The compacted content of an internal topic. */
export interface CoordinatorTopic {
  readonly name: string;
  /** The source's leader epoch of each partition. */
  readonly leaderEpochs: readonly number[];
  /** Keys and values are base64. `producer` is set for a record of an open transaction. */
  readonly records: readonly {
    readonly partition: number;
    readonly key: string;
    readonly value: string;
    readonly producer?: { readonly producerId: number; readonly producerEpoch: number };
  }[];
}

/** Compacts the internal topics of a source in memory. */
export interface CoordinatorReader {
  /** Adds the next batch of a partition. @throws MirrorError if it is invalid, or the state is too large */
  add(topic: string, partition: number, batch: Uint8Array): void;
  /** @throws MirrorError if a coordinator could not load the result */
  finish(topic: string, leaderEpochs: readonly number[]): CoordinatorTopic;
}

/** Why a partition is no longer copied. */
export interface PartitionStop {
  readonly reason: 'diverged' | 'expired';
  readonly message: string;
}

export interface MirroredTopic {
  readonly mirror: string;
  /** The topic's id in the source, which is all zeros before Kafka 2.8. */
  readonly sourceId: string;
  /** When the mirror began to copy the topic, in ms since the Unix epoch. */
  readonly sinceMs: number;
  /** The source's end offset of each partition at `sinceMs`. */
  readonly initialEnds: readonly number[];
  /** For a topic that was writable, the timestamp of each partition's last batch at `sinceMs`, by index. */
  readonly attachedTimestamps?: Readonly<Record<number, number>>;
  /** The stopped partitions, by index. */
  readonly stopped: Readonly<Record<number, PartitionStop>>;
  /** True from the end of the copying until the topic is writable. */
  readonly isClosing: boolean;
  /** True if a failover has closed the topic. */
  readonly isFailover?: boolean;
}

/** The part of the cluster's metadata that describes mirrors. */
export interface MirrorImage {
  readonly mirrors: ReadonlyMap<string, Mirror>;
  /** The read-only topics, by name. */
  readonly mirroredTopics: ReadonlyMap<string, MirroredTopic>;
  /** Maps the key of each copied ACL, user, token, quota and group config to the name of its mirror. */
  readonly mirroredEntries: ReadonlyMap<string, string>;
}

/** A topic as the source describes it. */
export interface SourceTopic {
  readonly name: string;
  readonly id: string;
  /** The leader epoch of each partition. */
  readonly leaderEpochs: readonly number[];
  /** The end offset of each partition. It is used only if the topic is not mirrored yet. */
  readonly endOffsets: readonly number[];
  /** The effective configs. `isOverride` is true for those that are set on the topic itself. */
  readonly configs: readonly {
    readonly name: string;
    readonly value: string;
    readonly isOverride: boolean;
  }[];
  /** What to do with a writable topic that has this name, and its id. By default, it is left alone. */
  readonly existing?:
    | { readonly action: 'replace'; readonly id: string }
    | {
        readonly action: 'attach';
        readonly id: string;
        readonly timestamps: Readonly<Record<number, number>>;
      }
    | undefined;
}

export type MirrorCommand =
  /**
   * Stores a new mirror, or replaces the definition and the source of one that is following. It adds `claims`
   * to `mirroredEntries`.
   */
  | { readonly kind: 'create' | 'update'; readonly mirror: Mirror; readonly claims?: readonly string[] }
  | { readonly kind: 'delete' }
  /** Deletes topics of the mirror, which can then copy them again. */
  | { readonly kind: 'delete-copies'; readonly topics: readonly string[] }
  /** Lets the running writes finish, and stores a mirror as `fenced`. */
  | { readonly kind: 'fence'; readonly mirror: Mirror }
  /** Removes the mirror, unless another switch has fenced the node since. */
  | { readonly kind: 'unfence'; readonly switchId: string | undefined; readonly isTakeover?: boolean }
  /** Raises the owner epoch to that of the source, so that a cut-over exceeds it. */
  | { readonly kind: 'copy-owner-epoch'; readonly epoch: number }
  | { readonly kind: 'reverse'; readonly movedTo: readonly ListenerEndpoint[] }
  /** The broker's first step of `complete-reversal`. */
  | { readonly kind: 'keep-progress'; readonly coordinators: readonly CoordinatorTopic[] }
  /** Reduces the internal topics to the progress of the groups, and starts to follow. */
  | { readonly kind: 'complete-reversal'; readonly claims: readonly string[] }
  | {
      readonly kind: 'decide-switch';
      readonly switchId: string;
      readonly coordinators: readonly CoordinatorTopic[];
    }
  /** Replaces the internal topics, and makes all topics writable. Open transactions stay open. */
  | { readonly kind: 'complete-switch' }
  /** Creates the topics, and adds their partitions and configs. */
  | { readonly kind: 'follow'; readonly topics: readonly SourceTopic[] }
  /** Moves the cluster's producer ids away from the source's. `sourceNextId` is 0 if it is unknown. */
  | { readonly kind: 'separate-producer-ids'; readonly sourceNextId: number }
  | {
      readonly kind: 'stop';
      readonly topic: string;
      readonly topicId: string;
      readonly partition: number;
      readonly stop: PartitionStop;
    }
  | { readonly kind: 'record-progress'; readonly completeAsOfMs: number }
  /** Adds and removes keys of `mirroredEntries`. */
  | { readonly kind: 'claim'; readonly added: readonly string[]; readonly removed: readonly string[] }
  | {
      readonly kind: 'set-users';
      readonly added: readonly ExportedCredential[];
      readonly removed: readonly ExportedCredential[];
    }
  | {
      readonly kind: 'set-tokens';
      readonly added: readonly ExportedToken[];
      readonly removed: readonly string[];
    }
  /** Sets cluster-wide dynamic broker configs. Null removes one. */
  | {
      readonly kind: 'set-broker-configs';
      readonly configs: readonly { readonly name: string; readonly value: string | null }[];
    }
  /** Disables the passwords in `sasl.jaas.config` of users that the source has changed or removed. */
  | { readonly kind: 'override-passwords'; readonly users: readonly OverriddenUser[] }
  /** Ends the copying of some topics, or of the whole mirror. It fences appends by raising the epochs. */
  | {
      readonly kind: 'close';
      readonly scope:
        | { readonly topics: readonly string[] }
        | { readonly state: 'promoting' | 'failing-over' };
      readonly isFailover?: boolean;
    }
  /** Makes closing topics writable. */
  | { readonly kind: 'release'; readonly topics: readonly string[] };

/** Something of a topic that a command did not copy. */
export interface TopicNotice {
  readonly kind: 'topic-skipped' | 'config-skipped';
  readonly topic: string;
  readonly message: string;
}

interface TargetTopic {
  readonly id: string;
  readonly partitions: readonly { readonly leader: number; readonly leaderEpoch: number }[];
}

/** The broker process, as a mirror sees it. */
export interface MirrorTarget {
  readonly image: MirrorImage & {
    readonly ownerEpoch: number;
    /** Why the node is a drill, or null. */
    readonly drill: string | null;
    readonly clusterId: string;
    /** What secures this node, such as `acls`. */
    readonly protections?: readonly string[] | null;
    /** The dynamic configs by broker id. The cluster-wide ones have the empty id. */
    readonly brokerConfigs: ReadonlyMap<string, ReadonlyMap<string, string>>;
    /** The configs that are set on each topic, by its name. */
    readonly topicConfigs: ReadonlyMap<string, ReadonlyMap<string, string>>;
    /** The users that the brokers create at startup, such as `admin`. */
    readonly startupUsers: ReadonlySet<string>;
    /** The users whose password in `sasl.jaas.config` no longer applies. */
    readonly staticOverrides: ReadonlyMap<string, 'changed' | 'removed'>;
    readonly topics: ReadonlyMap<string, TargetTopic>;
    /** Producer ids below this one were allocated before the first mirror, and can equal a source's. */
    readonly sharedProducerIdsBelow: number;
  };
  readonly brokerIds: readonly number[];
  /** True in the one process that follows the source's metadata and runs the operations. */
  readonly isCoordinator: boolean;
  /** True while the storage engine pauses producers, because too many batches are only in memory. */
  readonly hasBackpressure: boolean;
  /** Records fetched bytes. Returns how long the next fetch must wait for the storage engine, in ms. */
  throttleWrite(bytes: number): number;
  /** The topic of the built-in schema registry. */
  readonly schemasTopic: string;
  /** If set, a mirror does not start to copy `PRIVILEGED_TOPICS`, and reports this message. */
  readonly exposureLockReason?: string | undefined;
  /** The CAs that the inter-broker listener trusts now, as PEM text. Undefined if it has no truststore. */
  readonly ca: string | undefined;
  /** The advertised addresses of the coordinator. */
  readonly endpoints: readonly ListenerEndpoint[];
  /** @throws MirrorError if the cluster has another process, which prevents a switch */
  requireSingleProcess(): void;
  readCoordinators(): CoordinatorReader;
  /** @throws MirrorError */
  apply(mirror: string, command: MirrorCommand): Promise<readonly TopicNotice[]>;
  /** Returns undefined unless the topic is mirrored, and this process leads and has opened the partition. */
  openLog(topic: string, partition: number): MirroredLog | undefined;
  /** Compiles a regular expression that matches whole names. Returns undefined if it is invalid or large. */
  compilePattern(expression: string): { matches(name: string): boolean } | undefined;
  /** Stores the source's key for the secrets in a mirrored topic. @throws MirrorError */
  copyTopicKey(topic: string, key: Uint8Array): Promise<void>;
  encrypt(mirror: string, text: string): Promise<string>;
  /** @throws MirrorError if the cluster's key is not the one that has encrypted the text */
  decrypt(mirror: string, encrypted: string): Promise<string>;
  /** Encrypts a text for the node that has issued the permit. Returns undefined if that is malformed. */
  encryptForPermit(permit: string, text: string): string | undefined;
}

export interface OpenTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
}

/** The log of a mirrored partition in one leader epoch. Every method can throw a MirrorError. */
export interface MirroredLog {
  readonly leaderEpoch: number;
  /** False once the leader epoch has changed, or the topic is no longer mirrored. */
  readonly isOpen: boolean;
  /** True if the log's files are corrupt or inaccessible. */
  readonly isOffline: boolean;
  readonly startOffset: number;
  /** Includes batches that are not durable yet. It decreases if their write fails. */
  readonly endOffset: number;
  readonly durableEndOffset: number;
  /** The topic's `delete.retention.ms`, or undefined if the topic is not compacted. */
  readonly tombstoneRetentionMs: number | undefined;
  /** Resolves to the batch that contains the last durable offset, or to undefined if it has been removed. */
  readLastBatch(): Promise<Uint8Array | undefined>;
  /** Appends a copy of a valid batch that starts at or after `endOffset`. */
  append(batch: Uint8Array): void;
  /** Advances the end offset over records that compaction has removed. */
  extendTo(offset: number): void;
  /** Like `extendTo`, for records that have expired. It aborts open transactions, whose markers are lost. */
  skipTo(offset: number): void;
  /** Resolves when all appended batches are durable or have failed. */
  flush(): Promise<void>;
  deleteBefore(offset: number): Promise<void>;
  /** Durably aborts the open transactions of a closing topic, and resolves to them. */
  seal(): Promise<readonly OpenTransaction[]>;
}

/** The mirrors of one process, as the broker sees them. */
export interface HostedMirrors {
  /** Called after the metadata has changed. */
  update(): void;
  /** Stores the mirror of a move's new target. It needs no contact with the source. @throws MirrorError */
  join(source: JoinedSource): Promise<void>;
  /**
   * Handles a request that the broker has authorized. Never rejects for an invalid request.
   * @param signal aborted when the client has disconnected
   */
  alter(request: AlterMirrorRequest, signal: AbortSignal): Promise<AlterMirrorResponse>;
  /** Describes all mirrors, with the partitions that this broker leads if `brokerId` is set. */
  describe(brokerId: number | undefined): DescribedMirror[];
  close(): Promise<void>;
}
