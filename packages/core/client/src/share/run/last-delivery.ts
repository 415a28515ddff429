// Keeps a job from being discarded at its last delivery. The broker archives such a job if it is released, or
// if its worker dies. There are two defenses:
//
//   the worker   uses that delivery to write the dead letter, so it must know the delivery limit
//   the broker   writes the dead letter if the worker dies even then, once the group names a topic (KIP-1191)
//
// Invariants:
// - A dead-letter topic that the group already names is never replaced.
// - The group names the topic only after the topic accepts the broker's dead letters.

import { type Admin, createAdmin } from '../../admin/admin.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { ensureTopic } from '../../cluster/ensure-topic.ts';
import { defaultDeadLetterTopic } from '../../consumer/retry-topic.ts';
import { CREATE_TOPIC_TIMEOUT_MS, FAILURE_TOPIC_CONFIGS } from '../../consumer/run/failure-writer.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';

/** Kafka's default. It applies if the worker may not read the group's configs. */
const DEFAULT_LIMIT = 5;
const MAX_AGE_MS = 60_000;
const CALL = { timeout: 3000 };
const TOPIC_NAME = 'errors.deadletterqueue.topic.name';
const COPIES_RECORDS = 'errors.deadletterqueue.copy.record.enable';
const ACCEPTS_DEAD_LETTERS = 'errors.deadletterqueue.group.enable';
const TOPIC_PREFIX = 'errors.deadletterqueue.topic.name.prefix';

export class LastDelivery {
  /** The group's default dead-letter topic. */
  readonly topic: string;
  readonly #cluster: Cluster;
  readonly #admin: Admin;
  readonly #group: string;
  #configuresBroker: boolean;
  #brokerHasDeadLetters = false;
  #limit = DEFAULT_LIMIT;
  #loading: { readonly atMs: number; readonly done: Promise<void> } | undefined;

  /** @param configuresBroker false if the worker rejects jobs that must not become dead letters */
  constructor(cluster: Cluster, group: string, configuresBroker: boolean) {
    this.topic = defaultDeadLetterTopic(group);
    this.#cluster = cluster;
    this.#admin = createAdmin(cluster);
    this.#group = group;
    this.#configuresBroker = configuresBroker;
  }

  /** Sets up the broker's dead letters if necessary, and returns the delivery limit. Never rejects. */
  async prepare(): Promise<number> {
    const atMs = this.#cluster.clock.monotonic();
    if (this.#loading === undefined || atMs - this.#loading.atMs > MAX_AGE_MS)
      this.#loading = { atMs, done: this.load().catch((error: unknown) => this.#handleFailure(error)) };
    await this.#loading.done;
    return this.#limit;
  }

  /**
   * Creates the topic unless it exists. Dead jobs stay until an operator redrives or deletes them.
   *
   * @throws KafkaError
   */
  createTopic(timeout = CREATE_TOPIC_TIMEOUT_MS): Promise<void> {
    const accepts = this.#brokerHasDeadLetters && { [ACCEPTS_DEAD_LETTERS]: 'true' };
    const configs = { ...FAILURE_TOPIC_CONFIGS, 'retention.ms': '-1', ...accepts };
    return ensureTopic(this.#cluster, this.topic, configs, timeout);
  }

  /** Whether the broker can write dead letters, but the group names no topic for them. */
  async isUnconfigured(): Promise<boolean> {
    const current = await this.#admin.configs.describe({ type: 'group', name: this.#group });
    return current.has(TOPIC_NAME) && (current.get(TOPIC_NAME)?.value ?? '') === '';
  }

  /**
   * Does the work of `prepare()` once.
   *
   * @throws KafkaError
   */
  async load(): Promise<void> {
    const { configs } = this.#admin;
    const group = { type: 'group', name: this.#group } as const;
    const current = await configs.describe(group, CALL);
    this.#limit = Number(current.get('share.delivery.count.limit')?.value ?? DEFAULT_LIMIT);
    this.#brokerHasDeadLetters = current.has(TOPIC_NAME);
    const named = current.get(TOPIC_NAME)?.value ?? '';
    if (!this.#configuresBroker || !this.#brokerHasDeadLetters || ![this.topic, ''].includes(named)) return;
    // An operator can have deleted or recreated the topic. Until it is repaired, the broker keeps the jobs.
    if (named !== '') return await this.#prepareTopic().catch(ignoreDenial);
    await this.#checkPrefix();
    await this.#prepareTopic();
    await configs.alter({ ...group, set: { [TOPIC_NAME]: this.topic, [COPIES_RECORDS]: 'true' } }, CALL);
  }

  async #prepareTopic(): Promise<void> {
    await this.createTopic(CALL.timeout);
    const topic = { type: 'topic', name: this.topic } as const;
    const { configs } = this.#admin;
    if ((await configs.describe(topic, CALL)).get(ACCEPTS_DEAD_LETTERS)?.value !== 'true')
      await configs.alter({ ...topic, set: { [ACCEPTS_DEAD_LETTERS]: 'true' } }, CALL);
  }

  /** The broker accepts any topic name in the group's config, but then fails to write each dead letter. */
  async #checkPrefix(): Promise<void> {
    // This loads the metadata, which lists the brokers.
    await this.#cluster.topics([this.topic], { ...CALL, allowMissing: true });
    const [broker] = this.#cluster.image.brokers.keys();
    const configs = await this.#admin.configs
      .describe({ type: 'broker', name: String(broker) }, { ...CALL, names: [TOPIC_PREFIX] })
      .catch(ignoreDenial);
    const prefix = configs?.get(TOPIC_PREFIX)?.value ?? '';
    if (!this.topic.startsWith(prefix))
      throw clientError(
        'INVALID_STATE',
        `the broker writes them only to topics that start with "${prefix}".`,
      );
  }

  #handleFailure(error: unknown): void {
    if (!(error instanceof KafkaError) || error.retriable || ['CLOSED', 'TIMED_OUT'].includes(error.code))
      return void (this.#loading = undefined);
    if (!this.#configuresBroker) return;
    this.#configuresBroker = false;
    const reason =
      `${error.message} Unless the group has a dead-letter topic, a job is discarded if its worker dies ` +
      `during its last delivery. Set the group's ${TOPIC_NAME}, or give the worker DESCRIBE_CONFIGS and ` +
      `ALTER_CONFIGS on the group, and WRITE, CREATE and ALTER_CONFIGS on the topic ${this.topic}.`;
    const { logger } = this.#cluster;
    logger.warn(
      { event: 'consumer.no_broker_dead_letters', group: this.#group, reason },
      'worker cannot set up dead letters in the broker',
    );
  }
}

function ignoreDenial(error: unknown): undefined {
  if (error instanceof KafkaError && error.code.endsWith('_AUTHORIZATION_FAILED')) return undefined;
  throw error;
}
