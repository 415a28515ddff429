// The route table of Kafka Connect's REST API.
//
// A route with `leaderOnly: true` is handled only by the leader of the worker group. Other workers forward
// such requests to the leader.

import { isObject, toDisplayText } from '@moldau/schemas/data/json';
import { CONNECT_API_VERSION } from '@moldau/protocol';
import type { RawConfig } from '../config/parse-config.ts';
import { describeGaps } from '../lifecycle/sink-watcher.ts';
import { loggerRecord, type TargetState } from '../worker/config-store.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import type { ArchiveFiles } from './archive-files.ts';
import { ConnectorChanges } from './connector-changes.ts';
import { ConnectorOffsets } from './connector-offsets.ts';
import { ConnectorPlugins } from './connector-plugins.ts';
import { ConnectorViews } from './connector-views.ts';
import { type Level, LEVELS, type Loggers } from './loggers.ts';
import { RestError } from './rest-error.ts';

interface RestRequest {
  /** The values of the path parameters, such as `:name`. */
  readonly params: Readonly<Record<string, string>>;
  readonly query: URLSearchParams;
  /** The parsed JSON body, or undefined if the request has none. */
  readonly body: unknown;
  /** Aborted when the client has disconnected. */
  readonly signal: AbortSignal;
}

export interface RestResponse {
  readonly status: number;
  readonly body?: unknown;
  readonly location?: string;
}

export interface Route {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly path: string;
  readonly leaderOnly?: boolean;
  /** Handles the request. Throws RestError for an error response. */
  readonly handle: (request: RestRequest) => RestResponse | Promise<RestResponse>;
}

const ok = (body: unknown): RestResponse => ({ status: 200, body });
const NO_CONTENT: RestResponse = { status: 204 };
const ACCEPTED: RestResponse = { status: 202 };

export function createRoutes(
  worker: ConnectWorker,
  loggers: Loggers,
  clusterId: string | null,
): readonly Route[] {
  let archiveFiles: ArchiveFiles | undefined;
  const plugins = new ConnectorPlugins(worker);
  const views = new ConnectorViews(worker);
  const changes = new ConnectorChanges(worker, plugins, views);
  return [
    {
      method: 'GET',
      path: '/',
      handle: () => ok({ version: CONNECT_API_VERSION, commit: 'moldau', kafka_cluster_id: clusterId }),
    },
    {
      method: 'GET',
      path: '/health',
      handle: () => {
        // Probes use this route, and restarting the worker does not repair a connector.
        const problems = worker.failedConnectors.map((name) => ({
          id: 'connector',
          message: `The connector ${name} has failed, or has set a table aside.`,
        }));
        for (const { name, expiresAtMs } of worker.stalls.stalled) {
          const expiry =
            expiresAtMs === undefined
              ? ''
              : ` Retention can delete its waiting records from ${new Date(expiresAtMs).toISOString()}.`;
          problems.push({
            id: 'stalled_connector',
            message: `The connector ${name} makes no progress.${expiry}`,
          });
        }
        for (const [name, gaps] of Map.groupBy(worker.sinkWatcher.gaps, ({ connector }) => connector))
          if (worker.connectors.get(name) !== undefined)
            problems.push({
              id: 'sink_gap',
              message: `The connector ${name} has a gap. ${describeGaps(gaps)}`,
            });
        const message = 'Worker has completed startup and is ready to handle requests.';
        return ok({ status: 'healthy', message, ...(problems.length > 0 && { problems }) });
      },
    },
    {
      method: 'GET',
      path: '/archives/:topic',
      handle: async ({ params: { topic = '' }, query, signal }) => {
        const { ArchiveFiles } = await import('./archive-files.ts');
        const body = await (archiveFiles ??= new ArchiveFiles(worker)).read(topic, query.get('path'), signal);
        return body === undefined ? NO_CONTENT : ok(body);
      },
    },
    ...readRoutes(worker, views),
    ...configRoutes(views, changes),
    ...lifecycleRoutes(views, changes),
    ...offsetRoutes(new ConnectorOffsets(worker, views)),
    ...pluginRoutes(plugins),
    ...loggerRoutes(worker, loggers),
  ];
}

