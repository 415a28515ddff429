// Lets a standby follow a primary that has taken over with an older state, for example after a restore. As in
// a failback, the standby saves the records that only it has. It then copies their topics again.
//
// Invariants:
// - Only a takeover abandons records. A primary that has merely lost them stops the partition.
// - A copy is deleted only after its divergent records are saved.
import type { Logger } from '@moldau/client';
import { ErrorCode } from '@moldau/protocol';
import { MirrorError } from '@moldau/protocol/mirror';
import { saveRecords } from './save-records.ts';
import { type FollowContext, listMirroredTopics } from '../follow/follow-context.ts';
import { findDivergence, toDivergentTails } from './divergence.ts';

const STOP = { reason: 'diverged', message: 'The primary has taken over with an older state.' } as const;

/** Call it before the standby copies the primary's `ownerEpoch`, so that a failed attempt is repeated. */
export async function followTakeover(
  context: FollowContext,
  ownerEpoch: number,
  logger: Logger,
): Promise<void> {
  const { source, target, mirror, call } = context;
  const names = listMirroredTopics(context);
  if (mirror.state !== 'following' || !target.canTruncate || names.length === 0) return;
  const { topics: all } = await source.metadata(names, call);
  const same = [...all.values()].filter(
    ({ name, id }) => id === target.image.mirroredTopics.get(name)?.sourceId,
  );
  const { tails } = await findDivergence(context, same);
  // The other tails can result from retention alone.
  const lost = tails.filter(
    ({ topic, partition, from, isUncertain }) =>
      !isUncertain && from < (target.openLog(topic, partition)?.endOffset ?? 0),
  );
  if (lost.length === 0) return;
  for (const { topic, partition } of lost) {
    const topicId = target.image.topics.get(topic)!.id;
    await target.apply(mirror.name, { kind: 'stop', topic, topicId, partition, stop: STOP });
  }
  const topics = new Set(lost.map(({ topic }) => topic));
  const saved = await toDivergentTails(
    context,
    tails.filter(({ topic }) => topics.has(topic)),
  );
  await saveRecords(context, `${ownerEpoch}-${target.image.ownerEpoch}`, saved, logger);
  await target.apply(mirror.name, { kind: 'delete-copies', topics: [...topics] }).catch((error: unknown) => {
    // These partitions then stay stopped, and the rest of the mirror continues.
    if (!(error instanceof MirrorError && error.errorCode === ErrorCode.TOPIC_DELETION_DISABLED)) throw error;
  });
}
