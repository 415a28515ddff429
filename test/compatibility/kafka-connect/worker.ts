// Starts a Kafka Connect worker process and calls its REST API.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import type { JavaPrograms } from '../../robustness/crash/java-programs.ts';

export interface WorkerConfig {
  readonly bootstrap: string;
  /** The worker's group ID, which is also the prefix of its internal topics. */
  readonly group: string;
  readonly port: number;
  readonly directory: string;
  readonly exactlyOnce: boolean;
}

export interface WorkerOptions extends WorkerConfig {
  readonly programs: JavaPrograms;
  /** Called if the worker exits unexpectedly. */
  readonly onFailure: (error: Error) => void;
}

export function startWorker(options: WorkerOptions): ProgramProcess {
  const file = writeWorkerProperties(options);
  return new ProgramProcess({
    name: 'the Connect worker',
    command: options.programs.command('ConnectWorker', [file], 'warn'),
    onFailure: options.onFailure,
    logFile: join(options.directory, 'worker.log'),
  });
}

/** Writes the worker's properties file and returns its path. */
export function writeWorkerProperties(config: WorkerConfig): string {
  const file = join(config.directory, 'worker.properties');
  mkdirSync(pluginDirectory(config.directory), { recursive: true });
  const text = Object.entries(workerProperties(config)).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(file, text.join(''));
  return file;
}

/** All plugins are on the class path, but the worker still requires a plugin directory. */
function pluginDirectory(directory: string): string {
  return join(directory, 'plugins');
}

function workerProperties({
  bootstrap,
  group,
  port,
  directory,
  exactlyOnce,
}: WorkerConfig): Record<string, string> {
  return {
    'bootstrap.servers': bootstrap,
    'group.id': group,
    'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'value.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'config.storage.topic': `${group}-configs`,
    'offset.storage.topic': `${group}-offsets`,
    'status.storage.topic': `${group}-status`,
    // Use the broker's default replication factor.
    'config.storage.replication.factor': '-1',
    'offset.storage.replication.factor': '-1',
    'status.storage.replication.factor': '-1',
    'offset.flush.interval.ms': '1000',
    'exactly.once.source.support': exactlyOnce ? 'enabled' : 'disabled',
    'connector.client.config.override.policy': 'All',
    listeners: `http://127.0.0.1:${port}`,
    // Return the connectors to a restarted worker immediately instead of after five minutes.
    'scheduled.rebalance.max.delay.ms': '1000',
    'plugin.discovery': 'service_load',
    'plugin.path': pluginDirectory(directory),
  };
}

const BACKOFF_MS = 200;
const REQUEST_TIMEOUT_MS = 120_000;

interface State {
  readonly state: string;
  readonly trace?: string;
}
interface ConnectorStatus {
  readonly connector: State;
  readonly tasks: readonly State[];
}

/** A minimal client for the REST API of a Kafka Connect worker. */
export class ConnectRestClient {
  readonly #base: string;
  #fatalError: Error | undefined;

  constructor(port: number) {
    this.#base = `http://127.0.0.1:${port}`;
  }

  /** Sends one request. Rejects with the response body if the status is not 2xx. */
  async call(method: string, path: string, body?: unknown): Promise<unknown> {
    const response = await fetch(`${this.#base}${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      body: body === undefined ? null : JSON.stringify(body),
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: status ${response.status}: ${text.slice(0, 500)}`);
    return text === '' ? undefined : JSON.parse(text);
  }

  /** Retries the request until it succeeds. A worker rejects requests while it starts or rebalances. */
  async callWithRetry(method: string, path: string, body: unknown, timeoutMs: number): Promise<unknown> {
    return await this.retry(`${method} ${path}`, timeoutMs, async () => {
      return { value: await this.call(method, path, body) };
    });
  }

  /** Resolves once the connector and its task are running. Rejects as soon as either has failed. */
  async awaitRunning(connector: string, timeoutMs: number): Promise<void> {
    await this.retry(`${connector} to run`, timeoutMs, async () => {
      const status = (await this.call('GET', `/connectors/${connector}/status`)) as ConnectorStatus;
      const states = [status.connector, ...status.tasks];
      const failed = states.find(({ state }) => state === 'FAILED');
      if (failed !== undefined) throw new ConnectorFailedError(`${connector}: ${failed.trace ?? 'failed'}`);
      if (status.tasks.length === 1 && states.every(({ state }) => state === 'RUNNING')) return { value: 0 };
      throw new Error(states.map(({ state }) => state).join(', '));
    });
  }

  /** Stops all retries with this error. Call it when the worker has exited. */
  fail(error: Error): void {
    this.#fatalError ??= error;
  }

  /**
   * Retries `attempt` until it succeeds or times out. Stops early if the connector fails or the worker exits.
   */
  async retry<T>(
    description: string,
    timeoutMs: number,
    attempt: () => Promise<{ readonly value: T }>,
  ): Promise<T> {
    let lastError: unknown;
    const { value } = await waitUntil(
      () =>
        attempt().catch((error: unknown) => {
          if (error instanceof ConnectorFailedError) throw error;
          if (this.#fatalError !== undefined) throw this.#fatalError;
          lastError = error;
          return undefined;
        }),
      {
        timeoutMs,
        intervalMs: BACKOFF_MS,
        message: () =>
          `${description}: no progress for ${timeoutMs / 1000} s; last error: ${String(lastError)}`,
      },
    );
    return value;
  }
}

class ConnectorFailedError extends Error {
  override readonly name = 'ConnectorFailedError';
}
