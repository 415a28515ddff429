// Plans the `connectors:` section through Kafka Connect's REST API.
//
// A Moldau worker masks secrets, so only the worker can tell whether one has changed. It reports that with
// the validation. Kafka Connect returns secrets in clear text. A Moldau worker can try the credentials of
// a changed sink, so a wrong password never replaces one that works.
//
// Invariants:
// - A plan names the configs that change, and their hosts. It shows no other value, except the class.
// - A file from outside of the project reaches no destination before the plan is confirmed.
// - A connector keeps its state, such as PAUSED, and its offsets.
// - Deletions come first, because a new connector can need the port or the replication slot of an old one.

import { MoldauError } from '@moldau/primitives';
import { MASKED_CONFIGS, maskedConfigNames, SECRET_MASK } from '@moldau/primitives/config';
import { BUILT_IN_CONNECT, ErrorCode } from '@moldau/protocol';
import { takeoverRequest, takeoverResponse } from '@moldau/protocol/messages/takeover';
import { hideSecrets, type Project, type ProjectConnector } from '../file/project.ts';
import { type ConnectApi, mergePlans, type SectionPlan, type Target } from './change.ts';
import { describeHosts } from './describe-hosts.ts';
import { findOmittedConfigs } from './omitted-configs.ts';

type Config = ProjectConnector['config'];

interface Validation {
  readonly configs: readonly { readonly value: { name: string; errors: readonly string[] } | null }[];
  readonly warnings?: readonly string[];
  readonly changed_configs?: readonly string[];
  readonly publishes?: readonly string[];
  readonly foreign_destinations?: readonly string[];
}

/** A connector of the cluster that the file deletes or does not list. */
interface FormerConnector {
  readonly name: string;
  readonly config: Config;
  readonly isDeleted: boolean;
}

const PROBE = '&probe=true';
const CONFIG_TOPICS = new Set([BUILT_IN_CONNECT.configTopic, 'connect-configs']);

export async function planConnectors({ connectors, inputs }: Project, target: Target): Promise<SectionPlan> {
  if (connectors.length === 0) return { notes: describeUnlisted(await listIfAvailable(target)) };
  const api = await target.connect();
  const existing = new Set((await api.call('GET', '/connectors')) as string[]);
  const unlisted = [...existing.difference(new Set(connectors.map(({ name }) => name)))];
  const deleted = connectors.flatMap(({ name, absent }) => (absent && existing.has(name) ? name : []));
  const wanted = connectors.filter(({ absent }) => !absent);
  const former: FormerConnector[] = [];
  if (wanted.some(({ name }) => !existing.has(name)))
    for (const name of [...deleted, ...unlisted]) {
      const config = await getIfFound<Config>(api, `${pathOf(name)}/config`);
      if (config !== undefined) former.push({ name, config, isDeleted: deleted.includes(name) });
    }
  const plans: SectionPlan[] = [];
  for (const name of deleted) plans.push(await planDeletion(name, api));
  for (const connector of wanted) {
    const stored = existing.has(connector.name) ? await readConnectorConfig(api, connector.name) : undefined;
    const readsOutside = inputs.some(
      ({ kind, name, isOutside }) => isOutside && kind === 'connector' && name === connector.name,
    );
    const probes = target.probesConnectors === true && !readsOutside;
    const takesOver = probes && target.takesOver === true;
    const query = takesOver ? `${PROBE}&takeover=dry-run` : probes ? PROBE : '';
    const validation = await validate(toSubmitted(connector, stored), api, query);
    plans.push(planTakeover(connector, stored, validation, api, target));
    plans.push(await planConnector(connector, stored, former, api, validation));
  }
  return mergePlans([...plans, { notes: describeUnlisted(unlisted) }]);
}

export async function readConnectorConfig(api: ConnectApi, name: string): Promise<Config> {
  return (await api.call('GET', `${pathOf(name)}/config`)) as Config;
}

async function planConnector(
  connector: ProjectConnector,
  stored: Config | undefined,
  former: readonly FormerConnector[],
  api: ConnectApi,
  validation: Validation,
): Promise<SectionPlan> {
  const { name } = connector;
  const config = toSubmitted(connector, stored);
  const unknownSecrets = Object.keys(config).filter(
    (key) => config[key] === SECRET_MASK && stored?.[key] === undefined,
  );
  const errors =
    unknownSecrets.length > 0
      ? unknownSecrets.map((key) => ({
          name: key,
          errors: ['has no stored value to keep. Write ${env:NAME} instead'],
        }))
      : validation.configs.flatMap(({ value }) => value ?? []);
  const problems = errors.flatMap((each) =>
    each.errors.map((message) => ({
      path: ['connectors', name, ...(each.name in connector.config ? [each.name] : [])],
      message: hideSecrets(message, connector),
    })),
  );
  for (const message of findOmittedConfigs(config, stored ?? {}))
    problems.push({ path: ['connectors', name], message });
  if (problems.length > 0) return { problems };

  const notes = (validation.warnings ?? []).map((warning) => `${name}: ${hideSecrets(warning, connector)}`);
  const publishes = validation.publishes?.map((line) => hideSecrets(line, connector));
  const change = { kind: 'connector', name, ...(publishes && { publishes }) } as const;
  const apply = () =>
    api.call('PUT', `${pathOf(name)}/config`, config).catch((error: unknown) => {
      if (error instanceof Error && statusOf(error) !== undefined)
        error.message = hideSecrets(error.message, connector);
      throw error;
    });
  if (stored === undefined) {
    const details = [
      `connector.class: ${hideSecrets(config['connector.class']!, connector)}`,
      ...describeHosts(connector),
    ];
    const risks = former.filter((each) => looksEqual(config, each.config)).map(describeRename);
    return { notes, changes: [{ action: 'create', ...change, details, risks, apply }] };
  }
  const changed =
    validation.changed_configs ??
    Object.keys({ ...stored, ...config }).filter((key) => stored[key] !== config[key]);
  if (changed.length === 0) return { notes: [...notes, ...(await findFailure(name, api))] };
  // The user has not written this config, and it changes with the placeholders.
  const shown = changed.length === 1 ? changed : changed.filter((key) => key !== MASKED_CONFIGS);
  const details = shown.map(
    (key) => `${key in config ? (key in stored ? 'change' : 'add') : 'remove'} ${key}`,
  );
  details.push(...describeHosts(connector));
  return { notes, changes: [{ action: 'update', ...change, details, apply }] };
}

