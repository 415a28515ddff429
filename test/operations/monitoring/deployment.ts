// The brokers that Prometheus monitors as one job: a three-process cluster, or one process on the local
// engine.
//
// Invariants: deployments share nothing, so faults can be injected into several of them concurrently.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { root } from '../../harness/install-cache.ts';
import { requireCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { CLI, configFlags, serveCommand } from '../../harness/serve-command.ts';
import { BUCKET, Services, UPLOAD_LARGE_BATCHES } from '../../harness/services.ts';

/**
 * `small-disk` is the local engine on a file system of its own, which a test can fill. `low-limits` is the
 * local engine with a small heap, a low series limit, a TLS listener and a backup.
 */
export type DeploymentName = 'cluster' | 'local' | 'small-disk' | 'low-limits';

const SMALL_DISK_SIZE = '768m';
const SMALL_HEAP = ['--max-old-space-size=256', '--max-semi-space-size=1', '--expose-gc'];
const MEMORY_LEAK = `--import=${import.meta.resolve('./memory-leak.ts')}`;
const CONFIGS = [
  'group.initial.rebalance.delay.ms=0',
  'offsets.topic.num.partitions=3',
  'transaction.state.log.num.partitions=3',
  'share.coordinator.state.topic.num.partitions=3',
  // An outage of object storage shows as a failed maintenance only when garbage collection runs.
  'moldau.cluster.gc.interval.ms=5000',
  // With verification, the broker rejects the write that would open a hanging transaction.
  'transaction.partition.verification.enable=false',
];

export interface MonitoredBroker {
  readonly process: BrokerProcess;
  readonly data: string;
  /** `host:port` of the HTTP listener, which is also the `instance` label. */
  readonly instance: string;
}

export class Deployment {
  /** Also the `job` label. */
  readonly name: DeploymentName;
  readonly brokers: readonly MonitoredBroker[];
  /** Undefined on the local engine. */
  readonly services: Services | undefined;

  private constructor(name: DeploymentName, brokers: readonly MonitoredBroker[], services?: Services) {
    this.name = name;
    this.brokers = brokers;
    this.services = services;
  }

  /** @throws MissingToolError if the services cannot be started */
  static async start(name: DeploymentName, directory: string): Promise<Deployment> {
    const services = name === 'cluster' ? await Services.start() : undefined;
    const brokers: MonitoredBroker[] = [];
    for (let index = 0; index < (services === undefined ? 1 : 3); index++) {
      const data = join(directory, `${name}-${index}`);
      const instance = `127.0.0.1:${await freePort()}`;
      const flags = ['--http', instance, ...configFlags(CONFIGS), ...clusterFlags(services)];
      const process = new BrokerProcess(data, await freePort(), flags, {
        command: await customCommand(name, data, flags),
        env: services?.credentials ?? {},
        logFile: `${data}.log`,
      });
      brokers.push({ process, data, instance });
    }
    await Promise.all(brokers.map(({ process }) => process.start()));
    return new Deployment(name, brokers, services);
  }

  get bootstrap(): string {
    return this.brokers.map(({ process }) => process.bootstrap).join(',');
  }

  /** Runs `moldau` against this deployment and returns its output. Rejects if the command fails. */
  cli(...args: readonly string[]): Promise<string> {
    const env = { ...this.services?.credentials, MOLDAU_BROKERS: this.bootstrap };
    return runCommand(process.execPath, [CLI, ...args], {
      env,
    });
  }

  /** Adds a broker to the cluster that advertises a closed port, and that leads no partition. */
  async startUnreachableBroker(): Promise<BrokerProcess> {
    const data = `${this.brokers[0]!.data}-unreachable`;
    const configs = [
      `advertised.listeners=PLAINTEXT://127.0.0.1:${await freePort()}`,
      'auto.leader.rebalance.enable=false',
    ];
    const flags = [...configFlags([...CONFIGS, ...configs]), ...clusterFlags(this.services)];
    const options = { env: this.services?.credentials ?? {}, logFile: `${data}.log` };
    const broker = new BrokerProcess(data, await freePort(), flags, options);
    await broker.start();
    return broker;
  }

  /** Replaces the certificate of `low-limits` with one that is valid for this many days. */
  replaceCertificate(days: number): Promise<void> {
    return writeCertificate(this.brokers[0]!.data, days);
  }

  async stop(): Promise<void> {
    await Promise.all(this.brokers.map(({ process }) => process.kill()));
    await this.services?.stop();
  }
}

/** Writes a key and a self-signed certificate for the TLS listener of `low-limits`. */
async function writeCertificate(data: string, days: number): Promise<void> {
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker -days ${days}`;
  writeFileSync(`${data}.pem`, await runCommand('openssl', [...request.split(' '), '-keyout', '-']));
}

async function customCommand(
  name: DeploymentName,
  data: string,
  flags: readonly string[],
): Promise<string[] | undefined> {
  if (name === 'small-disk') return smallDiskCommand(data, flags);
  if (name !== 'low-limits') return undefined;
  await writeCertificate(data, 90);
  const configs = configFlags([
    `listeners=PLAINTEXT://127.0.0.1:{port},SSL://127.0.0.1:${await freePort()}`,
    'ssl.keystore.type=PEM',
    `ssl.keystore.location=${data}.pem`,
    'moldau.metrics.max.series=2000',
  ]);
  const paths = ['--data', data, '--backup', `${data}.backup`];
  const serve = [...serveCommand(root, [...SMALL_HEAP, MEMORY_LEAK]), ...flags, ...configs, ...paths];
  return ['env', '-C', root, ...serve];
}

function clusterFlags(services: Services | undefined): string[] {
  if (services === undefined) return [];
  const url = `postgres://postgres@127.0.0.1:${services.primaryPort}/postgres`;
  const endpoint = `http://127.0.0.1:${services.storePort}`;
  return ['--cluster', url, '--bucket', `s3://${BUCKET}`, '--s3-endpoint', endpoint, ...UPLOAD_LARGE_BATCHES];
}

/**
 * Returns a command that runs the broker with a tmpfs as its data directory. The mount is in a private
 * namespace, so it needs no root and disappears with the process.
 */
function smallDiskCommand(data: string, flags: readonly string[]): string[] {
  requireCommand(['unshare'], 'give a broker a small disk');
  mkdirSync(data);
  const serve = [...serveCommand(root), ...flags, '--data', data, '--listen', '127.0.0.1:{port}'];
  const script = `mount -t tmpfs -o size=${SMALL_DISK_SIZE} tmpfs "$0" && exec "$@"`;
  return ['unshare', '--map-root-user', '--mount', 'sh', '-c', script, data, 'env', '-C', root, ...serve];
}
