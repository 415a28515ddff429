// Checks based on what the cluster reports: leaderless, offline and under-replicated partitions, storage
// errors, full disks and clock skew.

import { pluralize } from '../output/number-text.ts';
import type { TopicInfo } from '@moldau/client/cluster/cluster.ts';
import { isOffline } from '../topics/out-of-service.ts';
import { failure, ok, skipped, warning, type Finding } from './finding.ts';

/** A record timestamp further in the future than this indicates a wrong clock. */
const CLOCK_TOLERANCE_MS = 60_000;
const MAX_NAMES = 3;
/** After its disk has filled up, a Moldau broker rejects writes until this much space is free. */
const MIN_FREE_MB = 64;

export function checkPartitions(topics: readonly TopicInfo[]): readonly Finding[] {
  const all = topics.flatMap(({ name, partitions }) =>
    partitions.map((partition) => ({ label: `${name}-${partition.partition}`, ...partition })),
  );
  const leaderless = all.filter(({ leader }) => leader < 0);
  const offline = all.filter(isOffline);
  const underReplicated = all.filter(({ leader, isr, replicas }) => leader >= 0 && isr.length < replicas.length);
  const findings: Finding[] = [];
  if (leaderless.length > 0) {
    findings.push(
      failure(
        'leaders',
        `${leaderless.length} of ${all.length} partitions have no leader: ${formatPartitionNames(leaderless)}`,
        'Start their brokers. Until then, these partitions cannot be read or written.',
      ),
    );
  } else
    findings.push(
      ok(
        'leaders',
        `all ${pluralize(all.length, 'partition')} of ${pluralize(topics.length, 'topic')} have a leader`,
      ),
    );
  if (offline.length > 0) {
    findings.push(
      failure(
        'storage',
        `${pluralize(offline.length, 'partition')} offline because of missing or corrupt files: ${formatPartitionNames(offline)}`,
        'The broker log names the files. Restore them, or stop the broker and run "moldau doctor ' + '--data <dir>" to see what can be recovered.',
      ),
    );
  }
  if (underReplicated.length > 0) {
    findings.push(
      warning(
        'replicas',
        `${underReplicated.length} partitions have replicas that are not in sync: ${formatPartitionNames(underReplicated)}`,
        'A broker is down or slow. "moldau brokers list" shows the live brokers.',
      ),
    );
  }
  return findings;
}

function formatPartitionNames(partitions: readonly { readonly label: string }[]): string {
  const more = partitions.length > MAX_NAMES ? ` and ${partitions.length - MAX_NAMES} more` : '';
  return `${partitions
    .slice(0, MAX_NAMES)
    .map(({ label }) => label)
    .join(', ')}${more}`;
}

export interface BrokerStorage {
  readonly broker: number;
  /** Set if the whole DescribeLogDirs request failed. */
  readonly error: { readonly code?: string | undefined; readonly message: string } | undefined;
  readonly logDirs: readonly {
    readonly path: string;
    readonly usableBytes: number;
    readonly error: unknown;
  }[];
}

export function checkStorage(brokers: readonly BrokerStorage[]): readonly Finding[] {
  const advice = 'The broker log names the cause. In a cluster, "moldau cluster status" shows it too.';
  const findings = brokers.flatMap(({ broker, error, logDirs }) => {
    if (error?.code === 'CLUSTER_AUTHORIZATION_FAILED' || error?.code === 'UNSUPPORTED_BY_BROKER')
      return [skipped('writes', `broker ${broker}: ${error.message}`)];
    if (error !== undefined) return [failure('writes', `broker ${broker}: ${error.message}`, advice)];
    const failed = logDirs.filter((logDir) => logDir.error !== undefined).map(({ path }) => path);
    if (failed.length === 0) return checkFreeSpace(broker, logDirs);
    return [failure('storage', `broker ${broker} reports a storage error for ${failed.join(', ')}`, advice)];
  });
  return findings.length > 0 ? findings : [ok('writes', 'every broker reports working storage')];
}

/** Reports nearly full log dirs. Skips those for which the broker reports unknown space (-1). */
export function checkFreeSpace(
  broker: number,
  logDirs: readonly { readonly path: string; readonly usableBytes: number }[],
): readonly Finding[] {
  return logDirs
    .filter(({ usableBytes }) => usableBytes >= 0 && usableBytes < MIN_FREE_MB * 2 ** 20)
    .map(({ path }) =>
      failure(
        'space',
        `the disk of broker ${broker} is full: less than ${MIN_FREE_MB} MB are free for ${path}`,
        'Free up space outside that directory, or enlarge the volume. Until then, writes may be rejected.',
      ),
    );
}

/** @param newest the highest record timestamp, or undefined if there are no records */
export function checkClockSkew(
  newest: { readonly topic: string; readonly timestamp: number } | undefined,
  now: number,
): Finding {
  if (newest === undefined) return ok('clocks', 'no record to compare with');
  const ahead = newest.timestamp - now;
  if (ahead <= CLOCK_TOLERANCE_MS) return ok('clocks', 'no record is from the future');
  return warning(
    'clocks',
    `a record in ${newest.topic} is ${Math.round(ahead / 1000)} s from the future (${new Date(newest.timestamp).toISOString()})`,
    'This machine\'s clock is slow or a producer\'s clock is fast. Synchronize both with NTP. Such ' + 'records outlive retention.ms.',
  );
}
