import {
  createPartitionsRequest,
  createPartitionsResponse,
  newCreatePartitionsResponse,
  newCreatePartitionsTopicResult,
  type CreatePartitionsRequest,
  type CreatePartitionsResponse,
} from '@moldau/protocol/generated/create-partitions.ts';
import { countAddedPartitions, addPartitions } from '../metadata/add-partitions.ts';
import { checkPartitionsPerRequest } from '../metadata/partition-limits.ts';
import { createPartitionsGuard } from './access/topic-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

/** From this version, clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599). */
const CREATE_PARTITIONS_STRICT_QUOTA_VERSION = 3;

export const createPartitions = defineApi<CreatePartitionsRequest, CreatePartitionsResponse>({
  request: createPartitionsRequest,
  response: createPartitionsResponse,
guard: createPartitionsGuard,
  chunking: {
    levels: [{ requestField: 'topics', responseField: 'results', keyFields: ['name'] }],
    size: 50,
    rejectsDuplicates: true,
    checkWholeRequest({ config, metadata }, { topics }: CreatePartitionsRequest) {
      const error = checkPartitionsPerRequest(countAddedPartitions(metadata.image, topics), config);
      if (error === undefined) return undefined;
      return (chunk: CreatePartitionsRequest) =>
        newCreatePartitionsResponse({
          results: chunk.topics.map(({ name }) => newCreatePartitionsTopicResult({ name, ...error })),
        });
    },
  },
  async handle(services, context, request) {
    const { config } = services;
    const quota = services.mutationQuotas.forRequest(context, context.apiVersion >= CREATE_PARTITIONS_STRICT_QUOTA_VERSION);
    const { result, failure } = await propose(services, (image) =>
      addPartitions(image, request.topics, { config, validateOnly: request.validateOnly, quota }),
    );
    if (quota !== undefined) context.throttle(quota.throttleMs);
    const results = result ?? request.topics.map(({ name }) => ({ name, ...failure }));
    return newCreatePartitionsResponse({
      results: results.map((result) => newCreatePartitionsTopicResult(result)),
    });
  },
});
