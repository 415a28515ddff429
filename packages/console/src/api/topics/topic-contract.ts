// The shapes of the topic endpoints.
import { z } from '@hono/zod-openapi';
import { listQuery } from '../list.ts';

export const TopicParams = z.object({ topic: z.string().min(1).max(249) });

export const TopicListQuery = listQuery(['name', 'partitions']).extend({
  internal: z.enum(['true', 'false']).default('false').describe('Whether to include internal topics.'),
});

export const TopicSummary = z
  .object({
    name: z.string(),
    internal: z.boolean(),
    partitions: z.number().int(),
    replicationFactor: z.number().int(),
  })
  .openapi('TopicSummary');
export type TopicSummary = z.infer<typeof TopicSummary>;

export const NewTopic = z
  .strictObject({
    name: z.string(),
    partitions: z.number().int().min(1).optional().describe("Default: the broker's num.partitions."),
  })
  .openapi('NewTopic');
export type NewTopic = z.infer<typeof NewTopic>;
