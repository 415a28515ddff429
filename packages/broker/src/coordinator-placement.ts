// Notifies the coordinators when they gain or lose a partition. The leader of a partition of
// `__consumer_offsets`, `__transaction_state` or `__share_group_state` is the coordinator for the keys that
// hash to it.
import type { Clock } from '@moldau/runtime';
import type { CoordinatorLog } from './coordinator/coordinator-log.ts';
import { OpeningCoordinatorLog } from './coordinator/opening-coordinator-log.ts';
import { PartitionCoordinatorLog } from './coordinator/partition-coordinator-log.ts';
import {
  GROUP_METADATA_TOPIC,
  SHARE_STATE_TOPIC,
  TRANSACTION_STATE_TOPIC,
} from './settings/internal-topics.ts';
import type { MetadataImage } from './image/image.ts';
import type { MetadataStore } from './metadata/metadata-store.ts';
import type { Partitions } from './partition/partitions.ts';
import type { Logger } from './telemetry/logger.ts';
import type { Broker } from './broker.ts';

/** The delay before checking again for a partition that is not open yet. */
const RETRY_MS = 200;

/** The notifications that a coordinator receives. */
interface Coordinator {
  onLeader(partition: number, epoch: number, log: CoordinatorLog): Promise<void>;
  onResigned(partition: number): void;
}

interface Kind {
  readonly topic: string;
  of(broker: Broker): Coordinator;
  /** Logged when a partition cannot be loaded. */
  readonly failure: string;
}

const KINDS: readonly Kind[] = [
  {
    topic: GROUP_METADATA_TOPIC,
    of: (broker) => broker.groups,
    failure: 'failed to load group state from __consumer_offsets',
  },
  {
    topic: TRANSACTION_STATE_TOPIC,
    of: (broker) => broker.transactions,
    failure: 'failed to load transaction state from __transaction_state',
  },
  {
    topic: SHARE_STATE_TOPIC,
    of: (broker) => broker.shares.coordinator,
    failure: 'failed to load share group state from __share_group_state',
  },
];

/** The leadership of one coordinator partition. */
interface Told {
  readonly topicId: string;
  readonly leader: number;
  readonly leaderEpoch: number;
}

export class CoordinatorPlacement {
  readonly #brokers: ReadonlyMap<number, Broker>;
  readonly #partitions: Partitions;
  readonly #logger: Logger;
  /** The leadership that was last reported to the coordinators, by coordinator type and partition. */
  readonly #told = new Map<Kind, Map<number, Told>>(KINDS.map((kind) => [kind, new Map<number, Told>()]));
  readonly #clock: Clock;
  readonly #unsubscribe: () => void;
  #closed = false;

  constructor(
    brokers: readonly Broker[],
    metadata: MetadataStore,
    partitions: Partitions,
    clock: Clock,
    logger: Logger,
  ) {
    this.#clock = clock;
    this.#logger = logger;
    this.#brokers = new Map(brokers.map((broker) => [broker.id, broker]));
    this.#partitions = partitions;
    this.#unsubscribe = metadata.subscribe((image, previous, topics) =>
      this.#follow(image, previous, topics),
    );
    for (const kind of KINDS) this.#place(kind, metadata.image);
  }

  close(): void {
    this.#closed = true;
    this.#unsubscribe();
  }

  #follow(image: MetadataImage, previous: MetadataImage, changed: ReadonlySet<string>): void {
    for (const kind of KINDS)
      if (image.topics.get(kind.topic) !== previous.topics.get(kind.topic)) this.#place(kind, image);
    const deleted = [...changed].flatMap((name) => {
      const topic = previous.topics.get(name);
      return topic === undefined || image.topics.get(name)?.id === topic.id ? [] : [topic];
    });
    if (deleted.length === 0) return;
    for (const broker of this.#brokers.values())
      void broker.groups.topicsDeleted(deleted.map(({ name, id }) => ({ name, id })));
  }

  #place(kind: Kind, image: MetadataImage): void {
    const topic = image.topics.get(kind.topic);
    const told = this.#toldOf(kind);
    for (const [index, { topicId, leader }] of told) {
      if (topic?.id === topicId) continue;
      told.delete(index);
      this.#resign(kind, index, leader);
    }
    if (topic === undefined) return;
    for (const [index, partition] of topic.partitions.entries()) {
      const before = told.get(index);
      if (before?.leader === partition.leader && before.leaderEpoch === partition.leaderEpoch) continue;
      const { leader, leaderEpoch } = partition;
      const now: Told = { topicId: topic.id, leader, leaderEpoch };
      told.set(index, now);
      if (before !== undefined) this.#resign(kind, index, before.leader);
      this.#lead(kind, index, now);
    }
  }

  #toldOf(kind: Kind): Map<number, Told> {
    return this.#told.get(kind) as Map<number, Told>;
  }

  #resign(kind: Kind, index: number, leader: number): void {
    const broker = this.#brokers.get(leader);
    if (broker !== undefined) kind.of(broker).onResigned(index);
  }

  /** Notifies the coordinator immediately. Its requests wait until the partition is open and loaded. */
  #lead(kind: Kind, index: number, told: Told): void {
    const broker = this.#brokers.get(told.leader);
    if (broker === undefined) return;
    kind
      .of(broker)
      .onLeader(index, told.leaderEpoch, new OpeningCoordinatorLog(this.#opened(kind, index, told)))
      .catch((error: unknown) => this.#logger.error({ event: 'coordinator.load_failed', partition: index, err: error }, kind.failure));
  }

  /**
   * Waits for the partition to open. Never resolves if leadership moves first, because nothing waits for it
   * then.
   */
  async #opened(kind: Kind, index: number, told: Told): Promise<CoordinatorLog> {
    for (;;) {
      await this.#partitions.settled(kind.topic);
      if (this.#closed || this.#toldOf(kind).get(index) !== told) return new Promise(() => {});
      const partition = this.#partitions.get(told.topicId, index);
      if (partition !== undefined)
        return new PartitionCoordinatorLog(partition, told.leaderEpoch, this.#clock);
      await new Promise<void>((resolve) => this.#clock.setTimer(RETRY_MS, resolve));
    }
  }
}
