// Lists the groups and connectors that have work and make no progress, for the overview.
//
// Invariant: a sink is reported once, as a connector. Its group is reported only if no worker describes it.
import type { GroupActivity } from '../../activity/activity-contract.ts';
import { groupCondition } from '../../activity/group-condition.ts';
import type { ConnectorSummary } from '../connectors/connector-contract.ts';
import { connectorOfGroup, isUnhealthy, type UnhealthyState } from '../connectors/connector-state.ts';
import type { ConsoleProblemCode, Overview } from './overview-contract.ts';

type Problem = Overview['problems'][number];

/** More problems of one kind are only counted. */
const MAX_LISTED = 5;

/** Any visitor can cause the warning of a collector, so only this source's is a problem. */
const CDC_SOURCE = /^postgres-source$|\bPostgresConnector$/;
const SEE_ERROR = "The connector's page shows the error.";
const MAY_BUFFER =
  "Check its destination and the worker's log, unless it publishes files less often than that.";
const CONNECTOR_PROBLEMS: Readonly<
  Record<UnhealthyState, readonly [ConsoleProblemCode, what: string, action: string]>
> = {
  FAILED: ['failing_connector.failed', 'has failed', `${SEE_ERROR} Fix it, and restart the connector.`],
  STALLED: ['failing_connector.stalled', 'makes no progress, and keeps trying', SEE_ERROR],
  NEVER_COMMITTED: [
    'failing_connector.never_committed',
    'has never committed, and records have waited for over two minutes',
    MAY_BUFFER,
  ],
  NOT_COMMITTING: [
    'failing_connector.not_committing',
    'has not committed for over two minutes, although records are waiting',
    MAY_BUFFER,
  ],
};

type Warning = Omit<Problem, 'severity' | 'brokerIds'> & { readonly code: ConsoleProblemCode };

/** @param connectors an error if the worker failed, or undefined if there is none for this user */
export function listPipelineProblems(
  groups: readonly GroupActivity[],
  connectors: readonly ConnectorSummary[] | Error | undefined,
): Problem[] {
  const known = connectors instanceof Error ? [] : (connectors ?? []);
  const ofSinks = known
    .filter(({ type, state, hasWarning }) => type === 'sink' && hasWarning && !isUnhealthy(state))
    .map(({ name }): Warning => ({
      id: 'sink_warning',
      code: 'sink_warning',
      values: [name],
      message: `The destination of ${name} can differ from its topics.`,
      action: "See the connector's warning, and its dead letters if it has any.",
      resource: { kind: 'connector', name },
    }));
  const ofSources = known
    .filter(({ plugin, state, hasWarning }) => hasWarning && CDC_SOURCE.test(plugin) && !isUnhealthy(state))
    .map(({ name }): Warning => ({
      id: 'source_warning',
      code: 'source_warning',
      values: [name],
      message: `The database or the topics of ${name} need attention.`,
      action: "The connector's warning has the reason and the remedy.",
      resource: { kind: 'connector', name },
    }));
  const sinkGroups = new Set(known.map(({ group }) => group));
  const ofGroups = groups
    .filter(({ name }) => !sinkGroups.has(name))
    .sort((a, b) => b.stalledSeconds - a.stalledSeconds)
    .flatMap((group) => checkGroup(group) ?? []);
  const warnings = [
    ...(connectors instanceof Error ? [describeWorkerFailure(connectors)] : []),
    ...limit(
      [...known.flatMap((connector) => checkConnector(connector) ?? []), ...ofSinks, ...ofSources],
      'connectors',
    ),
    ...limit(ofGroups, 'groups'),
  ];
  return warnings.map((warning) => ({ ...warning, severity: 'warning', brokerIds: [] }));
}

const describeLag = (lag: number | null): string => (lag ? ` Records waiting: ${lag}.` : '');

function checkConnector({ name, state, lag }: ConnectorSummary): Warning | undefined {
  if (!isUnhealthy(state)) return undefined;
  const [code, what, action] = CONNECTOR_PROBLEMS[state];
  return {
    id: 'failing_connector',
    code,
    values: [name, String(lag || '')],
    message: `Connector ${name} ${what}.${describeLag(lag)}`,
    action,
    resource: { kind: 'connector', name },
  };
}

function checkGroup(group: GroupActivity): Warning | undefined {
  const { name, type, lag, stalledSeconds } = group;
  const condition = groupCondition(group);
  // Some applications never commit, by design.
  if (condition === undefined || (condition === 'uncommitted' && connectorOfGroup(name) === undefined))
    return undefined;
  const minutes = Math.floor(stalledSeconds / 60);
  const values = [name, String(lag || ''), String(minutes)];
  const what =
    condition === 'stalled' ? `has made no progress for ${minutes} minutes` : 'has never committed an offset';
  if (type === 'share' && condition === 'stalled')
    return {
      id: 'stalled_queue',
      code: 'stalled_queue',
      values,
      message: `Queue ${name} has workers, but ${what}.${describeLag(lag)}`,
      action: "Check its workers' logs.",
      resource: { kind: 'queue', name },
    };
  return {
    id: 'stalled_group',
    code: `stalled_group.${condition}`,
    values,
    message: `Group ${name} has members, but ${what}.${describeLag(lag)}`,
    action: "Check its members' logs.",
    resource: { kind: 'group', name },
  };
}

function describeWorkerFailure({ message }: Error): Warning {
  const action = 'The state of its connectors is unknown.';
  return { id: 'connect_worker', code: 'connect_worker', values: [message], message, action };
}

function limit(warnings: readonly Warning[], plural: 'connectors' | 'groups'): Warning[] {
  const omitted = warnings.length - MAX_LISTED;
  if (omitted <= 0) return [...warnings];
  const rest: Warning = {
    id: warnings[0]!.id,
    code: `more_${plural}`,
    values: [String(omitted)],
    message: `More ${plural} with a problem: ${omitted}.`,
    action: `See the list of ${plural}.`,
  };
  return [...warnings.slice(0, MAX_LISTED), rest];
}
