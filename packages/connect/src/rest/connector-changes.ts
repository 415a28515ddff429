// What may be done to connectors: all of it by the worker that decides, one change at a time, and done when this worker has read it from the topic.
//
// Must stay true: a connector that cannot be run as it is told is refused, and nothing is stored; stars in place of a secret mean the one that is stored.

import { textOf } from '../json-value.ts';
import { type GivenSettings, HIDDEN, settingText } from '../settings/check-settings.ts';
import { changedDestination } from '../settings/stored-secrets.ts';
import {
  type ConnectorConfig,
  configRecord,
  type RestartRequest,
  restartRecord,
  type TargetState,
  targetRecord,
  tasksRecord,
} from '../worker/stored-connectors.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import type { ConnectorPlugins } from './connector-plugins.ts';
import type { ConnectorViews } from './connector-views.ts';
import { RestError } from './rest-error.ts';
import { shownConfig } from '../shown-config.ts';

export interface PutOptions {
  /** Whether there may be one of that name. */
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

  /** Whether it is a new one. @throws RestError */
  async put(name: string, given: GivenSettings, { replace, target }: PutOptions): Promise<boolean> {
    const named = given.name ?? name;
    if (named !== name)
      throw new RestError(
        400,
        `Connector name configuration (${textOf(named)}) doesn't match connector name in the URL (${name})`,
      );
    const before = this.#worker.connectors.get(name);
    const config = withStoredSecrets({ ...given, name }, before?.config);
    const problems = await this.#plugins.problems(name, config);
    if (problems.length > 0)
      throw new RestError(
        400,
        `Connector configuration is invalid and contains the following ${problems.length} error(s):\n${problems.join('\n')}\n` +
          'You can also find the above list of errors at the endpoint `/connector-plugins/{connectorType}/config/validate`',
      );
    if (before !== undefined && !replace) throw new RestError(409, `Connector ${name} already exists`);
    const targets = target === undefined ? [] : [targetRecord(name, target)];
    await this.#worker.writeConfigs(...targets, configRecord(name, asText(config)));
    return before === undefined;
  }

  /** null takes a setting away. @throws RestError */
  async patch(name: string, changes: GivenSettings): Promise<void> {
    // The hidden form marks the stored secrets, so that put() can check where they would be sent.
    const config = shownConfig(this.#views.connector(name).config, this.#worker.options.own);
    const patched = Object.entries({ ...config, ...changes }).filter(([, value]) => value !== null);
    await this.put(name, Object.fromEntries(patched), { replace: true });
  }

  /** @throws RestError */
  async remove(name: string): Promise<void> {
    this.#views.connector(name);
    await this.#worker.writeConfigs(
      configRecord(name, null),
      targetRecord(name, null),
      tasksRecord(name, null),
    );
  }

  /** @throws RestError */
  async turn(name: string, target: TargetState): Promise<void> {
    if (this.#worker.connectors.get(name) === undefined)
      throw new RestError(404, `Unknown connector ${name}`);
    const tasks = target === 'STOPPED' ? [tasksRecord(name, [])] : [];
    await this.#worker.writeConfigs(targetRecord(name, target), ...tasks);
  }

  /** @throws RestError */
  async restart(request: RestartRequest): Promise<void> {
    const { connector, task } = request;
    const found = this.#worker.connectors.get(connector);
    if (found === undefined) throw new RestError(404, `Unknown connector: ${connector}`);
    if (task !== undefined && found.slots[task] === undefined)
      throw new RestError(404, `Unknown task: ${connector}-${task}`);
    await this.#worker.writeConfigs(restartRecord(request));
  }
}

/** Replaces each `********` with the stored value. @throws RestError if the secret would go somewhere new */
function withStoredSecrets(given: GivenSettings, stored: ConnectorConfig = {}): GivenSettings {
  const kept = Object.keys(stored).filter((name) => given[name] === HIDDEN);
  const config = { ...given, ...Object.fromEntries(kept.map((name) => [name, stored[name]])) };
  for (const secret of kept) {
    const changed = changedDestination(secret, stored, config);
    if (changed !== undefined)
      throw new RestError(
        400,
        `The request changes "${changed}", so the stored value of "${secret}" cannot be kept. Send "${secret}" again, or remove it.`,
      );
  }
  return config;
}

/** They have been checked. */
function asText(config: GivenSettings): ConnectorConfig {
  return Object.fromEntries(Object.entries(config).map(([name, value]) => [name, settingText(value) ?? '']));
}
