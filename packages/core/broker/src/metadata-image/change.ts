// The kinds of metadata change. Each change is validated against the current image, made durable, and then
// applied by `applyChange`, which recovery also uses. To add a kind of change, extend `MetadataChange` and
// add a case in apply-change.ts.
import type { AclBinding } from '@moldau/protocol/acls';
import type { Mirror, MirroredTopic } from '@moldau/protocol/mirror';
import type { QuotaEntity } from './client-quota-entity.ts';
import type { DelegationToken, Logouts, ScramCredential, StaticOverride } from './credentials.ts';
import type { BrokerImage, DrillKind, PartitionImage } from './image.ts';
import type { DeletedTopicImage, Undeletion } from './deleted-topic.ts';
import type { Protection } from './protections.ts';

export type ConfigResource = 'topic' | 'broker' | 'group' | 'client-metrics';

export type MetadataChange =
  /** Creates the cluster and sets its ID. */
  | { readonly kind: 'cluster-created'; readonly clusterId: string }
  /** Replaces the set of live brokers. Brokers that are not listed are removed. */
  | { readonly kind: 'brokers-set'; readonly brokers: readonly BrokerImage[] }
  | {
      readonly kind: 'topic-created';
      readonly name: string;
      readonly id: string;
      readonly internal: boolean;
      readonly partitions: readonly PartitionImage[];
      readonly configs: Readonly<Record<string, string>>;
    }
  | { readonly kind: 'topic-deleted'; readonly name: string; readonly id: string }
  /** Keeps the logs of a topic that is not live. It follows `topic-deleted` in the same proposal. */
  | { readonly kind: 'deleted-topic-added'; readonly topic: DeletedTopicImage }
  /** Purges the topic, unless the same proposal creates it again. */
  | { readonly kind: 'deleted-topic-removed'; readonly name: string; readonly id: string }
  /** Stores the outcome of a transaction in the deleted topics with this name that await it. */
  | {
      readonly kind: 'transaction-ended';
      readonly name: string;
      readonly producerId: number;
      readonly committed: boolean;
    }
  | { readonly kind: 'undeletion-changed'; readonly name: string; readonly undeletion: Undeletion | null }
  | {
      readonly kind: 'partitions-added';
      readonly topic: string;
      readonly partitions: readonly PartitionImage[];
    }
  | {
      readonly kind: 'partition-changed';
      readonly topic: string;
      readonly partition: number;
      readonly state: PartitionImage;
    }
  /** Changes the configs of one resource. A string sets a config, and null removes it. */
  | {
      readonly kind: 'configs-changed';
      readonly resource: ConfigResource;
      readonly name: string;
      readonly configs: Readonly<Record<string, string | null>>;
    }
  /** Finalizes feature levels by name. Level 0 removes the feature. */
  | { readonly kind: 'features-changed'; readonly levels: Readonly<Record<string, number>> }
  /** Changes the quotas of one entity. A number sets a quota, and null removes it. */
  | {
      readonly kind: 'client-quotas-changed';
      readonly entity: QuotaEntity;
      readonly values: Readonly<Record<string, number | null>>;
    }
  | {
      readonly kind: 'acls-changed';
      readonly added: readonly AclBinding[];
      readonly removed: readonly AclBinding[];
      /** Replaces the image's `protections`. The earlier brokers of a rolling upgrade ignore this field. */
      readonly protections?: readonly Protection[];
    }
  /** Adds or replaces SCRAM credentials. `removed` lists the credentials to delete, by `scramKey`. */
  | {
      readonly kind: 'scram-credentials-changed';
      readonly added: readonly ScramCredential[];
      readonly removed: readonly string[];
      /** Names to add to the image's `startupUsers`. */
      readonly startupUsers?: readonly string[];
    }
  /** Sets entries of the image's `staticOverrides`. */
  | {
      readonly kind: 'static-passwords-overridden';
      readonly overrides: readonly (readonly [user: string, override: StaticOverride])[];
    }
  /** Adds or replaces tokens, and removes those with the given ids. */
  | {
      readonly kind: 'delegation-tokens-changed';
      readonly added: readonly DelegationToken[];
      readonly removed: readonly string[];
    }
  /** Sets entries of the image's `topicKeys`. Null removes an entry. */
  | {
      readonly kind: 'topic-keys-changed';
      readonly keys: readonly (readonly [topic: string, key: string | null])[];
    }
  /** Adds or replaces the logouts of users, and removes those of the users in `removed`. */
  | {
      readonly kind: 'logouts-changed';
      readonly added: readonly Logouts[];
      readonly removed: readonly string[];
    }
  /** Sets entries of the image's maps about mirrors. Null removes an entry. */
  | {
      readonly kind: 'mirrors-changed';
      readonly mirrors?: readonly (readonly [name: string, mirror: Mirror | null])[];
      readonly topics?: readonly (readonly [name: string, topic: MirroredTopic | null])[];
      readonly entries?: readonly (readonly [key: string, mirror: string | null])[];
      readonly sharedProducerIdsBelow?: number;
      readonly lastFailoverMs?: number;
    }
  | { readonly kind: 'owner-changed'; readonly epoch: number; readonly drill: DrillKind | null }
  | { readonly kind: 'producer-ids-allocated'; readonly next: number };
