// Sends AlterMirror and DescribeMirrors requests, for the CLI, the console and the mirrors themselves.
//
// Each broker reports the partitions that it leads, and only the coordinator has notices. `describeMirrors`
// merges the responses.
import { KafkaError, type State } from '@moldau/client';
import {
  AdminContext,
  type CallOptions,
  executeOnBrokers,
  executeOne,
  fetchBrokerIds,
} from '@moldau/client/admin';
import type { OpenCluster } from '@moldau/client/cluster';
import { ErrorCode } from '@moldau/protocol';
import {
  type AlterMirrorRequest,
  alterMirrorRequest,
  type AlterMirrorResponse,
  alterMirrorResponse,
  newAlterMirrorRequest,
} from '@moldau/protocol/messages/alter-mirror';
import {
  type DescribedMirror,
  type DescribedPartition,
  describeMirrorsRequest,
  type DescribeMirrorsResponse,
  describeMirrorsResponse,
  newDescribedPartition,
  newDescribeMirrorsRequest,
} from '@moldau/protocol/messages/describe-mirrors';

export { FINDING_KINDS } from './finding.ts';
export type { MirrorDefinition, MirrorFinding, MirrorSource } from '@moldau/protocol/messages/alter-mirror';

export const DESCRIBE_MIRRORS = { request: describeMirrorsRequest, response: describeMirrorsResponse };
const ALTER_MIRROR = { request: alterMirrorRequest, response: alterMirrorResponse };
/** The response to an operation can follow its deadline by this long. */
const RESPONSE_GRACE_MS = 10_000;

/** A switch consists of `permit`, `switch` and `fence`. */
export type MirrorOperation =
  | 'create'
  | 'update'
  | 'promote'
  | 'failover'
  | 'delete'
  | 'delete-copy'
  | 'permit'
  | 'switch'
  | 'fence'
  | 'read-files'
  | 'invite'
  | 'join'
  | 'revoke';

/**
 * The states of everything that runs, except that a partition names its failure instead of being `failed`.
 *
 * - `starting`: the mirror has not compared the copy with the source yet.
 * - `running`, or `stalled` after an error.
 * - `closing`, `closed`: a promotion or a failover is in progress.
 * - `diverged`, `expired`, `recreated`: the partition is stopped until the operator acts.
 * - `deleted`: the source has no such partition.
 * - `unknown`: the partition's leader has not reported it.
 */
export type PartitionState =
  | Extract<State, 'starting' | 'running' | 'stalled' | 'closing' | 'closed'>
  | 'diverged'
  | 'expired'
  | 'recreated'
  | 'deleted'
  | 'unknown';

/** The states in which a partition gets no more records, although its mirror is following. */
export const STOPPED_STATES: ReadonlySet<string> = new Set<PartitionState>([
  'diverged',
  'expired',
  'recreated',
  'deleted',
]);

export type PartitionStatus = DescribedPartition & { readonly state: PartitionState };

export interface TopicStatus {
  readonly name: string;
  /** The offsets that the source is known to have beyond the copy, in all partitions. */
  readonly lagRecords: number;
  /** How long ago the copy last had everything that the source had, for the slowest partition. */
  readonly lagMs: number;
  /** All partitions, by index. */
  readonly partitions: readonly PartitionStatus[];
}

export type MirrorStatus = Omit<DescribedMirror, 'topics'> & {
  readonly topics: readonly TopicStatus[];
  readonly progress: Progress;
};

/** As in the metrics, the lag omits stopped partitions. It is null if no other partition is left. */
interface Progress {
  readonly lagRecords: number | null;
  readonly lagMs: number | null;
  readonly stoppedPartitions: number;
}

type AlterOutcome =
  | { readonly ok: true; readonly response: AlterMirrorResponse }
  | { readonly ok: false; readonly error: KafkaError };

/**
 * Describes all mirrors of a cluster. Resolves to no mirrors for a cluster that is not Moldau. If only some
 * brokers fail, their partitions have the state `unknown`.
 *
 * @throws KafkaError if every broker fails, for example CLUSTER_AUTHORIZATION_FAILED
 */
export async function describeMirrors(cluster: OpenCluster, call: CallOptions = {}): Promise<MirrorStatus[]> {
  const responses = await describeOnBrokers(cluster, { includePartitions: true }, call);
  const byName = Map.groupBy(
    responses.flatMap(({ mirrors }) => mirrors),
    ({ name }) => name,
  );
  return Array.from(byName.values(), (reports) => {
    const topics = mergeTopics(reports.flatMap((report) => report.topics));
    return {
      ...reports[0]!,
      notices: reports.find(({ notices }) => notices.length > 0)?.notices ?? [],
      topics,
      progress: measureProgress(topics.flatMap(({ partitions }) => partitions)),
    };
  }).sort(byNames);
}

/** Describes the topics of one mirror. Resolves to none if the mirror does not exist. */
export async function describeMirroredTopics(
  cluster: OpenCluster,
  mirror: string,
  call: CallOptions,
): Promise<readonly TopicStatus[]> {
  return (await describeMirrors(cluster, call)).find(({ name }) => name === mirror)?.topics ?? [];
}

