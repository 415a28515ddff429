// `moldau groups lag`: shows consumer lag, once or periodically.
//
// With --watch on a terminal, the table is redrawn in place and includes the consumption rate. Otherwise each
// sample is appended to the output (one line per sample with -o json).

import { setTimeout as pause } from 'node:timers/promises';
import type { Admin } from '@moldau/client';
import type { CallOptions, GroupLag, ShareGroupOffset } from '@moldau/client/admin';
import type { Command } from 'commander';
import { partitionKey } from '@moldau/primitives';
import { collectResults } from '../command/batch-results.ts';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { collectList, integerInRange, parseDuration } from '../command/option-values.ts';
import { formatCount, formatNames } from '../output/format.ts';
import { renderView, type View } from '../output/output.ts';
import { fetchGroupHealth, formatProgress, type TopicHealth } from './health.ts';

/**
 * Converts a share group's offsets to the structure that is used for a consumer group's lag. The
 * share-partition start offset takes the place of the committed offset.
 *
 * The lag is not computed here. The broker reports it (Kafka 4.2 and later). It can be less than the end
 * offset minus the start offset, because some records after the start offset might already be acknowledged.
 * @param getEndOffset returns the partition's log end offset, or undefined if it is unknown
 */
export function toShareGroupLag(
  group: string,
  offsets: readonly ShareGroupOffset[],
  getEndOffset: (partition: ShareGroupOffset) => number | undefined,
): GroupLag {
  const partitions = offsets.map((offset) => ({
    topic: offset.topic,
    partition: offset.partition,
    // A negative start offset means that the group has not started on this partition.
    committed: offset.startOffset < 0 ? undefined : offset.startOffset,
    start: undefined,
    end: getEndOffset(offset),
    lag: offset.lag,
    metadata: '',
  }));
  return { group, partitions, total: partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0) };
}

/** Fetches the lag of the given share groups. Groups whose offsets cannot be fetched are omitted. */
async function fetchShareGroupLags(
  admin: Admin,
  groups: readonly string[],
  topics: readonly string[] | undefined,
  call: CallOptions,
): Promise<readonly GroupLag[]> {
  if (groups.length === 0) return [];
  const groupOffsets = [...(await admin.shareGroups.offsets(groups, call))]
    .filter((result) => result.error === undefined)
    .map(({ item, value }) => ({
      group: item,
      offsets: value.filter(({ topic }) => topics?.includes(topic) ?? true),
    }));
  const uniquePartitions = new Map(
    groupOffsets.flatMap(({ offsets }) => offsets.map((offset) => [partitionKey(offset), offset] as const)),
  );
  const offsetSpecs = [...uniquePartitions.values()].map(({ topic, partition }) => ({
    topic,
    partition,
    at: 'latest' as const,
  }));
  const endOffsets = new Map(
    [...(await admin.offsets.list(offsetSpecs, call))].map(
      ({ item, value }) => [partitionKey(item), value?.offset] as const,
    ),
  );
  return groupOffsets.map(({ group, offsets }) =>
    toShareGroupLag(group, offsets, (offset) => endOffsets.get(partitionKey(offset))),
  );
}

/** `health` is undefined if the brokers do not report it. */
type ReportedLag = GroupLag & { readonly health: readonly TopicHealth[] | undefined };

/** Adds the topics in which a group has never committed. Their lag counts from the log start. */
async function addUncommittedTopics(
  admin: Admin,
  lag: GroupLag,
  topics: readonly string[],
  call: CallOptions,
): Promise<GroupLag> {
  if (topics.length === 0) return lag;
  const added = (await admin.groups.lag(lag.group, { ...call, topics })).partitions.map((partition) => {
    const { start, end } = partition;
    return {
      ...partition,
      lag: partition.lag ?? (start === undefined || end === undefined ? undefined : end - start),
    };
  });
  const partitions = [...lag.partitions.filter(({ topic }) => !topics.includes(topic)), ...added];
  return { ...lag, partitions, total: partitions.reduce((sum, partition) => sum + (partition.lag ?? 0), 0) };
}

interface LagOptions {
  readonly watch?: boolean;
  readonly interval?: number;
  readonly rounds?: number;
  readonly topic?: readonly string[];
  readonly max?: number;
}

const DEFAULT_INTERVAL_MS = 2000;
/** A group that keeps up is less than this far behind. */
const NOTABLE_LAG_MS = 60_000;
const HOME_AND_CLEAR_BELOW = '\u001b[H\u001b[J';
const CLEAR = '\u001b[2J\u001b[H';

