// Lists and manages connectors through the REST API of a Kafka Connect worker.
//
// Kafka Connect has no ACLs, and a connector acts with the worker's access to Kafka. The console therefore
// asks the broker what the user may do with the cluster. A user with ALTER can already grant itself any ACL.
//
// Invariant: no request reaches the worker unless the user has DESCRIBE_CONFIGS on the cluster. A request
// other than GET also needs ALTER.
import { defaultDeadLetterTopic } from '@moldau/client/service';
import { createRoute, z } from '@hono/zod-openapi';
import type { Context } from 'hono';
import type { GroupActivity } from '../../activity/activity-contract.ts';
import { ApiError, ifAvailable, toApiError } from '../api-error.ts';
import { type ApiEnv, createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { listPage, listQuery, selectPage } from '../list.ts';
import { type ConnectWorker, workerPath } from './connect-worker.ts';
import {
  Capture,
  ConfigDefinition,
  Connector,
  ConnectorConfig,
  ConnectorSummary,
  DeleteQuery,
  NamePath,
  NewConnector,
  Plugin,
  Validation,
  Rejections,
} from './connector-contract.ts';
import { findLostSecrets, maskConfig, maskText } from './connector-secrets.ts';
import { connectorState, taskState } from './connector-state.ts';

const tags = ['Connectors'];

/** The number of concurrent requests for the active topics of the connectors on one page. */
const TOPIC_REQUESTS = 8;
const MAX_TOPIC_LOOKUPS = 50;
/** How long another view waits for the connectors. */
export const LIST_TIMEOUT_MS = 3000;

// The parts of the worker's responses that the console reads.
const WorkerConfig = z.record(
  z.string(),
  z
    .string()
    .nullable()
    .transform((value) => value ?? ''),
);
const WorkerState = z.object({
  state: z.string(),
  condition: z.string().optional(),
  worker_id: z.string().nullish(),
  trace: z.string().nullish(),
  warning: z.string().nullish(),
});
const WorkerStatus = z.object({
  type: z.string().default('unknown'),
  connector: WorkerState,
  tasks: z.array(
    WorkerState.extend({ id: z.number(), capture: Capture.optional(), rejections: Rejections.optional() }),
  ),
});
const WorkerConnectors = z.record(
  z.string(),
  z.object({ status: WorkerStatus.optional(), info: z.object({ config: WorkerConfig }).optional() }),
);
const WorkerTopics = z.record(z.string(), z.object({ topics: z.array(z.string()) }));
const WorkerResources = z.object({ resources: z.string().nullable() });
const WorkerPlugins = z.array(z.object({ class: z.string(), type: z.string() }));
const WorkerDefinitions = z.array(
  z.object({
    name: z.string(),
    type: z.string(),
    required: z.boolean(),
    importance: z.string().nullish(),
    default_value: z.string().nullish(),
    documentation: z.string().nullish(),
  }),
);
const WorkerValidation = z.object({
  configs: z.array(
    z.object({ value: z.object({ name: z.string(), errors: z.array(z.string()) }).nullable() }),
  ),
  publishes: z.array(z.string()).optional(),
});

/** Apache Kafka Connect has no status for a connector that has not started yet. */
const NO_STATUS = { type: 'unknown', connector: { state: 'UNASSIGNED' }, tasks: [] };

const ACTIONS = {
  pause: { method: 'PUT', query: '', summary: 'Pause a connector' },
  resume: { method: 'PUT', query: '', summary: 'Resume a paused or stopped connector' },
  stop: { method: 'PUT', query: '', summary: 'Stop a connector, so that its offsets can be reset' },
  restart: { method: 'POST', query: '?includeTasks=true', summary: 'Restart a connector and its tasks' },
} as const;

/** The worker, for one request of a user who has passed the permission check. */
interface AuthorizedWorker {
  get<Result>(path: string, schema: z.ZodType<Result>): Promise<Result>;
  send(method: 'POST' | 'PUT' | 'DELETE', path: string, body?: unknown): Promise<unknown>;
  validate(plugin: string, config: object): Promise<z.infer<typeof WorkerValidation>>;
}

type Authorize = (c: Context<ApiEnv>) => Promise<AuthorizedWorker>;

/** @param worker undefined if the operator has not configured a worker */
export function connectorEndpoints(worker: ConnectWorker | undefined): Endpoints {
  const endpoints = createEndpoints();
  const authorize: Authorize = (c) => authorizeWorker(c, worker);
  addReadEndpoints(endpoints, authorize);
  addChangeEndpoints(endpoints, authorize);
  addPluginEndpoints(endpoints, authorize);
  return endpoints;
}

/** @throws ApiError 501 without a worker, and 403 without the permission */
export async function authorizeWorker(
  c: Context<ApiEnv>,
  worker: ConnectWorker | undefined,
  signal = c.var.call.signal,
): Promise<AuthorizedWorker> {
  if (worker === undefined)
    throw new ApiError(
      501,
      'CONNECT_NOT_CONFIGURED',
      'No Connect worker is configured. Start the broker with --connect on, or pass --connect-url.',
    );
  const { kafka, call, credentials } = c.var;
  const { authorizedOperations = [] } = await kafka.admin.cluster.describe({
    ...call,
    authorizedOperations: true,
  });
  const isChange = c.req.method !== 'GET' && c.req.method !== 'HEAD';
  // A broker reports the authorized operations only to a user with DESCRIBE, which ALTER implies.
  const required = [isChange ? 'alter' : 'describe', 'describe-configs'] as const;
  if (!required.every((operation) => authorizedOperations.includes(operation)))
    throw new ApiError(
      403,
      'CLUSTER_AUTHORIZATION_FAILED',
      `${isChange ? 'Changing connectors needs ALTER' : 'Viewing connectors needs DESCRIBE'} and DESCRIBE_CONFIGS on the cluster.`,
    );
  return {
    get: (path, schema) => worker.call(path, schema, { signal, credentials }),
    send: (method, path, body) => worker.call(path, z.unknown(), { method, body, signal, credentials }),
    validate: (plugin, body) =>
      // Apache Kafka Connect ignores the parameter.
      worker.call(workerPath`/connector-plugins/${plugin}/config/validate?verify=true`, WorkerValidation, {
        method: 'PUT',
        body,
        signal,
        credentials,
      }),
  };
}

/**
 * Lists the connectors for another view, which is useful without them. Looks up the active topics of at most
 * MAX_TOPIC_LOOKUPS source connectors.
 *
 * @returns undefined if there is no worker or the user may not view connectors, and an error if the worker
 *   fails or is slow
 */
export async function tryListConnectors(
  c: Context<ApiEnv>,
  connectWorker: ConnectWorker | undefined,
  { withTopics }: { readonly withTopics: boolean },
): Promise<ConnectorSummary[] | Error | undefined> {
  const timeout = new AbortController();
  const timer = c.var.clock.setTimer(LIST_TIMEOUT_MS, () => timeout.abort());
  const signal = AbortSignal.any([c.var.call.signal, timeout.signal]);
  try {
    const worker = await ifAvailable(authorizeWorker(c, connectWorker, signal));
    if (worker === undefined) return undefined;
    const connectors = await listConnectors(c, worker);
    const sources = connectors.filter(({ type, topics }) => type === 'source' && topics.length === 0);
    if (withTopics) await addActiveTopics(worker, sources.slice(0, MAX_TOPIC_LOOKUPS));
    return connectors;
  } catch (error) {
    if (signal.aborted) return new Error(`The Connect worker did not respond within ${LIST_TIMEOUT_MS} ms.`);
    const known = toApiError(error);
    if (known === undefined) throw error;
    return known;
  } finally {
    timer.cancel();
  }
}

async function listConnectors(c: Context<ApiEnv>, worker: AuthorizedWorker): Promise<ConnectorSummary[]> {
  const [found, groups] = await Promise.all([
    worker.get('/connectors?expand=status&expand=info', WorkerConnectors),
    fetchGroups(c),
  ]);
  return Object.entries(found).flatMap(([name, { status = NO_STATUS, info }]) =>
    info === undefined ? [] : summarize(name, status, info.config, groups),
  );
}

function addReadEndpoints(endpoints: Endpoints, authorize: Authorize): void {
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/connectors',
      tags,
      summary: 'List the connectors',
      request: { query: listQuery(['name', 'state', 'plugin', 'lag']) },
      responses: returnsJson('One page of connectors.', listPage(ConnectorSummary)),
    }),
    async (c) => {
      const worker = await authorize(c);
      const page = selectPage(await listConnectors(c, worker), c.req.valid('query'), ({ name }) => name);
      await addActiveTopics(worker, page.items);
      return c.json(page, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/connectors/{name}',
      tags,
      summary: 'Describe a connector, its tasks and its config',
      request: { params: NamePath },
      responses: returnsJson('The connector.', Connector),
    }),
    async (c) => {
      const worker = await authorize(c);
      const { name } = c.req.valid('param');
      const [config, status, groups] = await Promise.all([
        worker.get(workerPath`/connectors/${name}/config`, WorkerConfig),
        ifFound(worker.get(workerPath`/connectors/${name}/status`, WorkerStatus)),
        fetchGroups(c),
      ]);
      const definitions = await ifFound(fetchDefinitions(worker, config['connector.class'] ?? ''));
      const masked = maskConfig(config, definitions ?? []);
      const mask = (text: string): string => maskText(text, config, definitions ?? []);
      const captures = status?.tasks.flatMap((task) => task.capture ?? []) ?? [];
      const [capture] = captures;
      // Several tasks of a sink can report the same table.
      const byName = new Map(captures.flatMap((each) => each.tables).map((table) => [table.name, table]));
      const tables = Array.from(byName.values(), (table) =>
        table.reason === undefined ? table : { ...table, reason: mask(table.reason) },
      );
      const toStatus = ({ worker_id, trace, warning, ...reported }: z.infer<typeof WorkerState>) => ({
        state: taskState(reported),
        worker: worker_id ?? null,
        trace: trace ? mask(trace) : null,
        warning: warning ? mask(warning) : null,
      });
      const summary = summarize(name, status ?? NO_STATUS, config, groups);
      await addActiveTopics(worker, [summary]);
      // Apache Kafka Connect has no such endpoint.
      const held =
        summary.type === 'source'
          ? await ifFound(worker.get(workerPath`/connectors/${name}/resources`, WorkerResources))
          : undefined;
      return c.json(
        {
          ...summary,
          status: toStatus((status ?? NO_STATUS).connector),
          taskStatuses: (status?.tasks ?? []).map((task) => ({ id: task.id, ...toStatus(task) })),
          config: masked,
          capture:
            capture === undefined
              ? null
              : { ...capture, tableCount: Math.max(capture.tableCount, tables.length), tables },
          rejections: sumRejections(status ?? NO_STATUS),
          hasSlot: typeof held?.resources === 'string',
        },
        200,
      );
    },
  );
}

