// Encrypts sensitive dynamic broker configs before they are written to PostgreSQL (AES-256-GCM).
//
// The cluster's secrets key is in the `identity` row, encrypted with `password.encoder.secret` if the brokers
// have one (key-encoder.ts). A dump, standby or WAL archive of the database then reveals no password. The
// in-memory image holds plain text.
//
// Invariants:
// - A value decrypts only under its own config name, so it cannot be moved to a config that DescribeConfigs
//   shows.
// - A value that cannot be decrypted stays encrypted and is written back unchanged. Tools that open the
//   metadata without the key rely on this.
// - A key is never replaced unless an operator has accepted the loss.
// - A key that a broker with the secret creates never reaches the database unencrypted.
import { createHmac } from 'node:crypto';
import type { Random } from '@moldau/runtime';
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
import { IdentityTables } from './cluster-identity.ts';
import type { KeyEncoder } from './key-encoder.ts';

export interface ConfigCipher extends ValueCipher {
  /** A secret for other purposes, which does not reveal the key. */
  readonly derivedSecret?: string;
}

/** A cipher that leaves values unchanged, for a tool or a read-only broker that cannot decrypt the key. */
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
  readonly encoder: KeyEncoder;
  readonly random: Random;
  /** If true, nothing is written, and an encoder without a secret is accepted. */
  readonly readOnly?: boolean;
}

/**
 * Reads the secrets key, or creates that of a new cluster. A key that is not encrypted stays so until a
 * broker with the secret has started (process/identity-guard.ts).
 * @throws MetadataError if the encoder cannot decrypt the key, or DatabaseError
 */
export async function openConfigCipher(options: ConfigCipherOptions): Promise<ConfigCipher> {
  const { database, encoder, random, readOnly = false } = options;
  const tables = new IdentityTables(database);
  let { secretsKey } = await tables.read();
  if (secretsKey === undefined && !readOnly)
    ({ secretsKey } = await tables.update((identity) => ({
      ...identity,
      secretsKey: identity.secretsKey ?? encoder.create(),
    })));
  if (secretsKey === undefined) return NO_CIPHER;
  const key = encoder.decode(secretsKey);
  if (key !== undefined) return configCipher(key, random);
  if (readOnly && !encoder.hasSecret) return NO_CIPHER;
  throw new MetadataError('CORRUPT', encoder.describeMismatch());
}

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
    `Cannot decrypt the dynamic configs ${configs.join(', ')}. Either the secrets key was reset, or a ` +
      'read-only broker runs without password.encoder.secret. After a reset, set the configs again.',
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
