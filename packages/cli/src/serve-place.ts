// The `moldau serve` options for the advertised address, the rack and cluster mode.
import type { OpenStorage } from '@moldau/broker/storage.ts';
import type { Address } from '@moldau/runtime';
import { InvalidArgumentError, Option, type Command } from 'commander';
import { parseAddress } from './values/address.ts';
import { parseDuration } from './values/duration.ts';
import { VERSION } from './version.ts';

const DEFAULT_LEASE = '6s';
const MIN_LEASE_MS = 1000;

export interface DeploymentOptions {
  readonly advertise?: Address;
  readonly secure?: boolean;
  readonly rack?: string;
  readonly cluster?: string;
  readonly bucket?: string;
  readonly s3Endpoint?: string;
  readonly lease: number;
  readonly readOnly?: boolean;
}

export function addDeploymentOptions(command: Command): void {
  command
    .option(
      '--advertise <host:port>',
      'the address that clients and other brokers connect to, if it differs from --listen',
      parseAddress,
    )
    .option('--rack <name>', 'the rack or availability zone of this machine')
    .addOption(
      new Option(
        '--cluster <url>',
        'run in cluster mode, coordinated through this PostgreSQL database (postgres://user@host/database)',
      ).env('MOLDAU_CLUSTER'),
    )
    .addOption(
      new Option(
        '--bucket <url>',
        'cluster mode: the bucket that stores the records, s3://name or s3://name/prefix',
      ).env('MOLDAU_BUCKET'),
    )
    .option('--s3-endpoint <url>', 'cluster mode: the endpoint of an S3-compatible object store')
    .option(
      '--lease <duration>',
      'cluster mode: how long a broker may be unresponsive before its partitions fail over',
      parseLease,
      parseLease(DEFAULT_LEASE),
    )
    .option('--read-only', 'cluster mode: serve a restored copy of the database without modifying the bucket');
}

function parseLease(text: string): number {
  const lease = parseDuration(text);
  if (lease < MIN_LEASE_MS) throw new InvalidArgumentError('The lease must be at least 1 second.');
  return lease;
}

/** Converts --advertise and --rack to `key=value` broker configs. */
export function toDeploymentConfigs({ advertise, rack, secure }: DeploymentOptions): string[] {
  const host = advertise?.host.includes(':') ? `[${advertise.host}]` : advertise?.host;
  return [
    // A secured listener has a different name, so secure-serving.ts advertises it.
    ...(advertise === undefined || secure === true
      ? []
      : [`advertised.listeners=PLAINTEXT://${host}:${advertise.port}`]),
    ...(rack === undefined ? [] : [`broker.rack=${rack}`]),
  ];
}

/** Returns the cluster storage engine if --cluster is set, or undefined for the local engine. */
export async function selectStorage(options: DeploymentOptions): Promise<OpenStorage | undefined> {
  const { cluster, bucket, s3Endpoint, lease, readOnly } = options;
  if (cluster === undefined) {
    if (readOnly === true) throw new Error('--read-only requires --cluster');
    if (bucket === undefined && s3Endpoint === undefined) return undefined;
    throw new Error('--bucket and --s3-endpoint require --cluster');
  }
  if (bucket === undefined)
    throw new Error('--cluster requires --bucket, for example --bucket s3://name');
  const { clusterStorageEngine } = await import('@moldau/broker/cluster-storage.ts');
  return clusterStorageEngine({
    postgres: cluster,
    bucket,
    endpoint: s3Endpoint,
    leaseMs: lease,
    program: VERSION,
    readOnly,
  });
}
