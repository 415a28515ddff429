// Copies the committed offsets of consumer groups. The offsets of both clusters are the same, so nothing is
// translated.
//
// The group coordinator of this cluster enforces what may be replaced (see `MIRRORED_OFFSET`). It rejects the
// commit if the group has members, if a consumer has committed to the copy, or if the topic is writable.
//
// Invariant: a copied offset is never beyond the end of the copy.
import { forEachConcurrent, partitionKey } from '@moldau/primitives';
import { ErrorCode, errorName, isRetriable, MIRRORED_OFFSET, ZERO_UUID } from '@moldau/protocol';
import {
  newOffsetCommitRequest,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import { describeError, finding, type Finding } from '../finding.ts';
import type { Offsets, Site } from '../site/site.ts';
import type { FollowContext, LocalContext } from './follow-context.ts';

const OFFSET_COMMIT = { request: offsetCommitRequest, response: offsetCommitResponse };
/** The last version of OffsetCommit that identifies a topic by its name. */
const COMMIT_BY_NAME_VERSION = 9;
const CONCURRENT_COMMITS = 16;
/** How long a read waits for the transactions that hold offsets of a group. */
const STABLE_TIMEOUT_MS = 5000;
const KEPT_REASONS: ReadonlyMap<number, string> = new Map([
  [ErrorCode.UNKNOWN_MEMBER_ID, 'The group has members on this cluster'],
  [ErrorCode.FENCED_STATE_EPOCH, 'The group has committed offsets on this cluster'],
]);

interface GroupOffset {
  readonly topic: string;
  readonly partition: number;
  /** -1 stands for no offset. */
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly metadata: string;
}

/** The offsets of each group by `partitionKey`, or the finding that explains why they are unknown. */
export type GroupOffsets = ReadonlyMap<string, ReadonlyMap<string, GroupOffset> | Finding>;

/** Whether a value of `GroupOffsets` is a finding. */
export const isUnknown = (offsets: ReadonlyMap<string, unknown> | Finding): offsets is Finding =>
  'message' in offsets;

/** Copies the offsets in `topics`. With `isStable`, offsets in an open transaction cause a finding. */
export async function copyGroupOffsets(
  context: FollowContext,
  topics: ReadonlySet<string>,
  isStable: boolean,
): Promise<{ readonly findings: Finding[]; readonly offsets: GroupOffsets }> {
  const { source, local } = context;
  const current = await readGroupOffsets(context, local, topics);
  // A group that the source does not list is asked for too, because only OffsetFetch proves its deletion.
  const known = [...current].flatMap(([group, offsets]) =>
    !isUnknown(offsets) && offsets.size > 0 ? [group] : [],
  );
  const offsets = await readGroupOffsets(context, source, topics, { isStable, groups: known });
  const ends = await readLocalEnds(context, topics);
  const findings: Finding[] = [];
  await forEachConcurrent(offsets, CONCURRENT_COMMITS, async ([group, wanted]) => {
    const stored = current.get(group) ?? new Map<string, GroupOffset>();
    if (isUnknown(wanted) || isUnknown(stored)) {
      findings.push(...[wanted, stored].filter(isUnknown));
      return;
    }
    const removed = [...stored].flatMap(([key, each]) =>
      wanted.has(key) ? [] : [{ ...each, offset: -1, leaderEpoch: -1, metadata: '' }],
    );
    const changed = clamp(group, [...wanted.values()], ends, findings).filter((each) => {
      const before = stored.get(partitionKey(each));
      return before?.offset !== each.offset || before.metadata !== each.metadata;
    });
    findings.push(...(await commit(context, group, [...changed, ...removed])));
  });
  return { findings, offsets };
}

/**
 * Commits the copied offsets again, clamped to the end of the copy. That keeps them from expiring, and needs
 * no source.
 */
export async function renewGroupOffsets(
  context: LocalContext,
  topics: ReadonlySet<string>,
): Promise<Finding[]> {
  const current = await readGroupOffsets(context, context.local, topics);
  const ends = await readLocalEnds(context, topics);
  const findings: Finding[] = [];
  await forEachConcurrent(current, CONCURRENT_COMMITS, async ([group, stored]) => {
    if (isUnknown(stored)) findings.push(stored);
    else findings.push(...(await commit(context, group, clamp(group, [...stored.values()], ends, findings))));
  });
  return findings;
}

/** Reads the offsets of the selected groups in `topics`, except those of stopped partitions. */
export async function readGroupOffsets(
  { selection, target, call }: LocalContext,
  site: Site,
  topics: ReadonlySet<string>,
  {
    isStable = false,
    groups: others = [],
  }: { readonly isStable?: boolean; readonly groups?: readonly string[] } = {},
): Promise<GroupOffsets> {
  const listed = (await site.admin.groups.list(call)).filter(({ type }) => type !== 'share');
  const groups = [...new Set([...listed.map(({ group }) => group), ...others])].filter(selection.hasGroup);
  const options = isStable ? { ...call, requireStable: true, timeout: STABLE_TIMEOUT_MS } : call;
  const isCopied = ({ topic, partition, offset }: GroupOffset): boolean =>
    offset >= 0 &&
    topics.has(topic) &&
    target.image.mirroredTopics.get(topic)?.stopped[partition] === undefined;
  return new Map(
    Array.from(await site.admin.groups.committed(groups, options), ({ item: group, value, error }) => [
      group,
      error === undefined
        ? new Map(value.filter(isCopied).map((each) => [partitionKey(each), each]))
        : error.code === 'UNSTABLE_OFFSET_COMMIT'
          ? finding('open-transaction', 'An open transaction holds offsets of the group.', { group })
          : finding('offsets-failed', `The group's offsets cannot be read: ${describeError(error)}`, {
              group,
            }),
    ]),
  );
}

export async function readLocalEnds(
  { local, call }: LocalContext,
  topics: ReadonlySet<string>,
): Promise<Offsets> {
  const metadata = await local.metadata([...topics], call);
  return await local.offsets(
    [...metadata.topics.values()].flatMap(({ partitions }) => partitions),
    'end',
    call,
  );
}

/** Omits the partitions whose end is unknown. Adds a finding for those, and one for clamped offsets. */
function clamp(
  group: string,
  offsets: readonly GroupOffset[],
  ends: Offsets,
  findings: Finding[],
): GroupOffset[] {
  let [excess, unknown] = [0, ''];
  const clamped = offsets.flatMap((each) => {
    const end = ends.get(partitionKey(each)) ?? 'The partition does not exist yet.';
    if (typeof end === 'string') {
      unknown = end;
      return [];
    }
    excess += Math.max(0, each.offset - end);
    // The copy does not have the leader epoch of a later record.
    return [each.offset <= end ? each : { ...each, offset: end, leaderEpoch: -1 }];
  });
  if (unknown !== '')
    findings.push(finding('offsets-failed', `The end of a copy is unknown. ${unknown}`, { group }));
  if (excess > 0) {
    const message = `The group has consumed ${excess} offsets that the copy lacks. It continues at the end of the copy.`;
    findings.push(finding('offsets-clamped', message, { group }));
  }
  return clamped;
}

async function commit(
  { local, call }: LocalContext,
  group: string,
  offsets: readonly GroupOffset[],
): Promise<Finding[]> {
  if (offsets.length === 0) return [];
  const topics = Array.from(
    Map.groupBy(offsets, ({ topic }) => topic),
    ([name, ofTopic]) => ({
      name,
      topicId: ZERO_UUID,
      partitions: ofTopic.map(({ partition, offset, leaderEpoch, metadata }) => ({
        partitionIndex: partition,
        committedOffset: offset,
        committedLeaderEpoch: leaderEpoch,
        committedMetadata: metadata,
      })),
    }),
  );
  const listErrors = (response: {
    readonly topics: readonly { partitions: { errorCode: number }[] }[];
  }): number[] => response.topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode));
  try {
    const response = await local.request(
      { coordinator: 'group', key: group },
      OFFSET_COMMIT,
      { ...newOffsetCommitRequest({ groupId: group, topics }), ...MIRRORED_OFFSET },
      (each) => listErrors(each).find((code) => isRetriable(code)),
      { ...call, maxVersion: COMMIT_BY_NAME_VERSION },
    );
    // A group of this cluster alone has nothing to keep from the source.
    const isRemoval = offsets.every(({ offset }) => offset < 0);
    return [...new Set(listErrors(response))].flatMap((code) => {
      const reason = KEPT_REASONS.get(code);
      if (code === ErrorCode.NONE || (reason !== undefined && isRemoval)) return [];
      return reason === undefined
        ? [
            finding('offsets-failed', `The commit of the group's offsets failed with ${errorName(code)}.`, {
              group,
            }),
          ]
        : [
            finding('offsets-kept', `${reason}, so the source's different offsets are not copied.`, {
              group,
            }),
          ];
    });
  } catch (error) {
    return [
      finding('offsets-failed', `The group's offsets cannot be committed: ${describeError(error)}`, {
        group,
      }),
    ];
  }
}
