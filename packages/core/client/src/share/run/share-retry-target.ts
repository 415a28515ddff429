// The retry topic of a share group. Moldau starts a worker at the beginning of that topic. Apache Kafka can
// start at its end, and would skip a retry that became due before the group's first fetch. There, the worker
// sends empty probe records until the group has a stored start offset.
//
// Invariant: on Apache Kafka, `prepare` resolves only after the share coordinator has reported that offset.

import { createAdmin } from '../../admin/admin.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { ensureTopic } from '../../cluster/ensure-topic.ts';
import { cancellableSleep } from '../../cluster/wait.ts';
import { retryTopic } from '../../consumer/retry-topic.ts';
import type { DeadLetterProducer } from '../../consumer/run/dead-letter.ts';
import {
  CREATE_TOPIC_TIMEOUT_MS,
  FAILURE_TOPIC_CONFIGS,
  type RetryTarget,
} from '../../consumer/run/failure-writer.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { hasQueueExtensions, queueRetention } from '../queue-retention.ts';
import type { WorkerSupport } from '../share-membership.ts';

const PROBE_INTERVAL_MS = 500;
const MAX_PROBES = 20;
/** How long a start offset is trusted. An administrator can delete the group's offsets, or the topic. */
const CONFIRMED_MS = 60_000;

export interface WorkerContext extends Pick<RetryTarget, 'reads'> {
  readonly cluster: Cluster;
  readonly group: string;
  readonly support: WorkerSupport;
  readonly deadLetters: () => DeadLetterProducer;
}

export class ShareRetryTarget implements RetryTarget {
  readonly topic: string;
  readonly reads: RetryTarget['reads'];
  readonly #cluster: Cluster;
  readonly #group: string;
  readonly #getProducer: () => DeadLetterProducer;
  readonly #needsProbes: boolean;
  #isStopped = false;
  #preparing: Promise<void> | undefined;
  #confirmedUntil = -Infinity;

  constructor({ cluster, group, support, deadLetters, reads }: WorkerContext) {
    this.#needsProbes = !support.supportsWorkers;
    this.reads = reads;
    this.topic = retryTopic(group);
    this.#cluster = cluster;
    this.#group = group;
    this.#getProducer = deadLetters;
  }

  /** Called when the worker stops fetching. Its probes would then have no effect. */
  stop(): void {
    this.#isStopped = true;
  }

  create(): Promise<void> {
    return createRetryTopic(this.#cluster, this.#group);
  }

  async prepare(): Promise<void> {
    if (this.#cluster.clock.monotonic() < this.#confirmedUntil) return;
    await (this.#preparing ??= this.#confirm().finally(() => (this.#preparing = undefined)));
  }

  async #confirm(): Promise<void> {
    const [cluster, topic] = [this.#cluster, this.topic];
    await this.create();
    if (!this.#needsProbes) return void (this.#confirmedUntil = cluster.clock.monotonic() + CONFIRMED_MS);
    const { partitions } = (await cluster.topics([topic])).get(topic)!;
    for (let probes = 0; probes < MAX_PROBES; probes++) {
      const offsets = await createAdmin(cluster).shareGroups.offsets(this.#group);
      const started = new Set(
        offsets.filter((each) => each.topic === topic).map(({ partition }) => partition),
      );
      const missing = partitions.filter(({ partition }) => !started.has(partition));
      if (missing.length === 0) return void (this.#confirmedUntil = cluster.clock.monotonic() + CONFIRMED_MS);
      if (this.#isStopped)
        throw clientError('CLOSED', 'the worker is stopping, and no longer reads the topic', { topic });
      for (const { partition } of missing) await this.#getProducer().send(topic, { value: null, partition });
      await cancellableSleep(cluster, PROBE_INTERVAL_MS, undefined, 'preparing the retry topic');
    }
    throw clientError('TIMED_OUT', 'the group has not started to read its retry topic', {
      topic,
      retriable: true,
    });
  }
}

export async function createRetryTopic(cluster: Cluster, group: string): Promise<void> {
  const configs = {
    ...FAILURE_TOPIC_CONFIGS,
    ...((await hasQueueExtensions(cluster)) && queueRetention(group)),
  };
  await ensureTopic(cluster, retryTopic(group), configs, CREATE_TOPIC_TIMEOUT_MS);
}
