// Notifies the coordinators when they gain or lose a partition. This applies to `__consumer_offsets`,
// `__transaction_state` and `__share_group_state`. The leader of each partition is the coordinator for the
// keys that hash to that partition.
import { backoff, sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import {
  GROUP_METADATA_TOPIC,
  SHARE_STATE_TOPIC,
  TRANSACTION_STATE_TOPIC,
} from '../config/internal-topics.ts';
import type { CoordinatorLog } from '../coordinator/runtime/coordinator-log.ts';
import {
  OpeningCoordinatorLog,
  PartitionCoordinatorLog,
} from '../coordinator/runtime/partition-coordinator-log.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { isFrozen } from '../metadata-image/mirrored-topic.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { Logger } from '../instrumentation/logger.ts';
import type { PartitionManager } from '../partition/partition-manager.ts';
import { LogError } from '../storage/partition-log.ts';
import type { Broker } from './broker.ts';

/** How long to wait before checking again whether a coordinator partition is open. */
const RETRY_MS = 200;
/** The delay before a load that failed with an I/O error is repeated. */
const RELOAD_BACKOFF = { initial: 500, max: 30_000 };

/** The notifications that a coordinator receives. */
interface Coordinator {
  onElection(partition: number, epoch: number, log: CoordinatorLog): Promise<void>;
  onResignation(partition: number): void;
}

interface CoordinatorType {
  readonly topic: string;
  getCoordinator(broker: Broker): Coordinator;
}

const COORDINATOR_TYPES: readonly CoordinatorType[] = [
  { topic: GROUP_METADATA_TOPIC, getCoordinator: (broker) => broker.context.groups },
  { topic: TRANSACTION_STATE_TOPIC, getCoordinator: (broker) => broker.context.transactions },
  { topic: SHARE_STATE_TOPIC, getCoordinator: (broker) => broker.context.shares.coordinator },
];

/** The leadership of one coordinator partition. */
interface Leadership {
  readonly topicId: string;
  readonly leader: number;
  readonly leaderEpoch: number;
}

export class CoordinatorPlacement {
  readonly #brokers: ReadonlyMap<number, Broker>;
  readonly #partitions: PartitionManager;
  readonly #logger: Logger;
  /** The leadership that was last reported to the coordinators, by coordinator type and partition. */
  readonly #reported = new Map<CoordinatorType, Map<number, Leadership>>(
    COORDINATOR_TYPES.map((type) => [type, new Map<number, Leadership>()]),
  );
  readonly #clock: Clock;
  readonly #unsubscribe: () => void;
  readonly #closing = new AbortController();

  constructor(
    brokers: readonly Broker[],
    metadata: MetadataStore,
    partitions: PartitionManager,
    clock: Clock,
    logger: Logger,
  ) {
    this.#clock = clock;
    this.#logger = logger;
    this.#brokers = new Map(brokers.map((broker) => [broker.id, broker]));
    this.#partitions = partitions;
    this.#unsubscribe = metadata.subscribe((image, previous, topics) =>
      this.#onMetadataChange(image, previous, topics),
    );
    partitions.onReopening = ({ topic, partition }) => this.#reload(topic, partition);
    for (const type of COORDINATOR_TYPES) this.#updateLeadership(type, metadata.image);
  }

  close(): void {
    this.#closing.abort();
    this.#unsubscribe();
  }

  #onMetadataChange(image: MetadataImage, previous: MetadataImage, changed: ReadonlySet<string>): void {
    for (const type of COORDINATOR_TYPES)
      if (
        image.topics.get(type.topic) !== previous.topics.get(type.topic) ||
        isFrozen(image) !== isFrozen(previous)
      )
        this.#updateLeadership(type, image);
    const deleted = [...changed].flatMap((name) => {
      const topic = previous.topics.get(name);
      return topic === undefined || image.topics.get(name)?.id === topic.id ? [] : [topic];
    });
    if (deleted.length === 0) return;
    for (const broker of this.#brokers.values())
      void broker.context.groups.onTopicsDeleted(deleted.map(({ name, id }) => ({ name, id })));
  }

  #updateLeadership(type: CoordinatorType, image: MetadataImage): void {
    // The timers of a coordinator would abort transactions and expire members that move in a switch.
    const topic = isFrozen(image) ? undefined : image.topics.get(type.topic);
    const reported = this.#reportedFor(type);
    for (const [index, { topicId, leader }] of reported) {
      if (topic?.id === topicId) continue;
      reported.delete(index);
      this.#resign(type, index, leader);
    }
    if (topic === undefined) return;
    for (const [index, partition] of topic.partitions.entries()) {
      const before = reported.get(index);
      if (before?.leader === partition.leader && before.leaderEpoch === partition.leaderEpoch) continue;
      const { leader, leaderEpoch } = partition;
      const current: Leadership = { topicId: topic.id, leader, leaderEpoch };
      reported.set(index, current);
      if (before !== undefined) this.#resign(type, index, before.leader);
      this.#becomeLeader(type, index, current);
    }
  }

  /** Makes the coordinator load its state again, after its partition was reopened or a load has failed. */
  #reload(topic: string, index: number, failures = 0): void {
    const type = COORDINATOR_TYPES.find((each) => each.topic === topic);
    const before = type && this.#reportedFor(type).get(index);
    if (this.#closing.signal.aborted || type === undefined || before === undefined) return;
    const current = { ...before };
    this.#reportedFor(type).set(index, current);
    this.#resign(type, index, before.leader);
    this.#becomeLeader(type, index, current, failures);
  }

  #reportedFor(type: CoordinatorType): Map<number, Leadership> {
    return this.#reported.get(type) as Map<number, Leadership>;
  }

  #resign(type: CoordinatorType, index: number, leader: number): void {
    const broker = this.#brokers.get(leader);
    if (broker !== undefined) type.getCoordinator(broker).onResignation(index);
  }

  /**
   * Notifies the coordinator of its election immediately, even if the partition is not open yet. Requests to
   * the coordinator wait until the partition is open and loaded.
   */
  #becomeLeader(type: CoordinatorType, index: number, reported: Leadership, failures = 0): void {
    const broker = this.#brokers.get(reported.leader);
    if (broker === undefined) return;
    type
      .getCoordinator(broker)
      .onElection(
        index,
        reported.leaderEpoch,
        new OpeningCoordinatorLog(this.#waitForLog(type, index, reported)),
      )
      .catch(async (error: unknown) => {
        // A shutdown closes the log while it is being loaded.
        if (this.#closing.signal.aborted) return;
        this.#logger.error(
          { event: 'coordinator.load_failed', topic: type.topic, partition: index, err: error },
          'failed to load coordinator state',
        );
        if (!(error instanceof LogError && error.code === 'IO')) return;
        const delayMs = backoff(RELOAD_BACKOFF, failures + 1, broker.context.random);
        await sleep(this.#clock, delayMs, this.#closing.signal);
        if (this.#reportedFor(type).get(index) === reported) this.#reload(type.topic, index, failures + 1);
      });
  }

  /**
   * Waits for the partition to open. If leadership moves first, or if `close` is called, the promise never
   * settles. That is safe, because in both cases the coordinator stops waiting for the log.
   */
  async #waitForLog(type: CoordinatorType, index: number, reported: Leadership): Promise<CoordinatorLog> {
    for (;;) {
      await this.#partitions.whenIdle(type.topic);
      if (this.#closing.signal.aborted || this.#reportedFor(type).get(index) !== reported)
        return new Promise(() => {});
      const partition = this.#partitions.get(reported.topicId, index);
      if (partition !== undefined)
        return new PartitionCoordinatorLog(partition, reported.leaderEpoch, this.#clock);
      await sleep(this.#clock, RETRY_MS);
    }
  }
}
