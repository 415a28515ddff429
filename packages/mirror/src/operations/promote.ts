// The planned cut-over. The operator has stopped or fenced the source's producers.
//
//   follow the topics -> read ends and offsets -> quiet period (copy configs, renew offsets)
//     -> wait for the copy -> copy the offsets -> read the ends again -> close -> release
//
// Invariants:
// - The topics close only if the source has not changed from the first read to the last, and the copy has
//   been verified against the source in between.
// - Until the topics close, the mirror keeps following, so a rejected promotion can be repeated.
import { partitionKey, sleep } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { describeMirroredTopics, STOPPED_STATES } from '../admin.ts';
import { describeError, finding, type Finding, listSome } from '../finding.ts';
import { type FollowContext, listMirroredTopics } from '../follow/follow-context.ts';
import type { SourceView } from '../follow/follower.ts';
import {
  type GroupOffsets,
  isUnknown,
  readGroupOffsets,
  renewGroupOffsets,
} from '../follow/group-offsets.ts';
import { releaseClosingTopics } from '../follow/release.ts';
import { selectTopics } from '../follow/topic-follower.ts';
import type { Offsets, PartitionLeader } from '../site/site.ts';
import { closeTopics, type CutOver, type CutOverResult, listTakeOverNotes } from './cut-over.ts';

const POLL_MS = 100;
/** The time that is kept for the remaining steps while the copy drains. */
const FINISH_MS = 5000;

interface Ends {
  readonly partitions: readonly PartitionLeader[];
  readonly offsets: Offsets;
}

export async function promote(cutOver: CutOver): Promise<CutOverResult> {
  const { running, request, isSelected } = cutOver;
  const context: FollowContext = { ...cutOver.context(), source: await running.openSource() };
  const { source, clock, call } = context;
  const deadlineMs = clock.monotonic() + request.timeoutMs - FINISH_MS;
  const { topics: inSource } = await running.follower.followTopics(context);
  const topics = listMirroredTopics(context).filter(isSelected);
  const live = new Set(topics.filter((topic) => inSource.has(topic)));
  const [before, offsetsBefore] = await Promise.all([
    readEnds(context, live),
    readGroupOffsets(context, source, live),
  ]);
  const quietSinceMs = clock.monotonic();
  const [view, renewed] = await Promise.all([
    running.follower.followTopics(context, { readsConfigs: true }),
    renewGroupOffsets(context, new Set(topics)),
    sleep(clock, request.quietMs, call.signal),
  ]);
  const findings = [
    ...view.findings.filter(({ topic }) => topic === null || isSelected(topic)),
    ...renewed.filter(({ isBlocking }) => isBlocking),
    ...(await findWrites(context, live, before)),
  ];
  const waitsUntilMs = request.dryRun || isBlocked(findings) ? 0 : deadlineMs;
  findings.push(...(await awaitCopy(context, topics, before, quietSinceMs, waitsUntilMs)));
  const state = await running.follower.followState(context, { ...view, topics: live }, true);
  findings.push(
    ...state.findings.filter(({ kind }) => kind !== 'offsets-clamped'),
    ...findCommits(offsetsBefore, state.offsets),
  );
  const checked = new Set(topics);
  const isUnchecked = (topic: string): boolean => isSelected(topic) && !checked.has(topic);
  const [leftBehind, ...changes] = await Promise.all([
    listLeftBehind(context, view, state.offsets),
    ...(isBlocked(findings) ? [] : [findWrites(context, live, before), findNewTopics(context, isUnchecked)]),
  ]);
  findings.push(...leftBehind, ...listTakeOverNotes(context, topics), ...changes.flat());
  if (request.dryRun || isBlocked(findings)) return { isApplied: false, topics, findings };
  await closeTopics(cutOver, topics, 'promoting');
  // Only a fence on the source can rule this out.
  const late = await findWrites({ ...context, call: { timeout: 2000 } }, live, before).catch(() => []);
  const missed = late
    .filter(({ kind }) => kind === 'still-writing')
    .map(({ topic }) =>
      finding(
        'missing-records',
        'The source received records during the promotion. They may not be in the copy.',
        { topic: topic! },
      ),
    );
  const released = await releaseClosingTopics(cutOver.context(), cutOver.logger, new Set(topics));
  return { isApplied: true, topics, findings: [...missed, ...released.findings, ...findings] };
}

const isBlocked = (findings: readonly Finding[]): boolean => findings.some(({ isBlocking }) => isBlocking);

/** @param earlier a read that must have ended before the offsets are read */
async function readEnds(
  { source, call }: FollowContext,
  topics: ReadonlySet<string>,
  earlier?: Promise<unknown>,
): Promise<Ends> {
  const [metadata] = await Promise.all([source.metadata([...topics], call), earlier]);
  const partitions = [...metadata.topics.values()].flatMap((topic) => topic.partitions);
  return { partitions, offsets: await source.offsets(partitions, 'end', call) };
}

