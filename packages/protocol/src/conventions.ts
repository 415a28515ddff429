// The values on which the broker agrees with Moldau's own clients: Connect, the registry and the console.
// Kafka's protocol does not define them.

/** The assignor of Connect workers. They subscribe to topics only to divide their tasks, and never commit. */
export const CONNECT_ASSIGNOR = 'moldau-connect';

/**
 * An empty tagged field of a deletion or an upsertion in AlterUserScramCredentials. It extends the change to
 * the user's PLAIN password in `sasl.jaas.config`. Kafka ignores it, and assigns its own tags from 0.
 */
export const OVERRIDE_STATIC_PASSWORD_TAG = 0x4d4c;

/** How long a group must make no progress on its unread records before it counts as stalled. */
export const GROUP_STALLED_AFTER_MS = 120_000;

/**
 * The `max.message.bytes` of a new schemas topic. An update of the registry is one batch, and a schema of
 * 1 MiB grows when it is embedded in JSON.
 */
export const SCHEMAS_MAX_BATCH_BYTES = 4 * 1024 * 1024;
