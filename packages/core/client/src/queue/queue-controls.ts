// The operations on a queue as a whole. The brokers enforce them, so they apply to every worker and outlast
// this process. The pause and the rate limit are configs of the share group.
//
// Invariant: a purge cancels the schedules before it discards the waiting jobs, so a job that becomes due
// meanwhile does not escape.

import { inspect } from 'node:util';
import { forEachConcurrent } from '@moldau/primitives';
import type { RecordCursor } from '@moldau/protocol/records';
import { SCHEDULE_HEADER_PREFIX, scheduleTopicOf } from '@moldau/protocol/records/schedule';
import type { Cluster } from '../cluster/cluster.ts';
import { retryTopic } from '../consumer/retry-topic.ts';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { Kafka } from '../kafka.ts';
import { recordsOf } from '../service/partition-cursor.ts';
import { StateReader } from '../service/state-reader.ts';
import { jobTopicsOf } from './job-record.ts';
import { countObsoleteJobs } from './obsolete-jobs.ts';
import type { QueueTopics } from './queue-topics.ts';

export const PAUSED = 'moldau.share.paused';
const RATE_RECORDS = 'moldau.share.rate.limit.records';
const RATE_MS = 'moldau.share.rate.limit.ms';
const REPEAT_HEADERS = ['cron', 'every'].map((name) => Buffer.from(SCHEDULE_HEADER_PREFIX + name));
const CONCURRENT_CANCELS = 1000;

/** All workers together receive at most `max` jobs in any `duration`. A retry counts as a job. */
export interface RateLimit {
  readonly max: number;
  /** In milliseconds. */
  readonly duration: number;
}

/** The jobs of a queue that are due and not finished. */
export interface JobCounts {
  readonly waiting: number;
  /** The jobs that workers hold, including those that they are about to start. */
  readonly running: number;
  /** For how many ms the oldest waiting job has been due. Undefined if none waits. */
  readonly oldestWaitingMs: number | undefined;
  /** False for upper bounds: a large backlog is not counted yet, or `NAME.ids` is unreadable. */
  readonly isExact: boolean;
}

/** Every method can throw KafkaError. */
export class QueueControls {
  readonly #kafka: Kafka;
  readonly #setup: QueueTopics;
  readonly #group: { readonly type: 'group'; readonly name: string };
  readonly #topics: readonly string[];

  constructor(kafka: Kafka, name: string, setup: QueueTopics) {
    this.#kafka = kafka;
    this.#setup = setup;
    this.#group = { type: 'group', name };
    this.#topics = [...jobTopicsOf(name), retryTopic(name)];
  }

  async setPaused(isPaused: boolean): Promise<void> {
    await this.#setup.requireMoldau('pauses');
    const change = isPaused ? { set: { [PAUSED]: true } } : { remove: [PAUSED] };
    await this.#kafka.admin.configs.alter({ ...this.#group, ...change });
  }

  async isPaused(): Promise<boolean> {
    await this.#setup.requireMoldau('pauses');
    const configs = await this.#kafka.admin.configs.describe(this.#group, { names: [PAUSED] });
    return configs.get(PAUSED)?.value === 'true';
  }

  async setRateLimit(limit: RateLimit | null): Promise<void> {
    const change = limit === null ? { remove: [RATE_RECORDS, RATE_MS] } : { set: toConfigs(limit) };
    await this.#setup.requireMoldau('rate limits');
    await this.#kafka.admin.configs.alter({ ...this.#group, ...change });
  }

  async counts(): Promise<JobCounts> {
    await this.#setup.requireMoldau('job counts');
    const backlog = await this.#kafka.admin.shareGroups.backlog(this.#group.name, this.#topics);
    const ages = backlog.flatMap(({ oldestWaitingMs }) => oldestWaitingMs ?? []);
    const oldestMs = Math.max(0, ...ages);
    const records = backlog.reduce((sum, each) => sum + each.waiting, 0);
    const obsolete =
      records === 0 ? { due: 0 } : await countObsoleteJobs(this.#kafka, this.#group.name, oldestMs);
    const waiting = Math.max(0, records - (obsolete?.due ?? 0));
    return {
      waiting,
      running: backlog.reduce((sum, { running }) => sum + running, 0),
      oldestWaitingMs: ages.length === 0 || waiting === 0 ? undefined : oldestMs,
      isExact: obsolete !== undefined && backlog.every(({ isExact }) => isExact),
    };
  }

  async purge(): Promise<number> {
    await this.#setup.requireMoldau('purges');
    await this.#setup.prepare();
    const { admin, cluster } = this.#kafka;
    const scheduleTopics = this.#topics.map(scheduleTopicOf);
    const existing = await cluster.topics(scheduleTopics, { allowMissing: true });
    let canceled = 0;
    for (const topic of scheduleTopics) if (existing.has(topic)) canceled += await this.#cancelDelayed(topic);
    const partitions = await admin.shareGroups.purge(this.#group.name, this.#topics);
    return partitions.reduce((sum, { purged }) => sum + purged, canceled);
  }

  /** Cancels the schedules in a schedule topic that do not repeat. Returns their number. */
  async #cancelDelayed(topic: string): Promise<number> {
    const ids = await findSchedules(this.#kafka.cluster, topic, () => true);
    await using producer = this.#kafka.producer({ autoCreateTopics: false });
    await forEachConcurrent(ids, CONCURRENT_CANCELS, async (id) => {
      await producer.send(topic, { key: Buffer.from(id, 'latin1'), value: null });
    });
    return ids.size;
  }
}

/** Returns the ids, as Latin-1, of the matching schedules in a schedule topic that do not repeat. */
export async function findSchedules(
  cluster: Cluster,
  topic: string,
  matches: (record: RecordCursor) => boolean,
): Promise<Set<string>> {
  const ids = new Set<string>();
  await new StateReader(cluster, {
    topic,
    partitions: [0],
    signal: cluster.closed,
    apply(batch) {
      for (const record of recordsOf(batch)) {
        // Latin-1 preserves any bytes.
        const id = Buffer.from(record.key!).toString('latin1');
        const repeats = REPEAT_HEADERS.some((name) => record.findHeader(name) !== undefined);
        if (record.hasValue && !repeats && matches(record)) ids.add(id);
        else ids.delete(id);
      }
    },
  }).readToEnd('high-watermark');
  return ids;
}

/** Returns null if the queue has no rate limit. */
export async function readRateLimit({ admin }: Kafka, name: string): Promise<RateLimit | null> {
  const configs = await admin.configs.describe({ type: 'group', name }, { names: [RATE_RECORDS, RATE_MS] });
  const max = Number(configs.get(RATE_RECORDS)?.value);
  return max > 0 ? { max, duration: Number(configs.get(RATE_MS)?.value) } : null;
}

function toConfigs(limit: RateLimit): Record<string, number> {
  checkOptions('setRateLimit()', limit, { max: true, duration: 'duration' });
  const { max, duration } = { ...limit };
  if ([max, duration].every((value) => Number.isInteger(value) && value >= 1))
    return { [RATE_RECORDS]: max, [RATE_MS]: duration };
  throw clientError(
    'INVALID_ARGUMENT',
    `a rate limit must be null, or have positive integers \`max\` and \`duration\`, got ${inspect(limit)}`,
  );
}
