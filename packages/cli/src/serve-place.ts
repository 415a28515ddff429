// The `moldau serve` options for the advertised address, the rack and cluster mode.
import type { OpenStorage } from '@moldau/broker/storage.ts';
import type { Address } from '@moldau/runtime';
import { InvalidArgumentError, Option, type Command } from 'commander';
import { parseAddress } from './values/address.ts';
import { parseDuration } from './values/duration.ts';
import { VERSION } from './version.ts';

const DEFAULT_LEASE = '6s';
const SHORTEST_LEASE_MS = 1000;

export interface PlaceOptions {
  readonly advertise?: Address;
  readonly secure?: boolean;
  readonly rack?: string;
  readonly cluster?: string;
  readonly bucket?: string;
  readonly s3Endpoint?: string;
  readonly lease: number;
  readonly readOnly?: boolean;
}

export function addPlaceOptions(command: Command): void {
  command
    .option(
      '--advertise <host:port>',
      'how clients and other brokers reach it, if not where it listens',
      parseAddress,
    )
    .option('--rack <name>', 'the rack or zone that this machine is in')
    .addOption(
      new Option(
        '--cluster <url>',
        'one of several processes that share their data: the PostgreSQL that decides, postgres://user@host/database',
      ).env('MOLDAU_CLUSTER'),
    )
    .addOption(
      new Option(
        '--bucket <url>',
        'with --cluster: where the records lie, s3://name or s3://name/prefix',
      ).env('MOLDAU_BUCKET'),
    )
    .option('--s3-endpoint <url>', "with --cluster: an S3-compatible store that is not Amazon's")
    .option(
      '--lease <duration>',
      'with --cluster: how long a process that is not heard of keeps what it leads',
      parseLease,
      parseLease(DEFAULT_LEASE),
    )
    .option('--read-only', 'with --cluster: serve a restored copy of the database; never changes the bucket');
}

function parseLease(text: string): number {
  const lease = parseDuration(text);
  if (lease < SHORTEST_LEASE_MS) throw new InvalidArgumentError('It is at least a second.');
  return lease;
}

/** Converts --advertise and --rack to `key=value` broker configs. */
export function settingsOfPlace({ advertise, rack, secure }: PlaceOptions): string[] {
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
export async function openStorageOf(options: PlaceOptions): Promise<OpenStorage | undefined> {
  const { cluster, bucket, s3Endpoint, lease, readOnly } = options;
  if (cluster === undefined) {
    if (readOnly === true) throw new Error('--read-only requires --cluster');
    if (bucket === undefined && s3Endpoint === undefined) return undefined;
    throw new Error('--bucket and --s3-endpoint belong to --cluster, which is missing');
  }
  if (bucket === undefined)
    throw new Error('--cluster needs a --bucket for the records, for example --bucket s3://name');
  const { clusterStorage } = await import('@moldau/broker/cluster-storage.ts');
  return clusterStorage({
    postgres: cluster,
    bucket,
    endpoint: s3Endpoint,
    leaseMs: lease,
    program: VERSION,
    readOnly,
  });
}
