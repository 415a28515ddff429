// Copies the progress of share groups (KIP-932). From any source, that is the start offset of each share
// partition. A standby also gets the state of each later record: acknowledged, archived, or its deliveries.
//
// Invariants:
// - A group that has members on this cluster is not changed, because AlterShareGroupOffsets rejects that.
// - A start offset never moves back, unless this object has written it.
// - The copied state never describes an offset beyond the end of the copy.
import { KafkaError } from '@moldau/client';
import { forEachConcurrent, partitionKey } from '@moldau/primitives';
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
import type { FollowContext } from './follow-context.ts';
import { readLocalEnds } from './group-offsets.ts';

const READ_STATE = { request: readShareGroupStateRequest, response: readShareGroupStateResponse };
const WRITE_STATE = { request: writeShareGroupStateRequest, response: writeShareGroupStateResponse };
/** The delivery state of a record that still has to be delivered. */
const AVAILABLE = 0;
const CONCURRENT_GROUPS = 8;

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
    const ends = await readLocalEnds(context, topics);
    const findings: Finding[] = [];
    await forEachConcurrent(groups, CONCURRENT_GROUPS, async (group) => {
      try {
        const isKept = await this.#followGroup(context, group, ends);
        const message =
          "The share group is further ahead on this cluster, so the source's state is not copied.";
        if (isKept) findings.push(finding('offsets-kept', message, { group }));
      } catch (error) {
        const isActive = error instanceof KafkaError && error.code === 'NON_EMPTY_GROUP';
        findings.push(
          isActive
            ? finding(
                'offsets-kept',
                "The share group has members on this cluster, so the source's state is not copied.",
                { group },
              )
            : finding('offsets-failed', `The share group cannot be copied: ${describeError(error)}`, {
                group,
              }),
        );
      }
    });
    return findings;
  }

  /** Resolves to true if a partition was left as it is, because it is ahead of the source. */
  async #followGroup(context: FollowContext, group: string, ends: Offsets): Promise<boolean> {
    const { source, local, target, call } = context;
    const written = new Map(this.#written.get(group));
    const changed = new Map<string, ShareState>();
    for (const { topic, partition, startOffset } of await source.admin.shareGroups.offsets(group, call)) {
      const key = partitionKey({ topic, partition });
      const [end, mirrored] = [ends.get(key), target.image.mirroredTopics.get(topic)];
      if (end === undefined || mirrored === undefined || partition in mirrored.stopped || startOffset < 0)
        continue;
      if (typeof end === 'string') throw new KafkaError('LEADER_NOT_AVAILABLE', { message: end });
      const id = { group, topic, partition };
      const state = context.mirror.definition.standby
        ? await readState(context, source, id, mirrored.sourceId)
        : { startOffset, stateBatches: [] };
      const batches = state.stateBatches
        .filter(({ firstOffset }) => firstOffset < end)
        .map((batch) => ({ ...batch, lastOffset: Math.min(batch.lastOffset, end - 1) }));
      const wanted = { ...id, startOffset: Math.min(state.startOffset, end), batches };
      if (JSON.stringify(wanted) !== JSON.stringify(written.get(key))) changed.set(key, wanted);
    }
    if (changed.size === 0) return false;
    const count = changed.size;
    for (const { topic, partition, startOffset } of await readLocalStarts(context, group)) {
      const key = partitionKey({ topic, partition });
      const isAhead = startOffset > (changed.get(key)?.startOffset ?? Infinity);
      if (isAhead && startOffset !== written.get(key)?.startOffset) changed.delete(key);
    }
    const offsets = Array.from(changed.values(), (state) => ({ ...state, offset: state.startOffset }));
    if (offsets.length > 0) (await local.admin.shareGroups.alterOffsets(group, offsets, call)).orThrow();
    for (const [key, state] of changed) {
      if (state.batches.length > 0) await writeBatches(context, state);
      written.set(key, state);
    }
    this.#written.set(group, written);
    return changed.size < count;
  }
}

async function readLocalStarts({ local, call }: FollowContext, group: string) {
  try {
    return await local.admin.shareGroups.offsets(group, call);
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND') return [];
    throw error;
  }
}

const coordinatorOf = ({ group, partition }: SharePartition, topicId: string) =>
  ({ coordinator: 'share', key: `${group}:${topicId}:${partition}` }) as const;

const firstError = ({ results }: { readonly results: { partitions: { errorCode: number }[] }[] }): number =>
  results[0]?.partitions[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;

/** The leader epoch -1 reads the state without fencing the partition's leader. */
async function readState(
  { call }: FollowContext,
  site: Site,
  id: SharePartition,
  topicId: string,
): Promise<PartitionResult> {
  const topics = [
    { topicId: uuidFromString(topicId), partitions: [{ partition: id.partition, leaderEpoch: -1 }] },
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

async function writeBatches(context: FollowContext, state: ShareState): Promise<void> {
  const { local, target, call } = context;
  const { group, topic, partition, startOffset, batches } = state;
  const topicId = target.image.topics.get(topic)!.id;
  const { stateEpoch } = await readState(context, local, state, topicId);
  const deliveryCompleteCount = batches
    .filter(({ deliveryState }) => deliveryState !== AVAILABLE)
    .reduce(
      (sum, { firstOffset, lastOffset }) =>
        sum + Math.max(0, lastOffset - Math.max(firstOffset, startOffset) + 1),
      0,
    );
  const partitions = [
    {
      partition,
      stateEpoch,
      leaderEpoch: -1,
      startOffset,
      deliveryCompleteCount,
      stateBatches: [...batches],
    },
  ];
  const request = { groupId: group, topics: [{ topicId: uuidFromString(topicId), partitions }] };
  await local.request(coordinatorOf(state, topicId), WRITE_STATE, request, firstError, call);
}