export function measureProgress(partitions: readonly DescribedPartition[]): Progress {
  const active = partitions.filter(({ state }) => !STOPPED_STATES.has(state));
  if (active.length === 0) return { lagRecords: null, lagMs: null, stoppedPartitions: partitions.length };
  return {
    lagRecords: active.reduce((sum, partition) => sum + lagRecords(partition), 0),
    lagMs: active.reduce((max, { lagMs }) => Math.max(max, lagMs), 0),
    stoppedPartitions: partitions.length - active.length,
  };
}

/** Sends DescribeMirrors to all brokers. Returns the responses of those that support it and do not fail. */
export async function describeOnBrokers(
  cluster: OpenCluster,
  { includePartitions }: { readonly includePartitions: boolean },
  call: CallOptions,
): Promise<DescribeMirrorsResponse[]> {
  const context = new AdminContext(cluster);
  const description = 'describing mirrors';
  const results = await executeOnBrokers<DescribeMirrorsResponse | undefined>(
    context,
    description,
    await fetchBrokerIds(context, description, call),
    async (broker, options) => {
      if ((await cluster.version(broker, DESCRIBE_MIRRORS, options)) === undefined)
        return { value: undefined };
      const request = newDescribeMirrorsRequest({ includePartitions });
      const { message } = await context.request(broker, DESCRIBE_MIRRORS, request, options);
      const { errorCode, errorMessage } = message;
      return errorCode === ErrorCode.NONE ? { value: message } : { errorCode, message: errorMessage };
    },
    call,
  );
  if (results.values.length === 0) throw results.errors[0]!;
  return results.values.filter((response) => response !== undefined);
}

/**
 * Runs an operation on the mirror coordinator, which is the broker with the lowest id. An operation that its
 * findings prevent resolves with `isApplied: false`.
 *
 * @param call `timeout` limits the operation, in ms
 * @throws KafkaError. After TIMED_OUT or CONNECTION_FAILED, the operation may have been applied.
 */
export async function alterMirror(
  cluster: OpenCluster,
  request: Partial<AlterMirrorRequest> & { readonly name: string; readonly operation: MirrorOperation },
  call: CallOptions = {},
): Promise<AlterMirrorResponse> {
  const context = new AdminContext(cluster);
  const description = `mirror ${request.operation}`;
  const { signal, timeout: timeoutMs = cluster.requestTimeout } = call;
  const outcome = await executeOne<AlterOutcome>(
    context,
    description,
    'any',
    async (_, options) => {
      const coordinator = Math.min(...(await fetchBrokerIds(context, description, options)));
      if ((await cluster.version(coordinator, ALTER_MIRROR, options)) === undefined)
        return {
          errorCode: ErrorCode.UNSUPPORTED_VERSION,
          message: 'Only a Moldau cluster can run a mirror.',
        };
      const message = newAlterMirrorRequest({ ...request, timeoutMs: Math.ceil(timeoutMs) });
      const waiting = { signal, timeout: timeoutMs + RESPONSE_GRACE_MS, connectionKey: 'group' } as const;
      try {
        const { message: response } = await cluster.request(coordinator, ALTER_MIRROR, message, waiting);
        const { errorCode, errorMessage } = response;
        if (errorCode === ErrorCode.NONE) return { value: { ok: true, response } };
        return { errorCode, message: errorMessage, isFinal: errorCode !== ErrorCode.NOT_CONTROLLER };
      } catch (error) {
        // The operations are not idempotent, so a request with an unknown outcome is not sent again.
        if (error instanceof KafkaError) return { value: { ok: false, error } };
        throw error;
      }
    },
    call,
  );
  if (!outcome.ok) throw outcome.error;
  return outcome.response;
}

/** Returns false if the partition's leader has never had a response from the source. */
export const hasContact = ({ contactAgeMs }: DescribedPartition): boolean => contactAgeMs >= 0;

export const lagRecords = ({ endOffset, sourceEndOffset }: DescribedPartition): number =>
  Math.max(0, sourceEndOffset - endOffset);

const byNames = (a: { readonly name: string }, b: { readonly name: string }): number =>
  a.name < b.name ? -1 : 1;

function mergeTopics(reports: DescribedMirror['topics']): TopicStatus[] {
  return Array.from(
    Map.groupBy(reports, ({ name }) => name),
    ([name, ofTopic]) => {
      const length = Math.max(...ofTopic.map(({ partitionCount }) => partitionCount));
      const partitions = Array.from({ length }, (_, partition) =>
        newDescribedPartition({ partition, state: 'unknown', leaderEpoch: -1 }),
      );
      // A former leader can still report a partition.
      for (const reported of ofTopic.flatMap((topic) => topic.partitions))
        if (reported.leaderEpoch > partitions[reported.partition]!.leaderEpoch)
          partitions[reported.partition] = reported;
      return {
        name,
        lagRecords: partitions.reduce((sum, each) => sum + lagRecords(each), 0),
        lagMs: partitions.reduce((max, { lagMs }) => Math.max(max, lagMs), 0),
        partitions: partitions as PartitionStatus[],
      };
    },
  ).sort(byNames);
}
