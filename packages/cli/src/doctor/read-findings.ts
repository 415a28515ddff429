// Checks the read path: fetches the oldest and the newest batch of each partition, as a consumer would.
//
// Invariants: nothing is written and no group is joined. Record contents are never shown.

import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/generated/fetch.ts';
import type { TopicInfo } from '@moldau/client/cluster/cluster.ts';
import type { CommandContext } from '../command/client-command.ts';
import { explainError } from '../command/command-failure.ts';
import { pluralize } from '../output/number-text.ts';
import { isOffline } from '../topics/out-of-service.ts';
import { failure, ok, skipped, type Finding } from './finding.ts';

/** Larger clusters are sampled evenly. */
const MAX_PARTITIONS = 200;
/** During an outage every fetch may run into its timeout, so the check stops early. */
const MAX_FAILURES = 3;
const REQUEST_TIMEOUT_MS = 15_000;
const DENIED = 'TOPIC_AUTHORIZATION_FAILED';
const FETCH_API = { request: fetchRequest, response: fetchResponse };

interface ReadTarget {
  readonly topic: TopicInfo;
  readonly partition: number;
  readonly leader: number;
}

export async function checkReads(context: CommandContext, topics: readonly TopicInfo[]): Promise<Finding> {
  // Other checks report offline partitions.
  const all = topics.flatMap((topic) =>
    topic.partitions
      .filter((each) => each.leader >= 0 && !isOffline(each))
      .map(({ partition, leader }) => ({ topic, partition, leader })),
  );
  const stride = Math.ceil(all.length / MAX_PARTITIONS);
  const targets = all.filter((_, i) => i % stride === 0);
  const call = { ...context.call, timeout: Math.min(context.call.timeout, REQUEST_TIMEOUT_MS) };
  const { offsets } = await context.admin();
  const listOffsets = async (at: 'earliest' | 'latest') => [
    ...(await offsets.list(
      targets.map(({ topic, partition }) => ({ topic: topic.name, partition, at })),
      call,
    )),
  ];
  const [starts, ends] = await Promise.all([listOffsets('earliest'), listOffsets('latest')]);
  const failures: string[] = [];
  let [read, denied] = [0, 0];
  for (const [i, target] of targets.entries()) {
    const [start, end] = [starts[i]!, ends[i]!];
    const error =
      start.value === undefined || end.value === undefined
        ? toErrorName(start.error ?? end.error)
        : await readEnds(context, target, start.value.offset, end.value.offset, call);
    if (error === undefined) read += 1;
    else if (error === DENIED) denied += 1;
    else failures.push(`${target.topic.name}-${target.partition} (${error})`);
    if (failures.length === MAX_FAILURES) break;
  }
  if (failures.length > 0) {
    return failure(
      'reads',
      `cannot read ${failures.join(', ')}${failures.length === MAX_FAILURES ? ' and possibly more' : ''}`,
      'The broker log names the cause. In a cluster, run "moldau cluster status" and "moldau cluster verify".',
    );
  }
  if (read === 0 && denied > 0) return skipped('reads', 'no permission to read any topic');
  const scope = read < all.length ? `${read} of ${all.length} partitions` : pluralize(read, 'partition');
  return ok('reads', `the oldest and newest records of ${scope} are readable`);
}

/** Returns the name of the error, or undefined if both ends are readable. */
async function readEnds(
  context: CommandContext,
  { topic, partition, leader }: ReadTarget,
  startOffset: number,
  endOffset: number,
  call: CommandContext['call'],
): Promise<string | undefined> {
  const cluster = await context.cluster();
  for (const fetchOffset of startOffset < endOffset ? new Set([startOffset, endOffset - 1]) : []) {
    const partitions = [newFetchPartition({ partition, fetchOffset, partitionMaxBytes: 1 })];
    const topics = [newFetchTopic({ topic: topic.name, topicId: topic.id, partitions })];
    try {
      const request = newFetchRequest({ maxWaitMs: 0, minBytes: 0, maxBytes: 1, topics });
      const { message } = await cluster.request(leader, FETCH_API, request, call);
      const code = message.errorCode || (message.responses[0]?.partitions[0]?.errorCode ?? ErrorCode.NONE);
      // Retention may have moved the start offset meanwhile.
      if (code !== ErrorCode.NONE && code !== ErrorCode.OFFSET_OUT_OF_RANGE) return errorName(code);
    } catch (error) {
      context.signal.throwIfAborted();
      return toErrorName(error);
    }
  }
  return undefined;
}

function toErrorName(error: unknown): string {
  const { code, message } = explainError(error);
  return code ?? message;
}