function sumRejections({ tasks }: z.infer<typeof WorkerStatus>): Connector['rejections'] {
  const sums = new Map<string, number>();
  for (const [reason, events] of tasks.flatMap(({ rejections = {} }) => Object.entries(rejections)))
    sums.set(reason, (sums.get(reason) ?? 0) + events);
  return sums.size === 0 ? null : Object.fromEntries(sums);
}

function addChangeEndpoints(endpoints: Endpoints, authorize: Authorize): void {
  const responses = returnsJson('The worker has accepted the change.', z.object({}));

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/connectors',
      tags,
      summary: 'Create a connector',
      request: { body: jsonBody(NewConnector) },
      responses,
    }),
    async (c) => {
      const worker = await authorize(c);
      const { name, config } = c.req.valid('json');
      await worker.send('POST', '/connectors', { name, config: { ...config, name } });
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'put',
      path: '/connectors/{name}/config',
      tags,
      summary: "Replace a connector's config. On a Moldau worker, ******** keeps a stored secret.",
      request: { params: NamePath, body: jsonBody(ConnectorConfig) },
      responses,
    }),
    async (c) => {
      const worker = await authorize(c);
      const [{ name }, { config }] = [c.req.valid('param'), c.req.valid('json')];
      const path = workerPath`/connectors/${name}/config`;
      const lost = findLostSecrets(config, await worker.get(path, WorkerConfig));
      if (lost.length > 0)
        throw new ApiError(
          400,
          'SECRET_REQUIRED',
          `The worker cannot keep a masked value. Enter ${lost.join(', ')} again.`,
        );
      await worker.send('PUT', path, { ...config, name });
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/connectors/{name}',
      tags,
      summary: 'Delete a connector. By default, its offsets remain.',
      request: { params: NamePath, query: DeleteQuery },
      responses,
    }),
    async (c) => {
      const worker = await authorize(c);
      const query = c.req.valid('query').release === 'true' ? '?release=true' : '';
      await worker.send('DELETE', workerPath`/connectors/${c.req.valid('param').name}` + query);
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/connectors/{name}/offsets',
      tags,
      summary: 'Reset the offsets of a stopped connector, so that it copies its data again',
      description: 'A Moldau worker responds with status 400 if the sink would skip the records anyway.',
      request: { params: NamePath },
      responses,
    }),
    async (c) => {
      const worker = await authorize(c);
      await worker.send('DELETE', workerPath`/connectors/${c.req.valid('param').name}/offsets`);
      return c.json({}, 200);
    },
  );

  for (const [action, { method, query, summary }] of Object.entries(ACTIONS))
    endpoints.openapi(
      createRoute({
        method: 'post',
        path: `/connectors/{name}/${action}`,
        tags,
        summary,
        request: { params: NamePath },
        responses,
      }),
      async (c) => {
        const worker = await authorize(c);
        await worker.send(method, workerPath`/connectors/${c.req.valid('param').name}/${action}` + query);
        return c.json({}, 200);
      },
    );
}

