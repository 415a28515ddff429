// `moldau schedules list`, `moldau schedules cancel` and `moldau schedules deliver`.

import { toJsonBytes } from '@moldau/client/record-lines';
import type { RepeatRule } from '@moldau/client';
import type { Command } from 'commander';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { notFound } from '../command/command-failure.ts';
import { integerInRange } from '../command/option-values.ts';
import { formatCount, formatDuration, formatTimestamp } from '../output/format.ts';

const PREVIEW_BYTES = 60;

const loadAdmin = () => import('@moldau/scheduler/admin');

export function addSchedulesList(parent: Command): void {
  clientCommand(parent, 'list [topic]')
    .description(
      'Show the topics that have scheduled records. With a topic, show its failed schedules and those that ' +
        'are due first.',
    )
    .option('-n, --limit <n>', 'with a topic: the maximum number of schedules', integerInRange(1, 10_000), 20)
    .action(
      commandAction<{ readonly limit: number }>((context, { limit }, topic: string | undefined) =>
        topic === undefined ? showTopics(context) : showSchedules(context, topic, limit),
      ),
    );
}

export function addSchedulesCancel(parent: Command): void {
  clientCommand(parent, 'cancel <topic> <id>')
    .description('Cancel a pending or failed schedule. An unknown id has no effect.')
    .action(
      commandAction(async (context, _options, topic: string, id: string) => {
        await (await loadAdmin()).cancelSchedule(await context.kafka(), topic, id, context.call);
        await context.output.show({
          data: { topic, id },
          tables: [`Canceled the schedule ${id}, if there was one`],
        });
      }),
    );
}

export function addSchedulesDeliver(parent: Command): void {
  clientCommand(parent, 'deliver <topic> <id>')
    .description('Make a pending or failed schedule due now.')
    .action(
      commandAction(async (context, _options, topic: string, id: string) => {
        if (!(await (await loadAdmin()).deliverNow(await context.kafka(), topic, id, context.call)))
          throw notFound(
            `The topic ${topic} has no schedule with the id ${id}.`,
            `It may have been delivered. List the schedules with: moldau schedules list ${topic}`,
          );
        await context.output.show({ data: { topic, id }, tables: [`${id} is due now`] });
      }),
    );
}

async function showTopics(context: CommandContext): Promise<void> {
  const topics = await (await loadAdmin()).describeScheduledTopics(await context.kafka(), context.call);
  await context.output.show({
    data: topics,
    tables: [
      {
        columns: [
          { head: 'topic', shrinkTo: 20 },
          { head: 'pending', align: 'right' },
          { head: 'failed', align: 'right' },
          'next',
          'state',
          'reason',
        ],
        rows: topics.map(({ topic, pending, isExact, failed, nextDueMs, state, reason }) => [
          topic,
          pending === null ? null : `${isExact ? '' : 'about '}${formatCount(pending)}`,
          failed,
          nextDueMs === null ? null : formatDue(nextDueMs),
          state,
          state === 'starting' ? 'No scheduler has reported. Start one, or see its log.' : reason,
        ]),
        empty: 'No topic has scheduled records.',
      },
    ],
  });
}

async function showSchedules(context: CommandContext, topic: string, limit: number): Promise<void> {
  const schedules = await (
    await loadAdmin()
  ).listSchedules(await context.kafka(), topic, limit, context.call);
  const preview = (bytes: Uint8Array | null): string | null =>
    bytes &&
    Buffer.from(bytes.subarray(0, PREVIEW_BYTES)).toString() + (bytes.length > PREVIEW_BYTES ? '…' : '');
  const hasRepeats = schedules.some(({ repeat }) => repeat !== null);
  const hasFailed = schedules.some(({ error }) => error !== null);
  await context.output.show({
    data: schedules.map((each) => ({ ...each, key: toJsonBytes(each.key), value: toJsonBytes(each.value) })),
    tables: [
      {
        columns: [
          'id',
          'due',
          '',
          ...(hasRepeats ? ['repeats'] : []),
          { head: 'key', shrinkTo: 8 },
          { head: 'value', shrinkTo: 12 },
          ...(hasFailed ? ['error'] : []),
        ],
        rows: schedules.map(({ id, dueMs, repeat, key, value, error }) => [
          id,
          formatTimestamp(dueMs),
          error === null ? formatDue(dueMs) : 'failed',
          ...(hasRepeats ? [repeat && formatRepeat(repeat)] : []),
          preview(key),
          preview(value),
          ...(hasFailed ? [error] : []),
        ]),
        empty: `The topic ${topic} has no scheduled records.`,
      },
    ],
  });
}

function formatRepeat({ cron, timeZone = 'UTC', every }: RepeatRule): string {
  return every === undefined ? `${cron} (${timeZone})` : `every ${formatDuration(every)}`;
}

function formatDue(dueMs: number): string {
  const ms = dueMs - Date.now();
  return ms >= 0 ? `in ${formatDuration(ms)}` : `${formatDuration(-ms)} ago`;
}
