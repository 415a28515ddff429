// Lists the groups and connectors that have work and make no progress, for the overview.
//
// Invariant: a sink is reported once, as a connector. Its group is reported only if no worker describes it.
import type { GroupActivity } from '../../activity/activity-contract.ts';
import { groupCondition } from '../../activity/group-condition.ts';
import type { ConnectorSummary } from '../connectors/connector-contract.ts';
import { connectorOfGroup, isUnhealthy, type UnhealthyState } from '../connectors/connector-state.ts';
import type { Overview } from './overview-contract.ts';

type Problem = Overview['problems'][number];

/** More problems of one kind are only counted. */
const MAX_LISTED = 5;

const SEE_ERROR = "The connector's page shows the error.";
const MAY_BUFFER =
  "Check its destination and the worker's log, unless it publishes files less often than that.";
const CONNECTOR_PROBLEMS: Readonly<Record<UnhealthyState, readonly [what: string, action: string]>> = {
  FAILED: ['has failed', `${SEE_ERROR} Fix it, and restart the connector.`],
  STALLED: ['makes no progress, and keeps trying', SEE_ERROR],
  NEVER_COMMITTED: ['has never committed, and records have waited for over two minutes', MAY_BUFFER],
  NOT_COMMITTING: ['has not committed for over two minutes, although records are waiting', MAY_BUFFER],
};

const warning = (id: string, message: string, action: string, resource?: Problem['resource']): Problem => ({
  id,
  severity: 'warning',
  message,
  action,
  brokerIds: [],
  ...(resource && { resource }),
});

const describeLag = (lag: number | null): string => (lag ? ` Records waiting: ${lag}.` : '');

/** @param connectors an error if the worker failed, or undefined if there is none for this user */
export function listPipelineProblems(
  groups: readonly GroupActivity[],
  connectors: readonly ConnectorSummary[] | Error | undefined,
): Problem[] {
  const known = connectors instanceof Error ? [] : (connectors ?? []);
  const ofConnectors = known.flatMap(({ name, state, lag }) => {
    if (!isUnhealthy(state)) return [];
    const [what, action] = CONNECTOR_PROBLEMS[state];
    const message = `Connector ${name} ${what}.${describeLag(lag)}`;
    return warning('failing_connector', message, action, { kind: 'connector', name });
  });
  const ofSinks = known
    .filter(({ type, state, hasWarning }) => type === 'sink' && hasWarning && !isUnhealthy(state))
    .map(({ name }) =>
      warning(
        'sink_warning',
        `The destination of ${name} can differ from its topics.`,
        "See the connector's warning, and its dead letters if it has any.",
        { kind: 'connector', name },
      ),
    );
  const sinkGroups = new Set(known.map(({ group }) => group));
  const ofGroups = groups
    .filter(({ name }) => !sinkGroups.has(name))
    .sort((a, b) => b.stalledSeconds - a.stalledSeconds)
    .flatMap((group) => {
      const { name, type, lag, stalledSeconds } = group;
      const condition = groupCondition(group);
      // Some applications never commit, by design.
      if (condition === undefined || (condition === 'uncommitted' && connectorOfGroup(name) === undefined))
        return [];
      const what =
        condition === 'stalled'
          ? `has made no progress for ${Math.floor(stalledSeconds / 60)} minutes`
          : 'has never committed an offset';
      const message = `${type === 'share' ? 'Share group' : 'Group'} ${name} has members, but ${what}.`;
      return warning('stalled_group', message + describeLag(lag), "Check its members' logs.", {
        kind: 'group',
        name,
      });
    });
  return [
    ...(connectors instanceof Error
      ? [warning('connect_worker', connectors.message, 'The state of its connectors is unknown.')]
      : []),
    ...limit([...ofConnectors, ...ofSinks], 'connectors'),
    ...limit(ofGroups, 'groups'),
  ];
}

function limit(problems: readonly Problem[], plural: string): Problem[] {
  const omitted = problems.length - MAX_LISTED;
  if (omitted <= 0) return [...problems];
  const rest = warning(
    problems[0]!.id,
    `More ${plural} with a problem: ${omitted}.`,
    `See the list of ${plural}.`,
  );
  return [...problems.slice(0, MAX_LISTED), rest];
}
