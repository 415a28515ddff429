// Lists, creates and deletes topics.
import { createRoute, z } from '@hono/zod-openapi';
import { createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { listPage, selectPage } from '../list.ts';
import { NewTopic, TopicListQuery, TopicParams, TopicSummary } from './topic-contract.ts';

const tags = ['Topics'];

export function topicEndpoints(): Endpoints {
  const endpoints = createEndpoints();

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics',
      tags,
      summary: 'List the topics that the user may describe',
      request: { query: TopicListQuery },
      responses: returnsJson('One page of topics.', listPage(TopicSummary)),
    }),
    async (c) => {
      const query = c.req.valid('query');
      const topics = await c.var.kafka.admin.topics.list({
        ...c.var.call,
        internal: query.internal === 'true',
      });
      return c.json(
        selectPage(topics, query, ({ name }) => name),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/topics',
      tags,
      summary: 'Create a topic',
      request: { body: jsonBody(NewTopic) },
      responses: returnsJson('The topic was created.', z.object({ name: z.string() })),
    }),
    async (c) => {
      const { name, partitions } = c.req.valid('json');
      const topic = { topic: name, ...(partitions === undefined ? {} : { partitions }) };
      await c.var.kafka.admin.topics.create(topic, c.var.call);
      return c.json({ name }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/topics/{topic}',
      tags,
      summary: 'Delete a topic and all its records',
      request: { params: TopicParams },
      responses: returnsJson('The topic was deleted.', z.object({ name: z.string() })),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      await c.var.kafka.admin.topics.delete(topic, c.var.call);
      return c.json({ name: topic }, 200);
    },
  );

  return endpoints;
}
