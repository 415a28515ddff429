// The metadata store of the cluster engine: one chain of changes in PostgreSQL (metadata-tables.ts). Every
// process follows the chain, and any process may append to it.
//
//   propose --queue--> [ decide, decide ] --append if the head is unchanged--> next image
//                           ^                 |                 |               --> subscribers, responses
//                           |                 | conflict        | no response
//                           +--- catch up <---+                 +--> retry until the outcome is known
//
// A retry is safe because each append carries a unique id. The process also catches up when it receives a
// notification, or when a lease renewal shows that the head has moved.
//
// Failures:
// - While PostgreSQL is unreachable, the image stays readable and proposals fail with UNAVAILABLE after a
//   timeout. Everything resumes when it is back.
// - If PostgreSQL has lost committed data or holds changes that this release does not understand, the process
//   must exit (`onFatal`).
//
// Invariants:
// - One operation runs at a time, so the image only moves forward along the chain.
// - A change reported to its proposer is permanently in the chain.
import assert from 'node:assert/strict';
import type { Clock, Random } from '@moldau/runtime';
import { DatabaseError, type Database, type Queries } from '../../database/database.ts';
import { ImageDraft, emptyImage } from '../../image/apply-change.ts';
import type { MetadataChange } from '../../image/change.ts';
import type { MetadataImage } from '../../image/image.ts';
import type { Logger } from '../../telemetry/logger.ts';
import {
  DEFAULT_MAX_BYTES,
  decideAll,
  fullError,
  proposalOf,
  type Decided,
  type Proposal,
} from '../decide-proposals.ts';
import { decodeSnapshot, encodeSnapshot } from '../image-snapshot.ts';
import { MetadataError, type MetadataListener, type MetadataStore } from '../metadata-store.ts';
import { newUuid } from '../new-id.ts';
import { PublishedImage, topicsOf } from '../published-image.ts';
import * as tables from './metadata-tables.ts';
import type { Link, Sizes, StoredChanges } from './metadata-tables.ts';
import { lostHistory } from './cluster.ts';
import {
  CONFIG_KEY_OBJECT,
  mapChange,
  mapImage,
  NO_CIPHER,
  undecryptedConfigs,
  type ConfigCipher,
} from './config-cipher.ts';
import { partitionRows } from './partition-rows.ts';
import { topicsBetween } from './topics-between.ts';

export interface PostgresMetadataStoreOptions {
  /** The schema must already be migrated. */
  readonly database: Database;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Encrypts sensitive broker configs. Every process that can alter them must pass it. */
  readonly cipher?: ConfigCipher | undefined;
  /** Called once if this process can no longer follow the metadata. */
  readonly onFatal: (reason: Error) => void;
  /**
   * A new snapshot is taken once the changes after the last one exceed both its size and this value. Default:
   * 1 MiB.
   */
  readonly snapshotAfterBytes?: number;
  /** The size beyond which clients cannot add metadata. Default: 64 MiB. */
  readonly maxBytes?: number;
  /** How long proposals wait for an unreachable database, in ms. Default: 10,000. */
  readonly patienceMs?: number;
}

/**
 * Runs in the transaction that stores a proposal, before the append. If it throws, the transaction rolls back
 * and the proposal fails.
 */
export type Condition = (queries: Queries) => Promise<void>;

interface Waiting extends Proposal {
  readonly condition: Condition | undefined;
}

interface Sending {
  readonly id: string;
  /**
   * - `sent`: the append may have been committed.
   * - `committed`: it was found in the chain.
   * - `unknown`: the chain was read from a snapshot, which cannot show whether it was committed.
   */
  state: 'new' | 'sent' | 'arrived' | 'missed';
}

const DEFAULT_SNAPSHOT_AFTER_BYTES = 1 << 20;
const DEFAULT_PATIENCE_MS = 10_000;
const RETRY_MS = 200;
/** An append without a response after this long is retried, which reveals its outcome. */
const APPEND_MS = 4000;

