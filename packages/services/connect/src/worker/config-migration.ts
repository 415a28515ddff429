// Brings the connectors that an earlier release has stored to today's format. Every worker converts them in
// memory before it starts a task. The leader then stores them, with their secrets encrypted.
//
// Invariant: a config that a request has stored meanwhile is never overwritten.

import type { Logger } from '@moldau/client';
import type { MigratedConfig } from '@moldau/migrations/connect/migrate-configs';
import type { Mutex } from '@moldau/primitives';
import { ConnectorFailure } from '../api/connector.ts';
import type { TopicEntry } from '../runtime/compacted-topic.ts';
import { errorMessage } from '../toolkit/retry.ts';
import { type ConfigSecrets, listEncrypted } from './config-secrets.ts';
import { CONFIG_FORMAT, configRecord, type StoredConnectors } from './config-store.ts';

/** What the migration needs from a ConnectWorker. */
interface Worker {
  readonly options: { readonly logger: Logger; readonly topics: { readonly configs: string } };
  readonly connectors: StoredConnectors;
  readonly secrets: ConfigSecrets;
  readonly changeMutex: Mutex;
  refreshConfigs(): Promise<void>;
  writeConfigs(...records: readonly TopicEntry[]): Promise<void>;
}

export class ConfigMigration {
  readonly #worker: Worker;
  #unstored = new Map<string, MigratedConfig>();
  #isStoring = false;

  constructor(worker: Worker) {
    this.#worker = worker;
  }

  /** @throws ConnectorFailure if a later release has stored a connector */
  async convert(): Promise<void> {
    const { connectors } = this.#worker;
    const newer = connectors.names.find((name) => connectors.findFormat(name) > CONFIG_FORMAT);
    if (newer !== undefined)
      throw new ConnectorFailure(
        `The connector ${newer} is stored in format ${connectors.findFormat(newer)}, but this version supports ` +
          `format ${CONFIG_FORMAT}. Nothing was changed. Use the Moldau version that wrote it.`,
      );
    const listEarlier = () =>
      connectors.all
        .map((connector) => ({ ...connector, format: connectors.findFormat(connector.name) }))
        .filter(({ format }) => format < CONFIG_FORMAT);
    if (listEarlier().length === 0) return;
    const { migrateConfigs } = await import('@moldau/migrations/connect/migrate-configs');
    this.#unstored = migrateConfigs(listEarlier());
    for (const [name, { config }] of this.#unstored) connectors.replaceConfig(name, config);
  }

  /** Only the leader calls it. After a failure, the next call retries. */
  async store(): Promise<void> {
    if (this.#isStoring || this.#unstored.size === 0) return;
    const { changeMutex, options } = this.#worker;
    this.#isStoring = true;
    try {
      for (const [name, migrated] of this.#unstored) {
        await changeMutex.run(() => this.#store(name, migrated));
        this.#unstored.delete(name);
      }
    } catch (error) {
      options.logger.warn(
        { event: 'worker.write_failed', topic: options.topics.configs, reason: errorMessage(error) },
        'write to an internal topic failed, will retry',
      );
    } finally {
      this.#isStoring = false;
    }
  }

  async #store(name: string, { changes }: MigratedConfig): Promise<void> {
    const worker = this.#worker;
    await worker.refreshConfigs();
    const connector = worker.connectors.get(name);
    if (connector === undefined || worker.connectors.findFormat(name) >= CONFIG_FORMAT) return;
    // Encrypting it again would make the secret unreadable even after its key has returned.
    if (listEncrypted(connector.config).length > 0) return;
    const { logger } = worker.options;
    for (const change of changes)
      logger.warn({ event: 'connector.config_changed', connector: name, change }, 'stored config changed');
    const encrypted = await worker.secrets.encrypt(name, connector.config);
    await worker.writeConfigs(configRecord(name, encrypted, connector.revision));
    logger.info({ event: 'connector.config_migrated', connector: name }, 'stored config migrated');
  }
}