function readRoutes(worker: ConnectWorker, views: ConnectorViews): readonly Route[] {
  const getRoute = (path: string, read: (name: string, task: string) => unknown): Route => ({
    method: 'GET',
    path: `/connectors/:name${path}`,
    handle: ({ params: { name = '', task = '' } }) => ok(read(name, task)),
  });
  const expansions: Readonly<Record<string, (name: string) => unknown>> = {
    status: (name) => views.status(name),
    info: (name) => views.info(views.requireConnector(name)),
  };
  return [
    {
      method: 'GET',
      path: '/connectors',
      handle: ({ query }) => {
        const { names } = worker.connectors;
        if (!query.has('expand')) return ok(names);
        const requestedExpansions = query.getAll('expand').filter((item) => Object.hasOwn(expansions, item));
        // A connector without a status is being created or deleted.
        const withStatus = names.filter((name) => worker.states.connector(name) !== undefined);
        return ok(
          Object.fromEntries(
            withStatus.map((name) => [
              name,
              Object.fromEntries(requestedExpansions.map((item) => [item, expansions[item]!(name)])),
            ]),
          ),
        );
      },
    },
    {
      method: 'PUT',
      path: '/connectors/:name/topics/reset',
      handle: async ({ params: { name = '' } }) => {
        const topicKeys = worker.states.topics(name);
        await worker.writeStates(...[...topicKeys.values()].map((key) => [key, null] as const));
        return ACCEPTED;
      },
    },
    getRoute('', (name) => views.info(views.requireConnector(name))),
    getRoute('/config', (name) => views.config(views.requireConnector(name))),
    {
      method: 'GET',
      path: '/connectors/:name/status',
      handle: async ({ params: { name = '' }, query }) => {
        // Behind a load balancer, another worker can have stored the caller's change.
        if (query.get('refresh') === 'true') await worker.refreshConfigs();
        return ok(views.status(name));
      },
    },
    getRoute('/topics', (name) => views.topics(name)),
    getRoute('/tasks', (name) => views.tasks(views.requireConnector(name))),
    getRoute('/tasks/:task/status', (name, task) => views.task(name, parseTaskId(task))),
  ];
}

function configRoutes(views: ConnectorViews, changes: ConnectorChanges): readonly Route[] {
  const info = (name: string): unknown => views.info(views.requireConnector(name));
  return [
    {
      method: 'POST',
      path: '/connectors',
      leaderOnly: true,
      handle: async ({ body }) => {
        const { name: requested, config, initial_state: state } = isObject(body) ? body : {};
        const name = typeof requested === 'string' ? requested.trim() : '';
        await changes.put(name, parseConfigBody(config), {
          replace: false,
          target: parseInitialState(state),
        });
        return { status: 201, body: info(name), location: `/connectors/${encodeURIComponent(name)}` };
      },
    },
    {
      method: 'PUT',
      path: '/connectors/:name/config',
      leaderOnly: true,
      handle: async ({ params: { name = '' }, body }) => {
        const created = await changes.put(name, parseConfigBody(body), { replace: true });
        return created
          ? { status: 201, body: info(name), location: `/connectors/${encodeURIComponent(name)}` }
          : ok(info(name));
      },
    },
    {
      method: 'PATCH',
      path: '/connectors/:name/config',
      leaderOnly: true,
      handle: async ({ params: { name = '' }, body }) => {
        await changes.patch(name, parseConfigBody(body));
        return ok(info(name));
      },
    },
    {
      method: 'DELETE',
      path: '/connectors/:name',
      leaderOnly: true,
      handle: async ({ params: { name = '' }, query }) => {
        await changes.remove(name, query.get('release') === 'true');
        return NO_CONTENT;
      },
    },
    {
      method: 'GET',
      path: '/connectors/:name/resources',
      handle: async ({ params: { name = '' } }) => ok({ resources: await changes.describeResources(name) }),
    },
  ];
}

function lifecycleRoutes(views: ConnectorViews, changes: ConnectorChanges): readonly Route[] {
  const stateRoute = (path: string, target: TargetState, response: RestResponse): Route => ({
    method: 'PUT',
    path: `/connectors/:name/${path}`,
    leaderOnly: true,
    handle: async ({ params: { name = '' } }) => {
      await changes.setTargetState(name, target);
      return response;
    },
  });
  return [
    stateRoute('pause', 'PAUSED', ACCEPTED),
    stateRoute('resume', 'STARTED', ACCEPTED),
    stateRoute('stop', 'STOPPED', NO_CONTENT),
    {
      method: 'POST',
      path: '/connectors/:name/restart',
      leaderOnly: true,
      handle: async ({ params: { name: connector = '' }, query }) => {
        const includeTasks = query.get('includeTasks') === 'true';
        const onlyFailed = query.get('onlyFailed') === 'true';
        const request = { connector, includeTasks, onlyFailed };
        await changes.restart(request);
        return includeTasks || onlyFailed
          ? { status: 202, body: views.status(connector, request) }
          : NO_CONTENT;
      },
    },
    {
      method: 'POST',
      path: '/connectors/:name/tasks/:task/restart',
      leaderOnly: true,
      handle: async ({ params: { name: connector = '', task = '' } }) => {
        await changes.restart({ connector, task: parseTaskId(task), includeTasks: true, onlyFailed: false });
        return NO_CONTENT;
      },
    },
  ];
}

