// ListOffsets: looks up an offset by timestamp, or the earliest, latest or max-timestamp offset.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartitionResponse,
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
  type ListOffsetsPartition,
  type ListOffsetsPartitionResponse,
  type ListOffsetsRequest,
  type ListOffsetsResponse,
} from '@moldau/protocol/generated/list-offsets.ts';
import { LogError } from '../log/partition-log.ts';
import {
  EARLIEST_LOCAL_TIMESTAMP,
  EARLIEST_PENDING_UPLOAD_TIMESTAMP,
  LATEST_TIERED_TIMESTAMP,
  MAX_TIMESTAMP,
  findOffset,
} from '../partition/find-offset.ts';
import { AclOperation } from '../image/acl-binding.ts';
import { split, type Guard } from './access/guard.ts';
import { leaderEpochError, ledPartition } from './led-partition.ts';
import { defineApi, type RequestContext, type Services } from './services.ts';

const READ_COMMITTED = 1;
/** From this version, the response includes leader epochs. */
const LEADER_EPOCH_VERSION = 4;
/** From this version, clients understand OFFSET_NOT_AVAILABLE. */
const NOT_AVAILABLE_VERSION = 5;

/** The first API version that supports each special timestamp. */
const FIRST_VERSION: ReadonlyMap<number, number> = new Map([
  [MAX_TIMESTAMP, 7],
  [EARLIEST_LOCAL_TIMESTAMP, 8],
  [LATEST_TIERED_TIMESTAMP, 9],
  [EARLIEST_PENDING_UPLOAD_TIMESTAMP, 11],
]);

const listOffsetsGuard: Guard<ListOffsetsRequest, ListOffsetsResponse> = (asking, request) => {
  const { kept, refused } = split(request.topics, ({ name }) => asking.topic(AclOperation.DESCRIBE, name));
  const refusals = refused.map(({ name, partitions }) =>
    newListOffsetsTopicResponse({
      name,
      partitions: partitions.map(({ partitionIndex }) =>
        newListOffsetsPartitionResponse({ partitionIndex, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }),
      ),
    }),
  );
  return {
    allowed: { ...request, topics: kept },
    finish: ({ topics }) => void topics.push(...refusals),
  };
};

export const listOffsets = defineApi<ListOffsetsRequest, ListOffsetsResponse>({
  request: listOffsetsRequest,
  response: listOffsetsResponse,
guard: listOffsetsGuard,
  pieces: {
    levels: [
      { asked: 'topics', answered: 'topics', by: ['name'] },
      { asked: 'partitions', answered: 'partitions', by: ['partitionIndex'] },
    ],
    size: 500,
    refusesRepeated: true,
  },
  async handle(services, context, request) {
    const response = newListOffsetsResponse();
    const readCommitted = request.isolationLevel === READ_COMMITTED;
    for (const topic of request.topics) {
      const answer = newListOffsetsTopicResponse({ name: topic.name });
      response.topics.push(answer);
      const seen = new Set<number>();
      const repeated = new Set(
        topic.partitions.map((p) => p.partitionIndex).filter((index) => seen.size === seen.add(index).size),
      );
      for (const asked of topic.partitions) {
        const tooNew = (FIRST_VERSION.get(asked.timestamp) ?? 0) > context.apiVersion;
        answer.partitions.push(
          repeated.has(asked.partitionIndex)
            ? failed(asked.partitionIndex, ErrorCode.INVALID_REQUEST)
            : tooNew
              ? failed(asked.partitionIndex, ErrorCode.UNSUPPORTED_VERSION)
              : await find(services, context, topic.name, asked, readCommitted),
        );
      }
    }
    return response;
  },
});

async function find(
  services: Services,
  context: RequestContext,
  topic: string,
  asked: ListOffsetsPartition,
  readCommitted: boolean,
): Promise<ListOffsetsPartitionResponse> {
  const led = ledPartition(services, topic, asked.partitionIndex);
  if (led.partition === undefined) return failed(asked.partitionIndex, led.error);
  const epochError = leaderEpochError(asked.currentLeaderEpoch, led.image.leaderEpoch);
  if (epochError !== ErrorCode.NONE) return failed(asked.partitionIndex, epochError);
  // Offsets must never go backwards (KIP-207). Without the lease, another leader may have reported a higher
  // one, so the client must retry.
  if (!services.holdsLease()) return failed(asked.partitionIndex, notAvailable(context));
  try {
    const found = await findOffset(led.partition, asked.timestamp, readCommitted, led.image.leaderEpoch, {
      turns: services.turns,
      decompression: services.decompression,
      owner: context.connection,
    });
    return newListOffsetsPartitionResponse({
      partitionIndex: asked.partitionIndex,
      errorCode: found.error,
      offset: found.offset,
      timestamp: found.timestamp,
      leaderEpoch: context.apiVersion < LEADER_EPOCH_VERSION ? -1 : found.leaderEpoch,
    });
  } catch (error) {
    if (!(error instanceof LogError)) throw error;
    services.logger.error(
      { event: 'partition.list_offsets_failed', topic, partition: asked.partitionIndex, err: error },
      'offset lookup failed',
    );
    return failed(asked.partitionIndex, ErrorCode.KAFKA_STORAGE_ERROR);
  }
}

const notAvailable = ({ apiVersion }: RequestContext): ErrorCode =>
  apiVersion < NOT_AVAILABLE_VERSION ? ErrorCode.LEADER_NOT_AVAILABLE : ErrorCode.OFFSET_NOT_AVAILABLE;

function failed(partitionIndex: number, errorCode: ErrorCode): ListOffsetsPartitionResponse {
  return newListOffsetsPartitionResponse({ partitionIndex, errorCode });
}
