// Creates, updates, deletes, pauses and restarts connectors. Only the leader of the worker group applies
// changes, one at a time. A change is complete when the leader has read it back from the config topic.
//
// Invariants:
// - An invalid config is rejected, and nothing is stored.
// - If a request has `********` in place of a secret, the stored secret is kept.

import { toDisplayText } from '@moldau/schemas/data/json';
import { type RawConfig, toConfigString } from '../config/parse-config.ts';
import type { PlannedSource } from '../plan/connector-plan.ts';
import { maskConnectorConfig } from '../plan/secrets.ts';
import { describePathConflict } from '../source/collector-listener.ts';
import { errorMessage } from '../toolkit/retry.ts';
import { releaseSource } from '../lifecycle/source-calls.ts';
import {
  configRecord,
  type ConnectorConfig,
  restartRecord,
  type RestartRequest,
  targetRecord,
  type TargetState,
  tasksRecord,
} from '../worker/config-store.ts';
import { findTaskDemand } from '../worker/task-placement.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import type { ConnectorPlugins } from './connector-plugins.ts';
import type { ConnectorViews } from './connector-views.ts';
import { RestError } from './rest-error.ts';
import { withStoredSecrets } from './stored-secrets.ts';

export interface PutOptions {
  /** Whether to replace an existing connector of the same name. */
  readonly replace: boolean;
  readonly target?: TargetState | undefined;
}

export class ConnectorChanges {
  readonly #worker: ConnectWorker;
  readonly #plugins: ConnectorPlugins;
  readonly #views: ConnectorViews;

  constructor(worker: ConnectWorker, plugins: ConnectorPlugins, views: ConnectorViews) {
    this.#worker = worker;
    this.#plugins = plugins;
    this.#views = views;
  }

  /**
   * Creates or replaces a connector. Returns true if the connector is new.
   *
   * @throws RestError 400 if the config is invalid, or 409 if the connector exists and `replace` is false
   */
  async put(name: string, raw: RawConfig, { replace, target }: PutOptions): Promise<boolean> {
    const nameInConfig = raw.name ?? name;
    if (nameInConfig !== name)
      throw new RestError(
        400,
        `Connector name configuration (${toDisplayText(nameInConfig)}) doesn't match connector name in the URL (${name})`,
      );
    const existing = this.#worker.connectors.get(name);
    const config = withStoredSecrets({ ...raw, name }, existing?.config);
    const errors = await this.#plugins.findErrors(name, config);
    if (errors.length > 0)
      throw new RestError(
        400,
        `Connector configuration is invalid and contains the following ${errors.length} error(s):\n${errors.join('\n')}\n` +
          'You can also find the above list of errors at the endpoint `/connector-plugins/{connectorType}/config/validate`',
      );
    if (existing !== undefined && !replace) throw new RestError(409, `Connector ${name} already exists`);
    const targets = target === undefined ? [] : [targetRecord(name, target)];
    const stored = stringifyValues(config);
    await this.#checkCollectorPath(name, stored);
    // A counter would repeat the revision of a deleted connector, whose status can still exist.
    const nextRevision = Math.max(this.#worker.clock.now(), (existing?.revision ?? 0) + 1);
    const isUnchanged = JSON.stringify(stored) === JSON.stringify(existing?.config);
    // The built-in worker creates its topics only now, and a key needs its topic.
    await this.#worker.load();
    const encrypted = await this.#worker.secrets.encrypt(name, stored);
    await this.#worker.writeConfigs(
      ...targets,
      configRecord(name, encrypted, isUnchanged ? existing?.revision : nextRevision),
    );
    return existing === undefined;
  }