function offsetRoutes(offsets: ConnectorOffsets): readonly Route[] {
  const path = '/connectors/:name/offsets';
  return [
    { method: 'GET', path, handle: async ({ params: { name = '' } }) => ok(await offsets.read(name)) },
    {
      method: 'PATCH',
      path,
      leaderOnly: true,
      handle: async ({ params: { name = '' }, body }) => ok(await offsets.alter(name, body)),
    },
    {
      method: 'DELETE',
      path,
      leaderOnly: true,
      handle: async ({ params: { name = '' } }) => ok(await offsets.reset(name)),
    },
  ];
}

function pluginRoutes(plugins: ConnectorPlugins): readonly Route[] {
  return [
    {
      method: 'GET',
      path: '/connector-plugins',
      handle: ({ query }) => ok(plugins.list(query.get('connectorsOnly')?.toLowerCase() !== 'false')),
    },
    {
      method: 'GET',
      path: '/connector-plugins/:plugin/config',
      handle: ({ params: { plugin = '' } }) => ok(plugins.definitions(plugin)),
    },
    {
      method: 'PUT',
      path: '/connector-plugins/:plugin/config/validate',
      handle: async ({ params: { plugin = '' }, query, body }) =>
        ok(
          await plugins.validate(plugin, parseConfigBody(body), {
            verifies: query.get('verify') === 'true',
            compares: query.get('compare') === 'true',
            probes: query.get('probe') === 'true',
            takeover: query.get('takeover') ?? undefined,
          }),
        ),
    },
  ];
}

function loggerRoutes(worker: ConnectWorker, loggers: Loggers): readonly Route[] {
  return [
    { method: 'GET', path: '/admin/loggers', handle: () => ok(loggers.all) },
    {
      method: 'GET',
      path: '/admin/loggers/:logger',
      handle: ({ params: { logger = '' } }) => {
        const level = loggers.get(logger);
        if (level === undefined) throw new RestError(404, `Logger ${logger} not found.`);
        return ok(level);
      },
    },
    {
      method: 'PUT',
      path: '/admin/loggers/:logger',
      handle: async ({ params: { logger = '' }, query, body }) => {
        const requested = isObject(body) ? body.level : undefined;
        if (typeof requested !== 'string')
          throw new RestError(400, "Desired 'level' parameter was not specified in request.");
        const level = requested.toUpperCase() as Level;
        if (!LEVELS.includes(level)) throw new RestError(404, `invalid log level '${requested}'.`);
        if (query.get('scope')?.toLowerCase() !== 'cluster')
          return ok(loggers.set(logger, level, worker.clock.now()));
        await worker.writeConfigs(loggerRecord(logger, level));
        return NO_CONTENT;
      },
    },
  ];
}

/**
 * The maximum number of entries in a connector config. It limits the cost of validation, which searches for a
 * similar known name for each unknown config.
 */
const MAX_CONFIGS = 500;

/**
 * Returns a request body as a connector config.
 *
 * @throws RestError 400 if it is not an object or has too many entries
 */
function parseConfigBody(value: unknown): RawConfig {
  if (!isObject(value)) throw new RestError(400, 'The config must be a JSON object of names and values.');
  if (Object.keys(value).length > MAX_CONFIGS)
    throw new RestError(400, `A connector can have at most ${MAX_CONFIGS} configs.`);
  return value;
}

/**
 * Parses a task id.
 *
 * @throws RestError 404 if it is not a number
 */
function parseTaskId(text: string): number {
  if (!/^\d+$/.test(text)) throw new RestError(404, 'HTTP 404 Not Found');
  return Number(text);
}

/**
 * Parses `initial_state`.
 *
 * @throws RestError 400 if it is not a valid state
 */
function parseInitialState(state: unknown): TargetState | undefined {
  if (state === undefined || state === null) return undefined;
  const target = ({ RUNNING: 'STARTED', PAUSED: 'PAUSED', STOPPED: 'STOPPED' } as const)[
    toDisplayText(state).toUpperCase() as 'RUNNING'
  ];
  if (target === undefined)
    throw new RestError(
      400,
      `"initial_state" must be one of RUNNING, PAUSED, STOPPED, but is ${toDisplayText(state)}`,
    );
  return target;
}