/** The higher owner epoch stops the former owner's running sinks, and the new owner keeps them away. */
function planTakeover(
  connector: ProjectConnector,
  stored: Config | undefined,
  { foreign_destinations: foreign = [] }: Validation,
  api: ConnectApi,
  { kafka: { cluster }, call }: Target,
): SectionPlan {
  if (foreign.length === 0) return {};
  const risks = foreign.map((each) => `takes ${hideSecrets(each, connector)} from another cluster`);
  const apply = async (): Promise<void> => {
    const takeover = { request: takeoverRequest, response: takeoverResponse };
    if ((await cluster.version('any', takeover, call)) !== undefined) {
      const { message } = await cluster.request('any', takeover, { dryRun: false }, call);
      if (message.errorCode !== ErrorCode.NONE)
        throw new MoldauError(
          'TAKEOVER_FAILED',
          message.errorMessage ?? 'A takeover requires ALTER on the cluster.',
        );
    }
    await validate(toSubmitted(connector, stored), api, `${PROBE}&takeover=true`);
  };
  return {
    changes: [{ action: 'update', kind: 'connector', name: connector.name, details: [], risks, apply }],
  };
}

/** A file without connectors needs no worker, but the user may have just removed the last one. */
async function listIfAvailable({ kafka, call, connect }: Target): Promise<string[]> {
  const topics = await kafka.admin.topics.list({ ...call, internal: true });
  if (!topics.some(({ name }) => CONFIG_TOPICS.has(name))) return [];
  try {
    return (await (await connect()).call('GET', '/connectors')) as string[];
  } catch {
    call?.signal?.throwIfAborted();
    return [];
  }
}

function describeUnlisted(names: readonly string[]): string[] {
  if (names.length === 0) return [];
  return [
    `Connectors that are not in the file keep running: ${names.join(', ')}. To delete one, list it with ` +
      '"absent: true".',
  ];
}

/** A masked value cannot be compared, so it counts as equal. */
function looksEqual(config: Config, stored: Config): boolean {
  return Object.keys({ ...config, ...stored }).every(
    (key) =>
      key === 'name' ||
      key === MASKED_CONFIGS ||
      stored[key] === config[key] ||
      (key in config && stored[key]?.includes(SECRET_MASK)),
  );
}

function describeRename({ name, isDeleted }: FormerConnector): string {
  const risk = `looks like a rename: without the offsets of ${name}, it can copy all data again`;
  return isDeleted ? risk : `${risk}, and both will run`;
}

/** Asks the worker to mask the configs that have resolved values. `********` keeps a stored value. */
function toSubmitted({ name, config, secrets }: ProjectConnector, stored: Config = {}): Config {
  const masked = new Set([...maskedConfigNames(config), ...secrets.keys()]);
  return {
    ...config,
    ...Object.fromEntries(Object.entries(stored).filter(([key]) => config[key] === SECRET_MASK)),
    ...(secrets.size > 0 && { [MASKED_CONFIGS]: [...masked].sort().join(',') }),
    name,
  };
}

async function validate(config: Config, api: ConnectApi, query: string): Promise<Validation> {
  const plugin = encodeURIComponent(config['connector.class']!);
  try {
    return (await api.call(
      'PUT',
      `/connector-plugins/${plugin}/config/validate?compare=true${query}`,
      config,
    )) as Validation;
  } catch (error) {
    if (statusOf(error) !== 400) throw error;
    return { configs: [{ value: { name: '', errors: [(error as Error).message] } }] };
  }
}

async function findFailure(name: string, api: ConnectApi): Promise<string[]> {
  const status = await getIfFound<{ connector: { state: string }; tasks: { state: string }[] }>(
    api,
    `${pathOf(name)}/status`,
  );
  const hasFailed =
    status !== undefined && [status.connector, ...status.tasks].some(({ state }) => state === 'FAILED');
  return hasFailed ? [`The connector ${name} has failed. "moldau connect status ${name}" shows why.`] : [];
}

/** It also drops a source's replication slot, which would otherwise fill the disk of its database. */
async function planDeletion(name: string, api: ConnectApi): Promise<SectionPlan> {
  const { resources = null } =
    (await getIfFound<{ resources: string | null }>(api, `${pathOf(name)}/resources`)) ?? {};
  const risks = [resources === null ? 'stops copying data' : `deletes its offsets and ${resources}`];
  const apply = () => api.call('DELETE', pathOf(name) + (resources === null ? '' : '?release=true'));
  return { changes: [{ action: 'delete', kind: 'connector', name, details: [], risks, apply }] };
}

async function getIfFound<Body>(api: ConnectApi, path: string): Promise<Body | undefined> {
  try {
    return (await api.call('GET', path)) as Body;
  } catch (error) {
    if (statusOf(error) === 404) return undefined;
    throw error;
  }
}

const pathOf = (name: string): string => `/connectors/${encodeURIComponent(name)}`;

const statusOf = (error: unknown): number | undefined => (error as { status?: number }).status;
