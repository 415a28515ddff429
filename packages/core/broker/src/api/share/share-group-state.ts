// The share coordinator's five inter-broker APIs (KIP-932). Partition leaders and group coordinators use them
// to read and write share group state.
import {
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
  type DeleteShareGroupStateRequest,
  type DeleteShareGroupStateResponse,
} from '@moldau/protocol/messages/delete-share-group-state';
import { ErrorCode } from '@moldau/protocol';
import {
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
  type InitializeShareGroupStateRequest,
  type InitializeShareGroupStateResponse,
} from '@moldau/protocol/messages/initialize-share-group-state';
import {
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
  type ReadShareGroupStateSummaryRequest,
  type ReadShareGroupStateSummaryResponse,
} from '@moldau/protocol/messages/read-share-group-state-summary';
import {
  readShareGroupStateRequest,
  readShareGroupStateResponse,
  type ReadShareGroupStateRequest,
  type ReadShareGroupStateResponse,
} from '@moldau/protocol/messages/read-share-group-state';
import {
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
  type WriteShareGroupStateRequest,
  type WriteShareGroupStateResponse,
} from '@moldau/protocol/messages/write-share-group-state';
import { AclOperation } from '@moldau/protocol/acls';
import { errorOutcome, type Outcome } from '../../config/outcome.ts';
import { defineApi } from '../define-api.ts';
import type { ChunkSpec } from '../chunking.ts';
import { CLUSTER_DENIAL, type Guard } from '../guard.ts';

/** A Moldau broker sends one partition per request. */
const MAX_PARTITIONS = 20_000;
const TOO_MANY_PARTITIONS = errorOutcome(
  ErrorCode.INVALID_REQUEST,
  `A request can have at most ${MAX_PARTITIONS} partitions.`,
);

interface StateRequest {
  readonly topics: readonly {
    readonly topicId: Uint8Array;
    readonly partitions: readonly { readonly partition: number }[];
  }[];
}

/**
 * Requires CLUSTER_ACTION on the cluster. On denial, every partition in the request gets
 * CLUSTER_AUTHORIZATION_FAILED.
 */
function shareStateGuard<Request extends StateRequest, Response>(
  ...[acl, request]: Parameters<Guard<Request, Response>>
): ReturnType<Guard<Request, Response>> {
  if (acl.allowsCluster(AclOperation.CLUSTER_ACTION)) return { allowed: request };
  return { denied: rejectPartitions(request, CLUSTER_DENIAL) as Response };
}

/** Returns the same error for every partition. The results have the fields of all five responses. */
function rejectPartitions(request: StateRequest, { errorCode, errorMessage }: Outcome): object {
  const results = request.topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map(({ partition }) => ({
      partition,
      errorCode,
      errorMessage,
      stateEpoch: 0,
      leaderEpoch: 0,
      startOffset: 0,
      deliveryCompleteCount: -1,
      stateBatches: [],
    })),
  }));
  return { results };
}

/**
 * How to split a large request into chunks. The chunks are small, because the coordinator validates each
 * partition and may write a record for it.
 */
const chunking: ChunkSpec = {
  levels: [
    { requestField: 'topics', responseField: 'results', keyFields: ['topicId'] },
    { requestField: 'partitions', responseField: 'partitions', keyFields: ['partition'] },
  ],
  size: 50,
  checkWholeRequest(_broker, { topics }: StateRequest) {
    if (topics.reduce((sum, { partitions }) => sum + partitions.length, 0) <= MAX_PARTITIONS)
      return undefined;
    return (chunk: StateRequest) => rejectPartitions(chunk, TOO_MANY_PARTITIONS);
  },
};

export const initializeShareGroupState = defineApi<
  InitializeShareGroupStateRequest,
  InitializeShareGroupStateResponse
>({
  request: initializeShareGroupStateRequest,
  response: initializeShareGroupStateResponse,
  guard: shareStateGuard,
  chunking,
  handle: ({ shares }, _context, request) => shares.coordinator.initialize(request),
});

export const readShareGroupState = defineApi<ReadShareGroupStateRequest, ReadShareGroupStateResponse>({
  request: readShareGroupStateRequest,
  response: readShareGroupStateResponse,
  guard: shareStateGuard,
  chunking,
  handle: ({ shares }, _context, request) => shares.coordinator.read(request),
});

export const writeShareGroupState = defineApi<WriteShareGroupStateRequest, WriteShareGroupStateResponse>({
  request: writeShareGroupStateRequest,
  response: writeShareGroupStateResponse,
  guard: shareStateGuard,
  chunking: { ...chunking, innerField: 'stateBatches' },
  handle: ({ shares }, _context, request) => shares.coordinator.write(request),
});

export const deleteShareGroupState = defineApi<DeleteShareGroupStateRequest, DeleteShareGroupStateResponse>({
  request: deleteShareGroupStateRequest,
  response: deleteShareGroupStateResponse,
  guard: shareStateGuard,
  chunking,
  handle: ({ shares }, _context, request) => shares.coordinator.delete(request),
});

export const readShareGroupStateSummary = defineApi<
  ReadShareGroupStateSummaryRequest,
  ReadShareGroupStateSummaryResponse
>({
  request: readShareGroupStateSummaryRequest,
  response: readShareGroupStateSummaryResponse,
  guard: shareStateGuard,
  chunking,
  handle: ({ shares }, _context, request) => shares.coordinator.readSummary(request),
});
