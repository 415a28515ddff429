// Copies the progress of share groups (KIP-932). From any source, that is the start offset of each share
// partition. A standby also gets the state of each later record: acknowledged, archived, or its deliveries.
//
// Invariants:
// - A group that has members on the target is not changed, because AlterShareGroupOffsets rejects that.
// - A start offset never moves back, unless this object has written it, or a failover rewinds it.
// - The copied state never describes an offset beyond the end of the copy.
import { isDeepStrictEqual } from 'node:util';
import { KafkaError } from '@moldau/client';
import { forEachConcurrent, InternalLimit, invariant, partitionKey } from '@moldau/primitives';
import { ErrorCode, uuidFromString } from '@moldau/protocol';
import {
  type PartitionResult,
  readShareGroupStateRequest,
  readShareGroupStateResponse,
  type StateBatch,
} from '@moldau/protocol/messages/read-share-group-state';
import {
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
} from '@moldau/protocol/messages/write-share-group-state';
import { describeError, finding, type Finding } from '../finding.ts';
import type { Offsets, Site } from '../site/site.ts';
import type { FollowContext, TargetContext } from './follow-context.ts';
import { type GroupScope, readTargetEnds } from './group-offsets.ts';

const READ_STATE = { request: readShareGroupStateRequest, response: readShareGroupStateResponse };
const WRITE_STATE = { request: writeShareGroupStateRequest, response: writeShareGroupStateResponse };
/** The delivery states AVAILABLE and ACQUIRED. */
const UNFINISHED_STATES: ReadonlySet<number> = new Set([0, 1]);
/** This leader epoch accesses the state without fencing the partition's leader. */
const ANY_EPOCH = -1;
const CONCURRENT_GROUPS = new InternalLimit('mirror.concurrent-share-groups', 8, [1]);

interface SharePartition {
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
}

interface ShareState extends SharePartition {
  readonly startOffset: number;
  readonly batches: readonly StateBatch[];
}

export class ShareFollower {
  /** The state that this object has last written, by group and `partitionKey`. */
  #written = new Map<string, ReadonlyMap<string, ShareState>>();

  async follow(context: FollowContext, topics: ReadonlySet<string>): Promise<Finding[]> {
    const { source, selection, call } = context;
    const groups = (await source.admin.groups.list(call))
      .filter(({ type, group }) => type === 'share' && selection.hasGroup(group))
      .map(({ group }) => group);
    this.#written = new Map(groups.map((group) => [group, this.#written.get(group) ?? new Map()]));
    if (groups.length === 0) return [];
    const ends = await readTargetEnds(context, topics);
    const findings: Finding[] = [];
    await forEachConcurrent(groups, CONCURRENT_GROUPS.value, async (group) => {
      const reportKept = (reason: string): void => {
        const message = `The share group ${reason} on this cluster, so the source's state is not copied.`;
        findings.push(finding('offsets-kept', message, { group }));
      };
      try {
        const outcome = await this.#followGroup(context, group, ends);
        if (outcome === 'target-ahead') reportKept('is further ahead');
      } catch (error) {
        if (error instanceof KafkaError && error.code === 'NON_EMPTY_GROUP') return reportKept('has members');
        const message = `The share group cannot be copied: ${describeError(error)}`;
        findings.push(finding('offsets-failed', message, { group }));
      }
    });
    return findings;
  }

  /** Resolves to `target-ahead` if a partition was left as it is, because it is ahead of the source. */
  async #followGroup(
    context: FollowContext,
    group: string,
    ends: Offsets,
  ): Promise<'copied' | 'target-ahead'> {
    const { targetSite, call } = context;
    const written = new Map(this.#written.get(group));
    const changed = (await readSourceStates(context, group, ends)).filter(
      (state) => !isDeepStrictEqual(state, written.get(partitionKey(state))),
    );
    if (changed.length === 0) return 'copied';
    const targetStarts = new Map(
      (await readTargetStarts(context, group)).map((each) => [partitionKey(each), each.startOffset]),
    );
    const allowed = changed.filter((state) => {
      const key = partitionKey(state);
      const targetStart = targetStarts.get(key);
      const movesBack = targetStart !== undefined && targetStart > state.startOffset;
      return !movesBack || targetStart === written.get(key)?.startOffset;
    });
    const offsets = allowed.map((state) => ({ ...state, offset: state.startOffset }));
    if (offsets.length > 0) (await targetSite.admin.shareGroups.alterOffsets(group, offsets, call)).orThrow();
    for (const state of allowed) {
      const end = ends.get(partitionKey(state));
      invariant(
        end?.ok === true &&
          state.startOffset <= end.offset &&
          state.batches.every(({ lastOffset }) => lastOffset < end.offset),
        'the state of a share partition is beyond the end of the copy',
      );
      if (state.batches.length > 0) await writeBatches(context, state);
      written.set(partitionKey(state), state);
    }
    this.#written.set(group, written);
    return allowed.length < changed.length ? 'target-ahead' : 'copied';
  }
}

/**
 * Replaces the state of the share partitions in a scope with `wanted`.
 * @throws KafkaError if the call must be repeated
 */
