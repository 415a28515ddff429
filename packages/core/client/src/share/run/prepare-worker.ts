// Prepares a worker that has joined its group, before it acquires a job.
//
//                  a new group's defaults                retries wait
//   Moldau         come with the worker's session        in the scheduler, if the ACLs allow it
//   Apache Kafka   are set as group configs, if allowed  in the worker, unless `backoff` is a list
//
// Invariant: a retry is scheduled only if the broker runs a scheduler, or the application has asked for it.

import { backoff } from '@moldau/primitives';
import { createAdmin } from '../../admin/admin.ts';
import { isDefaultOnAnyBroker } from '../../admin/configs/describe-configs.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { cancellableSleep } from '../../cluster/wait.ts';
import { retryTopic } from '../../consumer/retry-topic.ts';
import { isScheduledRetry } from '../../consumer/run/retry-policy.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import { hasQueueExtensions } from '../queue-retention.ts';
import { requireScheduler } from '../require-scheduler.ts';
import { LastDelivery } from './last-delivery.ts';
import { createRetryTopic, ShareRetryTarget, type WorkerContext } from './share-retry-target.ts';
import type { ShareRunOptions } from './share-run-options.ts';

const GROUP_DEFAULTS = { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' };

/**
 * Returns the retry topic, or undefined if retries wait in the worker.
 *
 * @throws KafkaError if `retry` has a list of delays, and the retry topic cannot be used, or if the
 *   group is known to skip the waiting jobs
 */
export async function prepareWorker(
  context: WorkerContext,
  retry: ShareRunOptions['retry'],
  stopping: AbortSignal,
): Promise<ShareRetryTarget | undefined> {
  const { cluster, group, support } = context;
  const { logger } = cluster;
  if (!support.supportsWorkers) {
    const err = await attempt(cluster, () => configureNewGroup(cluster, group), stopping);
    if (err !== undefined) await rejectUnsetDefaults(cluster, group, err);
    if (err !== undefined)
      logger.warn(
        { event: 'consumer.group_defaults_not_set', group, ...GROUP_DEFAULTS, err },
        'worker cannot set these group configs, without which it skips earlier jobs and runs aborted ones',
      );
  }
  const isRequired = isScheduledRetry(retry);
  if (!isRequired && !support.hasScheduler) return undefined;
  const retries = new ShareRetryTarget(context);
  const { topic } = retries;
  const create = async (): Promise<void> => {
    await retries.create();
    if (!support.supportsWorkers) await requireScheduler(cluster, topic, stopping);
  };
  const err =
    isRequired || support.allowsRetryTopic
      ? await attempt(cluster, create, stopping)
      : new KafkaError('TOPIC_AUTHORIZATION_FAILED', { topic, hint: 'Grant READ, WRITE and CREATE on it.' });
  if (err === undefined) return retries;
  if (isRequired) throw err;
  logger.warn(
    { event: 'consumer.no_scheduled_retries', group, topic, err },
    'worker cannot use its retry topic, so retries wait in the worker',
  );
  return undefined;
}

/** Whether a worker of the group needs no permission to create topics or to change configs. */
export async function isWorkerGroupSetUp(cluster: Cluster, group: string): Promise<boolean> {
  const lastDelivery = new LastDelivery(cluster, group, true);
  const topics = [lastDelivery.topic, retryTopic(group)];
  const existing = await cluster.topics(topics, { allowMissing: true });
  if (!topics.every((topic) => existing.has(topic)) || (await lastDelivery.isUnconfigured())) return false;
  return (
    (await hasQueueExtensions(cluster)) || ((await findUnsetDefaults(cluster, group)) ?? []).length === 0
  );
}

/**
 * Creates the topics and sets the configs that the group's first worker would. `moldau apply` calls it.
 *
 * @throws KafkaError
 */
export async function setUpWorkerGroup(cluster: Cluster, group: string): Promise<void> {
  const lastDelivery = new LastDelivery(cluster, group, true);
  const setUp = async (): Promise<void> => {
    await lastDelivery.load();
    await lastDelivery.createTopic();
    await createRetryTopic(cluster, group);
    if (!(await hasQueueExtensions(cluster))) await configureNewGroup(cluster, group);
  };
  const timeout = new AbortController();
  const timer = cluster.clock.setTimer(cluster.requestTimeout, () => timeout.abort());
  const error = await attempt(cluster, setUp, timeout.signal).finally(() => timer.cancel());
  if (error !== undefined) throw error;
}

/** Returns undefined if the group has already started to read. */
async function findUnsetDefaults(cluster: Cluster, group: string): Promise<[string, string][] | undefined> {
  const { configs, shareGroups } = createAdmin(cluster);
  const { value: offsets = [], error } = [...(await shareGroups.offsets([group]))][0]!;
  if (error !== undefined && error.code !== 'GROUP_ID_NOT_FOUND') throw error;
  if (offsets.length > 0) return undefined;
  const current = await configs.describe({ type: 'group', name: group });
  return Object.entries(GROUP_DEFAULTS).filter(([name]) => current.get(name)?.isDefault === true);
}

/** Does nothing if the worker may not even read the configs, because an operator may have set them. */
async function rejectUnsetDefaults(cluster: Cluster, group: string, cause: KafkaError): Promise<void> {
  const unset = (await findUnsetDefaults(cluster, group).catch(() => undefined)) ?? [];
  if (unset.length === 0) return;
  const configs = unset.map(([name, value]) => `${name}=${value}`).join(' ');
  throw clientError(
    'INVALID_STATE',
    'the new group would skip waiting jobs or run aborted ones, and the worker cannot change its configs',
    { group, cause, hint: `Grant \`alter-configs\` on the group, or set its configs ${configs}.` },
  );
}

async function configureNewGroup(cluster: Cluster, group: string): Promise<void> {
  const unset = await findUnsetDefaults(cluster, group);
  if (unset === undefined) return;
  const resource = { type: 'group', name: group } as const;
  if (unset.length > 0)
    await createAdmin(cluster).configs.alter({ ...resource, set: Object.fromEntries(unset) });
  // A leader that has not applied them would start the group after its waiting jobs.
  if (await isDefaultOnAnyBroker(cluster, resource, Object.keys(GROUP_DEFAULTS)))
    throw clientError('INVALID_STATE', 'a broker has not applied the group configs yet', {
      group,
      retriable: true,
    });
}

/** Repeats `work` after transient errors. Returns the first other error. */
async function attempt(
  cluster: Cluster,
  work: () => Promise<void>,
  stopping: AbortSignal,
): Promise<KafkaError | undefined> {
  for (let failures = 1; ; failures++) {
    try {
      await work();
      return undefined;
    } catch (error) {
      if (!(error instanceof KafkaError) || stopping.aborted) throw error;
      if (!error.retriable && error.code !== 'TIMED_OUT') return error;
    }
    await cancellableSleep(
      cluster,
      backoff(cluster.retryBackoff, failures, cluster.random),
      stopping,
      'preparing the worker',
    );
  }
}
