// The share coordinator's five inter-broker APIs (KIP-932). Partition leaders and group coordinators use them
// to read and write share group state.
import {
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
  type DeleteShareGroupStateRequest,
  type DeleteShareGroupStateResponse,
} from '@moldau/protocol/generated/delete-share-group-state.ts';
import {
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
  type InitializeShareGroupStateRequest,
  type InitializeShareGroupStateResponse,
} from '@moldau/protocol/generated/initialize-share-group-state.ts';
import {
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
  type ReadShareGroupStateSummaryRequest,
  type ReadShareGroupStateSummaryResponse,
} from '@moldau/protocol/generated/read-share-group-state-summary.ts';
import {
  readShareGroupStateRequest,
  readShareGroupStateResponse,
  type ReadShareGroupStateRequest,
  type ReadShareGroupStateResponse,
} from '@moldau/protocol/generated/read-share-group-state.ts';
import {
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
  type WriteShareGroupStateRequest,
  type WriteShareGroupStateResponse,
} from '@moldau/protocol/generated/write-share-group-state.ts';
import { defineApi } from '../define-api.ts';
import { shareStateGuard } from './guards.ts';
import type { ChunkSpec } from '../chunking.ts';

/** Chunks are small because each partition requires a decision and a record. */
const chunking: ChunkSpec = {
  levels: [
    { requestField: 'topics', responseField: 'results', keyFields: ['topicId'] },
    { requestField: 'partitions', responseField: 'partitions', keyFields: ['partition'] },
  ],
  size: 50,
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