export async function setShareStates(
  context: TargetContext,
  isReplaced: GroupScope,
  wanted: readonly ShareState[],
): Promise<Finding[]> {
  const { targetSite, selection, call } = context;
  const byGroup = Map.groupBy(wanted, ({ group }) => group);
  for (const { type, group } of await targetSite.admin.groups.list(call))
    if (type === 'share' && selection.hasGroup(group) && !byGroup.has(group)) byGroup.set(group, []);
  const findings: Finding[] = [];
  for (const [group, states] of byGroup) {
    try {
      await setGroup(context, group, isReplaced, states);
    } catch (error) {
      if (!(error instanceof KafkaError) || error.retriable || call.signal?.aborted === true) throw error;
      findings.push(finding('offsets-kept', `The share group is not rewound: ${error.message}`, { group }));
    }
  }
  return findings;
}

async function setGroup(
  context: TargetContext,
  group: string,
  isReplaced: GroupScope,
  states: readonly ShareState[],
): Promise<void> {
  const { targetSite, call } = context;
  const { shareGroups } = targetSite.admin;
  const wanted = new Set(states.map(partitionKey));
  const others = (await readTargetStarts(context, group))
    .map((each) => ({ ...each, group }))
    .filter((each) => each.startOffset >= 0 && !wanted.has(partitionKey(each)));
  // The state can be deleted only for a whole topic, so its other partitions get their start offsets back.
  const deleted = new Set(others.filter(isReplaced).map(({ topic }) => topic));
  const kept = others.filter((each) => deleted.has(each.topic) && !isReplaced(each));
  if (deleted.size > 0) (await shareGroups.deleteOffsets(group, [...deleted], call)).orThrow();
  const offsets = [...states, ...kept].map((state) => ({ ...state, offset: state.startOffset }));
  if (offsets.length > 0) (await shareGroups.alterOffsets(group, offsets, call)).orThrow();
  for (const state of states) if (state.batches.length > 0) await writeBatches(context, state);
}

/** Reads a group's state in the copied partitions, clamped to the ends of the copies. */
async function readSourceStates(context: FollowContext, group: string, ends: Offsets): Promise<ShareState[]> {
  const { source, target, mirror, call } = context;
  const states: ShareState[] = [];
  for (const { topic, partition, startOffset } of await source.admin.shareGroups.offsets(group, call)) {
    const end = ends.get(partitionKey({ topic, partition }));
    const mirrored = target.image.mirroredTopics.get(topic);
    const isCopied = end !== undefined && mirrored !== undefined && mirrored.stopped[partition] === undefined;
    if (!isCopied || startOffset < 0) continue;
    if (!end.ok) throw new KafkaError('LEADER_NOT_AVAILABLE', { message: end.message });
    const id = { group, topic, partition };
    const state = mirror.definition.standby
      ? await readState(context, source, id, mirrored.sourceId)
      : { startOffset, stateBatches: [] };
    const batches = state.stateBatches
      .filter(({ firstOffset }) => firstOffset < end.offset)
      .map((batch) => ({ ...batch, lastOffset: Math.min(batch.lastOffset, end.offset - 1) }));
    states.push({ ...id, startOffset: Math.min(state.startOffset, end.offset), batches });
  }
  return states;
}

async function readTargetStarts({ targetSite, call }: TargetContext, group: string) {
  try {
    return await targetSite.admin.shareGroups.offsets(group, call);
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND') return [];
    throw error;
  }
}

const coordinatorOf = ({ group, partition }: SharePartition, topicId: string) =>
  ({ coordinator: 'share', key: `${group}:${topicId}:${partition}` }) as const;

const firstError = ({ results }: { readonly results: { partitions: { errorCode: number }[] }[] }): number =>
  results[0]?.partitions[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;

async function readState(
  { call }: TargetContext,
  site: Site,
  id: SharePartition,
  topicId: string,
): Promise<PartitionResult> {
  const topics = [
    { topicId: uuidFromString(topicId), partitions: [{ partition: id.partition, leaderEpoch: ANY_EPOCH }] },
  ];
  const { results } = await site.request(
    coordinatorOf(id, topicId),
    READ_STATE,
    { groupId: id.group, topics },
    firstError,
    call,
  );
  return results[0]!.partitions[0]!;
}

async function writeBatches(context: TargetContext, state: ShareState): Promise<void> {
  const { targetSite, target, call } = context;
  const { group, topic, partition, startOffset, batches } = state;
  const topicId = target.image.topics.get(topic)!.id;
  const { stateEpoch } = await readState(context, targetSite, state, topicId);
  let deliveryCompleteCount = 0;
  for (const { firstOffset, lastOffset, deliveryState } of batches) {
    const countFromStart = lastOffset - Math.max(firstOffset, startOffset) + 1;
    if (!UNFINISHED_STATES.has(deliveryState) && countFromStart > 0) deliveryCompleteCount += countFromStart;
  }
  const partitions = [
    {
      partition,
      stateEpoch,
      leaderEpoch: ANY_EPOCH,
      startOffset,
      deliveryCompleteCount,
      stateBatches: [...batches],
    },
  ];
  const request = { groupId: group, topics: [{ topicId: uuidFromString(topicId), partitions }] };
  await targetSite.request(coordinatorOf(state, topicId), WRITE_STATE, request, firstError, call);
}
