// The state in the config topic: the connectors, their configs and target states, and the leader. Keys and
// values have Kafka Connect's format, so a Moldau worker can resume from the state that Kafka Connect's
// workers stored:
//
//     connector-NAME           { properties, revision, format }, or null to delete the connector
//     target-state-NAME        { state, "state.v2" }         STARTED if absent
//     commit-NAME              { tasks: 2, slots: [0, 3] }   task count, and each task's slot (Moldau only)
//     restart-connector-NAME   a restart request to all running workers, ignored on replay
//     logger-cluster-NAME      a log level for all running workers, ignored on replay
//     leader                   { worker_id }                 the leader, as host:port (Moldau only)
//
// The secrets in `properties` are encrypted (config-secrets.ts).
//
// A slot is a partition of the offsets topic. The worker that owns the partition runs the slot's tasks.
// A collector has a task on every worker, so its slots are the ids of the workers instead.
//
// Invariant: the same records in the same order give the same state on every worker. This module does no I/O.

import { isObject } from '@moldau/schemas/data/json';
import type { TopicEntry } from '../runtime/compacted-topic.ts';

export type TargetState = 'STARTED' | 'PAUSED' | 'STOPPED';
export type ConnectorConfig = Readonly<Record<string, string>>;

/** A partition of the offsets topic, or the id of a worker. */
export type Slot = number | string;

export interface StoredConnector {
  readonly name: string;
  readonly config: ConnectorConfig;
  /** Changes with the config. Undefined if a worker of Kafka Connect has stored it. */
  readonly revision?: number | undefined;
  readonly targetState: TargetState;
  /** The slot of each task, indexed by task id. */
  readonly slots: readonly Slot[];
}

export interface RestartRequest {
  readonly connector: string;
  readonly includeTasks: boolean;
  readonly onlyFailed: boolean;
  /** The id of the task to restart. If it is undefined, the request is not limited to one task. */
  readonly task?: number;
}

/** A record without a format has format 0, like those of Kafka Connect. */
export const CONFIG_FORMAT = 2;

export const configRecord = (name: string, config: ConnectorConfig | null, revision?: number): TopicEntry => [
  `connector-${name}`,
  config === null ? null : { properties: config, revision, format: CONFIG_FORMAT },
];

/**
 * Returns the record for a target state. For STOPPED, the `state` field is PAUSED, because workers before
 * Kafka 3.5 read only that field and do not know STOPPED.
 */
export const targetRecord = (name: string, target: TargetState | null): TopicEntry => [
  `target-state-${name}`,
  target === null ? null : { state: target === 'STOPPED' ? 'PAUSED' : target, 'state.v2': target },
];

export const tasksRecord = (name: string, slots: readonly Slot[] | null): TopicEntry => [
  `commit-${name}`,
  slots === null ? null : { tasks: slots.length, slots },
];

export const restartRecord = ({ connector, includeTasks, onlyFailed, task }: RestartRequest): TopicEntry => [
  `restart-connector-${connector}`,
  { 'include-tasks': includeTasks, 'only-failed': onlyFailed, ...(task === undefined ? {} : { task }) },
];

export const leaderRecord = (worker: string): TopicEntry => ['leader', { worker_id: worker }];
export const loggerRecord = (name: string, level: string): TopicEntry => [
  `logger-cluster-${name}`,
  { level },
];

/** Handles requests that are broadcast to all workers. */
export interface WorkerRequests {
  restart(request: RestartRequest): void;
  setLogLevel(logger: string, level: string): void;
}

/** The stored parts of one connector. Each part is set and deleted by a separate record. */
interface ConnectorRecords {
  readonly config?: ConnectorConfig | undefined;
  readonly revision?: number | undefined;
  readonly format?: number | undefined;
  readonly target?: TargetState | undefined;
  readonly slots?: readonly Slot[] | undefined;
}

