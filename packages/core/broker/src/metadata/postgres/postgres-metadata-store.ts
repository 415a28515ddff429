// The metadata store for cluster mode: one chain of changes in PostgreSQL (metadata-tables.ts). Every process
// reads the chain into its image (an immutable snapshot of the metadata), and any process can append to it.
// Each call to `propose` (a proposal) computes changes from the latest image.
//
//   queue proposals --> compute changes --> append if the head is unchanged --> publish image, respond
//                           ^                 |                 |
//                           |                 | conflict        | no response
//                           +--- catch up <---+                 +--> retry until the outcome is known
// A retry is safe because each append carries a unique id. The process also catches up when it receives a
// notification, or when a lease renewal shows that the head has moved.
//
// Failures:
// - While PostgreSQL is unreachable, the image stays readable and proposals fail with UNAVAILABLE after a
//   timeout. The store recovers by itself when PostgreSQL is reachable again.
// - If PostgreSQL has lost committed data or holds changes that this release does not understand, the process
//   must exit (`onFatal`).
//
// Invariants:
// - One operation runs at a time, so the image only moves forward along the chain.
// - Once `propose` has resolved, its changes are permanently in the chain.
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { sleep } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import type { Logger } from '../../instrumentation/logger.ts';
import { type Database, DatabaseError, type Queries } from '../../storage/postgres/database.ts';
import { newUuid } from '../ids.ts';
import { emptyImage, ImageDraft } from '../../metadata-image/apply-change.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { decodeSnapshot, encodeSnapshot } from '../../metadata-image/snapshot.ts';
import {
  getChangedTopics,
  ImagePublisher,
  MetadataError,
  type MetadataListener,
  type MetadataStore,
} from '../metadata-store.ts';
import {
  createProposal,
  DEFAULT_MAX_BYTES,
  evaluateProposals,
  metadataFullError,
  type Proposal,
  type ProposalBatch,
} from '../proposals.ts';
import { lostHistoryError } from './cluster.ts';
import { type ConfigCipher, mapChange, mapImage, NO_CIPHER, undecryptedConfigs } from './config-cipher.ts';
import * as tables from './metadata-tables.ts';
import {
  type ChainPosition,
  diffPartitionRows,
  type MetadataSizes,
  type StoredChanges,
} from './metadata-tables.ts';

export interface PostgresMetadataStoreOptions {
  /** The cluster's database. Its schema must already be migrated. */
  readonly database: Database;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /**
   * The cipher that encrypts sensitive broker configs. Required in every process that can alter broker
   * configs.
   */
  readonly cipher?: ConfigCipher | undefined;
  /** Called once if this process can no longer follow the metadata. */
  readonly onFatal: (reason: Error) => void;
  /**
   * A new snapshot is written once the changes since the last snapshot exceed both this many bytes and the
   * size of that snapshot. Default: 1 MiB.
   */
  readonly snapshotAfterBytes?: number;
  /** The size beyond which clients cannot add metadata. Default: 64 MiB. */
  readonly maxBytes?: number;
  /** How long proposals wait for an unreachable database, in ms. Default: 10,000. */
  readonly retryTimeoutMs?: number;
}

/**
 * Runs in the transaction that stores a proposal, before the append. If it throws, the transaction rolls back
 * and the proposal fails.
 */
export type Condition = (queries: Queries) => Promise<void>;

interface QueuedProposal extends Proposal {
  readonly condition: Condition | undefined;
}

interface PendingAppend {
  readonly id: string;
  /**
   * What is known about the append's outcome:
   * - `new`: no attempt has been made yet, or every attempt so far has a known outcome.
   * - `sent`: an attempt got no response, so the append may have been committed.
   * - `committed`: the append was found in the chain.
   * - `unknown`: the append was `sent`, and the store then caught up from a snapshot, which cannot show
   *   whether the append was committed.
   */
  state: 'new' | 'sent' | 'committed' | 'unknown';
}

