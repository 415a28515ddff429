// Steps shared by the scenarios.
import type { Member, ReceivedRecord, JoinOptions } from '../client.ts';
import { until } from '../deadline.ts';
import type { ScenarioContext } from '../scenario.ts';

/** Joins, waits for `count` records and leaves, committing if requested. Returns all delivered records. */
export async function readAll(
  context: ScenarioContext,
  options: JoinOptions,
  count: number,
): Promise<readonly ReceivedRecord[]> {
  const member = await context.join(options);
  await untilMembers([member], `${count} records`, () => member.received.records.length >= count);
  await member.leave();
  return member.received.records;
}

/**
 * Waits until `condition` holds, re-checking it whenever a member changes. The error shows each member's
 * progress.
 */
export function untilMembers(
  members: readonly Member[],
  description: string,
  condition: () => boolean,
): Promise<void> {
  const progress = (): string =>
    members
      .map(({ received, assigned }) => `${received.records.length} records in [${[...assigned].join(', ')}]`)
      .join(' and ');
  return until(
    members.map((member) => member.changes),
    description,
    condition,
    progress,
  );
}
