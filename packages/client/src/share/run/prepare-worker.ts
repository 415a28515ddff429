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
import { isScheduledRetry } from '../../consumer/run/retry-policy.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import { requireScheduler } from '../require-scheduler.ts';
import { ShareRetryTarget, type WorkerContext } from './share-retry-target.ts';
import type { ShareRunOptions } from './share-run-options.ts';

const GROUP_DEFAULTS = { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' };

/**
 * Returns the retry topic, or undefined if retries wait in the worker.
 *
 * @throws KafkaError if `retry` has a list of delays, and the retry topic cannot be used
 */
export async function prepareWorker(
  context: WorkerContext,
  retry: ShareRunOptions['retry'],
  stopping: AbortSignal,
): Promise<ShareRetryTarget | undefined> {
  const { cluster, group, support } = context;
  const { logger } = cluster;
  if (!support.supportsWorkers) {
    const err = await attempt(cluster, () => configureNewGroup(context), stopping);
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

async function configureNewGroup({ cluster, group }: WorkerContext): Promise<void> {
  const { configs, shareGroups } = createAdmin(cluster);
  if ((await shareGroups.offsets(group)).length > 0) return;
  const resource = { type: 'group', name: group } as const;
  const current = await configs.describe(resource);
  const unset = Object.entries(GROUP_DEFAULTS).filter(([name]) => current.get(name)?.isDefault === true);
  if (unset.length > 0) await configs.alter({ ...resource, set: Object.fromEntries(unset) });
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
