// Compares the writable topics of this cluster with the source's topics of the same name, before a mirror
// takes them over. After a failover, the former source has records that the new one never received:
//
//   this cluster   [ epoch 0: 0..99 ][ epoch 0: 100..104 ]        100..104 are divergent
//   source         [ epoch 0: 0..99 ][ epoch 20000: 100..180 ]
//
// The leader epochs give the end of the common prefix (KIP-279). A LogComparer then checks that prefix,
// because unrelated and restored topics have equal epochs too. If compaction has left no batch in both logs,
// only an equal topic id shows that the topics are related.
//
// Invariant: records count as common only with evidence. Without it, they are reported as divergent.
import { forEachConcurrent, partitionKey } from '@moldau/primitives';
import { ErrorCode, errorName } from '@moldau/protocol';
import { MirrorError, type SourceTopic } from '@moldau/protocol/mirror';
import { batchLeaderEpoch, batchMaxTimestamp } from '@moldau/protocol/records';
import { LogComparer, type LogPair } from '../compare/log-comparer.ts';
import { finding, type Finding } from '../finding.ts';
import type { FollowContext } from '../follow/follow-context.ts';
import type { PartitionLeader, Site, TopicMetadata } from '../site/site.ts';

const CONCURRENT_PARTITIONS = 32;
/** Each round of the epoch search lowers the epoch, and a real log needs few. */
const MAX_EPOCH_ROUNDS = 100;

type CompareContext = Pick<FollowContext, 'source' | 'local' | 'clock' | 'call'>;

/** A partition on one cluster. */
interface Log {
  readonly site: Site;
  readonly at: PartitionLeader;
  readonly start: number;
  readonly end: number;
}

interface Search extends Pick<CompareContext, 'call'>, Pick<LogPair, 'tombstonesSinceMs'> {
  /** The leader epoch of the own log's last batch. */
  readonly lastEpoch: number;
  readonly isSameTopic: boolean;
  readonly comparer: LogComparer;
}

/**
 * Returns what to do with each of the source's `topics`, which must all exist on this cluster, and one
 * finding for each partition with divergent records.
 */
export async function findDivergence(
  context: CompareContext,
  topics: readonly TopicMetadata[],
): Promise<{
  readonly existing: Map<string, SourceTopic['existing']>;
  readonly findings: Finding[];
  /** True if one cluster has had a copy of a topic of the other. */
  readonly isRelated: boolean;
}> {
  const { source, local, call } = context;
  const own = [
    ...(
      await local.metadata(
        topics.map(({ name }) => name),
        call,
      )
    ).topics.values(),
  ];
  const [tombstoneTimes, ownLogs, sourceLogs] = await Promise.all([
    readTombstoneTimes(context, own),
    readLogs(local, own, context),
    readLogs(source, topics, context),
  ]);
  const sourceIds = new Map(topics.map(({ name, id }) => [name, id]));
  const ownIds = new Map(own.map(({ name, id }) => [name, id]));
  const findings: Finding[] = [];
  const comparer = new LogComparer(context.clock);
  const timestamps = new Map<string, Record<number, number>>(own.map(({ name }) => [name, {}]));
  let isRelated = false;
  await forEachConcurrent(ownLogs, CONCURRENT_PARTITIONS, async ([key, log]) => {
    const other = sourceLogs.get(key);
    const isSameTopic = sourceIds.get(log.at.topic) === ownIds.get(log.at.topic);
    const [last] = log.start < log.end ? (await local.reader(log.at, call)(log.end - 1, 1)).batches : [];
    if (last !== undefined)
      timestamps.get(log.at.topic)![log.at.partition] = Math.min(
        batchMaxTimestamp(last, 0),
        Math.floor(context.clock.now()),
      );
    const lastEpoch = last === undefined ? log.at.leaderEpoch : batchLeaderEpoch(last, 0);
    const common =
      other === undefined
        ? 0
        : await findCommonEnd(log, other, {
            lastEpoch,
            isSameTopic,
            tombstonesSinceMs: tombstoneTimes.get(log.at.topic)!,
            comparer,
            call,
          });
    isRelated ||= isSameTopic || common > log.start;
    if (other !== undefined && common >= log.end) return;
    const from = Math.max(common, log.start);
    const message =
      from < log.end
        ? `The offsets ${from} to ${log.end - 1} of this cluster are not in the source.`
        : 'The partition has no records, but the source lacks the partition or its offsets.';
    findings.push(finding('divergent-records', message, log.at));
  });
  const divergent = new Set(findings.map(({ topic }) => topic));
  const existing = new Map<string, SourceTopic['existing']>(
    own.map(({ name, id }) => [
      name,
      divergent.has(name)
        ? { action: 'replace', id }
        : { action: 'attach', id, timestamps: timestamps.get(name)! },
    ]),
  );
  return {
    existing,
    isRelated,
    findings: findings.sort((a, b) => a.topic!.localeCompare(b.topic!) || a.partition - b.partition),
  };
}

