// Starts a Kafka Connect worker process and calls its REST API.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JavaPrograms } from '../crash/java-programs.ts';
import { ProgramProcess } from '../crash/program-process.ts';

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

/** Writes the worker's properties file and returns its path. */
export function writeWorkerProperties(config: WorkerConfig): string {
  const file = join(config.directory, 'worker.properties');
  mkdirSync(pluginDirectory(config.directory), { recursive: true });
  const text = Object.entries(workerProperties(config)).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(file, text.join(''));
  return file;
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
