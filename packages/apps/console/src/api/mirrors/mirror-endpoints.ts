// Shows the mirrors and their lag. A cluster that is not Moldau has none.
import { createRoute, z } from '@hono/zod-openapi';
import {
  describeOnBrokers,
  describeMirrors,
  measureProgress,
  type MirrorStatus,
  STOPPED_STATES,
  type TopicStatus,
} from '@moldau/mirror/admin';
import { ApiError, ifAvailable } from '../api-error.ts';
import { createEndpoints, type Endpoints, returnsJson } from '../endpoint.ts';
import { listPage, selectPage } from '../list.ts';
import { TopicPath } from '../records/record-contract.ts';
import { Mirror, MirroredTopic, MirroredTopicQuery, MirrorPath, TopicMirror } from './mirror-contract.ts';

const tags = ['Mirrors'];

export function mirrorEndpoints(): Endpoints {
  const endpoints = createEndpoints();

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/mirrors',
      tags,
      summary: 'List the mirrors with their lag and their notices',
      responses: returnsJson('The mirrors, sorted by name.', z.array(Mirror)),
    }),
    async (c) => c.json((await describeMirrors(c.var.kafka.cluster, c.var.call)).map(toMirror), 200),
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/mirrors/{name}/topics',
      tags,
      summary: "List a mirror's read-only topics with their lag and the states of their partitions",
      request: { params: MirrorPath, query: MirroredTopicQuery },
      responses: returnsJson('One page of topics.', listPage(MirroredTopic)),
    }),
    async (c) => {
      const { name } = c.req.valid('param');
      const mirrors = await describeMirrors(c.var.kafka.cluster, c.var.call);
      const topics = mirrors.find((mirror) => mirror.name === name)?.topics.map(toTopic);
      if (topics === undefined) throw new ApiError(404, 'MIRROR_NOT_FOUND', `There is no mirror ${name}.`);
      return c.json(
        selectPage(topics, c.req.valid('query'), (topic) => topic.name),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/mirror',
      tags,
      summary: 'Find the mirror that makes a topic read-only',
      request: { params: TopicPath },
      responses: returnsJson("The mirror's name.", TopicMirror),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      const [response] =
        (await ifAvailable(
          describeOnBrokers(c.var.kafka.cluster, { includePartitions: false }, c.var.call),
        )) ?? [];
      const mirror = response?.mirrors.find(({ topics }) => topics.some(({ name }) => name === topic));
      return c.json({ mirror: mirror?.name ?? null }, 200);
    },
  );

  return endpoints;
}

function toMirror({ name, state, brokers, security, topics, progress, notices }: MirrorStatus): Mirror {
  return {
    name,
    state,
    source: brokers,
    security,
    topics: topics.length,
    ...progress,
    notices: notices.map(({ kind, isBlocking, topic, group, message }) => ({
      kind,
      isBlocking,
      topic,
      group,
      message,
    })),
  };
}

function toTopic({ name, partitions }: TopicStatus): MirroredTopic {
  const states = Array.from(
    Map.groupBy(partitions, ({ state }) => state),
    ([state, inState]) => ({
      state,
      isStopped: STOPPED_STATES.has(state),
      partitions: inState.map(({ partition }) => partition),
      reason: inState[0]!.reason,
    }),
  );
  return { name, ...measureProgress(partitions), states };
}