const DEFAULT_SNAPSHOT_AFTER_BYTES = 1 << 20;
const DEFAULT_RETRY_TIMEOUT_MS = 10_000;
const RETRY_MS = 200;
/**
 * How long to wait for the response to an append. After this time the append is retried, and the retry
 * reveals whether the first attempt was committed.
 */
const APPEND_TIMEOUT_MS = 4000;

export class PostgresMetadataStore implements MetadataStore {
  readonly #options: PostgresMetadataStoreOptions;
  readonly #publisher: ImagePublisher;
  /** The image's position in the chain. */
  #position: ChainPosition;
  #sizes: MetadataSizes = { changeSize: 0, snapshotSize: 0 };
  #queue: QueuedProposal[] = [];
  #running: Promise<void> | undefined;
  /** True if the chain may have changes that have not been read. */
  #needsCatchUp = false;
  /** This process's append that is in flight. */
  #pendingAppend: PendingAppend | undefined;
  #unreachableSince: number | undefined;
  #closed = false;
  #fatalError: MetadataError | undefined;
  #stopListening: () => void = () => undefined;

  constructor(options: PostgresMetadataStoreOptions, { version, id }: ChainPosition, image: MetadataImage) {
    this.#options = options;
    this.#position = { version, id };
    this.#publisher = new ImagePublisher(image, (error) => this.#failPermanently(error));
  }

  get image(): MetadataImage {
    return this.#publisher.current;
  }

  /** The image's position in the chain. */
  get position(): ChainPosition {
    return this.#position;
  }

  /** Reads the chain up to its head and starts listening for changes. */
  async start(): Promise<void> {
    await this.#catchUp();
    this.#stopListening = this.#options.database.listen(tables.NOTIFY_CHANNEL, () => this.#scheduleCatchUp());
  }

