// The values on which the broker agrees with Moldau's own clients: Connect, the registry and the console.
// Kafka's protocol does not define them.

/** The assignor of Connect workers. They subscribe to topics only to divide their tasks, and never commit. */
export const CONNECT_ASSIGNOR = 'moldau-connect';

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
export function overridesStaticPassword(item: {
  readonly unknownTaggedFields?: readonly { readonly tag: number }[] | undefined;
}): boolean {
  return item.unknownTaggedFields?.some(({ tag }) => tag === OVERRIDE_STATIC_PASSWORD_TAG) === true;
}

/** How long a group must make no progress on its unread records before it counts as stalled. */
export const GROUP_STALLED_AFTER_MS = 120_000;

/**
 * The `max.message.bytes` of a new schemas topic. An update of the registry is one batch, and a schema of
 * 1 MiB grows when it is embedded in JSON.
 */
export const SCHEMAS_MAX_BATCH_BYTES = 4 * 1024 * 1024;
