// Commits the outputs, the changelog records and the offsets of all tasks in one Kafka transaction.
//
// The tasks buffer everything in memory, so a transaction is open only while it is being sent. A slow
// operator can therefore neither make it time out, nor hold back `read_committed` consumers.
//
// Invariants:
// - A store learns of a commit only after the coordinator has confirmed it.
// - A failed transaction is never repeated. Its outcome can be unknown, so the tasks are recovered instead.

import { type Admin, seconds, type Transaction, type TransactionalProducer } from '@moldau/client';
import { type GroupMetadata, messageOf } from '@moldau/client/service';
import { invariant, partitionKey } from '@moldau/primitives';
import { applicationPrefix } from '@moldau/protocol/reserved-names';
import { toChangelogRecords } from '../state/changelog.ts';
import { StreamsError } from '../streams-error.ts';
import type { TaskCommit } from './assigned-task.ts';
import { codeOf, type Environment, retry } from './environment.ts';
import { type CommittedInput, formatOffsetMetadata, type MetadataTopic } from './metadata-topic.ts';
import { createProducer, isRecoverable } from './producer.ts';
import { setPosition } from './restorer.ts';

const PURGE_INTERVAL_MS = seconds(30);
/** Short, so that the client does not retry the request on the next primary. */
const PURGE_TIMEOUT_MS = seconds(2);

const REJECTED: ReadonlySet<string | undefined> = new Set([
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'MESSAGE_TOO_LARGE',
  'RECORD_TOO_LARGE',
]);

/** After a failure, the transaction may or may not have been committed, so the tasks must be recovered. */
export type CommitResult = { readonly ok: true } | { readonly ok: false; readonly error: unknown };

/** Identifies the instance that has used a state directory last. */
interface Identity {
  readonly transactionalId: string;
  readonly memberId?: string;
}

interface PurgeTarget {
  readonly topic: string;
  readonly partition: number;
  readonly before: number;
}

export class Committer {
  readonly #env: Environment;
  readonly #metadata: MetadataTopic;
  #identity: Identity;
  #producer: TransactionalProducer;
  /** The committed offsets of the repartition topics since the last purge. */
  readonly #purgeable = new Map<string, PurgeTarget>();
  #purgeAtMs = 0;

  constructor(env: Environment, metadata: MetadataTopic) {
    this.#env = env;
    this.#metadata = metadata;
    const stored = env.state.database.identity;
    this.#identity = stored === undefined ? this.#newIdentity() : (JSON.parse(stored) as Identity);
    this.#producer = this.#createProducer();
  }

  get status(): TransactionalProducer['status'] {
    return this.#producer.status;
  }

  /** The member id with which the previous process, or this one, has joined the group. */
  get memberId(): string | undefined {
    return this.#identity.memberId;
  }

