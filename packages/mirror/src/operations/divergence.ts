// Compares the writable topics of this cluster with the source's topics of the same name, before a mirror
// takes them over. After a failover, the former source has records that the new one never received:
//
//   this cluster   [ epoch 0: 0..99 ][ epoch 0: 100..104 ]        100..104 are divergent
//   source         [ epoch 0: 0..99 ][ epoch 20000: 100..180 ]
//
// The leader epochs give the end of the common prefix (KIP-279). The batch before it is then compared,
// because unrelated topics have equal epochs too. If compaction has removed it, an equal topic id or an
// earlier batch shows that the topics are related.
//
// Invariant: records count as common only with evidence. Without it, they are reported as divergent.
import { forEachConcurrent, partitionKey } from '@moldau/primitives';
import { ErrorCode, errorName } from '@moldau/protocol';
import { MirrorError, type SourceTopic } from '@moldau/protocol/mirror';
import { batchLeaderEpoch, batchNextOffset } from '@moldau/protocol/records';
import { batchIdentity, isSameBatch } from '../copy/batch-identity.ts';
import { finding, type Finding } from '../finding.ts';
import type { FollowContext } from '../follow/follow-context.ts';
import type { PartitionLeader, Site, TopicMetadata } from '../site/site.ts';

const CONCURRENT_PARTITIONS = 32;
/** Each round of the epoch search lowers the epoch, and a real log needs few. */
const MAX_EPOCH_ROUNDS = 100;
/** Each round of the search for a batch that both logs have skips a gap in one of them. */
const MAX_BATCH_ROUNDS = 100;

type CompareContext = Pick<FollowContext, 'source' | 'local' | 'call'>;

/** A partition on one cluster. */
interface Log {
  readonly site: Site;
  readonly at: PartitionLeader;
  readonly start: number;
  readonly end: number;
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
  const [ownLogs, sourceLogs] = await Promise.all([
    readLogs(local, own, context),
    readLogs(source, topics, context),
  ]);
  const sourceIds = new Map(topics.map(({ name, id }) => [name, id]));
  const ownIds = new Map(own.map(({ name, id }) => [name, id]));
  const findings: Finding[] = [];
  let isRelated = false;
  await forEachConcurrent(ownLogs, CONCURRENT_PARTITIONS, async ([key, log]) => {
    const other = sourceLogs.get(key);
    const isSameTopic = sourceIds.get(log.at.topic) === ownIds.get(log.at.topic);
    const common = other === undefined ? 0 : await findCommonEnd(context, log, other, isSameTopic);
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
    own.map(({ name, id }) => [name, { action: divergent.has(name) ? 'replace' : 'attach', id }]),
  );
  return {
    existing,
    isRelated,
    findings: findings.sort((a, b) => a.topic!.localeCompare(b.topic!) || a.partition - b.partition),
  };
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
  { call }: CompareContext,
  own: Log,
  other: Log,
  isSameTopic: boolean,
): Promise<number> {
  let common = Math.min(own.end, other.end);
  if (own.start === own.end) return common;
  const last = await own.site.readBatch(own.at, own.end - 1, call);
  let epoch = last === undefined ? own.at.leaderEpoch : batchLeaderEpoch(last, 0);
  for (let round = 0; ; round++) {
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
  const isEqual =
    (await compareBatches([own, other], common - 1, common, call)) ??
    (isSameTopic || (await compareBatches([own, other], Math.max(own.start, other.start), common, call)));
  return isEqual === true ? common : 0;
}

/**
 * Compares the first batch from `from` up to `to` that compaction has left in both logs. Resolves to
 * undefined if it finds none.
 */
async function compareBatches(
  logs: readonly [Log, Log],
  from: number,
  to: number,
  call: CompareContext['call'],
): Promise<boolean | undefined> {
  for (let offset = from, round = 0; offset < to && round < MAX_BATCH_ROUNDS; round++) {
    const batches = await Promise.all(logs.map(({ site, at }) => site.readBatch(at, offset, call)));
    const starts = batches.map((batch) => {
      if (batch === undefined) return to;
      return batchIdentity(batch)?.baseOffset ?? batchNextOffset(batch, 0);
    });
    if (Math.max(...starts) <= offset)
      return isSameBatch(batchIdentity(batches[0]!)!, batchIdentity(batches[1]!)!);
    offset = Math.max(...starts);
  }
  return undefined;
}
