// The shapes of the timeline of one key. Times are in milliseconds since the Unix epoch.
import { z } from '@hono/zod-openapi';
import { RecordPreview, StreamError } from '../records/record-contract.ts';

const int = z.number().int();
const time = z
  .string()
  .regex(/^\d{1,15}$/, 'Expected milliseconds since the Unix epoch')
  .transform(Number);

export const TimelineQuery = z.strictObject({
  key: z.string().min(1).max(1000).describe('The key or id, such as 123.'),
  from: time.optional().describe('Default: 24 hours before `to`, or before now.'),
  to: time.optional().describe('Inclusive. Default: no limit.'),
  fields: z
    .enum(['ids', 'all', 'none'])
    .default('ids')
    .describe('The fields of values that can match. With ids, a number needs a name such as orderId.'),
  topics: z.string().max(249).default('').describe('Reads only the topics whose name contains this text.'),
});
export type TimelineQuery = z.infer<typeof TimelineQuery>;

const Match = z.object({
  by: z
    .enum(['key', 'value', 'job-id', 'schedule-id', 'origin'])
    .describe('origin is the delivery or the dead letter of another entry.'),
  field: z.string().optional().describe('The path within a JSON key or value.'),
});
export type Match = z.infer<typeof Match>;

const RowChange = z.object({
  operation: z.enum(['insert', 'update', 'delete', 'snapshot']),
  columns: z
    .array(z.object({ name: z.string(), before: z.string().optional(), after: z.string() }))
    .describe('The changed columns as JSON text. All columns if the previous row is unknown.'),
  omittedColumns: int,
});
export type RowChange = z.infer<typeof RowChange>;

const ScheduleStatus = z.object({
  target: z.string(),
  dueMs: z.number(),
  state: z
    .enum(['pending', 'delivered', 'canceled', 'replaced', 'failed', 'removed', 'unknown'])
    .describe('removed means delivered or canceled after the due time. unknown follows an incomplete read.'),
  endedMs: z.number().optional(),
  error: z.string().optional(),
});
export type ScheduleStatus = z.infer<typeof ScheduleStatus>;

const GroupProgress = z.object({
  name: z.string(),
  state: z
    .enum(['passed', 'failed', 'waiting', 'unknown'])
    .describe("passed and waiting compare the group's position. failed needs a retry or a dead letter."),
  condition: z.enum(['stopped', 'stalled', 'uncommitted']).optional(),
});
export type GroupProgress = z.infer<typeof GroupProgress>;

const TimelineEntry = RecordPreview.extend({
  topic: z.string(),
  kind: z.enum(['event', 'tombstone', 'change', 'schedule', 'job', 'retry', 'dead-letter']),
  match: Match,
  change: RowChange.optional(),
  schedule: ScheduleStatus.optional(),
  job: z.object({ queue: z.string(), id: z.string().optional() }).optional(),
  retry: z
    .object({ topic: z.string(), partition: int, offset: int, attempts: int, error: z.string().optional() })
    .optional()
    .describe('The record that failed first, and its attempts so far.'),
  groups: z.array(GroupProgress).describe('The groups that read the topic, and that you may describe.'),
}).openapi('TimelineEntry');
export type TimelineEntry = z.infer<typeof TimelineEntry>;

const Gap = z.object({
  topic: z.string(),
  reason: z.enum(['denied', 'failed', 'limit', 'undecodable', 'transaction', 'expired', 'groups']),
  detail: z.string().optional(),
});
export type Gap = z.infer<typeof Gap>;

const JobStatus = z.object({
  queue: z.string(),
  id: z.string(),
  state: z.enum(['waiting', 'delayed', 'running', 'completed', 'dead', 'canceled']),
  attempts: int,
  error: z.string().optional(),
  dueMs: z.number().optional(),
});
export type JobStatus = z.infer<typeof JobStatus>;

const TimelineProgress = z.object({
  topics: int.describe('The number of topics to search.'),
  scanned: int.describe('The number of records examined.'),
  total: int.describe('The number of offsets to read, which can exceed that of the records.'),
  found: int,
});
export type TimelineProgress = z.infer<typeof TimelineProgress>;

const Timeline = TimelineProgress.extend({
  entries: z.array(TimelineEntry).describe('Oldest first.'),
  jobs: z.array(JobStatus).describe('The current state of the last 20 jobs that have ids.'),
  gaps: z.array(Gap).describe('Why the timeline may be incomplete.'),
  internalTopics: z.array(z.string()).describe('The topics that were left out because they hold state.'),
  otherMatches: int.describe('The number of further records that match with fields=all.'),
}).openapi('Timeline');
export type Timeline = z.infer<typeof Timeline>;

/** The data of each event, by the event's name. */
export const TimelineEvents = z
  .object({ progress: TimelineProgress, end: Timeline, error: StreamError })
  .openapi('TimelineEvents');