export function addGroupsLag(parent: Command): void {
  clientCommand(parent, 'lag [groups...]')
    .description('Show the lag of the named groups (default: all groups that consume a topic).')
    .option('-w, --watch', 'keep refreshing until Ctrl-C')
    .option(
      '--interval <duration>',
      `with --watch: refresh interval (default: ${DEFAULT_INTERVAL_MS / 1000}s)`,
      parseDuration,
    )
    .option('--rounds <n>', 'with --watch: exit after this many refreshes', integerInRange(1))
    .option('-t, --topic <name>', 'only this topic; may be repeated', collectList)
    .option('--max <n>', "exit with code 6 if a group's total lag exceeds this", integerInRange(0))
    .action(
      commandAction<LagOptions>(async (context, options, names: string[]) => {
        const admin = await context.admin();
        if (options.watch === true) return watch(context, admin, options, names);
        const { lags, exitCode } = await sampleLag(context, admin, options, names);
        if (lags.length > 0 || exitCode === EXIT.ok) await context.output.show(toView(lags, undefined));
        const { max } = options;
        return exitCode === EXIT.ok && max !== undefined ? checkMaxLag(context, lags, max) : exitCode;
      }),
    );
}

/**
 * Returns the exit code for --max: EXIT.different if a group's lag exceeds `max`, otherwise EXIT.partial if
 * the lag of a partition is unknown, otherwise EXIT.ok. Unknown lag is an error so that monitoring scripts
 * notice it.
 */
function checkMaxLag(context: CommandContext, lags: readonly GroupLag[], max: number): ExitCode {
  if (lags.some(({ total }) => total > max)) return EXIT.different;
  const unknown = lags
    .flatMap(({ partitions }) => partitions)
    .filter(({ committed, end }) => committed !== undefined && end === undefined)
    .map(({ topic, partition }) => `${topic}-${partition}`);
  if (unknown.length === 0) return EXIT.ok;
  context.note(
    `${formatNames('partition', [...new Set(unknown)])} could not be queried, so the lag is unknown.`,
  );
  return EXIT.partial;
}

interface LagSample {
  readonly at: number;
  readonly lags: readonly ReportedLag[];
  readonly exitCode: ExitCode;
}

async function sampleLag(
  context: CommandContext,
  admin: Admin,
  options: LagOptions,
  names: readonly string[],
): Promise<LagSample> {
  const listed = names.length > 0 ? undefined : await admin.groups.list(context.call);
  const groupIds =
    listed === undefined ? names : listed.filter(({ type }) => type !== 'share').map(({ group }) => group);
  const topics = options.topic === undefined ? {} : { topics: options.topic };
  const results = await admin.groups.lag(groupIds, { ...context.call, ...topics });
  const { done, exitCode } = collectResults(context, results, (name) => `group ${name}`);
  const found = done.map(({ value }) => value);
  const maybeShareGroups = names.length > 0 ? findGroupsWithoutCommits(found) : [];
  const groups = listed ?? (maybeShareGroups.length > 0 ? await admin.groups.list(context.call) : []);
  const isShare = (name: string): boolean =>
    groups.some(({ group, type }) => group === name && type === 'share');
  const shareGroups =
    listed === undefined
      ? maybeShareGroups.filter(isShare)
      : listed.map(({ group }) => group).filter(isShare);
  const health = await fetchGroupHealth(context);
  const committed = [
    ...found.filter(({ group }) => !shareGroups.includes(group)),
    ...(await fetchShareGroupLags(admin, shareGroups, options.topic, context.call)),
  ];
  const lags: ReportedLag[] = [];
  for (const lag of committed) {
    const own =
      health && (health.get(lag.group) ?? []).filter(({ topic }) => options.topic?.includes(topic) ?? true);
    const uncommitted = (own ?? []).flatMap(({ topic, neverCommitted }) => (neverCommitted ? topic : []));
    const complete = await addUncommittedTopics(admin, lag, uncommitted, context.call);
    if (complete.partitions.length > 0 || names.length > 0) lags.push({ ...complete, health: own });
  }
  return {
    at: Date.now(),
    lags: lags.toSorted((a, b) => (a.group < b.group ? -1 : 1)),
    exitCode,
  };
}

