// Encrypts the secrets of connectors in the config topic. A secret is a config that the REST API masks.
//
// The brokers keep a key for the topic, so the workers need no config. Apache Kafka has no such key, and gets
// the configs as they are, like from Kafka Connect.
//
// Invariants:
// - No secret is written to a Moldau cluster in plain text.
// - A value decrypts only for its own connector and config. Any other stays encrypted, and fails validation.

import type { Kafka } from '@moldau/client';
import { errorName } from '@moldau/protocol';
import {
  type FetchTopicKeysRequest,
  fetchTopicKeysRequest,
  type FetchTopicKeysResponse,
  fetchTopicKeysResponse,
  newFetchTopicKeysRequest,
} from '@moldau/protocol/messages/fetch-topic-keys';
import { aesGcmCipher, ENCRYPTED_PREFIX, type ValueCipher } from '@moldau/runtime/value-cipher';
import { type ConnectorDefinition, RetriableError } from '../api/connector.ts';
import { ConfigError, type RawConfig, toConfigString } from '../config/parse-config.ts';
import { maskConnectorConfig } from '../plan/secrets.ts';
import type { ConnectorConfig, StoredConnectors } from './config-store.ts';

const API = { request: fetchTopicKeysRequest, response: fetchTopicKeysResponse };

export class ConfigSecrets {
  readonly #cluster: Kafka['cluster'];
  readonly #topic: string;
  readonly #plugins: readonly ConnectorDefinition[];
  #cipher: ValueCipher | undefined;
  #isLoading = false;

  constructor(kafka: Kafka, topic: string, plugins: readonly ConnectorDefinition[]) {
    this.#cluster = kafka.cluster;
    this.#topic = topic;
    this.#plugins = plugins;
  }

  /** Creates the key ahead of the first secret, so that the other workers and a mirror have it in time. */
  async loadKey(connectors: StoredConnectors): Promise<void> {
    this.#isLoading = true;
    // A connector that needs the key reports its absence, and `retry` asks again.
    await this.#fetchKey({ createIfMissing: true }).catch(() => {});
    this.#isLoading = false;
    connectors.decryptAgain();
  }

  /** Loads the key again if a value is still encrypted. A mirror or another worker can have stored one. */
  retry(connectors: StoredConnectors): void {
    const needsKey = connectors.all.some(({ config }) => listEncrypted(config).length > 0);
    if (needsKey && !this.#isLoading) void this.loadKey(connectors);
  }

  /** @throws KafkaError, or RetriableError if the brokers cannot provide a key */
  async encrypt(connector: string, config: ConnectorConfig): Promise<ConnectorConfig> {
    const masked = maskConnectorConfig(config, this.#plugins);
    const names = Object.keys(config).filter((name) => masked[name] !== config[name]);
    if (names.length === 0) return config;
    // After a restore, the brokers can have lost the key that this worker has loaded.
    const response = await this.#fetchKey({ createIfMissing: true, replaceIfLost: true });
    if (response === undefined) return config;
    if (response.keys.length === 0)
      throw new RetriableError(
        `Cannot encrypt "${names[0]}": the brokers have no key for the topic ${this.#topic} ` +
          `(${response.errorMessage ?? errorName(response.errorCode)}). Check that the worker can write to it.`,
      );
    return this.#map('encrypt', connector, config, names);
  }

  decrypt(connector: string, config: ConnectorConfig): ConnectorConfig {
    const names = listEncrypted(config);
    return this.#cipher === undefined ? config : this.#map('decrypt', connector, config, names);
  }

  #map(
    direction: keyof ValueCipher,
    connector: string,
    config: ConnectorConfig,
    names: readonly string[],
  ): ConnectorConfig {
    const map = (name: string) => this.#cipher![direction](JSON.stringify([connector, name]), config[name]!);
    return { ...config, ...Object.fromEntries(names.map((name) => [name, map(name)])) };
  }

  /** Resolves to undefined if the cluster is not Moldau. */
  async #fetchKey(options: Partial<FetchTopicKeysRequest>): Promise<FetchTopicKeysResponse | undefined> {
    if ((await this.#cluster.version('any', API, {})) === undefined) return undefined;
    const request = newFetchTopicKeysRequest({ ...options, topic: this.#topic });
    const { message } = await this.#cluster.request('any', API, request, {});
    const [key] = message.keys;
    if (key !== undefined) this.#cipher = aesGcmCipher(Buffer.from(key.secret), this.#cluster.random);
    return message;
  }
}

/** Returns the names of the configs whose values are encrypted. */
export function listEncrypted(config: RawConfig): string[] {
  return Object.entries(config).flatMap(([name, value]) =>
    toConfigString(value)?.startsWith(ENCRYPTED_PREFIX) === true ? [name] : [],
  );
}

/**
 * A request must not store an encrypted value either, or the worker would decrypt it for any destination.
 *
 * @throws ConfigError if a value is encrypted
 */
export function rejectEncrypted(connector: string, config: RawConfig): void {
  const errors = listEncrypted(config).map(
    (name) =>
      `${connector}: "${name}" cannot be decrypted, because the brokers have lost its key. On a single ` +
      'node, copy secrets.key from the original data directory and restart the broker. Otherwise send the ' +
      'secrets of all connectors again, for example with "moldau apply".',
  );
  if (errors.length > 0) throw new ConfigError(errors);
}
