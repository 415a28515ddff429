// `moldau groups describe`: shows a group's state, members and assignments.

import type { Command } from 'commander';
import type { TopicPartition } from '@moldau/client';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { noSuchGroup } from '../command/command-failure.ts';
import { collectResults } from '../command/batch-results.ts';
import { fetchGroupHealth, formatProgress } from './health.ts';

export function addGroupsDescribe(parent: Command): void {
  clientCommand(parent, 'describe <groups...>').action(
    commandAction(async (context, _options, names: string[]) => {
      const admin = await context.admin();
      const results = await admin.groups.describe(names, context.call);
      const { done, exitCode } = collectResults(context, results, (name) => `group ${name}`);
      const groups = done.map(({ value }) => value);
      const dead = groups.filter(({ state }) => state === 'Dead');
      for (const { group } of dead) context.reportError(noSuchGroup(group));
      const existing = groups.filter(({ state }) => state !== 'Dead');
      if (existing.length > 0) {
        const health = await fetchGroupHealth(context);
        await context.output.show({
          data: existing.map((group) => ({ ...group, health: health?.get(group.group) })),
          tables: existing.flatMap((group) => [
            {
              fields: [
                ['group', group.group],
                ['state', group.state],
                ['type', group.type],
                ['assignor', group.assignor],
                ...(group.epoch === undefined ? [] : ([['epoch', group.epoch]] as const)),
                ['members', group.members.length],
                ...(health?.get(group.group) ?? []).map(
                  (topic) => ['progress', `${topic.topic}: ${formatProgress([topic])}`] as const,
                ),
              ],
            },
            {
              columns: [
                { head: 'member', shrinkTo: 16 },
                { head: 'instance', shrinkTo: 12 },
                { head: 'client', shrinkTo: 12 },
                'host',
                { head: 'partitions', shrinkTo: 20, align: 'left' },
              ],
              rows: group.members.map(({ memberId, instanceId, clientId, clientHost, assignment }) => [
                memberId,
                instanceId,
                clientId,
                clientHost,
                formatPartitions(assignment),
              ]),
              empty: 'The group has no members.',
            },
          ]),
        });
      }
      return dead.length > 0 ? (existing.length > 0 ? 4 : 3) : exitCode;
    }),
  );
}

/** Formats partitions as `orders: 0-2,5  audit: 1`. */
function formatPartitions(partitions: readonly TopicPartition[]): string {
  const topics = Map.groupBy(partitions, ({ topic }) => topic);
  return [...topics]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(
      ([topic, topicPartitions]) =>
        `${topic}: ${formatRanges(topicPartitions.map(({ partition }) => partition))}`,
    )
    .join('  ');
}

function formatRanges(numbers: readonly number[]): string {
  const ranges: [number, number][] = [];
  for (const number of numbers.toSorted((a, b) => a - b)) {
    const last = ranges.at(-1);
    if (last !== undefined && last[1] === number - 1) last[1] = number;
    else ranges.push([number, number]);
  }
  return ranges.map(([from, to]) => (from === to ? String(from) : `${from}-${to}`)).join(',');
}
