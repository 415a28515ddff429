// Asks the brokers how far behind each group is in time, and whether it makes progress. Only Moldau's brokers
// know this, so the `moldau groups` commands show it in addition to what Kafka's APIs report.

import type { DescribeActivityResponse } from '@moldau/client/admin';
import type { CommandContext } from '../command/client-command.ts';
import { formatDuration } from '../output/format.ts';

/** An unresponsive broker must not delay a command that the other brokers can serve. */
const TIMEOUT_MS = 3000;

export interface TopicHealth {
  readonly topic: string;
  /** The age of the oldest record that the group has not processed, or 0 if there is none. */
  readonly lagMs: number;
  /** How long the group has had records to process and made no progress. It is 0 for the first 2 minutes. */
  readonly stalledMs: number;
  /** True if members subscribe to the topic, but the group has no committed offset in it. */
  readonly neverCommitted: boolean;
}

/** Returns the topics of each group. Returns undefined if no broker reports them. */
export async function fetchGroupHealth(
  context: CommandContext,
): Promise<ReadonlyMap<string, readonly TopicHealth[]> | undefined> {
  const [{ describeActivity }, cluster] = await Promise.all([
    import('@moldau/client/admin'),
    context.cluster(),
  ]);
  const call = { ...context.call, timeout: Math.min(context.call.timeout, TIMEOUT_MS) };
  const results = await describeActivity(cluster, { includeGroups: true }, call);
  const responses = [...results].flatMap(({ value }): DescribeActivityResponse[] => (value ? [value] : []));
  if (responses.length === 0) return undefined;
  return new Map(
    responses
      .flatMap(({ groups }) => groups)
      .map(({ name, topics }) => [
        name,
        topics.map(({ name: topic, lagMs, stalledMs, neverCommitted }) => ({
          topic,
          lagMs,
          stalledMs,
          neverCommitted,
        })),
      ]),
  );
}

/** Summarizes the worst of the topics, such as `stalled for 3 min, 12 min behind`. */
export function formatProgress(topics: readonly TopicHealth[] | undefined): string | undefined {
  if (topics === undefined || topics.length === 0) return undefined;
  const lagMs = Math.max(...topics.map((topic) => topic.lagMs));
  const stalledMs = Math.max(...topics.map((topic) => topic.stalledMs));
  if (lagMs === 0) return 'up to date';
  return [
    ...(stalledMs > 0 ? [`stalled for ${formatDuration(stalledMs)}`] : []),
    ...(topics.some((topic) => topic.neverCommitted && topic.lagMs > 0) ? ['never committed'] : []),
    `${formatDuration(lagMs)} behind`,
  ].join(', ');
}