/** @throws DatabaseError, MetadataError (rejects) */
export async function openPostgresMetadataStore(
  options: PostgresMetadataStoreOptions,
): Promise<PostgresMetadataStore> {
  const { database } = options;
  let snapshot = await tables.readSnapshot(database);
  if (snapshot === undefined) {
    // Store the initial image, because the empty image may differ between releases.
    await tables.writeSnapshot(database, tables.BEGINNING, snapshotText(emptyImage(), options));
    snapshot = await tables.readSnapshot(database);
  }
  assert(snapshot !== undefined, 'the metadata snapshot is missing');
  const store = new PostgresMetadataStore(options, snapshot, snapshotImage(snapshot.image, options));
  await store.begin();
  const configs = options.cipher === undefined ? [] : undecryptedConfigs(store.image);
  if (configs.length > 0)
    options.logger.error(
      { event: 'config.decryption_failed', configs, keyObject: CONFIG_KEY_OBJECT },
      'dynamic configs cannot be decrypted, restore the key object in the bucket or set them again',
    );
  return store;
}

export class PostgresMetadataStore implements MetadataStore {
  readonly #options: PostgresMetadataStoreOptions;
  readonly #published: PublishedImage;
  /** The image's position in the chain. */
  #link: Link;
  #sizes: Sizes = { changeSize: 0, snapshotSize: 0 };
  #queue: Waiting[] = [];
  #running: Promise<void> | undefined;
  /** True if the chain may have changes that have not been read. */
  #behind = false;
  /** This process's append that is in flight. */
  #sending: Sending | undefined;
  #unreachedSince: number | undefined;
  #closed = false;
  #dead: MetadataError | undefined;
  #endBell: () => void = () => undefined;

  constructor(options: PostgresMetadataStoreOptions, { version, id }: Link, image: MetadataImage) {
    this.#options = options;
    this.#link = { version, id };
    this.#published = new PublishedImage(image, (error) => this.#die(error));
  }

  get image(): MetadataImage {
    return this.#published.current;
  }

  /** The image's position in the chain. */
  get link(): Link {
    return this.#link;
  }

  /** Reads the chain up to its head and starts listening for changes. */
  async begin(): Promise<void> {
    await this.#follow();
    this.#endBell = this.#options.database.listen(tables.BELL, () => this.#lookBehind());
  }

