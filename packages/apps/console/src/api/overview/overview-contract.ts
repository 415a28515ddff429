// The shapes of the overview endpoints.
import { z } from '@hono/zod-openapi';
import { ClusterSample, GroupActivity, HealthProblem } from '../../activity/activity-contract.ts';

/** The codes of the problems that the console finds itself. The brokers have their own. */
export const CONSOLE_PROBLEM_CODES = [
  'unreachable_brokers',
  'offline_partitions.leaderless',
  'under_replicated_partitions',
  'failing_connector.failed',
  'failing_connector.stalled',
  'failing_connector.never_committed',
  'failing_connector.not_committing',
  'sink_warning',
  'source_warning',
  'connect_worker',
  'stalled_group.stalled',
  'stalled_group.uncommitted',
  'stalled_queue',
  'more_connectors',
  'more_groups',
] as const;

export type ConsoleProblemCode = (typeof CONSOLE_PROBLEM_CODES)[number];

export const Overview = z
  .object({
    brokers: z.array(z.string()).describe("The brokers' addresses, as host:port."),
    topics: z.number().int().describe('Without internal topics.'),
    partitions: z.number().int().describe('Without internal topics.'),
    groups: z.number().int(),
    records: z.number().nullable().describe('Without internal topics.'),
    sizeBytes: z.number().nullable().describe('The size of one replica of every partition.'),
    problems: z.array(
      HealthProblem.extend({
        brokerIds: z.array(z.number().int()),
        resource: z.object({ kind: z.enum(['group', 'queue', 'connector']), name: z.string() }).optional(),
      }),
    ),
    hasHealthReports: z
      .boolean()
      .describe("False if `problems` comes from metadata alone, without the brokers' own health checks."),
    laggingGroups: z
      .array(GroupActivity)
      .describe('Stalled groups, then the groups that are furthest behind.'),
  })
  .openapi('Overview');
export type Overview = z.infer<typeof Overview>;

export const History = z
  .object({
    samples: z.array(ClusterSample).describe('Oldest first.'),
    secondsUntilDiskFull: z
      .number()
      .nullable()
      .describe('Extrapolated from the samples. Null if the free space is not shrinking, or is unknown.'),
  })
  .openapi('History');
export type History = z.infer<typeof History>;
