// Says how far the groups and the queues are with the entries of a timeline. Kafka stores a group's position,
// and not what it did with a record, so a group also passes the records that it skips.
//
// Invariant: the state is `unknown` unless a position, a retry or a dead letter shows another.
import type { TopicPartition } from '@moldau/client';
import { withAbort } from '@moldau/client/cluster';
import { idsTopic, JobQueue } from '@moldau/client/queue-admin';
import { retryTopic } from '@moldau/client/service';
import { forEachConcurrent } from '@moldau/primitives';
import type { GroupActivity } from '../../activity/activity-contract.ts';
import { partitionName } from '../../activity/activity-source.ts';
import { groupCondition } from '../../activity/group-condition.ts';
import { toApiError } from '../api-error.ts';
import type { ApiEnv } from '../endpoint.ts';
import { type Findings, positionOf } from './findings.ts';
import type { GroupProgress, JobStatus, TimelineEntry } from './timeline-contract.ts';

const MAX_GROUPS = 100;
const MAX_JOBS = 20;
const CONCURRENT_LOOKUPS = 8;

type Context = ApiEnv['Variables'];
type StateOf = (entry: TimelineEntry) => GroupProgress['state'];

/** Fills in the `groups` of the entries. */
export async function addGroupProgress(
  context: Context,
  groups: readonly GroupActivity[],
  entries: readonly TimelineEntry[],
  findings: Findings,
): Promise<void> {
  const byTopic = Map.groupBy(
    entries.filter(({ schedule }) => schedule === undefined),
    ({ topic }) => topic,
  );
  const readers = groups
    .map((group) => ({ ...group, topics: group.topics.filter(({ name }) => byTopic.has(name)) }))
    .filter(({ topics }) => topics.length > 0);
  for (const { name } of readers.splice(MAX_GROUPS).flatMap(({ topics }) => topics))
    findings.addGap(name, 'groups');
  await forEachConcurrent(readers, CONCURRENT_LOOKUPS, async (group) => {
    const { name, type, members } = group;
    const read = type === 'share' ? readSharePositions : readCommittedOffsets;
    const stateOf = await read(context, group).catch(ignoreExpected);
    const hasFailed = findFailures(name, entries);
    for (const topic of group.topics) {
      const condition = members === 0 ? 'stopped' : groupCondition({ ...topic, members });
      for (const entry of byTopic.get(topic.name)!) {
        const state = stateOf?.(entry) ?? 'unknown';
        // After a reset, a group waits again for a record that has failed.
        entry.groups.push({
          name,
          state: state !== 'waiting' && hasFailed(entry) ? 'failed' : state,
          condition,
        });
      }
    }
  });
  for (const entry of entries) entry.groups.sort((a, b) => a.name.localeCompare(b.name));
}

/** Returns the current state of the entries' jobs, as far as the broker knows their ids. */
export async function describeJobs(
  { kafka, call, activity }: Context,
  entries: readonly TimelineEntry[],
): Promise<JobStatus[]> {
  const topics = new Set((await activity.metadata()).map(({ name }) => name));
  const jobs = new Map<string, { queue: string; id: string }>();
  for (const { queue, id } of entries.flatMap(({ job }) => job ?? []))
    if (id !== undefined && topics.has(idsTopic(queue))) jobs.set(`${queue}/${id}`, { queue, id });
  const statuses = [...jobs.values()].slice(-MAX_JOBS).map(async ({ queue, id }) => {
    await using operated = JobQueue.operate(kafka, queue);
    const job = await withAbort(operated.jobs.get(id), call.signal, 'get()');
    return (
      job && {
        queue,
        id,
        state: job.state,
        attempts: job.attempts,
        error: job.errors.at(-1),
        dueMs: job.dueAt,
      }
    );
  });
  const found = await Promise.all(statuses.map((status) => status.catch(ignoreExpected)));
  return found.filter((status) => status !== undefined);
}

async function readCommittedOffsets({ kafka, call }: Context, { name }: GroupActivity): Promise<StateOf> {
  const committed = byPartition(await kafka.admin.groups.committed(name, call));
  return (entry) => {
    const offset = committed.get(partitionName(entry))?.offset ?? -1;
    if (offset < 0) return 'unknown';
    return entry.offset < offset ? 'passed' : 'waiting';
  };
}

async function readSharePositions({ kafka, call }: Context, group: GroupActivity): Promise<StateOf> {
  const { shareGroups } = kafka.admin;
  const topics = group.topics.map(({ name }) => name);
  const starts = byPartition(await shareGroups.offsets(group.name, call));
  const backlogs = byPartition(
    (await shareGroups.backlog(group.name, topics, call).catch(ignoreExpected)) ?? [],
  );
  return (entry) => {
    const start = starts.get(partitionName(entry))?.startOffset ?? -1;
    const backlog = backlogs.get(partitionName(entry));
    if (entry.offset < start) return 'passed';
    if (entry.offset >= (backlog?.firstWaitingOffset ?? Infinity)) return 'waiting';
    // The start offset can lag, and the broker does not say which records the workers hold.
    return start >= 0 && backlog?.running === 0 ? 'passed' : 'unknown';
  };
}

/** Returns a function that says whether a later retry or a dead letter of the group follows an entry. */
function findFailures(group: string, entries: readonly TimelineEntry[]): (entry: TimelineEntry) => boolean {
  const retries = retryTopic(group);
  const failures = entries.flatMap(({ topic, timestamp, schedule, retry, origin }) => {
    if (retry !== undefined) return (schedule?.target ?? topic) === retries ? { ...retry, timestamp } : [];
    const isOwn = origin && [origin.consumer, `connect-${origin.consumer}`].includes(group);
    return isOwn ? { ...origin, attempts: Infinity, timestamp } : [];
  });
  const byOrigin = Map.groupBy(failures, positionOf);
  return (entry) => {
    const { retry } = entry;
    if (byOrigin.has(positionOf(entry))) return true;
    if (retry === undefined) return false;
    // A redrive starts the attempts again, so an earlier failure does not count.
    return (byOrigin.get(positionOf(retry)) ?? []).some(
      ({ attempts, timestamp }) => attempts > retry.attempts && timestamp >= entry.timestamp,
    );
  };
}

function byPartition<Item extends TopicPartition>(items: readonly Item[]): Map<string, Item> {
  return new Map(items.map((item) => [partitionName(item), item]));
}

function ignoreExpected(error: unknown): undefined {
  if (toApiError(error) === undefined) throw error;
}
