// The values on which the broker agrees with Moldau's own clients: Connect, the registry, mirrors and the
// console. Kafka's protocol does not define them.

import { SINKS_TOPIC } from './records/sink-list.ts';

/** The assignor of Connect workers. They subscribe to topics only to divide their tasks, and never commit. */
export const CONNECT_ASSIGNOR = 'moldau-connect';

/**
 * The Kafka Connect version whose REST API a worker implements. Tools use it to detect features. It is
 * also reported as the version of every plugin.
 */
export const CONNECT_API_VERSION = '4.3.1';

/** The names of the Connect worker that `moldau serve` runs. They differ from those of separate workers. */
export const BUILT_IN_CONNECT = {
  group: 'moldau-connect',
  configTopic: '__moldau_connect_configs',
  statusTopic: '__moldau_connect_status',
  /** This user bypasses ACLs. No other client can authenticate with its name. */
  user: '__moldau_connect',
} as const;

/** The PostgreSQL source's own `connector.class`, and those of its defaults that a project's plan needs. */
export const POSTGRES_SOURCE = {
  shortName: 'postgres-source',
  shortNameDefaults: { 'whole.table.topics': 'true' },
  /** For a table with a unique key. It keeps every change for 7 to 14 days, and a tombstone for 30 more. */
  compactedTopic: {
    'cleanup.policy': 'compact',
    'min.compaction.lag.ms': '604800000',
    'max.compaction.lag.ms': '1209600000',
    'delete.retention.ms': '2592000000',
  },
  /** The topic of any other table keeps every change. */
  unlimitedTopic: { 'retention.ms': '-1', 'retention.bytes': '-1' },
} as const;

/** Records the users and ACLs that `moldau apply` has created, and that a later apply can delete. */
export const SERVICES_TOPIC = '__moldau_services';

/** Has the requests of `moldau forget`, which the archive and search sinks carry out. */
export const ERASURES_TOPIC = '__moldau_erasures';

/** A record in one of these topics runs a connector, gives a user the ACLs of a service, or erases data. */
export const PRIVILEGED_TOPICS: readonly string[] = [
  BUILT_IN_CONNECT.configTopic,
  SERVICES_TOPIC,
  ERASURES_TOPIC,
];

/** The topics whose records control a Connect worker, a schema registry or a project, by default names. */
export const CONTROL_TOPICS: readonly string[] = [
  BUILT_IN_CONNECT.configTopic,
  BUILT_IN_CONNECT.statusTopic,
  SERVICES_TOPIC,
  ERASURES_TOPIC,
  SINKS_TOPIC,
  '_schemas',
  'connect-configs',
  'connect-offsets',
  'connect-status',
];

interface Tagged {
  readonly unknownTaggedFields?: readonly { readonly tag: number }[] | undefined;
}

const hasTag = (item: Tagged, wanted: number): boolean =>
  item.unknownTaggedFields?.some(({ tag }) => tag === wanted) === true;

const OVERRIDE_STATIC_PASSWORD_TAG = 0x4d4c;

/**
 * An empty tagged field of a deletion or an upsertion in AlterUserScramCredentials. It extends the change to
 * the user's PLAIN password in `sasl.jaas.config`. A result has the field if the user's password is
 * overridden. Kafka ignores the field, and assigns its own tags from 0.
 */
export const OVERRIDE_STATIC_PASSWORD = {
  unknownTaggedFields: [{ tag: OVERRIDE_STATIC_PASSWORD_TAG, bytes: new Uint8Array(0) }],
};

/** Returns whether a deletion, an upsertion or a result has the field of `OVERRIDE_STATIC_PASSWORD`. */
export const overridesStaticPassword = (item: Tagged): boolean => hasTag(item, OVERRIDE_STATIC_PASSWORD_TAG);

const MIRRORED_OFFSET_TAG = 0x4d4d;

/**
 * An empty tagged field of an OffsetCommit request from a mirror, and of the offsets that it stores. Such a
 * request never replaces an offset that a consumer has committed to the mirrored topic.
 */
export const MIRRORED_OFFSET = {
  unknownTaggedFields: [{ tag: MIRRORED_OFFSET_TAG, bytes: new Uint8Array(0) }],
};

/** Returns whether a request or a stored offset has the field of `MIRRORED_OFFSET`. */
export const isMirroredOffset = (item: Tagged): boolean => hasTag(item, MIRRORED_OFFSET_TAG);

/** The client id of mirrors, or its prefix. */
export const MIRROR_CLIENT_ID = 'moldau-mirror';
/** The client id of the CLI's commands for one node, or its prefix. */
export const ADMIN_CLIENT_ID = 'moldau-admin';

/** Returns true for a client that means one node. A node that has moved redirects all others. */
export const isDirectClient = (clientId: string): boolean =>
  [MIRROR_CLIENT_ID, ADMIN_CLIENT_ID, 'moldau-console'].some((prefix) => clientId.startsWith(prefix));

/** Returns true for the key of an API that only Moldau has. */
export const isExtensionApi = (apiKey: number): boolean => apiKey >= 21_000;

/** How long a group must make no progress on its unread records before it counts as stalled. */
export const GROUP_STALLED_AFTER_MS = 120_000;

/**
 * The `max.message.bytes` of a new schemas topic. An update of the registry is one batch, and a schema of
 * 1 MiB grows when it is embedded in JSON.
 */
export const SCHEMAS_MAX_BATCH_BYTES = 4 * 1024 * 1024;

/**
 * The key of a record in the schemas topic whose value is `{"maxId":N}`. The registry then assigns only ids
 * above N, in every context. A restore writes this record. Other registries ignore it.
 */
export const SCHEMA_ID_FLOOR_KEY = '{"keytype":"NOOP","subject":":.__GLOBAL:__moldau_max_id","magic":0}';

/** The size of a range of producer ids. A cluster with a mirror takes its ids from a range of its own. */
export const PRODUCER_ID_RANGE = 2 ** 32;

/** The port that the collectors of a Connect worker share, unless it has `--collector`. */
export const DEFAULT_COLLECTOR_PORT = 9070;
