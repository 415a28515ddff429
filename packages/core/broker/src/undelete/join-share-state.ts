// Adds a share group's delivery state in the successor to its state in the undeleted topic. Unlike a
// committed offset, that state can describe a gap, so no acknowledged record is delivered again.
//
// Invariant: a repetition writes the same state, because no member can fetch from the topic meanwhile.
import { ErrorCode, errorMessage } from '@moldau/protocol';
import type { BrokerContext } from '../api/context.ts';
import { combineBatches, StoredDeliveryState } from '../coordinator/share/state-batches.ts';
import type { TopicMerge } from '../metadata-image/deleted-topic.ts';
import type { TopicImage } from '../metadata-image/image.ts';

const UNKNOWN = -1;

/** @throws Error if the share coordinator is unavailable */
export async function joinShareState(
  { groups, shares: { store, persister } }: BrokerContext,
  groupId: string,
  { name, partitions }: TopicImage,
  { topicId, successorId, junctions }: TopicMerge,
): Promise<void> {
  const check = (code: ErrorCode): void => checkShareResult(groupId, code);
  const initialized = groups.sharePartitions(groupId);
  if (initialized === undefined) return check(ErrorCode.NOT_COORDINATOR);
  const joined = initialized.get(successorId)?.partitions;
  if (joined === undefined) return;
  for (const partition of joined) {
    const { start, shift } = junctions[partition]!;
    const { leaderEpoch } = partitions[partition]!;
    const id = { groupId, topicId, partition };
    const later = await store.read({ ...id, topicId: successorId }, leaderEpoch);
    check(later.errorCode);
    if (initialized.get(topicId)?.partitions.has(partition) !== true)
      check(await persister.initializeState({ ...id, stateEpoch: later.stateEpoch, startOffset: UNKNOWN }));
    if (later.startOffset === UNKNOWN) continue;
    const earlier = await store.read(id, leaderEpoch);
    check(earlier.errorCode);
    const laterStart = Math.max(start, later.startOffset + shift);
    const hasGap = earlier.startOffset !== UNKNOWN && earlier.startOffset < start;
    const startOffset = hasGap ? earlier.startOffset : Math.max(earlier.startOffset, laterStart);
    const batches = [
      {
        firstOffset: start,
        lastOffset: laterStart - 1,
        deliveryState: StoredDeliveryState.ACKNOWLEDGED,
        deliveryCount: 1,
      },
      ...later.stateBatches.map((batch) => ({
        ...batch,
        firstOffset: Math.max(start, batch.firstOffset + shift),
        lastOffset: batch.lastOffset + shift,
      })),
    ].filter(({ firstOffset, lastOffset }) => firstOffset <= lastOffset);
    const stateBatches = combineBatches([], batches, startOffset);
    const { stateEpoch } = earlier;
    check(
      await store.write(id, {
        leaderEpoch,
        stateEpoch,
        startOffset,
        deliveryCompleteCount: UNKNOWN,
        stateBatches,
      }),
    );
  }
  await groups.undeletions.markInitialized(groupId, { name, id: topicId }, joined);
}

export function checkShareResult(groupId: string, code: ErrorCode): void {
  if (code !== ErrorCode.NONE)
    throw new Error(`Cannot restore the share group ${groupId}: ${errorMessage(code)}`);
}
