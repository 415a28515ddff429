// Lists, describes, creates, alters and deletes topics.
import { createRoute, z } from '@hono/zod-openapi';
import { AdminContext, describeDeletedTopics, type TopicDescription } from '@moldau/client/admin';
import type { TopicInfo } from '@moldau/client/cluster';
import type { Activity } from '../../activity/activity.ts';
import { groupCondition } from '../../activity/group-condition.ts';
import { maxKnown, sumKnown } from '../../activity/activity-source.ts';
import { type ApiEnv, createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { listPage, selectPage } from '../list.ts';
import { internalTopics } from './internal-topics.ts';
import {
  ConfigChange,
  NewPartitions,
  NewTopic,
  Partition,
  PartitionListQuery,
  RecordsToDelete,
  TopicConfig,
  TopicConsumer,
  TopicConsumerQuery,
  TopicListQuery,
  TopicParams,
  TopicSummary,
} from './topic-contract.ts';

const tags = ['Topics'];

const Named = z.object({ name: z.string() });
const UNMEASURED = {
  sizeBytes: null,
  records: null,
  recordsInPerSecond: null,
  bytesInPerSecond: null,
  bytesOutPerSecond: null,
};

export function topicEndpoints(): Endpoints {
  const endpoints = createEndpoints();
  addQueries(endpoints);
  addChanges(endpoints);
  addDeletionQuery(endpoints);
  return endpoints;
}

function addQueries(endpoints: Endpoints): void {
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
      const [topics, summarize] = await Promise.all([
        c.var.activity.metadata(),
        loadSummarizer(c.var.activity),
      ]);
      const listed = topics.map(summarize).filter(({ internal }) => !internal || query.internal === 'true');
      return c.json(
        selectPage(listed, query, ({ name }) => name),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}',
      tags,
      summary: 'Describe a topic',
      request: { params: TopicParams },
      responses: returnsJson('The topic.', TopicSummary),
    }),
    async (c) => {
      const { kafka, call, activity } = c.var;
      const [topic, summarize] = await Promise.all([
        kafka.admin.topics.describe(c.req.valid('param').topic, call),
        loadSummarizer(activity),
      ]);
      return c.json(summarize(topic), 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/partitions',
      tags,
      summary: "List a topic's partitions",
      request: { params: TopicParams, query: PartitionListQuery },
      responses: returnsJson('One page of partitions.', listPage(Partition)),
    }),
    async (c) => {
      const partitions = await describePartitions(c.var, c.req.valid('param').topic);
      return c.json(
        selectPage(partitions, c.req.valid('query'), ({ partition }) => String(partition)),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/consumers',
      tags,
      summary: 'List the groups that read a topic, with their lag in it',
      request: { params: TopicParams, query: TopicConsumerQuery },
      responses: returnsJson('One page of groups.', listPage(TopicConsumer)),
    }),
    async (c) => {
      const { name: topic } = await c.var.kafka.admin.topics.describe(c.req.valid('param').topic, c.var.call);
      const consumers = (await c.var.activity.groups()).flatMap(({ topics, ...group }) =>
        topics
          .filter(({ name }) => name === topic)
          .map((inTopic) => ({ ...group, ...inTopic, name: group.name })),
      );
      return c.json(
        selectPage(consumers, c.req.valid('query'), ({ name }) => name),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/configs',
      tags,
      summary: "List a topic's configs with their defaults",
      request: { params: TopicParams },
      responses: returnsJson('The configs, sorted by name.', z.array(TopicConfig)),
    }),
    async (c) => {
      const resource = { type: 'topic', name: c.req.valid('param').topic } as const;
      const entries = await c.var.kafka.admin.configs.describe(resource, {
        ...c.var.call,
        synonyms: true,
        documentation: true,
      });
      const configs = Array.from(
        entries.values(),
        ({ name, value, source, synonyms, documentation = '', readOnly }) => {
          const inherited = synonyms.find((synonym) => synonym.source !== 'topic');
          return {
            name,
            value,
            source,
            inherited: inherited === undefined ? null : { name: inherited.name, value: inherited.value },
            // Apache Kafka's descriptions contain HTML.
            documentation: documentation.replaceAll(/<\/?(?:a|b|br|code|em|i|li|p|ul)\b[^<>]*>/g, ''),
            readOnly,
          };
        },
      );
      return c.json(
        configs.sort((a, b) => (a.name < b.name ? -1 : 1)),
        200,
      );
    },
  );
}

