// Lists, undeletes and purges deleted topics, with Moldau's extensions. See docs/decisions/undelete.md.

import { isZeroUuid, uuidFromString, uuidToString, ZERO_UUID } from '@moldau/protocol';
import {
  type AlterDeletedTopicRequest,
  alterDeletedTopicRequest,
  alterDeletedTopicResponse,
} from '@moldau/protocol/messages/alter-deleted-topic';
import {
  describeDeletedTopicsRequest,
  type DescribeDeletedTopicsResponse,
  describeDeletedTopicsResponse,
  newDescribeDeletedTopicsResponse,
} from '@moldau/protocol/messages/describe-deleted-topics';
import { clientError } from '../../errors/kafka-error.ts';
import type { AdminContext } from '../core/admin-context.ts';
import { type CallOptions, withSharedDeadline } from '../core/call-options.ts';
import { executeOne } from '../core/executor.ts';
import { cancellableSleep } from '../../cluster/wait.ts';

/** A deleted topic that `undelete` can bring back. Times are in milliseconds since the Unix epoch. */
export interface DeletedTopic {
  readonly name: string;
  readonly id: string;
  readonly partitions: number;
  readonly deletedAt: number;
  /** The broker purges the topic earlier if its disk is nearly full. */
  readonly purgeAt: number;
  /** True if the ACLs for reading the name have changed, so that other users could read the records. */
  readonly haveReadersChanged: boolean;
}

export interface UndeletedTopic {
  readonly name: string;
  readonly id: string;
  readonly isFromBackup: boolean;
  /** The offsets that the records of a newer topic with the same name now have. `end` is exclusive. */
  readonly appended: readonly { readonly partition: number; readonly start: number; readonly end: number }[];
}

const describeApi = { request: describeDeletedTopicsRequest, response: describeDeletedTopicsResponse };
const alterApi = { request: alterDeletedTopicRequest, response: alterDeletedTopicResponse };
const POLL_MS = 250;

/** Describes one name, or all. Apache Kafka keeps no deleted topics, so its description is empty. */
export function describeDeletedTopics(
  context: AdminContext,
  name: string | null,
  call?: CallOptions,
): Promise<DescribeDeletedTopicsResponse> {
  return executeOne(
    context,
    'describing deleted topics',
    'controller',
    async (target, options) => {
      if ((await context.cluster.version(target, describeApi, options)) === undefined)
        return { value: newDescribeDeletedTopicsResponse() };
      return { value: (await context.request(target, describeApi, { name }, options)).message };
    },
    call,
  );
}

export async function listDeletedTopics(context: AdminContext, call?: CallOptions): Promise<DeletedTopic[]> {
  const { deleted, retentionMs } = await describeDeletedTopics(context, null, call);
  return deleted
    .toSorted((a, b) => a.deletedAtMs - b.deletedAtMs)
    .map(({ name, topicId, partitionCount, deletedAtMs, haveReadersChanged }) => ({
      name,
      id: uuidToString(topicId),
      partitions: partitionCount,
      deletedAt: deletedAtMs,
      purgeAt: deletedAtMs + retentionMs,
      haveReadersChanged,
    }));
}

/** Does nothing if the broker has not kept the topic. */
export async function purgeTopic(
  context: AdminContext,
  { name, id }: Pick<DeletedTopic, 'name' | 'id'>,
  call?: CallOptions,
): Promise<void> {
  await alter(context, { name, topicId: uuidFromString(id), purge: true }, call);
}

export async function undeleteTopic(
  context: AdminContext,
  name: string,
  options: CallOptions = {},
): Promise<UndeletedTopic> {
  const { cluster } = context;
  const call = withSharedDeadline(cluster.clock, options);
  const pause = async (): Promise<void> => {
    if (call.timeout! <= 2 * POLL_MS)
      throw clientError(
        'TIMED_OUT',
        `The broker is still undeleting ${name}. Repeat the call to wait for it.`,
      );
    await cancellableSleep(cluster, POLL_MS, call.signal, 'undeleting a topic');
  };
  const before = await describeDeletedTopics(context, name, call);
  const known = before.undeleted.find(({ step }) => step !== 'done') ?? before.deleted.at(-1);
  const request = { name, topicId: known?.topicId ?? ZERO_UUID, purge: false };
  let topicId = await alter(context, request, call);
  // The broker has no id to return while it reads the backup.
  while (isZeroUuid(topicId)) {
    await pause();
    topicId = await alter(context, request, call);
  }
  const id = uuidToString(topicId);
  for (let hasStarted = false; ; await pause()) {
    const [state] = (await describeDeletedTopics(context, name, call)).undeleted;
    const isCurrent = state !== undefined && uuidToString(state.topicId) === id;
    if (hasStarted && !isCurrent)
      throw clientError('ABORTED', `The topic ${name} was deleted again during its undeletion.`);
    hasStarted = isCurrent;
    if (!isCurrent || state.step !== 'done') continue;
    context.markTopicAsNew(name);
    const junctions = state.hasSuccessor ? state.merges.at(-1)!.junctions : [];
    const appended = junctions.flatMap(({ start, end }, partition) =>
      start < end ? { partition, start, end } : [],
    );
    return { name, id, isFromBackup: known === undefined, appended };
  }
}

function alter(
  context: AdminContext,
  request: AlterDeletedTopicRequest,
  call?: CallOptions,
): Promise<Uint8Array> {
  return executeOne<Uint8Array>(
    context,
    `${request.purge ? 'purging' : 'undeleting'} the topic ${request.name}`,
    'controller',
    async (target, options) => {
      if (request.purge && (await context.cluster.version(target, alterApi, options)) === undefined)
        return { value: request.topicId };
      const { errorCode, errorMessage, topicId } = (await context.request(target, alterApi, request, options))
        .message;
      return errorCode === 0 ? { value: topicId } : { errorCode, message: errorMessage };
    },
    call,
  );
}
