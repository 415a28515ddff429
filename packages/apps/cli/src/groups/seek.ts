// `moldau groups seek`: resets the committed offsets of an empty group.

import { readFileSync } from 'node:fs';
import type { SeekTarget } from '@moldau/client/admin';
import type { Command } from 'commander';
import { addYesOption, clientCommand, commandAction } from '../command/client-command.ts';
import { noSuchGroup, usageFailure } from '../command/command-failure.ts';
import { collectList, TIME_FORMATS, tryParseTime } from '../command/option-values.ts';
import { parseOffsets } from './offsets-file.ts';

interface SeekOptions {
  readonly to: string;
  readonly topic?: readonly string[];
  readonly dryRun?: boolean;
}

export function addGroupsSeek(parent: Command): void {
  addYesOption(clientCommand(parent, 'seek <group>'))
    .description(
      "Reset a group's committed offsets, or a share group's start offsets. Stop its members first.",
    )
    .requiredOption(
      '--to <position>',
      'earliest, latest, a time (2026-11-24T10:00, -2h), an offset (offset:100), a relative shift ' +
        '(shift:-100) or a file (file:offsets.csv)',
    )
    .option(
      '-t, --topic <name>',
      'only this topic, or one partition of it (orders:3); may be repeated',
      collectList,
    )
    .option('--dry-run', 'show the new offsets without committing them')
    .action(
      commandAction<SeekOptions>(async (context, options, group: string) => {
        const target = parseTarget(options.to, Date.now(), (file) => readFileSync(file, 'utf8'));
        const admin = await context.admin();
        const topics = options.topic?.map(parseTopicSelector);
        const call = { ...context.call, ...(topics === undefined ? {} : { topics }) };
        const plan = await admin.groups
          .seek(group, target, { ...call, dryRun: true })
          .catch(async (error: unknown) => {
            if (topics !== undefined || !/no committed offsets/.test((error as Error).message)) throw error;
            const groups = await admin.groups.list(context.call);
            if (!groups.some((each) => each.group === group)) throw noSuchGroup(group);
            throw usageFailure(
              `Group ${group} has no committed offsets.`,
              'Specify the topics with --topic.',
            );
          });
        const dryRun = options.dryRun === true;
        let steps = plan;
        if (!dryRun && plan.length > 0) {
          await context.confirm(
            `The offsets of group ${group} will be reset to ${options.to} for ${plan.length} partition${plan.length === 1 ? '' : 's'}.`,
          );
          steps = await admin.groups.seek(group, target, call);
        }
        await context.output.show({
          data: steps,
          tables: [
            {
              columns: [
                { head: 'topic', shrinkTo: 20 },
                'partition',
                { head: 'from', align: 'right' },
                { head: dryRun ? 'would move to' : 'to', align: 'right' },
                { head: 'by', align: 'right' },
              ],
              rows: steps.map(({ topic, partition, from, to }) => [
                topic,
                partition,
                from,
                to,
                from === undefined ? null : formatSigned(to - from),
              ]),
              empty: `Group ${group} has no committed offsets. Specify the topics with --topic.`,
            },
          ],
        });
      }),
    );
}

const formatSigned = (value: number): string => (value > 0 ? `+${value}` : String(value));

function parseTopicSelector(text: string): string | { topic: string; partition: number } {
  const match = /^(.+):(\d+)$/.exec(text);
  return match === null ? text : { topic: match[1]!, partition: Number(match[2]) };
}

/**
 * Parses the value of --to.
 * @throws CommandFailure if the value is invalid or names an unreadable file
 */
export function parseTarget(text: string, now: number, readFile: (path: string) => string): SeekTarget {
  if (text === 'earliest' || text === 'latest') return text;
  const [, kind, rest] = /^(offset|shift|file|time):(.+)$/s.exec(text) ?? [];
  if (kind === 'file') {
    try {
      return { offsets: parseOffsets(readFile(rest!), rest!) };
    } catch (error) {
      throw (error as NodeJS.ErrnoException).code === undefined
        ? error
        : usageFailure(`Cannot read the file: ${(error as Error).message}`);
    }
  }
  if ((kind === 'offset' && /^\d+$/.test(rest!)) || (kind === 'shift' && /^[-+]?\d+$/.test(rest!))) {
    const number = Number(rest);
    if (Number.isSafeInteger(number)) return kind === 'offset' ? { offset: number } : { shift: number };
  }
  const time = tryParseTime(kind === 'time' ? rest! : text, now);
  if (time !== undefined) return { time };
  throw usageFailure(
    `"${text}" is not a valid seek target.`,
    `Use earliest, latest, offset:100, shift:-100, file:offsets.csv or a time: ${TIME_FORMATS}.`,
  );
}
