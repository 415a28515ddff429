// Builds the REST responses that describe connectors and tasks, in Kafka Connect's format. Secrets are
// masked.

import { knownConnector } from '../known-connectors.ts';
import type { ConnectorConfig, RestartRequest, StoredConnector } from '../worker/stored-connectors.ts';
import type { StoredState } from '../worker/stored-states.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import { KAFKA_VERSION } from './kafka-version.ts';
import { RestError } from './rest-error.ts';
import { shownConfig } from '../shown-config.ts';

export class ConnectorViews {
  readonly #worker: ConnectWorker;

  constructor(worker: ConnectWorker) {
    this.#worker = worker;
  }

  /**
   * Returns a stored connector.
   *
   * @throws RestError 404 if it does not exist
   */
  connector(name: string): StoredConnector {
    const found = this.#worker.connectors.get(name);
    if (found === undefined) throw new RestError(404, `Connector ${name} not found`);
    return found;
  }

  type(config: ConnectorConfig): 'sink' | 'source' | 'unknown' {
    const found = knownConnector(config['connector.class'], this.#worker.options.own);
    return typeof found === 'string' ? 'unknown' : found.kind;
  }

  config({ config }: StoredConnector): Record<string, string> {
    return shownConfig(config, this.#worker.options.own);
  }

  info(connector: StoredConnector): object {
    const { name, config, slots } = connector;
    const tasks = [...slots.keys()].map((task) => ({ connector: name, task }));
    return { name, config: this.config(connector), tasks, type: this.type(config) };
  }

  tasks(connector: StoredConnector): readonly object[] {
    const config = this.config(connector);
    return [...connector.slots.keys()].map((task) => ({ id: { connector: connector.name, task }, config }));
  }

  /**
   * Returns the status of a connector and its tasks. Instances that `restart` selects are reported as
   * RESTARTING.
   *
   * @throws RestError 404 if there is no status
   */
  status(name: string, restart?: RestartRequest): object {
    const { states, connectors } = this.#worker;
    const state = states.connector(name);
    const connector = connectors.get(name);
    if (state === undefined || connector === undefined)
      throw new RestError(404, `No status found for connector ${name}`);
    const shown = (told: StoredState, restarts: boolean): object => {
      const meant = restarts && (told.state === 'FAILED' || restart?.onlyFailed !== true);
      return stateView(meant ? { ...told, state: 'RESTARTING' } : told);
    };
    const tasks = [...connector.slots.keys()].flatMap((id) => {
      const task = states.task(name, id);
      return task === undefined ? [] : [{ id, ...shown(task, restart?.includeTasks === true) }];
    });
    return { name, connector: shown(state, restart !== undefined), tasks, type: this.type(connector.config) };
  }

  /**
   * Returns the status of one task.
   *
   * @throws RestError 404 if there is no status
   */
  task(name: string, task: number): object {
    const told = this.#worker.states.task(name, task);
    if (told === undefined) throw new RestError(404, `No status found for task ${name}-${task}`);
    return { id: task, ...stateView(told) };
  }

  topics(name: string): object {
    return { [name]: { topics: [...this.#worker.states.topics(name).keys()] } };
  }
}

function stateView({ state, worker_id, trace }: StoredState): object {
  return { state, worker_id, version: KAFKA_VERSION, ...(trace === null ? {} : { trace }) };
}