  set memberId(memberId: string) {
    if (memberId !== this.#identity.memberId) this.#storeIdentity({ ...this.#identity, memberId });
  }

  /** Aborts the transaction that the previous process with this state directory has left open. */
  async start(signal: AbortSignal): Promise<void> {
    await retry(this.#env, signal, () => this.#producer.transaction(() => {}, { signal }));
  }

  /** @throws KafkaError or StreamsError if a later transaction would fail too */
  async commit(
    parts: readonly TaskCommit[],
    group: GroupMetadata,
    signal: AbortSignal,
  ): Promise<CommitResult> {
    invariant(
      parts.every(({ offsets }) => offsets.length > 0),
      'task commits without offsets, so the group cannot fence it',
    );
    const changes = parts.flatMap((part) => part.changes);
    let ends: number[];
    try {
      ends = await this.#producer.transaction((tx) => this.#send(tx, parts, group), { retries: 0, signal });
    } catch (error) {
      if (REJECTED.has(codeOf(error))) throw outputRejected(parts, error);
      if (!isRecoverable(error)) throw error;
      if ((error as { fatal?: boolean }).fatal === true) this.#replaceProducer();
      return { ok: false, error };
    }
    for (const { onCommitted } of parts) onCommitted();
    for (const [index, [replica, sealed]] of changes.entries()) {
      replica.store.commit(sealed);
      const end = ends[index]!;
      // The broker does not always return the offset. The previous position is safe too.
      if (end > 0) setPosition(replica, end, end - 1);
    }
    for (const [{ topic, partition, source }, { offset }] of parts.flatMap(({ offsets }) => offsets))
      if (source.kind === 'repartition' && offset > 0)
        this.#purgeable.set(partitionKey({ topic, partition }), { topic, partition, before: offset });
    return { ok: true };
  }

  /** Deletes the processed records of the repartition topics from time to time. */
  purge(nowMs: number, signal: AbortSignal): void {
    if (nowMs < this.#purgeAtMs || this.#purgeable.size === 0) return;
    this.#purgeAtMs = nowMs + PURGE_INTERVAL_MS;
    const targets = [...this.#purgeable.values()];
    this.#purgeable.clear();
    const env = this.#env;
    deleteProcessed(env.kafka.admin, env.topology.id, targets, signal).catch((error: unknown) => {
      if (signal.aborted) return;
      for (const target of targets) {
        const key = partitionKey(target);
        if (!this.#purgeable.has(key)) this.#purgeable.set(key, target);
      }
      env.logger.warn(
        { event: 'streams.purge_failed', err: error },
        'cannot delete the processed records of a repartition topic',
      );
    });
  }

  close(timeout: number): Promise<void> {
    return this.#producer.close({ timeout });
  }

  /** Returns the offset after the records of each changed store. */
  async #send(tx: Transaction, parts: readonly TaskCommit[], group: GroupMetadata): Promise<number[]> {
    const offsets = parts.flatMap((part) => part.offsets);
    const metadata = this.#metadata;
    for (const { outputs } of parts) for (const [topic, records] of outputs) void tx.sendMany(topic, records);
    void tx.sendMany(
      metadata.name,
      offsets.map(([place, committed]) => metadata.toOffsetRecord(place, toCopy(committed))),
    );
    const ends = parts
      .flatMap((part) => {
        const inputs = Object.fromEntries(
          part.offsets.map(([{ topic }, committed]) => [topic, toCopy(committed)]),
        );
        return part.changes.map(([replica, sealed]) => ({ replica, sealed, inputs }));
      })
      .map(async ({ replica: { topic, partition }, sealed, inputs }) => {
        const result = await tx.sendMany(topic, toChangelogRecords(sealed, partition, inputs));
        return result.partitions[0]!.lastOffset + 1;
      });
    void tx.sendOffsets(
      group,
      offsets.map(([{ topic, partition }, { offset, ...rest }]) => ({
        topic,
        partition,
        offset,
        metadata: formatOffsetMetadata(rest),
      })),
    );
    return await Promise.all(ends);
  }

  /** The new id also ends a conflict with a process that has a copy of the state directory. */
  #replaceProducer(): void {
    void this.#producer.close({ timeout: 0 });
    this.#identity = { ...this.#identity, ...this.#newIdentity() };
    this.#producer = this.#createProducer();
  }

  #newIdentity(): Identity {
    const { kafka, topology } = this.#env;
    const parts = [0, 1, 2].map(() =>
      kafka.cluster.random
        .integer(2 ** 24)
        .toString(16)
        .padStart(6, '0'),
    );
    return { transactionalId: applicationPrefix(topology.id) + parts.join('') };
  }

  #createProducer(): TransactionalProducer {
    this.#storeIdentity(this.#identity);
    return createProducer(this.#env, this.#identity.transactionalId);
  }

  #storeIdentity(identity: Identity): void {
    this.#identity = identity;
    this.#env.state.database.identity = JSON.stringify(identity);
  }
}

/** The copies of an offset serve only a recovery, which needs no report. */
function toCopy(committed: CommittedInput): CommittedInput {
  if (committed.progress === undefined) return committed;
  const { report: _, ...progress } = committed.progress;
  return { ...committed, progress };
}

function outputRejected(parts: readonly TaskCommit[], cause: unknown): StreamsError {
  const ends = parts
    .flatMap(({ offsets }) => offsets)
    .map(([{ topic, partition }, { offset }]) => `${topic}-${partition} up to offset ${offset}`);
  return new StreamsError(
    'OUTPUT_REJECTED',
    `${messageOf(cause)} The transaction had processed ${ends.join(', ')}. Change the topic's config or the ` +
      'application. With the permission describe-configs, the application applies `onFailure` to most such records.',
    cause,
  );
}

/**
 * Deletes records only where the group's committed offset confirms that they are processed. A failover or a
 * restore can lose a commit, and give its offsets to new records.
 */
export async function deleteProcessed(
  admin: Admin,
  group: string,
  targets: readonly PurgeTarget[],
  signal: AbortSignal,
): Promise<void> {
  const committed = await admin.groups.committed(group, { signal });
  const offsets = new Map(committed.map((each) => [partitionKey(each), each.offset]));
  const confirmed = targets.filter((target) => target.before <= (offsets.get(partitionKey(target)) ?? 0));
  if (confirmed.length === 0) return;
  (await admin.topics.deleteRecords(confirmed, { signal, timeout: PURGE_TIMEOUT_MS })).orThrow();
}
