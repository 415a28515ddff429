// Saves the committed records that only a former primary has, in the format of "moldau produce -F json".
//
//   ID.pending.jsonl    what applications have sent, schemas first. A replay renames it to ID.replayed.jsonl.
//   ID.other.jsonl      the rest, which a replay would duplicate or cannot write atomically
//
// Invariant: each such record is in one of the two files.
import type { Logger } from '@moldau/client';
import { type RecordBytes, toJsonRecord } from '@moldau/client/record-lines';
import { findOrigin, REDRIVE_FOR_HEADER, RETRY_TOPIC_PREFIX } from '@moldau/client/service';
import { CONTROL_TOPICS } from '@moldau/protocol';
import type { MirrorTarget, OpenTransaction } from '@moldau/protocol/mirror';
import { batchIsTransactional, batchLeaderEpoch, batchProducerId } from '@moldau/protocol/records';
import { IDS_TOPIC_SUFFIX } from '@moldau/protocol/records/job';
import { replayHeader } from '@moldau/protocol/records/replay';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import { finding, type Finding } from '../finding.ts';
import type { TargetContext } from '../follow/follow-context.ts';
import { readCommitted } from './read-committed.ts';
import { parseRegistration } from './restore-schemas.ts';

export const SUFFIXES = { pending: '.pending.jsonl', replayed: '.replayed.jsonl', other: '.other.jsonl' };

/** The offsets of a partition, from `from` on, that the primary lacks. */
export interface DivergentTail {
  readonly topic: string;
  readonly partition: number;
  readonly from: number;
  /** True if the primary has deleted the offset `from`. It can then have had these records. */
  readonly isUncertain: boolean;
  /** The transactions that were open at `from`, and that the failover has aborted. */
  readonly abortedTransactions: readonly OpenTransaction[];
}

/** @param id the same for each attempt of one failback */
export async function saveRecords(
  context: TargetContext,
  id: string,
  tails: readonly DivergentTail[],
  logger: Logger,
): Promise<void> {
  const { divergent } = context.target;
  const pending = await divergent.write(id + SUFFIXES.pending, readLines(context, tails, 'pending'));
  const other = await divergent.write(id + SUFFIXES.other, readLines(context, tails, 'other'));
  if (pending + other > 0)
    logger.warn(
      { event: 'standby.records_saved', directory: divergent.directory, pending, other },
      'saved the records that the new primary lacks, run "moldau standby replay"',
    );
}

/** Reports the saved records that have not been replayed. */
export async function describeSaved({ divergent }: MirrorTarget): Promise<Finding[]> {
  return (await divergent.list())
    .filter((name) => name.endsWith(SUFFIXES.pending))
    .map((name) =>
      finding(
        'saved-records',
        `${divergent.directory}/${name} has records that a takeover has lost. Run "moldau standby replay" on ` +
          'this node, or delete the file.',
      ),
    );
}

async function* readLines(
  { target, targetSite, call }: TargetContext,
  tails: readonly DivergentTail[],
  file: 'pending' | 'other',
): AsyncGenerator<string> {
  const rank = ({ topic }: DivergentTail): number => (topic === target.schemasTopic ? 0 : 1);
  for (const { topic, partition, from: branchOffset, isUncertain, abortedTransactions } of tails.toSorted(
    (a, b) => rank(a) - rank(b),
  )) {
    const hasSchemas = topic === target.schemasTopic;
    const canReplay = !isUncertain && !isServiceTopic(target, topic);
    if (!canReplay && !hasSchemas && file === 'pending') continue;
    const lastLeaderEpoch = target.image.topics.get(topic)!.partitions[partition]!.leaderEpoch;
    const abortedFrom = new Map(abortedTransactions.map((each) => [each.producerId, each.firstOffset]));
    const from = Math.min(branchOffset, ...abortedFrom.values());
    for await (const { batch, records } of readCommitted(targetSite, { topic, partition, from }, call)) {
      const lostFrom = abortedFrom.get(batchProducerId(batch, 0)) ?? branchOffset;
      const history = { leaderEpoch: batchLeaderEpoch(batch, 0), branchOffset, lastLeaderEpoch };
      for (const record of records) {
        // Streams, CDC and the scheduler write in transactions, and have written their records again.
        const isPending = hasSchemas
          ? parseRegistration(record) !== undefined
          : canReplay && !batchIsTransactional(batch, 0) && !isCopy(record);
        if (record.offset < lostFrom || isPending !== (file === 'pending')) continue;
        const headers = [
          ...record.headers,
          replayHeader({ topic, partition, ...history, offset: record.offset }),
        ];
        yield JSON.stringify(toJsonRecord({ ...record, headers }));
      }
    }
  }
}

function isServiceTopic({ image, schemasTopic }: MirrorTarget, name: string): boolean {
  const topic = scheduleTargetOf(name) ?? name;
  const hasJobIds =
    topic.endsWith(IDS_TOPIC_SUFFIX) && image.topics.has(topic.slice(0, -IDS_TOPIC_SUFFIX.length));
  return (
    hasJobIds ||
    topic === schemasTopic ||
    CONTROL_TOPICS.includes(topic) ||
    topic.startsWith(RETRY_TOPIC_PREFIX) ||
    /^__|^_streams\.|-(?:changelog|repartition)$/.test(topic)
  );
}

/** The consumer of a dead letter's original fails again. A redriven record names an offset that is gone. */
function isCopy(record: RecordBytes): boolean {
  return (
    (findOrigin(record)?.offset ?? -1) >= 0 || record.headers.some(([name]) => name === REDRIVE_FOR_HEADER)
  );
}
