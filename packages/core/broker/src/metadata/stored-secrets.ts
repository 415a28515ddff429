// Reads and writes the values in the metadata that the secrets key encrypts.
//
// A topic has a key of its own, so that a reader of one config topic learns nothing about another, and so
// that a mirror can copy the records unchanged to a cluster with another secrets key.
//
// Invariant: of several brokers that set a topic's key at the same time, all return the same key.
import type { SecretsKey } from '../security/secrets-key.ts';
import type { MetadataStore } from './metadata-store.ts';

/** Ends the encrypted source of a mirror if a stranger could have set it. */
export const UNTRUSTED_MARK = '!';
/** A deleted topic keeps its key, because it can come back. */
const MAX_KEYS_OF_DELETED_TOPICS = 100;

interface SecretStorage {
  readonly metadata: MetadataStore;
  readonly secretsKey: SecretsKey;
}

/**
 * Resolves to undefined if the topic has no key, or if the secrets key was lost.
 *
 * @throws DiskError
 */
export async function findTopicKey(
  { metadata, secretsKey }: SecretStorage,
  topic: string,
): Promise<Buffer | undefined> {
  const encrypted = metadata.image.topicKeys.get(topic);
  const text = encrypted && (await secretsKey.decrypt(toValueName(topic), encrypted));
  return text === undefined ? undefined : Buffer.from(text, 'base64');
}

/**
 * Sets the key of a topic, unless its entry in `topicKeys` is no longer `replaced`.
 *
 * @throws DiskError or MetadataError
 */
export async function storeTopicKey(
  { metadata, secretsKey }: SecretStorage,
  topic: string,
  key: Uint8Array,
  replaced: string | undefined,
): Promise<void> {
  const encrypted = await secretsKey.encrypt(toValueName(topic), Buffer.from(key).toString('base64'));
  await metadata.propose(({ topicKeys, topics }) => {
    if (topicKeys.get(topic) !== replaced) return { changes: [], response: undefined };
    const removed = [...topicKeys.keys()]
      .filter((name) => !topics.has(name))
      .slice(0, -MAX_KEYS_OF_DELETED_TOPICS)
      .map((name) => [name, null] as const);
    const keys = [...removed, [topic, encrypted] as const];
    return { changes: [{ kind: 'topic-keys-changed', keys }], response: undefined };
  });
}

const toValueName = (topic: string): string => `key of ${topic}`;
