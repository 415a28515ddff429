// AlterPartitionReassignments and ListPartitionReassignments (KIP-455), and ElectLeaders (KIP-183). See
// metadata/reassign-partitions.ts for how reassignment works in Moldau.
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
  newAlterPartitionReassignmentsResponse,
  newReassignablePartitionResponse,
  newReassignableTopicResponse,
  type AlterPartitionReassignmentsRequest,
  type AlterPartitionReassignmentsResponse,
} from '@moldau/protocol/generated/alter-partition-reassignments.ts';
import { reassignPartitions } from '../metadata/reassign-partitions.ts';
import { alterPartitionReassignmentsGuard } from './access/cluster-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

const REPLICATION_FACTOR_CHANGE_VERSION = 1;

export const alterPartitionReassignments = defineApi<
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse
>({
  request: alterPartitionReassignmentsRequest,
  response: alterPartitionReassignmentsResponse,
guard: alterPartitionReassignmentsGuard,
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'responses', keyFields: ['name'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 500,
  },
  async handle(services, context, { topics, allowReplicationFactorChange }) {
    const allowed =
      context.apiVersion >= REPLICATION_FACTOR_CHANGE_VERSION ? { allowReplicationFactorChange } : {};
    const { result, failure } = await propose(services, (image) =>
      reassignPartitions(image, { topics, allowReplicationFactorChange }),
    );
    if (failure !== undefined) return newAlterPartitionReassignmentsResponse({ ...failure, ...allowed });
    return newAlterPartitionReassignmentsResponse({
      ...allowed,
      errorMessage: null,
      responses: result.map(({ name, partitions }) =>
        newReassignableTopicResponse({
          name,
          partitions: partitions.map((outcome) => newReassignablePartitionResponse(outcome)),
        }),
      ),
    });
  },
});
