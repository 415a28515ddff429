// The requests and responses of the endpoints for mirrors.
import { z } from '@hono/zod-openapi';
import { listQuery } from '../list.ts';

const progress = {
  lagRecords: z
    .number()
    .int()
    .nullable()
    .describe('The offsets that the source is known to have beyond the copy.'),
  lagMs: z.number().nullable().describe('How long ago the slowest partition had every record of the source.'),
  stoppedPartitions: z
    .number()
    .int()
    .describe('They do not count as lag, which is null if no other partition is left.'),
};

export const Mirror = z
  .object({
    name: z.string(),
    state: z.string().describe('Such as `following`, `fenced`, `promoted` or `failed-over`.'),
    source: z.array(z.string()).describe("The source's bootstrap servers."),
    security: z.string().describe('How the mirror connects to the source, such as `TLS, SCRAM-SHA-512`.'),
    topics: z.number().int().describe('The number of read-only topics.'),
    ...progress,
    notices: z.array(
      z.object({
        kind: z.string(),
        isBlocking: z.boolean().describe('True if it prevents a promotion.'),
        topic: z.string().nullable(),
        group: z.string().nullable(),
        message: z.string(),
      }),
    ),
  })
  .openapi('Mirror');
export type Mirror = z.infer<typeof Mirror>;

export const MirroredTopic = z
  .object({
    name: z.string(),
    ...progress,
    states: z
      .array(
        z.object({
          state: z.string().describe('Such as `running`, `stalled` or `diverged`.'),
          isStopped: z.boolean(),
          partitions: z.array(z.number().int()),
          reason: z.string().nullable().describe('Why the first of these partitions is in this state.'),
        }),
      )
      .describe("The topic's partitions, grouped by their state."),
  })
  .openapi('MirroredTopic');
export type MirroredTopic = z.infer<typeof MirroredTopic>;

export const MirrorPath = z.object({ name: z.string() });

export const MirroredTopicQuery = listQuery(['name', 'stoppedPartitions', 'lagRecords', 'lagMs']);

export const TopicMirror = z.object({
  mirror: z
    .string()
    .nullable()
    .describe('Null if the topic is not mirrored, or the user may not see mirrors.'),
});
export type TopicMirror = z.infer<typeof TopicMirror>;
