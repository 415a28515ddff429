// The shapes of the group endpoints.
import { z } from '@hono/zod-openapi';
import { GroupActivity, LagSample } from '../../activity/activity-contract.ts';
import { listQuery } from '../list.ts';

const int = z.number().int();

export const GroupParams = z.object({ group: z.string().min(1).max(32_767) });

export const GroupListQuery = listQuery([
  'name',
  'state',
  'members',
  'recordsPerSecond',
  'lag',
  'lagSeconds',
]).extend({
  type: z.enum(['classic', 'consumer', 'share', 'streams']).optional(),
});

export const Group = GroupActivity.extend({
  assignor: z.string().describe('Empty if the group has no members.'),
  hasWatermarks: z.boolean().describe('Whether the members are instances of a @moldau/streams application.'),
  history: z.array(LagSample).describe('The recent total lag, oldest first.'),
}).openapi('Group');
export type Group = z.infer<typeof Group>;

export const GroupMember = z
  .object({
    memberId: z.string(),
    instanceId: z.string().nullable().describe('The group.instance.id of a static member.'),
    clientId: z.string(),
    host: z.string(),
    assignment: z.array(z.object({ topic: z.string(), partitions: z.array(int) })),
  })
  .openapi('GroupMember');
export type GroupMember = z.infer<typeof GroupMember>;

const TopicPartition = z.object({ topic: z.string().min(1).max(249), partition: int.min(0) });

export const PositionListQuery = listQuery(['position', 'lag']);

export const GroupPosition = TopicPartition.extend({
  offset: int.nullable().describe("The committed offset, or a share group's start offset."),
  endOffset: int.nullable().describe('Null for a share group.'),
  lag: int.nullable(),
  deletedRecords: int.describe('The part of the lag that was deleted before the group processed it.'),
  clientIds: z.array(z.string()).describe('The members to which the partition is assigned.'),
}).openapi('GroupPosition');
export type GroupPosition = z.infer<typeof GroupPosition>;

export const WatermarkListQuery = listQuery(['task', 'watermark', 'heldBy']);

/** The topic and the partition are those of the task's first input. */
export const TaskWatermark = TopicPartition.extend({
  watermark: z.number().nullable().describe('In ms since the Unix epoch. Null until the task has one.'),
  heldBy: z.string().nullable().describe('The partition or the topic for which the task waits.'),
}).openapi('TaskWatermark');
export type TaskWatermark = z.infer<typeof TaskWatermark>;

export const ResetQuery = z.object({
  to: z.enum(['earliest', 'latest', 'time', 'offset', 'shift']),
  value: z.coerce
    .number()
    .int()
    .optional()
    .describe('Milliseconds since the Unix epoch, an offset or a shift.'),
  topic: z
    .string()
    .min(1)
    .max(249)
    .optional()
    .describe('Default: all topics in which the group has a position.'),
});

export const ResetStep = TopicPartition.extend({
  from: int.nullable().describe('Null if the group has no position in the partition.'),
  to: int,
}).openapi('ResetStep');
export type ResetStep = z.infer<typeof ResetStep>;

export const NewOffsets = z.strictObject({
  offsets: z
    .array(z.strictObject({ ...TopicPartition.shape, offset: int.min(0) }))
    .min(1)
    .max(100_000),
});
