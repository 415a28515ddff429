// Encrypts sensitive dynamic broker configs before they are written to PostgreSQL (AES-256-GCM).
//
// The key is an object in the cluster's bucket. A dump, standby or WAL archive of the database therefore
// reveals no password, and the operator has no extra secret to distribute. The in-memory image holds plain
// text.
//
// Invariants:
// - A value decrypts only under its own config name, so it cannot be moved to a config that DescribeConfigs
//   shows.
// - A value that cannot be decrypted stays encrypted and is written back unchanged. Tools that open the
//   metadata without the bucket rely on this.
// - A lost key is never replaced unless an operator has accepted the loss.
import { createHmac } from 'node:crypto';
import { ObjectStoreError, type ObjectStore, type Random } from '@moldau/runtime';
import type { Database } from '../../storage/postgres/database.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { findBrokerDefinition } from '../../config/config-lookup.ts';
import { isSensitive } from '../../config/config-definition.ts';
import { MetadataError } from '../metadata-store.ts';
import {
  aesGcmCipher,
  ENCRYPTED_PREFIX as PREFIX,
  type ValueCipher,
  type ValueMapper,
} from '@moldau/runtime/value-cipher';
import { fingerprintKey, IdentityTables } from './cluster-identity.ts';

/** The name of the object in the bucket that holds the encryption key. */
export const CONFIG_KEY_OBJECT = 'keys/broker-configs';

const KEY_BYTES = 32;

export interface ConfigCipher extends ValueCipher {
  /** A secret for other purposes, which does not reveal the key. */
  readonly derivedSecret?: string;
}

/**
 * A cipher that leaves values unchanged, for tools that have no access to the bucket and do not alter broker
 * configs.
 */
export const NO_CIPHER: ConfigCipher = { encrypt: (_, value) => value, decrypt: (_, value) => value };

export function configCipher(key: Uint8Array, random: Random): ConfigCipher {
  const { encrypt, decrypt } = aesGcmCipher(key, random);
  return {
    derivedSecret: createHmac('sha256', key).update('derived secret').digest('base64url'),
    encrypt(name, value) {
      // Encrypt configs that have no definition too. Kafka also treats unknown configs as sensitive.
      const definition = findBrokerDefinition(name);
      if ((definition !== undefined && !isSensitive(definition)) || value.startsWith(PREFIX)) return value;
      return encrypt(name, value);
    },
    decrypt,
  };
}

export interface ConfigCipherOptions {
  readonly database: Database;
  readonly objects: ObjectStore;
  readonly random: Random;
  /** If true, nothing is written to the bucket or the database. */
  readonly readOnly?: boolean;
}

/**
 * Reads the key from the bucket, or creates the key of a new cluster.
 * @throws MetadataError if the key is lost or was replaced, ObjectStoreError or DatabaseError
 */
export async function openConfigCipher(options: ConfigCipherOptions): Promise<ConfigCipher> {
  const { database, objects, random, readOnly = false } = options;
  const tables = new IdentityTables(database);
  const lostKeyError = (problem: string): MetadataError =>
    new MetadataError(
      'CORRUPT',
      `The object ${CONFIG_KEY_OBJECT} in ${objects.name} ${problem}. It holds the key that encrypts the ` +
        "cluster's password configs. Restore it from your copy. Without a copy, stop all brokers, run " +
        '"moldau cluster identity --reset config-key", start them, and set those configs again.',
    );
  // The fingerprint is read first, because it is written after the key.
  const { configKey } = await tables.read();
  let key = await objects.get(CONFIG_KEY_OBJECT).catch(ignore('NOT_FOUND'));
  if (key === undefined) {
    if (configKey !== undefined) throw lostKeyError('is missing');
    if (readOnly) return NO_CIPHER;
    await objects
      .put(CONFIG_KEY_OBJECT, [random.bytes(KEY_BYTES)], { ifAbsent: true })
      .catch(ignore('EXISTS'));
    key = await objects.get(CONFIG_KEY_OBJECT);
  }
  if (key.length !== KEY_BYTES)
    throw new MetadataError(
      'CORRUPT',
      `The object ${CONFIG_KEY_OBJECT} in ${objects.name} has ${key.length} bytes instead of ${KEY_BYTES}. Restore it from a backup of the bucket.`,
    );
  const fingerprint = fingerprintKey(key);
  if (configKey !== undefined && configKey !== fingerprint) throw lostKeyError('was replaced');
  const cipher = configCipher(key, random);
  if (readOnly) return cipher;
  if (configKey === undefined) await tables.update((identity) => ({ ...identity, configKey: fingerprint }));
  return cipher;
}

const ignore =
  (code: ObjectStoreError['code']) =>
  (error: unknown): undefined => {
    if (!(error instanceof ObjectStoreError) || error.code !== code) throw error;
  };

/**
 * Returns the names of the configs that are still encrypted in `image` because the key is missing or wrong.
 * Each name has the form `broker/config`, where `broker` is a broker ID or `default`.
 */
export function undecryptedConfigs({ brokerConfigs }: MetadataImage): string[] {
  return [...brokerConfigs].flatMap(([broker, configs]) =>
    [...configs]
      .filter(([, value]) => value.startsWith(PREFIX))
      .map(([name]) => `${broker || 'default'}/${name}`),
  );
}

/**
 * Returns an array with one error message, which lists the configs that could not be decrypted. The array is
 * empty if all configs were decrypted.
 */
export function decryptionProblems(image: MetadataImage): string[] {
  const configs = undecryptedConfigs(image);
  if (configs.length === 0) return [];
  return [
    `Cannot decrypt the dynamic configs ${configs.join(', ')}: the object ${CONFIG_KEY_OBJECT} is missing or ` +
      'was replaced. Restore it and restart the brokers, or set the configs again.',
  ];
}

/**
 * Applies `map` to the config values if `change` alters broker configs. Returns any other change unmodified.
 */
export function mapChange(change: MetadataChange, map: ValueMapper): MetadataChange {
  if (change.kind !== 'configs-changed' || change.resource !== 'broker') return change;
  const entries = Object.entries(change.configs);
  return {
    ...change,
    configs: Object.fromEntries(
      entries.map(([name, value]) => [name, value === null ? null : map(name, value)]),
    ),
  };
}

export function mapImage(image: MetadataImage, map: ValueMapper): MetadataImage {
  const brokerConfigs = new Map(
    [...image.brokerConfigs].map(([broker, configs]) => [
      broker,
      new Map([...configs].map(([name, value]) => [name, map(name, value)])),
    ]),
  );
  return { ...image, brokerConfigs };
}
