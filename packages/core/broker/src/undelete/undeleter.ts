// Carries out the undeletions in the metadata. In each `UndeletionStep`, a process does the work of the
// partitions that it leads, and then reports them as finished.
//
// Invariants:
// - Every step can be repeated, so another leader or a restarted process continues it.
// - A junction is durable before the first record of the successor is appended.
// - The successor is purged only after its records and the positions in it are durable in the topic.
import { sleep } from '@moldau/primitives';
import type { Junction } from '@moldau/protocol/messages/describe-deleted-topics';
import type { BrokerContext } from '../api/context.ts';
import { GROUP_METADATA_TOPIC } from '../config/internal-topics.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import { findDeletedTopic, type Undeletion } from '../metadata-image/deleted-topic.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { planJunctions, planProgress } from '../metadata/controller/deleted-topics.ts';
import { LogError } from '../storage/partition-log.ts';
import { endTransactions, findJunction, flush, joinLogs, type JoinTarget } from './join-logs.ts';
import { joinShareState } from './join-share-state.ts';

/** With default configs, every consumer commits and sends a heartbeat within this time. */
const CONSUMER_DELAY_MS = 6000;
const RETRY_MS = 1000;
const RETRIES_PER_WARNING = 60;

/** A pending partition that this process leads. */
interface Task {
  readonly index: number;
  readonly leaderEpoch: number;
  readonly broker: BrokerContext;
}

export class Undeleter {
  readonly #brokers: readonly BrokerContext[];
  readonly #context: BrokerContext;
  readonly #running = new Set<string>();
  readonly #closing = new AbortController();
  readonly #unsubscribe: () => void;

  constructor(brokers: readonly BrokerContext[]) {
    this.#brokers = brokers;
    this.#context = brokers[0]!;
    this.#unsubscribe = this.#context.metadata.subscribe(() => this.#update());
    this.#update();
  }

  close(): void {
    this.#unsubscribe();
    this.#closing.abort();
  }

  #update(): void {
    for (const [name, { step }] of this.#context.metadata.image.undeletions)
      if (step !== 'done' && !this.#running.has(name)) void this.#run(name);
  }

  async #run(name: string): Promise<void> {
    const { metadata, clock, logger } = this.#context;
    const { signal } = this.#closing;
    this.#running.add(name);
    for (let failures = 0; !signal.aborted;) {
      const undeletion = metadata.image.undeletions.get(name);
      const tasks = this.#listTasks(metadata.image, name);
      if (undeletion === undefined || tasks.length === 0) break;
      const { step } = undeletion;
      try {
        if (step === 'merging') await this.#merge(name, undeletion, tasks);
        else await settleAll(tasks.map((task) => this.#updateGroups(name, undeletion, task)));
        const finished = new Set(tasks.map(({ index }) => index));
        await this.#propose(name, undeletion, tasks, (image) =>
          planProgress(image, name, finished, clock.now()),
        );
      } catch (err) {
        // A single failure is normal while a coordinator loads or a leader changes.
        if (failures++ % RETRIES_PER_WARNING === 1 && !signal.aborted)
          logger.warn(
            { event: 'topic.undelete_delayed', topic: name, step, err },
            'undeletion failed, will retry',
          );
        await sleep(clock, RETRY_MS, signal);
      }
    }
    this.#running.delete(name);
  }

  #listTasks({ undeletions, topics }: MetadataImage, name: string): Task[] {
    const undeletion = undeletions.get(name);
    const partitions = topics.get(undeletion?.step === 'merging' ? name : GROUP_METADATA_TOPIC)?.partitions;
    return (undeletion?.pending ?? []).flatMap((index) => {
      const partition = partitions?.[index];
      const broker = this.#brokers.find(({ brokerId }) => brokerId === partition?.leader);
      return broker === undefined ? [] : { index, leaderEpoch: partition!.leaderEpoch, broker };
    });
  }

  /** @throws LogError if the step or a leader has changed since the tasks were listed */
  async #propose(
    name: string,
    { topicId, step }: Undeletion,
    tasks: readonly Task[],
    plan: (image: MetadataImage) => MetadataChange[],
  ): Promise<void> {
    this.#closing.signal.throwIfAborted();
    const isStored = await this.#context.metadata.propose((image) => {
      const current = image.undeletions.get(name);
      const epochs = new Map(this.#listTasks(image, name).map((task) => [task.index, task.leaderEpoch]));
      const isCurrent =
        current?.topicId === topicId &&
        current.step === step &&
        tasks.every(({ index, leaderEpoch }) => epochs.get(index) === leaderEpoch);
      return { changes: isCurrent ? plan(image) : [], response: isCurrent };
    });
    if (!isStored) throw new LogError('FENCED', `A leader has changed during the undeletion of ${name}.`);
  }

  async #merge(name: string, undeletion: Undeletion, tasks: readonly Task[]): Promise<void> {
    const { metadata, partitions } = this.#context;
    const { topicId, successorId, outcomes, merges } = undeletion;
    const successor = findDeletedTopic(metadata.image, name, successorId);
    const stored = successor === undefined ? [] : merges.at(-1)!.junctions;
    await partitions.whenIdle(name);
    const targets = new Map<number, JoinTarget>();
    const found = new Map<number, Junction>();
    for (const { index, leaderEpoch } of tasks) {
      const partition = partitions.getUndeleting(topicId, index);
      if (partition === undefined) throw new LogError('UNAVAILABLE', `${name}-${index} is not open.`);
      const target = { partition, leaderEpoch, endOffset: partition.log.endOffset };
      targets.set(index, target);
      await flush(target);
      // An open transaction can now be a later one, of the successor.
      if (stored[index]) continue;
      await endTransactions(target, (producerId) => outcomes[producerId]);
      if (stored[index] === null)
        found.set(
          index,
          await partitions.withDeleted(successor!, [index], ([source]) => findJunction(partition, source!)),
        );
    }
    if (found.size > 0)
      await this.#propose(name, undeletion, tasks, (image) => planJunctions(image, name, found));
    for (const [index, target] of targets) {
      const junction = stored[index] ?? found.get(index);
      if (junction !== undefined && target.endOffset < junction.end)
        await partitions.withDeleted(successor!, [index], ([source]) => joinLogs(target, source!, junction));
    }
  }

  async #updateGroups(name: string, undeletion: Undeletion, { index, broker }: Task): Promise<void> {
    const { groups, metadata, clock } = broker;
    const { step, successorId, merges } = undeletion;
    if (step === 'regrouping') {
      const topic = metadata.image.topics.get(name)!;
      const shareGroups = await groups.undeletions.restoreOffsets(index, name, undeletion);
      if (successorId !== null)
        for (const groupId of shareGroups) await joinShareState(broker, groupId, topic, merges.at(-1)!);
      return;
    }
    const subscribers = await groups.undeletions.listSubscribers(index, name);
    if (step === 'rejoining')
      for (const groupId of subscribers) await groups.undeletions.removeMembers(groupId);
    if (subscribers.length > 0) await sleep(clock, CONSUMER_DELAY_MS, this.#closing.signal);
  }
}

/** Unlike `Promise.all`, it leaves no work running that could overlap a later step. */
async function settleAll(work: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === 'rejected') throw result.reason;
}