function addPluginEndpoints(endpoints: Endpoints, authorize: Authorize): void {
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/connector-plugins',
      tags,
      summary: "List the worker's connector plugins",
      responses: returnsJson('The plugins.', z.object({ items: z.array(Plugin) })),
    }),
    async (c) => {
      const plugins = await (await authorize(c)).get('/connector-plugins', WorkerPlugins);
      // Apache Kafka Connect lists each installed version of a plugin.
      const byName = new Map(plugins.map(({ class: name, type }) => [name, { name, type }]));
      return c.json({ items: [...byName.values()] }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/connector-plugins/{name}',
      tags,
      summary: "List a plugin's config definitions",
      request: { params: NamePath },
      responses: returnsJson('The definitions.', z.object({ items: z.array(ConfigDefinition) })),
    }),
    async (c) =>
      c.json({ items: await fetchDefinitions(await authorize(c), c.req.valid('param').name) }, 200),
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/connector-plugins/{name}/validate',
      tags,
      summary: 'Have the worker validate a config. The plugin may connect to its destination.',
      request: { params: NamePath, body: jsonBody(ConnectorConfig) },
      responses: returnsJson('The errors, which are empty for a valid config.', Validation),
    }),
    async (c) => {
      const worker = await authorize(c);
      const { name } = c.req.valid('param');
      const config = { ...c.req.valid('json').config, 'connector.class': name };
      const { configs, publishes } = await worker.validate(name, config);
      const errors = configs.flatMap(
        ({ value }) => value?.errors.map((message) => ({ name: value.name, message })) ?? [],
      );
      return c.json({ errors, ...(publishes && { publishes }) }, 200);
    },
  );
}