  /**
   * With two collectors on one path, the order in which a worker starts them would choose a click's topic.
   * This is no part of the validation, because `moldau apply` validates before it deletes a predecessor.
   */
  async #checkCollectorPath(name: string, config: ConnectorConfig): Promise<void> {
    const path = await this.#findCollectorPath(name, config);
    if (path === undefined) return;
    for (const other of this.#worker.connectors.all)
      if (other.name !== name && (await this.#findCollectorPath(other.name, other.config)) === path)
        throw new RestError(400, describePathConflict(other.name));
  }

  async #findCollectorPath(name: string, config: ConnectorConfig): Promise<string | undefined> {
    if (findTaskDemand({ config }, this.#worker.options.plugins).kind !== 'every-worker') return undefined;
    const planned = await this.#worker.plan(name, config).catch(() => undefined);
    return planned?.kind === 'source' ? planned.definition.collectorPath?.(planned.config) : undefined;
  }

  /**
   * Changes individual configs. A null value removes the config.
   *
   * @throws RestError if the connector does not exist or the result is invalid
   */
  async patch(name: string, changes: RawConfig): Promise<void> {
    // Start from the masked config, so that put() recognizes the stored secrets and rejects a change that
    // would send them to a new destination.
    const config = maskConnectorConfig(
      this.#views.requireConnector(name).config,
      this.#worker.options.plugins,
    );
    const patched = Object.entries({ ...config, ...changes }).filter(([, value]) => value !== null);
    await this.put(name, Object.fromEntries(patched), { replace: true });
  }

  /**
   * Names what a source keeps in its external system, such as a replication slot. Null if there is nothing.
   *
   * @throws RestError 404 if the connector does not exist
   */
  async describeResources(name: string): Promise<string | null> {
    const { config } = this.#views.requireConnector(name);
    const planned = await this.#worker.plan(name, config).catch(() => undefined);
    const description =
      planned?.kind === 'source' ? planned.definition.resources?.describe(planned.config) : undefined;
    return description === undefined ? null : planned!.maskValues(description);
  }

  /**
   * Deletes a connector.
   *
   * @param releases whether to first delete a source's resources and its offsets
   * @throws RestError 404 if it does not exist, or 500 if the resources remain. It is then stopped.
   */
  async remove(name: string, releases: boolean): Promise<void> {
    const { config } = this.#views.requireConnector(name);
    if (releases && (await this.describeResources(name)) !== null) {
      const { options, offsetsTopic } = this.#worker;
      const planned = (await this.#worker.plan(name, config)) as PlannedSource;
      await this.setTargetState(name, 'STOPPED');
      await this.#worker.fenceSource(name);
      await releaseSource(planned, options.kafka, offsetsTopic, options.logger).catch((error: unknown) => {
        throw new RestError(
          500,
          `The connector was stopped, but not deleted. ${planned.maskValues(errorMessage(error))}`,
        );
      });
    }
    await this.#worker.writeConfigs(
      configRecord(name, null),
      targetRecord(name, null),
      tasksRecord(name, null),
    );
  }

  /**
   * Pauses, resumes or stops a connector.
   *
   * @throws RestError 404 if it does not exist
   */
  async setTargetState(name: string, target: TargetState): Promise<void> {
    if (this.#worker.connectors.get(name) === undefined)
      throw new RestError(404, `Unknown connector ${name}`);
    const tasks = target === 'STOPPED' ? [tasksRecord(name, [])] : [];
    await this.#worker.writeConfigs(targetRecord(name, target), ...tasks);
  }

  /**
   * Requests a restart of a connector or its tasks.
   *
   * @throws RestError 404 if the connector or the task does not exist
   */
  async restart(request: RestartRequest): Promise<void> {
    const { connector, task } = request;
    const found = this.#worker.connectors.get(connector);
    if (found === undefined) throw new RestError(404, `Unknown connector: ${connector}`);
    if (task !== undefined && found.slots[task] === undefined)
      throw new RestError(404, `Unknown task: ${connector}-${task}`);
    await this.#worker.writeConfigs(restartRecord(request));
  }
}

/** Converts the values of a validated config to strings. */
function stringifyValues(config: RawConfig): ConnectorConfig {
  return Object.fromEntries(
    Object.entries(config).map(([name, value]) => [name, toConfigString(value) ?? '']),
  );
}