  /**
   * Catches up if the chain's head differs from the image's position. Call it with the head that another
   * query, such as a lease renewal, has read.
   */
  observeHead({ version, id }: ChainPosition): void {
    if (version !== this.#position.version || id !== this.#position.id) this.#scheduleCatchUp();
  }

  propose<Response>(
    decide: (image: MetadataImage) => {
      readonly changes: readonly MetadataChange[];
      readonly response: Response;
    },
    condition?: Condition,
  ): Promise<Response> {
    if (this.#fatalError !== undefined) return Promise.reject(this.#fatalError);
    if (this.#closed) return Promise.reject(new MetadataError('CLOSED', 'The metadata store is closed.'));
    const { proposal, result } = createProposal(decide);
    this.#queue.push({ ...proposal, condition });
    this.#running ??= this.#run();
    return result;
  }

  subscribe(listener: MetadataListener): () => void {
    return this.#publisher.subscribe(listener);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#stopListening();
    await this.#running;
  }

  #scheduleCatchUp(): void {
    this.#needsCatchUp = true;
    if (!this.#closed && this.#fatalError === undefined) this.#running ??= this.#run();
  }

  /** Catches up with the chain and commits queued proposals until nothing is left to do. Never rejects. */
  async #run(): Promise<void> {
    // Wait one microtask, so that proposals made together form one group.
    await Promise.resolve();
    while (this.#queue.length > 0 || (this.#needsCatchUp && !this.#closed)) {
      // If catching up fails, the next notification or lease renewal triggers another attempt.
      if (this.#needsCatchUp) await this.#catchUp().catch(() => undefined);
      const group = this.#nextGroup();
      if (group.length > 0) await this.#commitGroup(group);
    }
    this.#running = undefined;
  }

  /**
   * Dequeues the next group of proposals to commit together. A proposal with a `Condition` forms a group of
   * its own. Otherwise the group is all queued proposals up to the first one with a condition.
   */
  #nextGroup(): readonly QueuedProposal[] {
    const firstConditionalIndex = this.#queue.findIndex(({ condition }) => condition !== undefined);
    return this.#queue.splice(
      0,
      firstConditionalIndex < 0 ? this.#queue.length : Math.max(firstConditionalIndex, 1),
    );
  }

  async #commitGroup(group: readonly QueuedProposal[]): Promise<void> {
    let remaining: readonly Proposal[] = group;
    try {
      while (remaining.length > 0) {
        if (this.#fatalError !== undefined) throw this.#fatalError;
        const availableBytes = (this.#options.maxBytes ?? DEFAULT_MAX_BYTES) - this.#size;
        const batch = evaluateProposals(remaining, this.image, availableBytes);
        remaining = [...batch.accepted, ...batch.overLimit];
        const valid =
          batch.changes.length > 0
            ? await this.#store(batch, group[0]?.condition)
            : await this.#catchUpAndCheckLatest(this.image);
        if (!valid) continue;
        for (const proposal of batch.accepted) proposal.complete();
        remaining = batch.overLimit;
        if (remaining.length > 0 && !(await this.#compact())) throw metadataFullError();
      }
    } catch (error) {
      const failure = error instanceof DatabaseError ? unavailable(error) : error;
      for (const proposal of remaining) proposal.fail(failure);
    }
  }

  /**
   * Catches up with the chain. Returns true if `image` is still the latest, so that responses computed from
   * it are valid.
   */
  async #catchUpAndCheckLatest(image: MetadataImage): Promise<boolean> {
    await this.#withRetry(() => this.#catchUp());
    return this.image === image;
  }

  /**
   * Appends the batch. Returns false if another process appended first, in which case the image has advanced.
   */
  async #store(
    { changes, encoded, image }: ProposalBatch,
    condition: Condition | undefined,
  ): Promise<boolean> {
    const { database, random } = this.#options;
    const topics = getChangedTopics(changes);
    const rows = diffPartitionRows(this.image, image, topics);
    const from = this.#position;
    const to = { version: image.version, id: newUuid(random) };
    const { encrypt } = this.#options.cipher ?? NO_CIPHER;
    const stored = changes.map((change, i) => {
      const encrypted = mapChange(change, encrypt);
      return encrypted === change ? encoded[i] : JSON.stringify(encrypted);
    });
    const text = `[${stored.join(',')}]`;
    const append = (queries: Queries): Promise<MetadataSizes | undefined> =>
      tables.append(queries, from, to, text, rows, APPEND_TIMEOUT_MS);
    const pendingAppend: PendingAppend = { id: to.id, state: 'new' };
    this.#pendingAppend = pendingAppend;
    return this.#withRetry(async () => {
      const result = await appendIf(database, condition, append).catch((error: unknown) => {
        if (error instanceof DatabaseError) {
          if (error.code === 'OUTCOME_UNKNOWN' && pendingAppend.state === 'new') pendingAppend.state = 'sent';
          throw error;
        }
        return { rejection: error };
      });
      if (result !== undefined && !('rejection' in result)) {
        this.#advanceTo(to, result, image, topics);
        await this.#snapshotIfDue();
        return true;
      }
      // Either the head has moved or the condition has failed. The cause can be another process's append, or
      // an earlier attempt of this append that succeeded. Catch up to find out which.
      await this.#catchUp();
      if (pendingAppend.state === 'committed') await tables.confirmReplicated(database);
      else if (pendingAppend.state === 'unknown') throw unavailable('its outcome is unknown');
      else if (result !== undefined) throw result.rejection;
      return pendingAppend.state === 'committed';
    });
  }

