// Lists, describes and deletes groups of all four types, and resets their offsets.
import { createRoute, z } from '@hono/zod-openapi';
import type { TopicPartition } from '@moldau/client';
import type { GroupDescription, SeekTarget } from '@moldau/client/admin';
import { GroupActivity } from '../../activity/activity-contract.ts';
import { lagOf, partitionName, withTotals } from '../../activity/activity-source.ts';
import { ApiError } from '../api-error.ts';
import { type ApiEnv, createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { isStreamsApplication } from '../flow/streams-applications.ts';
import { listPage, listQuery, selectPage } from '../list.ts';
import {
  Group,
  GroupListQuery,
  GroupMember,
  GroupParams,
  GroupPosition,
  NewOffsets,
  PositionListQuery,
  ResetQuery,
  ResetStep,
  TaskWatermark,
  WatermarkListQuery,
} from './group-contract.ts';
import { toWatermarks } from './watermarks.ts';

const tags = ['Groups'];

export function groupEndpoints(): Endpoints {
  const endpoints = createEndpoints();
  addQueries(endpoints);
  addWatermarks(endpoints);
  addChanges(endpoints);
  return endpoints;
}

function addQueries(endpoints: Endpoints): void {
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/groups',
      tags,
      summary: 'List the groups that the user may describe',
      request: { query: GroupListQuery },
      responses: returnsJson('One page of groups.', listPage(GroupActivity)),
    }),
    async (c) => {
      const query = c.req.valid('query');
      const groups = (await c.var.activity.groups()).filter(({ type }) => type === (query.type ?? type));
      return c.json(
        selectPage(groups, query, ({ name }) => name),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/groups/{group}',
      tags,
      summary: 'Describe a group, with its lag history',
      request: { params: GroupParams },
      responses: returnsJson('The group.', Group),
    }),
    async (c) => {
      const { kafka, call, activity } = c.var;
      const name = c.req.valid('param').group;
      const described = await kafka.admin.groups.describe(name, call);
      const { type, state, members, assignor } = described;
      const [groups, history] = await Promise.all([activity.groups(), activity.groupHistory(name)]);
      const topics = groups.find((group) => group.name === name)?.topics ?? [];
      const totals = withTotals({ name, type, state, members: members.length, topics });
      return c.json({ ...totals, assignor, hasWatermarks: isStreamsApplication(described), history }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/groups/{group}/members',
      tags,
      summary: "List a group's members and their assignments",
      request: { params: GroupParams, query: listQuery(['clientId']) },
      responses: returnsJson('One page of members.', listPage(GroupMember)),
    }),
    async (c) => {
      const members = listMembers(
        await c.var.kafka.admin.groups.describe(c.req.valid('param').group, c.var.call),
      );
      const listed = members.map(({ memberId, instanceId, clientId, clientHost, assignment }) => ({
        memberId,
        instanceId: instanceId ?? null,
        clientId,
        host: clientHost.replace(/^\//, ''),
        assignment: Array.from(
          Map.groupBy(assignment, ({ topic }) => topic),
          ([topic, assigned]) => ({
            topic,
            partitions: assigned.map(({ partition }) => partition).sort((a, b) => a - b),
          }),
        ),
      }));
      return c.json(
        selectPage(listed, c.req.valid('query'), ({ clientId, memberId }) => `${clientId} ${memberId}`),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/groups/{group}/offsets',
      tags,
      summary: "List a group's position and lag in each partition",
      request: { params: GroupParams, query: PositionListQuery },
      responses: returnsJson('One page of partitions.', listPage(GroupPosition)),
    }),
    async (c) => {
      const positions = (await listPositions(c.var, c.req.valid('param').group)).map((row) => ({
        row,
        lag: row.lag,
        position: toSortKey(row),
      }));
      const { items, total } = selectPage(positions, c.req.valid('query'), ({ row }) => partitionName(row));
      return c.json({ items: items.map(({ row }) => row), total }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/groups/{group}/offsets/preview',
      tags,
      summary: 'Compute the offsets of a reset, without committing them',
      request: { params: GroupParams, query: ResetQuery },
      responses: returnsJson('The old and the new offset of each partition.', z.array(ResetStep)),
    }),
    async (c) => {
      const query = c.req.valid('query');
      const options = {
        ...c.var.call,
        dryRun: true,
        ...(query.topic === undefined ? {} : { topics: [query.topic] }),
      };
      const steps = await c.var.kafka.admin.groups.seek(
        c.req.valid('param').group,
        toSeekTarget(query),
        options,
      );
      return c.json(
        steps.map((step) => ({ ...step, from: step.from ?? null })),
        200,
      );
    },
  );
}