type Decrypt = (connector: string, config: ConnectorConfig) => ConnectorConfig;

export class StoredConnectors {
  readonly #records = new Map<string, ConnectorRecords>();
  readonly #requests: WorkerRequests;
  readonly #decrypt: Decrypt;
  #leader: string | undefined;

  constructor(requests: WorkerRequests, decrypt: Decrypt = (_, config) => config) {
    this.#decrypt = decrypt;
    this.#requests = requests;
  }

  /** The leader, as host:port. */
  get leader(): string | undefined {
    return this.#leader;
  }

  get names(): readonly string[] {
    return this.all.map(({ name }) => name);
  }

  get all(): readonly StoredConnector[] {
    return [...this.#records.keys()].flatMap((name) => this.get(name) ?? []);
  }

  get(name: string): StoredConnector | undefined {
    const { config, revision, target: targetState = 'STARTED', slots = [] } = this.#records.get(name) ?? {};
    return config === undefined
      ? undefined
      : { name, config, targetState, slots, ...(revision !== undefined && { revision }) };
  }

  apply(key: string, value: unknown, isReplay: boolean): void {
    const fields = isObject(value) ? value : undefined;
    if (key === 'leader') this.#leader = textOr(fields?.worker_id, undefined);
    const [, kind, name = ''] =
      /^(connector|target-state|commit|restart-connector|logger-cluster)-(.+)$/s.exec(key) ?? [];
    const config = parseStoredConfig(fields?.properties);
    if (kind === 'connector')
      this.#update(name, {
        config: config && this.#decrypt(name, config),
        revision: typeof fields?.revision === 'number' ? fields.revision : undefined,
        format: typeof fields?.format === 'number' ? fields.format : undefined,
      });
    else if (kind === 'target-state')
      this.#update(name, { target: parseTargetState(fields?.['state.v2'] ?? fields?.state) });
    else if (kind === 'commit') this.#update(name, { slots: parseSlots(fields?.slots) });
    else if (isReplay || fields === undefined) return;
    else if (kind === 'restart-connector')
      this.#requests.restart({
        connector: name,
        includeTasks: fields['include-tasks'] === true,
        onlyFailed: fields['only-failed'] === true,
        ...(typeof fields.task === 'number' ? { task: fields.task } : {}),
      });
    else if (kind === 'logger-cluster') this.#requests.setLogLevel(name, textOr(fields.level, 'INFO'));
  }

  findFormat(name: string): number {
    return this.#records.get(name)?.format ?? 0;
  }

  /** Changes the config only in this worker, until the connector's next record. */
  replaceConfig(name: string, config: ConnectorConfig): void {
    this.#update(name, { config });
  }

  /** Call it after the key has changed. */
  decryptAgain(): void {
    for (const { name, config } of this.all) this.#update(name, { config: this.#decrypt(name, config) });
  }

  #update(name: string, changes: ConnectorRecords): void {
    const records = { ...this.#records.get(name), ...changes };
    if (Object.values(records).every((part) => part === undefined)) this.#records.delete(name);
    else this.#records.set(name, records);
  }
}

function parseStoredConfig(value: unknown): ConnectorConfig | undefined {
  if (!isObject(value)) return undefined;
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, text]) => (typeof text === 'string' ? [[name, text]] : [])),
  );
}

function parseTargetState(value: unknown): TargetState | undefined {
  return value === 'STARTED' || value === 'PAUSED' || value === 'STOPPED' ? value : undefined;
}

/**
 * Parses the `slots` field. Returns undefined for a record from a Kafka Connect worker, which has only a task
 * count.
 */
function parseSlots(value: unknown): readonly Slot[] | undefined {
  return Array.isArray(value) && value.every((slot) => Number.isInteger(slot) || typeof slot === 'string')
    ? (value as Slot[])
    : undefined;
}

function textOr<T>(value: unknown, fallback: T): string | T {
  return typeof value === 'string' ? value : fallback;
}
