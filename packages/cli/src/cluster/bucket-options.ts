// Options for commands that need both the database and the bucket.
import { Option, type Command } from 'commander';
import type { RecoveryContext } from '@moldau/broker/recovery/open-recovery.ts';
import { usageFailure } from '../command/command-failure.ts';
import { clusterOption, withClusterDatabase } from './cluster-database.ts';

export interface BucketOptions {
  readonly cluster?: string;
  readonly bucket?: string;
  readonly s3Endpoint?: string;
}

export function addBucketOptions(command: Command): Command {
  const bucket = new Option('--bucket <url>', "the cluster's bucket, s3://name or s3://name/prefix");
  return command
    .addOption(clusterOption())
    .addOption(bucket.env('MOLDAU_BUCKET'))
    .option('--s3-endpoint <url>', 'the endpoint of an S3-compatible object store');
}

/** Connects to the database and the bucket, runs `work`, and disconnects. */
export async function withClusterAndBucket<Result>(
  { cluster, bucket, s3Endpoint: endpoint }: BucketOptions,
  work: (context: RecoveryContext) => Promise<Result>,
): Promise<Result> {
  if (bucket === undefined) throw usageFailure('No bucket was specified.', 'Use --bucket or MOLDAU_BUCKET.');
  const { withCluster } = await import('@moldau/broker/recovery/open-recovery.ts');
  return withClusterDatabase(cluster, (deps) => withCluster({ ...deps, bucket, endpoint }, work));
}