/**
 * Returns the groups without committed offsets. These might be share groups, for which OffsetFetch returns no
 * offsets.
 */
function findGroupsWithoutCommits(lags: readonly GroupLag[]): readonly string[] {
  return lags
    .filter(({ partitions }) => partitions.every(({ committed }) => committed === undefined))
    .map(({ group }) => group);
}

async function watch(
  context: CommandContext,
  admin: Admin,
  options: LagOptions,
  names: readonly string[],
): Promise<ExitCode> {
  const { output, terminal, signal } = context;
  const interval = options.interval ?? DEFAULT_INTERVAL_MS;
  let previous: LagSample | undefined;
  if (terminal.interactive) void output.write(CLEAR);
  for (let round = 1; !signal.aborted; round++) {
    const sample = await sampleLag(context, admin, options, names);
    if (previous === undefined && sample.lags.length === 0 && sample.exitCode !== EXIT.ok)
      return sample.exitCode;
    const view = toView(sample.lags, previous, sample.at);
    if (output.format === 'json')
      void output.write(`${JSON.stringify({ at: new Date(sample.at).toISOString(), groups: view.data })}\n`);
    else {
      const title =
        `${terminal.style('dim', new Date(sample.at).toISOString())}  every ${interval / 1000} s, press ` +
        'Ctrl-C to stop\n';
      const text = title + (await renderView(view, output.format, terminal));
      void output.write(terminal.interactive ? HOME_AND_CLEAR_BELOW + fitToScreen(text) : `${text}\n`);
    }
    await output.flush();
    previous = sample;
    if (round === options.rounds) break;
    await pause(interval, undefined, { signal }).catch(() => undefined);
  }
  return signal.aborted ? EXIT.interrupted : EXIT.ok;
}

/**
 * Truncates the text to the terminal height. Otherwise the first lines would scroll out of view on every
 * redraw.
 */
function fitToScreen(text: string): string {
  const maxLines = (process.stdout.rows ?? Number.MAX_SAFE_INTEGER) - 2;
  const lines = text.split('\n');
  if (lines.length <= maxLines) return text;
  return (
    `${lines.slice(0, maxLines).join('\n')}\n… and ${lines.length - maxLines} more lines. Filter by group ` +
    'name or with --topic.\n'
  );
}

function toView(lags: readonly ReportedLag[], previous: LagSample | undefined, at = 0): View {
  const previousOffsets = new Map<string, number>();
  for (const { group, partitions } of previous?.lags ?? []) {
    for (const { topic, partition, committed } of partitions) {
      if (committed !== undefined) previousOffsets.set(`${group} ${topic} ${partition}`, committed);
    }
  }
  const seconds = previous === undefined ? 0 : (at - previous.at) / 1000;
  const rate = (
    group: string,
    topic: string,
    partition: number,
    committed: number | undefined,
  ): number | undefined => {
    const last = previousOffsets.get(`${group} ${topic} ${partition}`);
    return last === undefined || committed === undefined || seconds <= 0
      ? undefined
      : Math.round((committed - last) / seconds);
  };
  const rows = lags.flatMap(({ group, partitions }) =>
    partitions.map(({ topic, partition, committed, end, lag }) => [
      group,
      topic,
      partition,
      committed,
      end,
      lag,
      ...(previous === undefined ? [] : [rate(group, topic, partition, committed)]),
    ]),
  );
  const total = lags.reduce((sum, each) => sum + each.total, 0);
  // A line for each topic that needs attention keeps the table narrow.
  const notes = lags.flatMap(({ group, health = [] }) =>
    health
      .filter(({ lagMs, neverCommitted }) => lagMs > (neverCommitted ? 0 : NOTABLE_LAG_MS))
      .map((topic) => `${group} on ${topic.topic}: ${formatProgress([topic])}`),
  );
  return {
    data: lags,
    tables: [
      {
        columns: [
          { head: 'group', shrinkTo: 14 },
          { head: 'topic', shrinkTo: 14 },
          'partition',
          { head: 'committed', align: 'right' },
          { head: 'end', align: 'right' },
          { head: 'lag', align: 'right' },
          ...(previous === undefined ? [] : [{ head: 'read/s', align: 'right' as const }]),
        ],
        rows,
        empty: 'No group has committed offsets.',
      },
      ...(rows.length > 1 ? [`Total lag: ${formatCount(total)}`] : []),
      ...(notes.length > 0 ? [notes.join('\n')] : []),
    ],
  };
}