  /**
   * Reports the head of the chain as seen by another query, such as a lease renewal. Catches up if it has
   * moved.
   */
  endsAt({ version, id }: Link): void {
    if (version !== this.#link.version || id !== this.#link.id) this.#lookBehind();
  }

  propose<Answer>(
    decide: (image: MetadataImage) => {
      readonly changes: readonly MetadataChange[];
      readonly answer: Answer;
    },
    condition?: Condition,
  ): Promise<Answer> {
    if (this.#dead !== undefined) return Promise.reject(this.#dead);
    if (this.#closed) return Promise.reject(new MetadataError('CLOSED', 'The metadata store is closed.'));
    const { proposal, settled } = proposalOf(decide);
    this.#queue.push({ ...proposal, condition });
    this.#running ??= this.#run();
    return settled;
  }

  subscribe(listener: MetadataListener): () => void {
    return this.#published.subscribe(listener);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#endBell();
    await this.#running;
  }

  #lookBehind(): void {
    this.#behind = true;
    if (!this.#closed && this.#dead === undefined) this.#running ??= this.#run();
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    // Wait one microtask, so that proposals made together form one group.
    await Promise.resolve();
    while (this.#queue.length > 0 || (this.#behind && !this.#closed)) {
      // If this fails, the next notification or lease renewal retries it.
      if (this.#behind) await this.#follow().catch(() => undefined);
      const group = this.#nextGroup();
      if (group.length > 0) await this.#settle(group);
    }
    this.#running = undefined;
  }

  /**
   * Takes the queued proposals up to the first conditional one. A conditional proposal forms its own group.
   */
  #nextGroup(): readonly Waiting[] {
    const conditional = this.#queue.findIndex(({ condition }) => condition !== undefined);
    return this.#queue.splice(0, conditional < 0 ? this.#queue.length : Math.max(conditional, 1));
  }

  async #settle(group: readonly Waiting[]): Promise<void> {
    let open: readonly Proposal[] = group;
    try {
      while (open.length > 0) {
        if (this.#dead !== undefined) throw this.#dead;
        const room = (this.#options.maxBytes ?? DEFAULT_MAX_BYTES) - this.#size;
        const decided = decideAll(open, this.image, room);
        open = [...decided.settled, ...decided.tooMuch];
        const stands =
          decided.changes.length > 0
            ? await this.#store(decided, group[0]?.condition)
            : await this.#isNewest(this.image);
        if (!stands) continue;
        for (const proposal of decided.settled) proposal.answer();
        open = decided.tooMuch;
        if (open.length > 0 && !(await this.#leaveOutTheOld())) throw fullError();
      }
    } catch (error) {
      const failure = error instanceof DatabaseError ? unavailable(error) : error;
      for (const proposal of open) proposal.fail(failure);
    }
  }

  /** Returns true if `image` is still the latest, so that decisions based on it are valid. */
  async #isNewest(image: MetadataImage): Promise<boolean> {
    await this.#insist(() => this.#follow());
    return this.image === image;
  }

  /** Appends the batch. Returns false if another append won, in which case the image has advanced. */
  async #store({ changes, texts, image }: Decided, condition: Condition | undefined): Promise<boolean> {
    const { database, random } = this.#options;
    const topics = topicsOf(changes);
    const rows = partitionRows(this.image, image, topics);
    const from = this.#link;
    const to = { version: image.version, id: newUuid(random) };
    const { encrypt } = this.#options.cipher ?? NO_CIPHER;
    const stored = changes.map((change, i) => {
      const encrypted = mapChange(change, encrypt);
      return encrypted === change ? texts[i] : JSON.stringify(encrypted);
    });
    const text = `[${stored.join(',')}]`;
    const append = (queries: Queries): Promise<Sizes | undefined> =>
      tables.append(queries, from, to, text, rows, APPEND_MS);
    const sending: Sending = { id: to.id, state: 'new' };
    this.#sending = sending;
    return this.#insist(async () => {
      const result = await appendIf(database, condition, append).catch((error: unknown) => {
        if (error instanceof DatabaseError) {
          if (error.code === 'UNKNOWN' && sending.state === 'new') sending.state = 'sent';
          throw error;
        }
        return { refusal: error };
      });
      if (result !== undefined && !('refusal' in result)) {
        this.#moveTo(to, result, image, topics);
        await this.#snapshotIfDue();
        return true;
      }
      // Another append won, or an earlier attempt of this one succeeded. That could also explain a failed
      // condition.
      await this.#follow();
      if (sending.state === 'arrived') await tables.confirm(database);
      else if (sending.state === 'missed') throw unavailable('its outcome is unknown');
      else if (result !== undefined) throw result.refusal;
      return sending.state === 'arrived';
    });
  }

  /**
   * Reads and applies the changes that others have appended. @throws DatabaseError, MetadataError (rejects)
   */
  async #follow(): Promise<void> {
    const { database } = this.#options;
    for (;;) {
      this.#behind = false;
      if (this.#dead !== undefined) throw this.#dead;
      const { end, sizes, changes } = await tables.follow(database, this.#link.version);
      const [first] = changes;
      if (end.id === this.#link.id && end.version === this.#link.version) return;
      if (first?.previousId === this.#link.id) this.#apply(changes, sizes);
      else await this.#goOnFromSnapshot(end, sizes, first);
    }
  }

  #apply(rows: readonly StoredChanges[], sizes: Sizes): void {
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
      throw this.#die(error);
    }
    for (const { id } of rows) if (id === this.#sending?.id) this.#sending.state = 'arrived';
    this.#moveTo(last, sizes, draft.finish(), topicsOf(changes));
  }

  /**
   * The changes after our position are missing. Either a snapshot has replaced them, or the history has
   * diverged.
   */
  async #goOnFromSnapshot(end: Link, sizes: Sizes, first: StoredChanges | undefined): Promise<void> {
    const { version } = this.#link;
    const snapshot = await tables.readSnapshot(this.#options.database);
    const follows = first !== undefined && first.version - countOf(first) === version;
    if (end.version <= version || follows || snapshot === undefined || snapshot.version <= version) {
      throw this.#die(lostHistory(this.#options.database.name, `version ${version} of the metadata`));
    }
    const image = snapshotImage(snapshot.image, this.#options);
    if (this.#sending?.state === 'sent') this.#sending.state = 'missed';
    this.#moveTo(snapshot, sizes, image, topicsBetween(this.image, image));
  }

  #moveTo({ version, id }: Link, sizes: Sizes, image: MetadataImage, topics: ReadonlySet<string>): void {
    this.#link = { version, id };
    this.#sizes = sizes;
    this.#published.publish(image, topics);
  }

  /** Retries while the database is unreachable, for up to `retryTimeoutMs`. */
  async #insist<Result>(work: () => Promise<Result>): Promise<Result> {
    const { clock, patienceMs = DEFAULT_PATIENCE_MS } = this.#options;
    for (;;) {
      const began = clock.monotonic();
      try {
        const result = await work();
        this.#unreachedSince = undefined;
        return result;
      } catch (error) {
        if (!(error instanceof DatabaseError) || error.code === 'REFUSED') throw error;
        this.#unreachedSince ??= began;
        if (this.#closed || clock.monotonic() - this.#unreachedSince >= patienceMs) throw error;
      }
      await new Promise<void>((resolve) => {
        clock.setTimer(RETRY_MS, resolve);
      });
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
   * Writes a snapshot if a significant part of the stored changes may be obsolete. Returns true if that freed
   * space.
   */
  async #leaveOutTheOld(): Promise<boolean> {
    const { snapshotAfterBytes = DEFAULT_SNAPSHOT_AFTER_BYTES } = this.#options;
    const before = this.#size;
    const { changeSize, snapshotSize } = this.#sizes;
    if (changeSize < Math.max(snapshotAfterBytes, snapshotSize / 8)) return false;
    await this.#writeSnapshot();
    return this.#size < before;
  }

  async #writeSnapshot(): Promise<void> {
    const { database, logger } = this.#options;
    const text = snapshotText(this.image, this.#options);
    try {
      await tables.writeSnapshot(database, this.#link, text);
      this.#sizes = { changeSize: 0, snapshotSize: text.length };
    } catch (error) {
      logger.warn({ event: 'metadata.snapshot_failed', err: error }, 'storing a metadata snapshot failed, will retry');
    }
  }

  #die(cause: unknown): MetadataError {
    if (this.#dead !== undefined) return this.#dead;
    const reason = cause instanceof Error ? cause.message : String(cause);
    this.#dead = new MetadataError('UNAVAILABLE', `This process can no longer follow the metadata: ${reason}`, {
      cause,
    });
    this.#options.onFatal(this.#dead);
    return this.#dead;
  }
}

/** Appends. With a condition, both run in one transaction. */
function appendIf(
  database: Database,
  condition: Condition | undefined,
  append: (queries: Queries) => Promise<Sizes | undefined>,
): Promise<Sizes | undefined> {
  if (condition === undefined) return append(database);
  const overtaken = new Error('another append was committed first');
  const both = database.transaction(async (queries) => {
    await condition(queries);
    const sizes = await append(queries);
    if (sizes === undefined) throw overtaken;
    return sizes;
  });
  return both.catch((error: unknown) => {
    if (error === overtaken) return undefined;
    throw error;
  });
}

function unavailable(cause: unknown): MetadataError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new MetadataError('UNAVAILABLE', `The metadata change could not be stored: ${reason}`, {
    cause,
  });
}

function snapshotText(image: MetadataImage, { cipher = NO_CIPHER }: PostgresMetadataStoreOptions): string {
  return Buffer.from(encodeSnapshot(mapImage(image, cipher.encrypt))).toString();
}

function snapshotImage(text: string, { cipher = NO_CIPHER }: PostgresMetadataStoreOptions): MetadataImage {
  return mapImage(decodeSnapshot(Buffer.from(text)), cipher.decrypt);
}

function countOf({ changes }: StoredChanges): number {
  return (JSON.parse(changes) as unknown[]).length;
}
