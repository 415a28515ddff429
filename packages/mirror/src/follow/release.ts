// The second half of a promotion or a failover. It needs no source, and any coordinator can repeat it.
//
//   close (stored) -> each leader aborts open transactions -> clamp group offsets -> release (stored)
//
// Invariant: a topic becomes writable only after the current leader of each partition has sealed its log.
import type { Logger } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { MirrorError } from '@moldau/protocol/mirror';
import { describeMirroredTopics, type TopicStatus } from '../admin.ts';
import { describeError, finding, type Finding } from '../finding.ts';
import { listMirroredTopics, type LocalContext } from './follow-context.ts';
import { renewGroupOffsets } from './group-offsets.ts';

const POLL_MS = 50;
/** After this time, the caller reports what the release is waiting for. */
const MAX_WAIT_MS = 30_000;

/**
 * Makes the closing topics of the mirror writable. Resolves to their last status, and to the findings about
 * aborted transactions and clamped offsets.
 *
 * @param renewed the topics whose group offsets the caller has just renewed and clamped
 * @throws MirrorError if the topics are still closing
 */
export async function releaseClosingTopics(
  context: LocalContext,
  logger: Logger,
  renewed: ReadonlySet<string> = new Set(),
): Promise<{ readonly topics: readonly TopicStatus[]; readonly findings: readonly Finding[] }> {
  const { target, mirror, clock, call } = context;
  const closing = new Set(
    listMirroredTopics(context).filter((topic) => target.image.mirroredTopics.get(topic)!.isClosing),
  );
  if (closing.size === 0 && mirror.state !== 'promoting' && mirror.state !== 'failing-over')
    return { topics: [], findings: [] };
  const deadlineMs = clock.monotonic() + MAX_WAIT_MS;
  let obstacle = 'The brokers have not responded.';
  const isAborted = (): boolean => call.signal?.aborted === true;
  while (!isAborted() && clock.monotonic() < deadlineMs) {
    try {
      const topics = await readSealedTopics(context, closing);
      const offsets = closing.isSubsetOf(renewed) ? [] : await renewGroupOffsets(context, closing);
      const failure = offsets.find(({ isBlocking }) => isBlocking);
      if (failure !== undefined) throw new MirrorError(ErrorCode.COORDINATOR_NOT_AVAILABLE, failure.message);
      const findings = [
        ...topics.flatMap(listAborted),
        ...offsets.filter(({ kind }) => kind === 'offsets-clamped'),
      ];
      await target.apply(mirror.name, { kind: 'release', topics: [...closing] });
      // The log is the only record of the findings if the operator's command has ended.
      const fields = { mirror: mirror.name, topicCount: closing.size, findings: findings.slice(0, 100) };
      logger.info({ event: 'mirror.topics_released', ...fields }, 'mirrored topics are writable');
      return { topics, findings };
    } catch (error) {
      if (!isAborted()) obstacle = describeError(error);
    }
    await sleep(clock, POLL_MS, call.signal);
  }
  throw new MirrorError(
    ErrorCode.REQUEST_TIMED_OUT,
    `The mirror has stopped copying, but its topics are not writable yet. ${obstacle} The cluster keeps ` +
      `retrying. Watch "moldau mirror status ${mirror.name}".`,
  );
}

/** @throws MirrorError if a partition is not sealed */
async function readSealedTopics(
  { target, local, mirror, call }: LocalContext,
  closing: ReadonlySet<string>,
): Promise<TopicStatus[]> {
  const topics = await describeMirroredTopics(local.cluster, mirror.name, { ...call, timeout: 2000 });
  const reported = new Map(topics.map((topic) => [topic.name, topic]));
  // A topic can be deleted while it is closing.
  return [...closing]
    .filter((name) => target.image.mirroredTopics.has(name))
    .map((name) => {
      for (const [index, { leaderEpoch }] of target.image.topics.get(name)!.partitions.entries()) {
        const partition = reported.get(name)?.partitions[index];
        if (partition?.state === 'closed' && partition.leaderEpoch >= leaderEpoch) continue;
        const reason = partition?.reason ?? 'Its leader has not sealed it.';
        throw new MirrorError(
          ErrorCode.LEADER_NOT_AVAILABLE,
          `The partition ${name}-${index} is not ready. ${reason}`,
        );
      }
      return reported.get(name)!;
    });
}

const listAborted = ({ name: topic, partitions }: TopicStatus): Finding[] =>
  partitions.flatMap(({ partition, abortedTransactions }) =>
    abortedTransactions.map(({ producerId, firstOffset }) =>
      finding(
        'aborted-transaction',
        `The transaction of producer ${producerId} from offset ${firstOffset} on was aborted. The source may have committed it.`,
        { topic, partition },
      ),
    ),
  );
