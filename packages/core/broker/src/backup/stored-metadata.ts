// Encodes the metadata image for a backup, and decodes it for a restore.
//
// Dynamic broker configs that are passwords or unknown are encrypted with the backup's key. Without a key,
// they are encrypted with a random one that is then forgotten, so that a restore can still name them.
//
// Invariants:
// - A backup has no password in plain text. SCRAM credentials are salted hashes, and the credentials of
//   mirrors are encrypted with `secrets.key`, which a backup does not contain.
// - In a decoded image, every name that becomes part of a path is valid.
import { hash } from 'node:crypto';
import type { CooperativeScheduler } from '@moldau/primitives';
import { MAX_INT32 } from '@moldau/protocol';
import type { Random } from '@moldau/runtime';
import type { MetadataImage, TopicImage } from '../metadata-image/image.ts';
import { decodeSnapshot, encodeSnapshotChunks } from '../metadata-image/snapshot.ts';
import { validateTopicName } from '../metadata-image/topic-name.ts';
import { configCipher, mapImage, undecryptedConfigs } from '../metadata/postgres/config-cipher.ts';
import { ENCRYPTED_PREFIX } from '@moldau/runtime/value-cipher';
import { BackupError, damageError } from './manifest.ts';

const KEY_BYTES = 32;
const UUID = /^[\w-]{22}$/;
/** Leaves room for the increments of a restore. */
const MAX_LEADER_EPOCH = MAX_INT32 - 2 ** 28;
const MAX_PRODUCER_ID = Number.MAX_SAFE_INTEGER - 2 ** 50;

export interface BackupKey {
  /** The content of the key file, if there is one. */
  readonly secret: string | undefined;
  readonly random: Random;
}

export interface RestoredMetadata {
  readonly image: MetadataImage;
  /** The dynamic broker configs that were left out, as `broker/config`. */
  readonly omittedConfigs: readonly string[];
}

export async function encodeMetadata(
  image: MetadataImage,
  key: BackupKey,
  scheduler: CooperativeScheduler,
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for (const chunk of encodeSnapshotChunks(mapImage(image, createCipher(key).encrypt))) {
    chunks.push(chunk);
    await scheduler.yieldIfNeeded(chunks);
  }
  return Buffer.concat(chunks);
}

/** @throws BackupError `DAMAGED`, or `INVALID_REQUEST` if the key is wrong */
export function decodeMetadata(content: Uint8Array, objectKey: string, key: BackupKey): RestoredMetadata {
  let image: MetadataImage;
  try {
    image = mapImage(decodeSnapshot(content), createCipher(key).decrypt);
  } catch (error) {
    throw damageError(objectKey, 'is not a metadata snapshot', error);
  }
  if (!isValidImage(image)) throw damageError(objectKey, 'has an invalid id, topic name or leader epoch');
  const undecrypted = undecryptedConfigs(image);
  if (key.secret !== undefined && undecrypted.length > 0)
    throw new BackupError(
      'INVALID_REQUEST',
      `The key does not decrypt the configs ${undecrypted.join(', ')}. Use the key file that the broker ` +
        'had at that time, or restore without a key and set those configs again.',
    );
  return omitEncryptedConfigs(image);
}

const createCipher = ({ secret, random }: BackupKey): ReturnType<typeof configCipher> =>
  configCipher(secret === undefined ? random.bytes(KEY_BYTES) : hash('sha256', secret, 'buffer'), random);

function isValidImage({ clusterId, nextProducerId, topics, topicNamesById }: MetadataImage): boolean {
  return (
    UUID.test(clusterId) &&
    nextProducerId >= 0 &&
    nextProducerId <= MAX_PRODUCER_ID &&
    topicNamesById.size === topics.size &&
    topics.values().every(isValidTopic)
  );
}

function isValidTopic({ name, id, partitions }: TopicImage): boolean {
  return (
    validateTopicName(name) === undefined &&
    UUID.test(id) &&
    partitions.length > 0 &&
    partitions.every(({ leaderEpoch }) => leaderEpoch >= 0 && leaderEpoch <= MAX_LEADER_EPOCH)
  );
}

/** Also omits the TLS configs beside a password, because a keystore without it fails the startup. */
function omitEncryptedConfigs(image: MetadataImage): RestoredMetadata {
  const omittedConfigs: string[] = [];
  const brokerConfigs = new Map<string, Map<string, string>>();
  const groupOf = (name: string): string => name.replace(/\bssl\..*/, 'ssl');
  for (const [broker, configs] of image.brokerConfigs) {
    const encrypted = configs.entries().filter(([, value]) => value.startsWith(ENCRYPTED_PREFIX));
    const omittedGroups = new Set(encrypted.map(([name]) => groupOf(name)));
    const kept = new Map<string, string>();
    for (const [name, value] of configs) {
      if (omittedGroups.has(groupOf(name))) omittedConfigs.push(`${broker || 'default'}/${name}`);
      else kept.set(name, value);
    }
    if (kept.size > 0) brokerConfigs.set(broker, kept);
  }
  return { image: { ...image, brokerConfigs }, omittedConfigs };
}