function addWatermarks(endpoints: Endpoints): void {
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/groups/{group}/watermarks',
      tags,
      summary: 'List the committed watermark of each task of a @moldau/streams application',
      request: { params: GroupParams, query: WatermarkListQuery },
      responses: returnsJson('One page of tasks. Other groups have none.', listPage(TaskWatermark)),
    }),
    async (c) => {
      const offsets = await c.var.kafka.admin.groups.committed(c.req.valid('param').group, c.var.call);
      const tasks = toWatermarks(offsets).map((row) => ({ ...row, row, task: toSortKey(row) }));
      const { items, total } = selectPage(tasks, c.req.valid('query'), partitionName);
      return c.json({ items: items.map(({ row }) => row), total }, 200);
    },
  );
}

function addChanges(endpoints: Endpoints): void {
  endpoints.openapi(
    createRoute({
      method: 'put',
      path: '/groups/{group}/offsets',
      tags,
      summary: 'Set the offsets of a group that has no members',
      description: 'An offset outside the log is replaced by the start or the end of the log.',
      request: { params: GroupParams, body: jsonBody(NewOffsets) },
      responses: returnsJson('The old and the new offset of each partition.', z.array(ResetStep)),
    }),
    async (c) => {
      const steps = await c.var.kafka.admin.groups.seek(
        c.req.valid('param').group,
        c.req.valid('json'),
        c.var.call,
      );
      return c.json(
        steps.map((step) => ({ ...step, from: step.from ?? null })),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/groups/{group}',
      tags,
      summary: 'Delete a group that has no members, with its offsets',
      request: { params: GroupParams },
      responses: returnsJson('The group was deleted.', z.object({ name: z.string() })),
    }),
    async (c) => {
      const name = c.req.valid('param').group;
      await c.var.kafka.admin.groups.delete(name, c.var.call);
      return c.json({ name }, 200);
    },
  );
}

function toSortKey({ topic, partition }: TopicPartition): string {
  return `${topic} ${String(partition).padStart(10)}`;
}

function toSeekTarget({ to, value }: z.infer<typeof ResetQuery>): SeekTarget {
  if (to === 'earliest' || to === 'latest') return to;
  if (value === undefined)
    throw new ApiError(400, 'INVALID_REQUEST', `to=${to} requires the parameter "value".`);
  return to === 'time' ? { time: value } : to === 'offset' ? { offset: value } : { shift: value };
}

/** Returns the members. A task of a streams group is replaced by the partitions that it reads. */
export function listMembers({
  members,
  subtopologies,
}: Pick<GroupDescription, 'members' | 'subtopologies'>): GroupDescription['members'] {
  if (subtopologies === undefined) return members;
  const topicsOf = new Map(Object.entries(subtopologies));
  return members.map((member) => ({
    ...member,
    assignment: member.assignment.flatMap(({ topic: id, partition }) =>
      (topicsOf.get(id) ?? []).map((topic) => ({ topic, partition })),
    ),
  }));
}

async function listPositions(
  { kafka: { admin }, call }: ApiEnv['Variables'],
  group: string,
): Promise<GroupPosition[]> {
  const described = await admin.groups.describe(group, call);
  const assigned = Map.groupBy(
    listMembers(described).flatMap(({ clientId, assignment }) =>
      assignment.map((id) => ({ ...id, clientId })),
    ),
    partitionName,
  );
  const positions =
    described.type === 'share'
      ? (await admin.shareGroups.offsets(group, call)).map((it) => ({
          ...it,
          committed: it.startOffset < 0 ? undefined : it.startOffset,
          start: undefined,
          end: undefined,
        }))
      : // The totals in src/activity are also measured against the high watermark.
        (await admin.groups.lag(group, { ...call, isolation: 'read_uncommitted' })).partitions;
  return positions.map(({ topic, partition, committed, start, end, lag }) => ({
    topic,
    partition,
    offset: committed ?? null,
    endOffset: end ?? null,
    lag: lagOf(committed, end) ?? lag ?? null,
    deletedRecords: lagOf(committed, start) ?? 0,
    clientIds: assigned.get(partitionName({ topic, partition }))?.map(({ clientId }) => clientId) ?? [],
  }));
}
