import {
  createPartitionsRequest,
  createPartitionsResponse,
  newCreatePartitionsResponse,
  newCreatePartitionsTopicResult,
  type CreatePartitionsRequest,
  type CreatePartitionsResponse,
} from '@moldau/protocol/generated/create-partitions.ts';
import { addedPartitions, addPartitions } from '../metadata/add-partitions.ts';
import { tooManyPartitions } from '../metadata/partition-limits.ts';
import { createPartitionsGuard } from './access/topic-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

/** From this version, clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599). */
const STRICT_QUOTA_VERSION = 3;

export const createPartitions = defineApi<CreatePartitionsRequest, CreatePartitionsResponse>({
  request: createPartitionsRequest,
  response: createPartitionsResponse,
guard: createPartitionsGuard,
  pieces: {
    levels: [{ asked: 'topics', answered: 'results', by: ['name'] }],
    size: 50,
    refusesRepeated: true,
    refusal({ settings, metadata }, { topics }: CreatePartitionsRequest) {
      const problem = tooManyPartitions(addedPartitions(metadata.image, topics), settings);
      if (problem === undefined) return undefined;
      return (piece: CreatePartitionsRequest) =>
        newCreatePartitionsResponse({
          results: piece.topics.map(({ name }) => newCreatePartitionsTopicResult({ name, ...problem })),
        });
    },
  },
  async handle(services, context, request) {
    const { settings } = services;
    const quota = services.mutationQuotas.for(context, context.apiVersion >= STRICT_QUOTA_VERSION);
    const { answer, failure } = await propose(services, (image) =>
      addPartitions(image, request.topics, { settings, validateOnly: request.validateOnly, quota }),
    );
    if (quota !== undefined) context.throttle(quota.throttleMs);
    const results = answer ?? request.topics.map(({ name }) => ({ name, ...failure }));
    return newCreatePartitionsResponse({
      results: results.map((result) => newCreatePartitionsTopicResult(result)),
    });
  },
});
