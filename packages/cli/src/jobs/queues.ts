// `moldau queues list` and `moldau queues redrive`.

import type { Command } from 'commander';
import { addYesOption, clientCommand, commandAction } from '../command/client-command.ts';
import { noSuchGroup, usageFailure } from '../command/command-failure.ts';
import { collect } from '../command/option-values.ts';
import { formatCount, formatDuration, pluralize } from '../output/format.ts';

export function addQueuesList(parent: Command): void {
  clientCommand(parent, 'list [groups...]')
    .description(
      'Show the waiting, running, scheduled and dead jobs of share groups, and the age of the oldest.',
    )
    .action(
      commandAction(async (context, _options, names: string[]) => {
        const { describeQueues } = await import('@moldau/scheduler/admin');
        const all = await describeQueues(await context.kafka(), context.call);
        const missing = names.filter((name) => !all.some(({ group }) => group === name));
        if (missing.length > 0) throw noSuchGroup(...missing);
        const queues = all.filter(({ group }) => names.length === 0 || names.includes(group));
        const numbers = ['workers', 'waiting', 'running', 'scheduled', 'dead'] as const;
        await context.output.show({
          data: queues,
          tables: [
            {
              columns: [
                { head: 'group', shrinkTo: 20 },
                { head: 'topics', shrinkTo: 20 },
                ...[...numbers, 'oldest'].map((head) => ({ head, align: 'right' as const })),
              ],
              rows: queues.map((queue) => [
                queue.group,
                queue.topics.join(', '),
                ...numbers.map((name) => (queue[name] === null ? null : formatCount(queue[name]))),
                queue.oldestMs === null ? null : formatDuration(queue.oldestMs),
              ]),
              empty: 'There are no share groups.',
            },
          ],
        });
      }),
    );
}

export function addQueuesRedrive(parent: Command): void {
  addYesOption(clientCommand(parent, 'redrive <group>'))
    .description(
      'Give the dead jobs of a share group new attempts, and remove them from the topic dlq.GROUP.',
    )
    .option(
      '--to <topic>',
      'a topic to which jobs may be sent back; required unless the group has a retry topic (repeatable)',
      collect,
    )
    .action(
      commandAction<{ readonly to?: string[] }>(async (context, { to = [] }, group: string) => {
        const { describeQueues, redriveDeadJobs } = await import('@moldau/scheduler/admin');
        const kafka = await context.kafka();
        const queue = (await describeQueues(kafka, context.call)).find((each) => each.group === group);
        if (queue === undefined) throw noSuchGroup(group);
        if (!queue.hasRetryTopic && to.length === 0)
          throw usageFailure(
            `The group ${group} has no retry topic, so its jobs go back to their topics, where every group reads them.`,
            `Allow that with: ${queue.topics.map((topic) => `--to ${topic}`).join(' ')}`,
          );
        if (queue.dead !== 0)
          await context.confirm(`The dead jobs in ${queue.deadLetterTopic} will run again.`);
        const { redriven, kept } = await redriveDeadJobs(kafka, group, to, context.call);
        const rest = `${pluralize(kept, 'dead letter')} kept: not a complete copy of one of the group's jobs from the named topics`;
        await context.output.show({
          data: { redriven, kept },
          tables: [`${pluralize(redriven, 'job')} redriven${kept === 0 ? '' : `\n${rest}`}`],
        });
      }),
    );
}