/** Reports the partitions that have changed since `before`, or have an open transaction. */
async function findWrites(
  context: FollowContext,
  topics: ReadonlySet<string>,
  before: Ends,
): Promise<Finding[]> {
  // The stable offsets are read first. A transaction that ends in between then shows as a new end offset.
  const reading = context.source.offsets(before.partitions, 'stable', context.call);
  const [stable, after] = await Promise.all([reading, readEnds(context, topics, reading)]);
  const byTopic = Map.groupBy(after.partitions, ({ topic }) => topic);
  return [...topics].flatMap((topic) => {
    const partitions = byTopic.get(topic) ?? [];
    if (partitions.length === 0)
      return [finding('source-error', "The topic's metadata is unavailable.", { topic })];
    const findings: Finding[] = [];
    let added = 0;
    for (const at of partitions) {
      const key = partitionKey({ topic, partition: at.partition });
      const offsets = [before.offsets, stable, after.offsets].map(
        (all) => all.get(key) ?? 'The partition is new.',
      );
      const [first, lastStable, last] = offsets as [number, number, number];
      const problem = offsets.find((offset) => typeof offset === 'string');
      if (problem !== undefined)
        findings.push(finding('source-error', `The source's end offset is unknown. ${problem}`, at));
      else if (last !== first) added += Math.abs(last - first);
      else if (lastStable < last)
        findings.push(finding('open-transaction', `A transaction is open from offset ${lastStable} on.`, at));
    }
    if (added > 0)
      findings.push(
        finding('still-writing', `The source received ${added} offsets during the check.`, { topic }),
      );
    return findings;
  });
}

async function findNewTopics(
  context: FollowContext,
  isUnchecked: (topic: string) => boolean,
): Promise<Finding[]> {
  const { source, call } = context;
  return selectTopics(context, await source.metadata('all', call))
    .filter(({ name }) => isUnchecked(name))
    .map(({ name: topic }) =>
      finding('still-writing', 'The source created the topic during the check.', { topic }),
    );
}

/** Waits until every partition has reached `ends`, with a fetch that was sent after `sinceMs`. */
async function awaitCopy(
  { local, mirror, clock, call }: FollowContext,
  topics: readonly string[],
  ends: Ends,
  sinceMs: number,
  deadlineMs: number,
): Promise<Finding[]> {
  const sourcePartitions = Map.groupBy(ends.partitions, ({ topic }) => topic);
  for (;;) {
    const maxAgeMs = clock.monotonic() - sinceMs;
    const status = await describeMirroredTopics(local.cluster, mirror.name, call);
    const reported = new Map(status.map(({ name, partitions }) => [name, partitions]));
    let isHopeless = false;
    const findings = topics.flatMap((topic): Finding[] => {
      const partitions = reported.get(topic) ?? [];
      const expected = sourcePartitions.get(topic);
      if (
        expected === undefined &&
        partitions.length > 0 &&
        partitions.every(({ state }) => state === 'deleted')
      )
        return [finding('note', 'The source has deleted the topic. Its copy becomes writable.', { topic })];
      const length = Math.max(expected?.length ?? 1, partitions.length);
      const problems = Array.from({ length }, (_, partition) => {
        const {
          state = 'unknown',
          reason = null,
          endOffset = 0,
          contactAgeMs = -1,
        } = partitions[partition] ?? {};
        const end = ends.offsets.get(partitionKey({ topic, partition }));
        const lag = typeof end === 'number' ? end - endOffset : 0;
        isHopeless ||= STOPPED_STATES.has(state);
        // Without an end offset, an outdated broker of the source has omitted the partition.
        const isVerified =
          end !== undefined && state === 'running' && contactAgeMs >= 0 && contactAgeMs <= maxAgeMs;
        const message =
          reason ?? (lag > 0 ? `The copy lacks ${lag} offsets.` : 'The copy is not verified yet.');
        return isVerified && lag <= 0 ? [] : [finding('not-copied', message, { topic, partition })];
      });
      return problems.flat();
    });
    if (!isBlocked(findings) || isHopeless || clock.monotonic() >= deadlineMs) return findings;
    await sleep(clock, POLL_MS, call.signal);
  }
}

function findCommits(before: GroupOffsets, after: GroupOffsets): Finding[] {
  return [...after].flatMap(([group, offsets]) => {
    const earlier = before.get(group) ?? new Map<string, { offset: number }>();
    // The copy of the offsets has reported a failed read.
    if (isUnknown(offsets)) return [];
    const isSame =
      !isUnknown(earlier) && [...offsets].every(([key, { offset }]) => earlier.get(key)?.offset === offset);
    return isSame
      ? []
      : [
          finding('still-committing', 'The group committed new offsets on the source during the check.', {
            group,
          }),
        ];
  });
}

/** Lists what the source has, and this cluster will not have. */
async function listLeftBehind(
  context: FollowContext,
  view: SourceView,
  offsets: GroupOffsets,
): Promise<Finding[]> {
  const { source, target, mirror, call } = context;
  const { acls, standby } = mirror.definition;
  const notes: string[] = [];
  const others = [...view.metadata.topics.values()]
    .filter(
      ({ name, isInternal, errorCode }) =>
        !isInternal && errorCode === ErrorCode.NONE && !target.image.topics.has(name),
    )
    .map(({ name }) => name);
  if (others.length > 0) notes.push(`These topics of the source are not mirrored: ${listSome(others)}.`);
  if (!standby) notes.push(`${acls ? 'Users' : 'ACLs, users'}, quotas and group configs are not copied.`);
  notes.push('Broker configs, delegation tokens and transactional ids are not copied.');
  const groups = await source.admin.groups.list(call).catch((error: unknown) => {
    notes.push(`The source's groups cannot be listed: ${describeError(error)}`);
    return undefined;
  });
  // The source omits the groups that the user may not describe, and reports no error.
  if (groups?.length === 0)
    notes.push("The source lists no groups. If it has some, the mirror's user needs DESCRIBE on them.");
  const active = (groups ?? []).filter(({ group, state }) => {
    const copied = offsets.get(group);
    return (
      state !== undefined &&
      !/^(?:empty|dead)$/i.test(state) &&
      copied !== undefined &&
      !isUnknown(copied) &&
      copied.size > 0
    );
  });
  return [
    ...notes.map((message) => finding('not-carried-over', message)),
    ...active.map(({ group }) =>
      finding(
        'note',
        'The group has members on the source. Records that they have not committed are delivered again.',
        { group },
      ),
    ),
  ];
}