/** Returns the time since which each topic of this cluster has kept its tombstones. */
async function readTombstoneTimes(
  { local, clock, call }: CompareContext,
  topics: readonly TopicMetadata[],
): Promise<Map<string, number>> {
  const resources = topics.map(({ name }) => ({ type: 'topic' as const, name }));
  const described = (await local.admin.configs.describe(resources, call)).orThrow();
  return new Map(
    described.map((configs, index) => [
      topics[index]!.name,
      clock.now() - Number(configs.get('delete.retention.ms')?.value),
    ]),
  );
}

async function readLogs(
  site: Site,
  topics: readonly TopicMetadata[],
  { call }: CompareContext,
): Promise<Map<string, Log>> {
  const unavailable = (name: string, reason: string): MirrorError =>
    new MirrorError(
      ErrorCode.LEADER_NOT_AVAILABLE,
      `${name} exists on both clusters, but cannot be compared now. ${reason}`,
    );
  const failed = topics.find(({ errorCode }) => errorCode !== ErrorCode.NONE);
  if (failed !== undefined)
    throw unavailable(failed.name, `Metadata reports ${errorName(failed.errorCode)}.`);
  const partitions = topics.flatMap((topic) => topic.partitions);
  const [starts, ends] = await Promise.all([
    site.offsets(partitions, 'start', call),
    site.offsets(partitions, 'end', call),
  ]);
  return new Map(
    partitions.map((at) => {
      const key = partitionKey(at);
      const [start, end] = [starts.get(key)!, ends.get(key)!];
      if (typeof start === 'number' && typeof end === 'number') return [key, { site, at, start, end }];
      throw unavailable(`${at.topic}-${at.partition}`, typeof start === 'string' ? start : String(end));
    }),
  );
}

/** Returns the offset before which both logs are the same. */
async function findCommonEnd(
  own: Log,
  other: Log,
  { lastEpoch, isSameTopic, tombstonesSinceMs, comparer, call }: Search,
): Promise<number> {
  let common = Math.min(own.end, other.end);
  if (own.start === own.end) return common;
  for (let epoch = lastEpoch, round = 0; ; round++) {
    const theirs = await other.site.epochEnd(other.at, epoch, call);
    if (theirs.endOffset < 0 || round === MAX_EPOCH_ROUNDS) return 0;
    const ours = await own.site.epochEnd(own.at, theirs.leaderEpoch, call);
    common = Math.min(common, theirs.endOffset, ours.endOffset);
    if (ours.leaderEpoch === theirs.leaderEpoch || common <= own.start) break;
    epoch = ours.leaderEpoch;
  }
  if (common <= own.start) return 0;
  // A source that has deleted the epoch reports its log start offset instead, which proves nothing.
  if (common <= other.start)
    return isSameTopic && other.start === own.end && other.start === other.end ? common : 0;
  const start = Math.max(own.start, other.start);
  const { commonEnd, difference } = await comparer.compare({
    own: own.site.reader(own.at, call),
    source: other.site.reader(other.at, call),
    start,
    end: common,
    tombstonesSinceMs,
  });
  if (difference?.kind === 'batch' || (commonEnd === undefined && !isSameTopic)) return 0;
  // A divergent record after `common` can have replaced one that the source still has.
  const isExplained = difference === undefined || (difference.kind === 'source' && common < own.end);
  return isExplained ? common : (commonEnd ?? 0);
}