  /**
   * Reads and applies the changes that other processes have appended.
   * @throws DatabaseError, MetadataError (rejects)
   */
  async #catchUp(): Promise<void> {
    const { database } = this.#options;
    for (;;) {
      this.#needsCatchUp = false;
      if (this.#fatalError !== undefined) throw this.#fatalError;
      const { end, sizes, changes } = await tables.readChanges(database, this.#position.version);
      const [first] = changes;
      if (end.id === this.#position.id && end.version === this.#position.version) return;
      if (first?.previousId === this.#position.id) this.#apply(changes, sizes);
      else await this.#catchUpFromSnapshot(end, sizes, first);
    }
  }

  #apply(rows: readonly StoredChanges[], sizes: MetadataSizes): void {
    const draft = new ImageDraft(this.image);
    const { decrypt } = this.#options.cipher ?? NO_CIPHER;
    const changes = rows
      .flatMap((row) => JSON.parse(row.changes) as MetadataChange[])
      .map((change) => mapChange(change, decrypt));
    const last = rows.at(-1) as StoredChanges;
    try {
      for (const change of changes) draft.apply(change);
      assert(
        draft.version === last.version,
        `the changes lead to version ${draft.version}, not ${last.version}`,
      );
    } catch (error) {
      throw this.#failPermanently(error);
    }
    for (const { id } of rows) if (id === this.#pendingAppend?.id) this.#pendingAppend.state = 'committed';
    this.#advanceTo(last, sizes, draft.finish(), getChangedTopics(changes));
  }

  /**
   * Called if the stored changes do not continue from the image's position. If a snapshot has replaced the
   * missing changes, loads that snapshot. Otherwise the history has diverged, which is fatal.
   */
  async #catchUpFromSnapshot(
    end: ChainPosition,
    sizes: MetadataSizes,
    first: StoredChanges | undefined,
  ): Promise<void> {
    const { version } = this.#position;
    const snapshot = await tables.readSnapshot(this.#options.database);
    const isContiguous = first !== undefined && first.version - countChanges(first) === version;
    if (end.version <= version || isContiguous || snapshot === undefined || snapshot.version <= version) {
      throw this.#failPermanently(
        lostHistoryError(this.#options.database.name, `version ${version} of the metadata`),
      );
    }
    const image = decodeStoredSnapshot(snapshot.image, this.#options);
    if (this.#pendingAppend?.state === 'sent') this.#pendingAppend.state = 'unknown';
    this.#advanceTo(snapshot, sizes, image, diffTopics(this.image, image));
  }

  #advanceTo(
    { version, id }: ChainPosition,
    sizes: MetadataSizes,
    image: MetadataImage,
    topics: ReadonlySet<string>,
  ): void {
    this.#position = { version, id };
    this.#sizes = sizes;
    this.#publisher.publish(image, topics);
  }

  /** Retries while the database is unreachable, for up to `retryTimeoutMs`. */
  async #withRetry<Result>(work: () => Promise<Result>): Promise<Result> {
    const { clock, retryTimeoutMs = DEFAULT_RETRY_TIMEOUT_MS } = this.#options;
    for (;;) {
      const startedAt = clock.monotonic();
      try {
        const result = await work();
        this.#unreachableSince = undefined;
        return result;
      } catch (error) {
        if (!(error instanceof DatabaseError) || error.code === 'NON_RETRIABLE') throw error;
        this.#unreachableSince ??= startedAt;
        if (this.#closed || clock.monotonic() - this.#unreachableSince >= retryTimeoutMs) throw error;
      }
      await sleep(clock, RETRY_MS);
    }
  }

  get #size(): number {
    return this.#sizes.changeSize + this.#sizes.snapshotSize;
  }

  async #snapshotIfDue(): Promise<void> {
    const { snapshotAfterBytes = DEFAULT_SNAPSHOT_AFTER_BYTES } = this.#options;
    const { changeSize, snapshotSize } = this.#sizes;
    if (changeSize > Math.max(snapshotAfterBytes, snapshotSize)) await this.#writeSnapshot();
  }

  /**
   * Writes a snapshot if enough changes have been stored since the last one. Returns true if that reduced the
   * stored size.
   */
  async #compact(): Promise<boolean> {
    const { snapshotAfterBytes = DEFAULT_SNAPSHOT_AFTER_BYTES } = this.#options;
    const before = this.#size;
    const { changeSize, snapshotSize } = this.#sizes;
    if (changeSize < Math.max(snapshotAfterBytes, snapshotSize / 8)) return false;
    await this.#writeSnapshot();
    return this.#size < before;
  }

  async #writeSnapshot(): Promise<void> {
    const { database, logger } = this.#options;
    const text = encodeStoredSnapshot(this.image, this.#options);
    try {
      await tables.writeSnapshot(database, this.#position, text);
      this.#sizes = { changeSize: 0, snapshotSize: text.length };
    } catch (error) {
      logger.warn(
        { event: 'metadata.snapshot_failed', err: error },
        'storing a metadata snapshot failed, will retry',
      );
    }
  }

  #failPermanently(cause: unknown): MetadataError {
    if (this.#fatalError !== undefined) return this.#fatalError;
    const reason = cause instanceof Error ? cause.message : String(cause);
    this.#fatalError = new MetadataError(
      'UNAVAILABLE',
      `This process can no longer follow the metadata: ${reason}`,
      {
        cause,
      },
    );
    this.#options.onFatal(this.#fatalError);
    return this.#fatalError;
  }
}

/**
 * Returns the topics that differ between two images. Needed after catching up from a snapshot, when the
 * individual changes are not available.
 */
function diffTopics(before: MetadataImage, next: MetadataImage): ReadonlySet<string> {
  const names = new Set([...before.topics.keys(), ...next.topics.keys()]);
  for (const name of names) {
    const same =
      isDeepStrictEqual(before.topics.get(name), next.topics.get(name)) &&
      isDeepStrictEqual(before.topicConfigs.get(name), next.topicConfigs.get(name));
    if (same) names.delete(name);
  }
  return names;
}

/**
 * Opens the store and reads the current metadata.
 * @throws DatabaseError, MetadataError (rejects)
 */
export async function openPostgresMetadataStore(
  options: PostgresMetadataStoreOptions,
): Promise<PostgresMetadataStore> {
  const { database } = options;
  let snapshot = await tables.readSnapshot(database);
  if (snapshot === undefined) {
    // Store the empty image as the first snapshot, so that all processes start from the same image.
    // `emptyImage()` can differ between releases.
    await tables.writeSnapshot(database, tables.CHAIN_START, encodeStoredSnapshot(emptyImage(), options));
    snapshot = await tables.readSnapshot(database);
  }
  assert(snapshot !== undefined, 'the metadata snapshot is missing');
  const store = new PostgresMetadataStore(options, snapshot, decodeStoredSnapshot(snapshot.image, options));
  await store.start();
  const configs = options.cipher === undefined ? [] : undecryptedConfigs(store.image);
  if (configs.length > 0)
    options.logger.error(
      { event: 'config.decryption_failed', configs },
      'dynamic configs cannot be decrypted, set them again if the secrets key was reset',
    );
  return store;
}

/** Runs `append`. If there is a condition, it runs first, in the same transaction. */
function appendIf(
  database: Database,
  condition: Condition | undefined,
  append: (queries: Queries) => Promise<MetadataSizes | undefined>,
): Promise<MetadataSizes | undefined> {
  if (condition === undefined) return append(database);
  const conflict = new Error('another append was committed first');
  const transaction = database.transaction(async (queries) => {
    await condition(queries);
    const sizes = await append(queries);
    if (sizes === undefined) throw conflict;
    return sizes;
  });
  return transaction.catch((error: unknown) => {
    if (error === conflict) return undefined;
    throw error;
  });
}

function unavailable(cause: unknown): MetadataError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new MetadataError('UNAVAILABLE', `The metadata change was not confirmed as stored: ${reason}`, {
    cause,
  });
}

function encodeStoredSnapshot(
  image: MetadataImage,
  { cipher = NO_CIPHER }: PostgresMetadataStoreOptions,
): string {
  return Buffer.from(encodeSnapshot(mapImage(image, cipher.encrypt))).toString();
}

function decodeStoredSnapshot(
  text: string,
  { cipher = NO_CIPHER }: PostgresMetadataStoreOptions,
): MetadataImage {
  return mapImage(decodeSnapshot(Buffer.from(text)), cipher.decrypt);
}

function countChanges({ changes }: StoredChanges): number {
  return (JSON.parse(changes) as unknown[]).length;
}
