import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  electLeadersRequest,
  electLeadersResponse,
  newElectLeadersResponse,
  newPartitionResult,
  newReplicaElectionResult,
  type ElectLeadersRequest,
  type ElectLeadersResponse,
} from '@moldau/protocol/generated/elect-leaders.ts';
import { ElectionType, electLeaders as decideElectLeaders } from '../metadata/elect-leaders.ts';
import { electLeadersGuard } from './access/cluster-guards.ts';
import { errorOutcome, type Outcome } from '../settings/outcome.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

const TOP_LEVEL_ERROR_VERSION = 1;

/** Elects the preferred replica (KIP-183), or any replica if the partition has no leader (KIP-460). */
export const electLeaders = defineApi<ElectLeadersRequest, ElectLeadersResponse>({
  request: electLeadersRequest,
  response: electLeadersResponse,
guard: electLeadersGuard,
  chunking: {
    levels: [
      { requestField: 'topicPartitions', responseField: 'replicaElectionResults', keyFields: ['topic'] },
      { requestField: 'partitions', responseField: 'partitionResult', keyFields: [] },
    ],
    size: 500,
  },
  async handle(services, context, request) {
    const { electionType } = request;
    const respondToAllWith = (outcome: Outcome) =>
      newElectLeadersResponse({
        ...(context.apiVersion >= TOP_LEVEL_ERROR_VERSION ? { errorCode: outcome.errorCode } : {}),
        replicaElectionResults: (request.topicPartitions ?? []).map(({ topic, partitions }) =>
          newReplicaElectionResult({
            topic,
            partitionResult: partitions.map((partitionId) => newPartitionResult({ partitionId, ...outcome })),
          }),
        ),
      });
    if (electionType !== ElectionType.PREFERRED && electionType !== ElectionType.UNCLEAN) {
      return respondToAllWith(errorOutcome(ErrorCode.INVALID_REQUEST, `Unknown election type ${electionType}`));
    }
    const { result, failure } = await propose(services, (image) => decideElectLeaders(image, request));
    if (failure !== undefined) return respondToAllWith(failure);
    return newElectLeadersResponse({
      replicaElectionResults: result.map(({ topic, partitionResult }) =>
        newReplicaElectionResult({
          topic,
          partitionResult: partitionResult.map((result) => newPartitionResult(result)),
        }),
      ),
    });
  },
});
