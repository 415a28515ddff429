// Derives the state that the console shows for a connector. Kafka Connect calls a task RUNNING even while it
// makes no progress. The page also uses this module, so it must not import the server's code.
import type { GroupActivity } from '../../activity/activity-contract.ts';
import { groupCondition } from '../../activity/group-condition.ts';

/** The states that need attention, worst first. Only FAILED is one of Kafka Connect's. */
const UNHEALTHY_STATES = ['FAILED', 'STALLED', 'NEVER_COMMITTED', 'NOT_COMMITTING'] as const;

export type UnhealthyState = (typeof UNHEALTHY_STATES)[number];

interface ReportedStatus {
  readonly state: string;
  /** Only a Moldau worker reports that a task makes no progress. */
  readonly condition?: string | undefined;
}

export const isUnhealthy = (state: string | undefined): state is UnhealthyState =>
  UNHEALTHY_STATES.some((each) => each === state);

/** @param group a sink's consumer group, if the user may see it */
export function connectorState(
  connector: ReportedStatus,
  tasks: readonly ReportedStatus[],
  group: GroupActivity | undefined,
): string {
  const states = [connector, ...tasks].map(taskState);
  const worst = UNHEALTHY_STATES.find((state) => states.includes(state));
  const fromGroup =
    connector.state === 'RUNNING' && group !== undefined ? stateOfSinkGroup(group) : undefined;
  return worst ?? fromGroup ?? connector.state;
}

/** Returns what a running sink's group reveals without the worker. */
export function stateOfSinkGroup(group: GroupActivity): UnhealthyState | undefined {
  const condition = groupCondition(group);
  return condition && (condition === 'stalled' ? 'NOT_COMMITTING' : 'NEVER_COMMITTED');
}

/** Kafka Connect and Moldau name a sink connector's group after the connector. */
export const connectorOfGroup = (group: string): string | undefined => /^connect-(.+)$/s.exec(group)?.[1];

export function taskState({ state, condition }: ReportedStatus): string {
  return condition === undefined ? state : 'STALLED';
}