function addChanges(endpoints: Endpoints): void {
  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/topics',
      tags,
      summary: 'Create a topic',
      request: { body: jsonBody(NewTopic) },
      responses: returnsJson('The topic was created.', Named),
    }),
    async (c) => {
      const { name, partitions, replicationFactor, configs } = c.req.valid('json');
      await c.var.kafka.admin.topics.create(
        {
          topic: name,
          configs,
          ...(partitions === undefined ? {} : { partitions }),
          ...(replicationFactor === undefined ? {} : { replicationFactor }),
        },
        c.var.call,
      );
      return c.json({ name }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'patch',
      path: '/topics/{topic}/configs',
      tags,
      summary: "Set or reset some of a topic's configs",
      request: { params: TopicParams, body: jsonBody(ConfigChange) },
      responses: returnsJson('The configs were changed.', Named),
    }),
    async (c) => {
      const name = c.req.valid('param').topic;
      await c.var.kafka.admin.configs.alter({ type: 'topic', name, ...c.req.valid('json') }, c.var.call);
      return c.json({ name }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/topics/{topic}/partitions',
      tags,
      summary: 'Add partitions',
      description: 'This cannot be undone, and it changes the partition to which a key is sent.',
      request: { params: TopicParams, body: jsonBody(NewPartitions) },
      responses: returnsJson('The partitions were added.', Named),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      await c.var.kafka.admin.topics.addPartitions({ topic, ...c.req.valid('json') }, c.var.call);
      return c.json({ name: topic }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/topics/{topic}/delete-records',
      tags,
      summary: 'Delete all records, or the oldest records of one partition',
      request: { params: TopicParams, body: jsonBody(RecordsToDelete) },
      responses: returnsJson('The records were deleted.', Named),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      const records = c.req.valid('json');
      const { topics } = c.var.kafka.admin;
      if ('all' in records) (await topics.empty(topic, c.var.call)).orThrow();
      else await topics.deleteRecords({ topic, ...records }, c.var.call);
      return c.json({ name: topic }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/topics/{topic}',
      tags,
      summary: 'Delete a topic and all its records',
      request: { params: TopicParams },
      responses: returnsJson('The topic was deleted.', Named),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      await c.var.kafka.admin.topics.delete(topic, c.var.call);
      return c.json({ name: topic }, 200);
    },
  );
}

function addDeletionQuery(endpoints: Endpoints): void {
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/deletion',
      tags,
      summary: 'Get the time for which a deletion of the topic could be undone',
      request: { params: TopicParams },
      responses: returnsJson('The time is 0 if a deletion is final.', z.object({ retentionMs: z.number() })),
    }),
    async (c) => {
      const context = new AdminContext(c.var.kafka.cluster);
      const { retentionMs } = await describeDeletedTopics(context, c.req.valid('param').topic, c.var.call);
      return c.json({ retentionMs }, 200);
    },
  );
}

/** Loads the sizes and the lag of all topics, and returns a function that summarizes one topic. */
async function loadSummarizer(
  activity: Activity,
): Promise<(topic: TopicInfo | TopicDescription) => TopicSummary> {
  const [metadata, measured, groups] = await Promise.all([
    activity.metadata(),
    activity.topics(),
    activity.groups(),
  ]);
  const internal = internalTopics(metadata, groups);
  const lags = Map.groupBy(
    groups.flatMap(({ topics, members }) => topics.map((topic) => ({ ...topic, members }))),
    ({ name }) => name,
  );
  return ({ name, partitions }) => ({
    name,
    internal: internal.has(name),
    partitions: partitions.length,
    offlinePartitions: partitions.filter(({ leader }) => leader < 0).length,
    replicationFactor: partitions[0]?.replicas.length ?? 0,
    ...(measured.get(name) ?? UNMEASURED),
    groups: lags.get(name)?.length ?? 0,
    lag: maxKnown(lags.get(name)?.map(({ lag }) => lag) ?? []),
    stalledGroups: lags.get(name)?.filter((group) => groupCondition(group) === 'stalled').length ?? 0,
  });
}

async function describePartitions(
  { kafka: { admin }, call }: ApiEnv['Variables'],
  topic: string,
): Promise<Partition[]> {
  const { partitions } = await admin.topics.describe(topic, call);
  // A request for an offline partition would be retried until the timeout.
  const online = partitions.filter(({ leader }) => leader >= 0);
  const ids = online.map(({ partition }) => ({ topic, partition }));
  const listOffsets = async (at: 'earliest' | 'latest') =>
    new Map(
      Array.from(
        await admin.offsets.list(
          ids.map((id) => ({ ...id, at })),
          call,
        ),
        ({ item, value }) => [item.partition, value?.offset],
      ),
    );
  const [starts, ends, logDirs] = await Promise.all([
    listOffsets('earliest'),
    listOffsets('latest'),
    admin.logDirs.describe([...new Set(online.map(({ leader }) => leader))], { ...call, partitions: ids }),
  ]);
  const replicasByPartition = Map.groupBy(
    logDirs.values.flat().flatMap(({ replicas }) => replicas),
    ({ partition }) => partition,
  );
  const described = partitions.map(({ partition, leader, replicas, isr }) => {
    const startOffset = starts.get(partition) ?? null;
    const endOffset = ends.get(partition) ?? null;
    return {
      partition,
      leader: leader < 0 ? null : leader,
      replicas: [...replicas],
      inSyncReplicas: [...isr],
      startOffset,
      endOffset,
      records: startOffset === null || endOffset === null ? null : endOffset - startOffset,
      sizeBytes: maxKnown(replicasByPartition.get(partition)?.map(({ size }) => size) ?? []),
    };
  });
  const average = (sumKnown(described.map(({ records }) => records)) ?? 0) / online.length;
  return described.map((it) => ({
    ...it,
    skew: it.records !== null && average > 0 ? it.records / average - 1 : null,
  }));
}
