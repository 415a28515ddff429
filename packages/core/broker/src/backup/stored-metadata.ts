// Encodes the metadata image and the secret files for a backup, and decodes them for a restore.
//
//   the secret files as JSON \n the metadata snapshot
//
// Dynamic broker configs that are passwords or unknown are encrypted with the backup's key. Without a key,
// they are encrypted with a random one that is then forgotten, so that a restore can still name them.
//
// Invariants:
// - A backup without a key has no secret file and no password. SCRAM credentials are salted hashes, and
//   `secrets.key` encrypts the credentials of mirrors and connectors.
// - In a decoded image, every name that becomes part of a path is valid.
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import type { CooperativeScheduler } from '@moldau/primitives';
import { MAX_INT32 } from '@moldau/protocol';
import { type Disk, DiskError, type Random, readFileIfExists } from '@moldau/runtime';
import type { MetadataImage, TopicImage } from '../metadata-image/image.ts';
import { decodeSnapshot, encodeSnapshotChunks } from '../metadata-image/snapshot.ts';
import { validateTopicName } from '../metadata-image/topic-name.ts';
import { configCipher, mapImage, undecryptedConfigs } from '../metadata/postgres/config-cipher.ts';
import { ENCRYPTED_PREFIX } from '@moldau/runtime/value-cipher';
import { SECRETS_KEY_FILE } from '../security/secrets-key.ts';
import { damageError } from './manifest.ts';

export const SECURITY_DIRECTORY = 'security';
const SECRET_PATH = /^(?:secrets\.key|security\/\w[\w.@+-]*)$/;
/** A larger file is no key or certificate. */
const MAX_SECRET_BYTES = 1024 * 1024;
const KEY_BYTES = 32;
const UUID = /^[\w-]{22}$/;
/** Leaves room for the increments of a restore. */
const MAX_LEADER_EPOCH = MAX_INT32 - 2 ** 28;
const MAX_PRODUCER_ID = Number.MAX_SAFE_INTEGER - 2 ** 50;

/** The content of files in Base64, by their path in the data directory. */
export type SecretFiles = Readonly<Record<string, string>>;

export interface BackupKey {
  /** The content of the key file, if there is one. */
  readonly secret: string | undefined;
  readonly random: Random;
}

export interface RestoredMetadata {
  readonly image: MetadataImage;
  readonly secrets: SecretFiles;
  /** The dynamic broker configs that were left out, as `broker/config`. */
  readonly omittedConfigs: readonly string[];
  /** True if the backup's key has decrypted a config. */
  readonly hasDecryptedConfig: boolean;
}

export async function encodeMetadata(
  { image, secrets }: Pick<RestoredMetadata, 'image' | 'secrets'>,
  key: BackupKey,
  scheduler: CooperativeScheduler,
): Promise<Uint8Array> {
  assert(key.secret !== undefined || Object.keys(secrets).length === 0, 'secret files need a key');
  const chunks: Uint8Array[] = [Buffer.from(`${JSON.stringify(secrets)}\n`)];
  for (const chunk of encodeSnapshotChunks(mapImage(image, createCipher(key).encrypt))) {
    chunks.push(chunk);
    await scheduler.yieldIfNeeded(chunks);
  }
  return Buffer.concat(chunks);
}

/** @throws BackupError `DAMAGED` */
export function decodeMetadata(content: Uint8Array, objectKey: string, key: BackupKey): RestoredMetadata {
  let stored: MetadataImage;
  let image: MetadataImage;
  let secrets: SecretFiles = {};
  try {
    const lineEnd = content.indexOf(0x0a);
    // Without a key, anyone could have planted a CA.
    if (key.secret !== undefined)
      secrets = JSON.parse(new TextDecoder().decode(content.subarray(0, lineEnd))) as SecretFiles;
    stored = decodeSnapshot(content.subarray(lineEnd + 1));
    image = mapImage(stored, createCipher(key).decrypt);
  } catch (error) {
    throw damageError(objectKey, 'is not a metadata snapshot', error);
  }
  if (!isValidImage(image)) throw damageError(objectKey, 'has an invalid id, topic name or leader epoch');
  if (!Object.keys(secrets).every((path) => SECRET_PATH.test(path)))
    throw damageError(objectKey, 'has an invalid file name');
  const hasDecryptedConfig = undecryptedConfigs(image).length < undecryptedConfigs(stored).length;
  return { ...omitEncryptedConfigs(image), secrets, hasDecryptedConfig };
}

/** @throws DiskError */
export async function readSecretFiles(disk: Disk, dir: string): Promise<SecretFiles> {
  const security = `${dir}/${SECURITY_DIRECTORY}`;
  const entries = (await disk.exists(security)) ? await disk.list(security) : [];
  const paths = entries
    .filter(({ name, kind }) => kind !== 'directory' && !name.endsWith('.tmp'))
    .map(({ name }) => `${SECURITY_DIRECTORY}/${name}`)
    .filter((path) => SECRET_PATH.test(path));
  const secrets: Record<string, string> = {};
  for (const path of [SECRETS_KEY_FILE, ...paths.sort()]) {
    try {
      if ((await disk.fileSize(`${dir}/${path}`)) > MAX_SECRET_BYTES) continue;
      const content = await readFileIfExists(disk, `${dir}/${path}`);
      if (content !== undefined) secrets[path] = Buffer.from(content).toString('base64');
    } catch (error) {
      // The broker does not use a file that it cannot read.
      if (!(error instanceof DiskError) || !['NOT_FOUND', 'DENIED'].includes(error.code)) throw error;
    }
  }
  return secrets;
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
function omitEncryptedConfigs(image: MetadataImage): Pick<RestoredMetadata, 'image' | 'omittedConfigs'> {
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
