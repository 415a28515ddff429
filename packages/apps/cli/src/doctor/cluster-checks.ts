// The checks of `moldau doctor` that need cluster metadata: advertised addresses, partitions, storage,
// health, clocks and reads.
//
// A wrong advertised address is the most common setup mistake. A client connects to a bootstrap server,
// learns the brokers' advertised addresses, and connects to those. The advertised addresses must therefore be
// valid on the client's machine.
//
// Invariants:
// - Nothing is written and no group is joined. Record contents are never shown.

import type { TopicInfo } from '@moldau/client/cluster';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import type { CommandContext } from '../command/client-command.ts';
import { explainError } from '../command/command-failure.ts';
import { pluralize } from '../output/format.ts';
import { isOffline } from '../topics/offline.ts';
import { failure, type Finding, ok, skipped, warning } from './finding.ts';

export interface BrokerAddress {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

const ADVICE = "Set the broker's advertised.listeners to an address that clients can reach, and restart it.";

/**
 * Checks that clients can use the address that the broker advertises.
 * @param bootstrap the host names or IP addresses of the bootstrap servers
 */
export function checkAdvertisedAddress(broker: BrokerAddress, bootstrap: readonly string[]): Finding {
  const { id, host, port } = broker;
  const check = `address of broker ${id}`;
  const address = `${host}:${port}`;
  if (host === '0.0.0.0' || host === '::') {
    return failure(
      check,
      `advertises the wildcard address ${address}, which clients cannot connect to`,
      ADVICE,
    );
  }
  if (isLoopback(host) && bootstrap.every((each) => !isLoopback(each))) {
    return failure(
      check,
      `advertises the loopback address ${address}, but was reached at ${bootstrap.join(', ')}`,
      `Clients will connect to their own machine instead of the broker. ${ADVICE}`,
    );
  }
  if (!isLoopback(host) && bootstrap.every(isLoopback) && isPrivateName(host)) {
    return warning(
      check,
      `advertises ${address}, which may resolve only inside its own network, such as a container network`,
      `If the DNS check below fails, add a second listener for external clients. ${ADVICE}`,
    );
  }
  return ok(check, `advertises ${address}`);
}

/** Reports brokers that advertise the same address. Requests meant for one of them would reach another. */
export function checkDuplicateAddresses(brokers: readonly BrokerAddress[]): readonly Finding[] {
  const byAddress = Map.groupBy(brokers, ({ host, port }) => `${host}:${port}`);
  return [...byAddress]
    .filter(([, sharingBrokers]) => sharingBrokers.length > 1)
    .map(([address, sharingBrokers]) =>
      failure(
        'broker addresses',
        `brokers ${sharingBrokers.map(({ id }) => id).join(', ')} all advertise ${address}`,
        'Each broker needs its own advertised address. A load balancer works only for bootstrapping.',
      ),
    );
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || host.startsWith('127.') || host.endsWith('.localhost');
}

/**
 * Returns true for a name without dots or colons, which usually belongs to a container or a local network.
 */
function isPrivateName(host: string): boolean {
  return !host.includes('.') && !host.includes(':');
}

/** How far in the future a record timestamp can be before it is reported as a sign of a wrong clock. */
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
  const underReplicated = all.filter(
    ({ leader, isr, replicas }) => leader >= 0 && isr.length < replicas.length,
  );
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
        'The broker log names the files. Restore them, or stop the broker and run "moldau doctor ' +
          '--data <dir>" to see what can be recovered.',
      ),
    );
  }
  if (underReplicated.length > 0) {
    findings.push(
      warning(
        'replicas',
        `${pluralize(underReplicated.length, 'partition')} with replicas that are not in sync: ` +
          formatPartitionNames(underReplicated),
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

export interface BrokerHealth {
  readonly broker: number;
  readonly error: BrokerStorage['error'];
  /** Undefined for Apache Kafka, and for a broker whose process reports through another broker. */
  readonly problems:
    | readonly { readonly severity: string; readonly message: string; readonly action: string }[]
    | undefined;
}

/** Reports the problems in the brokers' health reports. Reports nothing if the brokers have none. */
export function checkHealth(brokers: readonly BrokerHealth[]): readonly Finding[] {
  const findings = brokers.flatMap(({ broker, error, problems = [] }) => {
    if (error !== undefined) return [skipped('health', `broker ${broker}: ${error.message}`)];
    return problems.map(({ severity, message, action }) =>
      (severity === 'critical' ? failure : warning)('health', `broker ${broker}: ${message}`, action),
    );
  });
  if (findings.length > 0 || brokers.every(({ problems }) => problems === undefined)) return findings;
  return [ok('health', 'no broker reports a problem')];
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
        'Free up space on that disk without deleting files in that directory, or enlarge the volume. ' +
          'Until then, writes may be rejected.',
      ),
    );
}

/**
 * Warns if the newest record's timestamp is in the future.
 * @param newest the highest record timestamp and its topic, or undefined if there are no records
 */
export function checkClockSkew(
  newest: { readonly topic: string; readonly timestamp: number } | undefined,
  now: number,
): Finding {
  if (newest === undefined) return ok('clocks', 'no record to compare with');
  const ahead = newest.timestamp - now;
  if (ahead <= CLOCK_TOLERANCE_MS) return ok('clocks', 'no record is from the future');
  return warning(
    'clocks',
    `a record in ${newest.topic} has a timestamp ${Math.round(ahead / 1000)} s in the future (${new Date(newest.timestamp).toISOString()})`,
    "This machine's clock is slow or a producer's clock is fast. Synchronize both with NTP. Such " +
      'records outlive retention.ms.',
  );
}

/** The maximum number of partitions to read. If the cluster has more, an evenly spaced sample is read. */
const MAX_PARTITIONS = 200;
/**
 * The check stops after this many failures, because during an outage every fetch may run into its timeout.
 */
const MAX_FAILURES = 3;
const REQUEST_TIMEOUT_MS = 15_000;
const DENIED = 'TOPIC_AUTHORIZATION_FAILED';
const FETCH_API = { request: fetchRequest, response: fetchResponse };

interface ReadTarget {
  readonly topic: TopicInfo;
  readonly partition: number;
  readonly leader: number;
}

/** Checks the read path. Fetches the oldest and the newest batch of each partition, as a consumer would. */
export async function checkReads(context: CommandContext, topics: readonly TopicInfo[]): Promise<Finding> {
  // Other checks report offline partitions.
  const all = topics.flatMap((topic) =>
    topic.partitions
      .filter((each) => each.leader >= 0 && !isOffline(each))
      .map(({ partition, leader }) => ({ topic, partition, leader })),
  );
  const stride = Math.ceil(all.length / MAX_PARTITIONS);
  const targets = all.filter((_, i) => i % stride === 0);
  const call = { ...context.call, timeout: Math.min(context.call.timeout, REQUEST_TIMEOUT_MS) };
  const { offsets } = await context.admin();
  const listOffsets = async (at: 'earliest' | 'latest') => [
    ...(await offsets.list(
      targets.map(({ topic, partition }) => ({ topic: topic.name, partition, at })),
      call,
    )),
  ];
  const [starts, ends] = await Promise.all([listOffsets('earliest'), listOffsets('latest')]);
  const failures: string[] = [];
  let readableCount = 0;
  let deniedCount = 0;
  for (const [i, target] of targets.entries()) {
    const start = starts[i]!;
    const end = ends[i]!;
    const error =
      start.value === undefined || end.value === undefined
        ? toErrorName(start.error ?? end.error)
        : await fetchOldestAndNewest(context, target, start.value.offset, end.value.offset, call);
    if (error === undefined) readableCount += 1;
    else if (error === DENIED) deniedCount += 1;
    else failures.push(`${target.topic.name}-${target.partition} (${error})`);
    if (failures.length === MAX_FAILURES) break;
  }
  if (failures.length > 0) {
    return failure(
      'reads',
      `cannot read ${failures.join(', ')}${failures.length === MAX_FAILURES ? ' and possibly more' : ''}`,
      'The broker log names the cause. In a cluster, run "moldau cluster status" and "moldau cluster verify".',
    );
  }
  if (readableCount === 0 && deniedCount > 0) return skipped('reads', 'no permission to read any topic');
  const scope =
    readableCount < all.length
      ? `${readableCount} of ${all.length} partitions`
      : pluralize(readableCount, 'partition');
  return ok('reads', `the oldest and newest records of ${scope} are readable`);
}

/**
 * Fetches the partition's oldest and newest batch. Returns the name of the first error, or undefined if both
 * batches are readable or the partition is empty.
 */
async function fetchOldestAndNewest(
  context: CommandContext,
  { topic, partition, leader }: ReadTarget,
  startOffset: number,
  endOffset: number,
  call: CommandContext['call'],
): Promise<string | undefined> {
  const cluster = await context.cluster();
  for (const fetchOffset of startOffset < endOffset ? new Set([startOffset, endOffset - 1]) : []) {
    const partitions = [newFetchPartition({ partition, fetchOffset, partitionMaxBytes: 1 })];
    const topics = [newFetchTopic({ topic: topic.name, topicId: topic.id, partitions })];
    try {
      const request = newFetchRequest({ maxWaitMs: 0, minBytes: 0, maxBytes: 1, topics });
      const { message } = await cluster.request(leader, FETCH_API, request, call);
      const code = message.errorCode || (message.responses[0]?.partitions[0]?.errorCode ?? ErrorCode.NONE);
      // OFFSET_OUT_OF_RANGE is not a failure, because retention might have moved the start offset in the
      // meantime.
      if (code !== ErrorCode.NONE && code !== ErrorCode.OFFSET_OUT_OF_RANGE) return errorName(code);
    } catch (error) {
      context.signal.throwIfAborted();
      return toErrorName(error);
    }
  }
  return undefined;
}

function toErrorName(error: unknown): string {
  const { code, message } = explainError(error);
  return code ?? message;
}
