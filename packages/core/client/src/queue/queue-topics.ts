// Creates the topics of a queue, and completes the configs of those that another producer has auto-created.
//
// Invariants:
// - A config that was set on a topic is never replaced.
// - A topic that becomes a queue keeps its records for at least its former `retention.ms`.
// - A queue does not use a topic whose default retention is known to delete waiting jobs.
// - `Q.ids` is created only when a job has an id.

import { updateJobsRequest, updateJobsResponse } from '@moldau/protocol/messages/update-jobs';
import { ensureTopic } from '../cluster/ensure-topic.ts';
import { CREATE_TOPIC_TIMEOUT_MS } from '../consumer/run/failure-writer.ts';
import { clientError, KafkaError } from '../errors/kafka-error.ts';
import type { Kafka } from '../kafka.ts';
import { StateTopic } from '../service/state-topic.ts';
import { hasQueueExtensions, queueRetention } from '../share/queue-retention.ts';
import { requireScheduler } from '../share/require-scheduler.ts';
import { idsTopic, type JobOptions, jobTopic, type Priority } from './job-record.ts';

export const UPDATE_JOBS = { request: updateJobsRequest, response: updateJobsResponse };
/** Deduplication compares the times of records with the broker's clock. */
const BROKER_TIME = { 'message.timestamp.type': 'LogAppendTime' };
export const RETENTION_GROUP = 'moldau.retention.share.group';
const FINISHED_RETENTION = 'moldau.retention.finished.ms';
const IDS_CONFIGS = {
  ...BROKER_TIME,
  'cleanup.policy': 'compact',
  // A new leader reads the whole topic, and compaction skips the active segment.
  'segment.bytes': String(16 * 1024 * 1024),
  'max.compaction.lag.ms': '604800000',
  'delete.retention.ms': '600000',
};

/** Every method can throw KafkaError. */
export class QueueTopics {
  readonly ids: string;
  readonly #kafka: Kafka;
  readonly #queue: string;
  readonly #steps = new Map<string, Promise<unknown>>();

  constructor(kafka: Kafka, queue: string) {
    this.ids = idsTopic(queue);
    this.#kafka = kafka;
    this.#queue = queue;
  }

  prepare(): Promise<void> {
    return this.#once('jobs', async () => {
      const isMoldau = await this.#isMoldau();
      const configs = jobTopicConfigs(this.#queue, isMoldau);
      const replicas = await this.#prepareTopic(this.#queue, configs);
      // A broker can order only the topics that it leads.
      const prepare = (priority: Priority, level: string) =>
        this.#prepareTopic(
          jobTopic(this.#queue, priority),
          { ...configs, ...(isMoldau && { 'moldau.share.priority': level }) },
          replicas,
        );
      await Promise.all([prepare('high', '1'), prepare('low', '-1')]);
    });
  }

  prepareIds(): Promise<void> {
    return this.#once('ids', async () => {
      await this.requireMoldau('job ids');
      await this.#prepareTopic(this.ids, IDS_CONFIGS);
    });
  }

  /** Prepares everything that a job with these options needs. */
  async prepareFor({ id, priority = 'normal', delay, deliverAt }: JobOptions): Promise<void> {
    await this.prepare();
    if (priority !== 'normal') await this.requireMoldau('priorities');
    if (id !== undefined) await this.prepareIds();
    if ((delay ?? deliverAt) !== undefined && !(await this.#isMoldau()))
      await this.#once('scheduler', () => requireScheduler(this.#kafka.cluster, this.#queue));
  }

  async hasIds(): Promise<boolean> {
    await this.requireMoldau('job ids');
    return (await this.#kafka.cluster.topics([this.ids], { allowMissing: true })).has(this.ids);
  }

  async requireMoldau(features: string): Promise<void> {
    if (await this.#isMoldau()) return;
    throw clientError('UNSUPPORTED_BY_BROKER', `${features} need a Moldau broker`, { topic: this.#queue });
  }

  /** Makes the next calls check the topics again, because one may have been deleted. */
  forget(): void {
    this.#steps.clear();
  }

  #isMoldau(): Promise<boolean> {
    const { cluster } = this.#kafka;
    const topic = new StateTopic(cluster, this.#queue, { signal: cluster.closed });
    const ask = (): Promise<boolean> => hasQueueExtensions(cluster);
    return this.#once('version', () => topic.retry(cluster.clock.monotonic() + CREATE_TOPIC_TIMEOUT_MS, ask));
  }

  /** Returns the replicas of the topic's first partition, with its leader first. */
  async #prepareTopic(
    name: string,
    configs: Readonly<Record<string, string>>,
    replicas?: readonly number[],
  ): Promise<readonly number[]> {
    const { admin, cluster } = this.#kafka;
    await ensureTopic(cluster, name, configs, CREATE_TOPIC_TIMEOUT_MS, replicas);
    const { partitions } = (await cluster.topics([name])).get(name)!;
    let expiresJobs = false;
    try {
      const names = [...Object.keys(configs), FINISHED_RETENTION];
      // Any broker can receive these requests, and it may not have learned of a new topic yet.
      const topic = new StateTopic(cluster, name, { signal: cluster.closed });
      const deadline = cluster.clock.monotonic() + CREATE_TOPIC_TIMEOUT_MS;
      const resource = { type: 'topic', name } as const;
      const current = await topic.retry(deadline, () => admin.configs.describe(resource, { names }));
      const wanted = { ...configs };
      if (RETENTION_GROUP in configs && current.get(RETENTION_GROUP)?.source !== 'topic') {
        const formerMs = current.get('retention.ms')!.value!;
        wanted[FINISHED_RETENTION] = Number(formerMs) < 0 ? String(Number.MAX_SAFE_INTEGER) : formerMs;
      }
      const missing = Object.entries(wanted).filter(
        ([key, value]) => current.get(key)?.source !== 'topic' && current.get(key)?.value !== value,
      );
      const set = Object.fromEntries(missing);
      expiresJobs = 'retention.ms' in set;
      if (missing.length > 0) await topic.retry(deadline, () => admin.configs.alter({ ...resource, set }));
    } catch (error) {
      if (!(error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED')) throw error;
      if (expiresJobs)
        throw new KafkaError('TOPIC_AUTHORIZATION_FAILED', {
          topic: name,
          message: "the topic's default retention would delete waiting jobs, and the queue may not change it",
          hint: 'List it under `queues` in moldau.yaml, set its `retention.ms`, or grant `alter-configs` on it.',
          cause: error,
        });
      cluster.logger.warn(
        { event: 'queue.configs_denied', topic: name, configs },
        'queue cannot check or set the configs of its topic',
      );
    }
    const { leader, replicas: ids } = partitions[0]!;
    return ids.toSorted((a, b) => Number(b === leader) - Number(a === leader));
  }

  #once<T>(step: 'jobs' | 'ids' | 'version' | 'scheduler', run: () => Promise<T>): Promise<T> {
    const known = this.#steps.get(step) as Promise<T> | undefined;
    if (known !== undefined) return known;
    const started = run();
    this.#steps.set(step, started);
    started.catch(() => this.#steps.delete(step));
    return started;
  }
}

/** Returns the configs that the topics of all priorities have. */
export function jobTopicConfigs(queue: string, isMoldau: boolean): Record<string, string> {
  return { ...BROKER_TIME, 'retention.ms': '-1', ...(isMoldau && queueRetention(queue)) };
}