async function fetchDefinitions(worker: AuthorizedWorker, plugin: string): Promise<ConfigDefinition[]> {
  const definitions = await worker.get(workerPath`/connector-plugins/${plugin}/config`, WorkerDefinitions);
  return definitions.map(({ name, type, required, importance, default_value, documentation }) => ({
    name,
    type,
    required,
    important: importance === 'HIGH',
    defaultValue: default_value ?? null,
    documentation: documentation ?? '',
  }));
}

/** Resolves to undefined if the worker does not know the resource. */
function ifFound<Result>(result: Promise<Result>): Promise<Result | undefined> {
  return result.catch((error: unknown) => {
    if (toApiError(error)?.status === 404) return undefined;
    throw error;
  });
}

/** Fills in the topics that a connector has used (KIP-558), if its config names none. */
async function addActiveTopics(
  worker: AuthorizedWorker,
  connectors: readonly ConnectorSummary[],
): Promise<void> {
  const pending = connectors.filter(({ topics }) => topics.length === 0).values();
  const drain = async (): Promise<void> => {
    for (const connector of pending) {
      const { name } = connector;
      connector.topics =
        (await worker.get(workerPath`/connectors/${name}/topics`, WorkerTopics))[name]?.topics ?? [];
    }
  };
  // The topics are optional. A worker can have topic tracking disabled.
  await Promise.allSettled(Array.from({ length: TOPIC_REQUESTS }, drain));
}

/** Returns the groups that the user may describe, by name. */
async function fetchGroups(c: Context<ApiEnv>): Promise<ReadonlyMap<string, GroupActivity>> {
  const groups = await ifAvailable(c.var.activity.groups());
  return new Map(groups?.map((group) => [group.name, group]));
}

function summarize(
  name: string,
  { type, connector, tasks }: z.infer<typeof WorkerStatus>,
  config: Readonly<Record<string, string>>,
  groups: ReadonlyMap<string, GroupActivity>,
): ConnectorSummary {
  const groupId = config['consumer.override.group.id'] ?? config['group.id'] ?? `connect-${name}`;
  const group = type === 'sink' ? groups.get(groupId) : undefined;
  const topics = config['topics'] ?? config['topic'] ?? config['kafka.topic'] ?? '';
  return {
    name,
    type,
    plugin: config['connector.class'] ?? '',
    state: connectorState(connector, tasks, group),
    tasks: tasks.length,
    runningTasks: tasks.filter((task) => taskState(task) === 'RUNNING').length,
    hasWarning: tasks.some(({ warning }) => Boolean(warning)),
    topics: [...new Set(topics.split(',').map((topic) => topic.trim()))].filter((topic) => topic !== ''),
    group: type === 'sink' ? groupId : null,
    deadLetterTopic: config['errors.deadletterqueue.topic.name'] || defaultDeadLetterTopic(`connect-${name}`),
    lag: group?.lag ?? null,
    lagSeconds: group?.lagSeconds ?? null,
  };
}
