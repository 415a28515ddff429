import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
  newListPartitionReassignmentsResponse,
  type ListPartitionReassignmentsRequest,
  type ListPartitionReassignmentsResponse,
} from '@moldau/protocol/generated/list-partition-reassignments.ts';
import { listPartitionReassignmentsGuard } from './access/cluster-guards.ts';
import { defineApi } from './services.ts';

/** Always empty. Brokers share their storage, so a reassignment is complete as soon as it is committed. */
export const listPartitionReassignments = defineApi<
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse
>({
  request: listPartitionReassignmentsRequest,
  response: listPartitionReassignmentsResponse,
guard: listPartitionReassignmentsGuard,
  handle() {
    return newListPartitionReassignmentsResponse({ errorMessage: null });
  },
});
