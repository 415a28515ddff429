// The metadata of a cluster: one chain of changes in PostgreSQL (metadata-tables.ts), which every process follows and any may append to.
//
//   propose --queue--> [ decide, decide ] --append behind what it was decided on--> next image --> subscribers --> answers
//                           ^                 |                    |
//                           |                 | others came first  | no answer came
//                           +---- follow <----+                    +---> the same again, until it is known: it carries an id and can only be done once
//
//   somebody rang, or a lease was renewed and the end had moved --> follow: read what is behind our link, apply, publish
//
//   PostgreSQL is not reached   -> the image stays and is read; proposals fail with UNAVAILABLE after a while; all goes on when it is back
//   it has lost what it had acknowledged, or holds what this program does not know   -> the process must end (`onFatal`)
//
// Must stay true: one thing at a time, so the image only moves along the chain; what proposers are told is in it for good.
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
  /** Its tables are there. */
  readonly database: Database;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Encrypts sensitive broker configs. Every process that can alter them must pass it. */
  readonly cipher?: ConfigCipher | undefined;
  /** Called once when this process can never again follow the metadata. */
  readonly onFatal: (reason: Error) => void;
  /** A new snapshot is made once the changes behind the last are larger than it and than this. Default 1 MiB. */
  readonly snapshotAfterBytes?: number;
  /** Beyond this clients cannot add to the metadata. Default 64 MiB. */
  readonly maxBytes?: number;
  /** So long proposals wait for a database that is not reached. Default 10,000. */
  readonly patienceMs?: number;
}

/** Done in the transaction that stores a proposal, before it. What it throws takes all back and fails the proposal. */
export type Condition = (queries: Queries) => Promise<void>;

interface Waiting extends Proposal {
  readonly condition: Condition | undefined;
}

interface Sending {
  readonly id: string;
  /** `sent`: it may be in the chain. `arrived`: it was read there. `missed`: what was read does not tell. */
  state: 'new' | 'sent' | 'arrived' | 'missed';
}

const DEFAULT_SNAPSHOT_AFTER_BYTES = 1 << 20;
const DEFAULT_PATIENCE_MS = 10_000;
const RETRY_MS = 200;
/** A change that has no answer after so long is sent again: that is how it is found out what became of it. */
const APPEND_MS = 4000;

/** @throws DatabaseError, MetadataError (rejects) */
export async function openPostgresMetadataStore(
  options: PostgresMetadataStoreOptions,
): Promise<PostgresMetadataStore> {
  const { database } = options;
  let snapshot = await tables.readSnapshot(database);
  if (snapshot === undefined) {
    // The image that all begin with: one that a program of another version makes may be another.
    await tables.writeSnapshot(database, tables.BEGINNING, snapshotText(emptyImage(), options));
    snapshot = await tables.readSnapshot(database);
  }
  assert(snapshot !== undefined, 'the snapshot of the metadata is gone');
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
  /** Where the image is in the chain. */
  #link: Link;
  #sizes: Sizes = { changeSize: 0, snapshotSize: 0 };
  #queue: Waiting[] = [];
  #running: Promise<void> | undefined;
  /** There may be more in the chain than was read. */
  #behind = false;
  /** The change of ours that is on its way into the chain. */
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

  /** Where the image is in the chain. */
  get link(): Link {
    return this.#link;
  }

  /** Reads all there is, and follows from now on. */
  async begin(): Promise<void> {
    await this.#follow();
    this.#endBell = this.#options.database.listen(tables.BELL, () => this.#lookBehind());
  }

  /** Somebody has read, beside something else, where the chain ends. */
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
    // The proposals of this turn of the event loop belong together.
    await Promise.resolve();
    while (this.#queue.length > 0 || (this.#behind && !this.#closed)) {
      // If that fails now, the next ring or lease brings us here again.
      if (this.#behind) await this.#follow().catch(() => undefined);
      const group = this.#nextGroup();
      if (group.length > 0) await this.#settle(group);
    }
    this.#running = undefined;
  }

  /** All that wait, up to one with a condition, which is alone. */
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

  /** Whether nobody has appended anything since: what was decided on the image stands. */
  async #isNewest(image: MetadataImage): Promise<boolean> {
    await this.#insist(() => this.#follow());
    return this.image === image;
  }

  /** Appends what was decided. False: others came first, and the image is a newer one now. */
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
      // Others came first, or we did ourselves: then the condition may not hold any more either.
      await this.#follow();
      if (sending.state === 'arrived') await tables.confirm(database);
      else if (sending.state === 'missed') throw unavailable('nobody can say any more whether it was made');
      else if (result !== undefined) throw result.refusal;
      return sending.state === 'arrived';
    });
  }

  /** Reads what others have appended. @throws DatabaseError, MetadataError (rejects) */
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

  /** What follows our link is not there any more: it is in the snapshot, unless it never was what we think. */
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

  /** Does it again while the database is not reached, until patience ends. */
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

  /** Makes room, if a good part of what there is may be what no longer counts. Whether it did. */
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
      logger.warn({ err: error }, 'a snapshot of the metadata could not be stored; it will be tried again');
    }
  }

  #die(cause: unknown): MetadataError {
    if (this.#dead !== undefined) return this.#dead;
    const reason = cause instanceof Error ? cause.message : String(cause);
    this.#dead = new MetadataError('UNAVAILABLE', `The metadata cannot be followed any more: ${reason}`, {
      cause,
    });
    this.#options.onFatal(this.#dead);
    return this.#dead;
  }
}

/** With a condition: both, or nothing. */
function appendIf(
  database: Database,
  condition: Condition | undefined,
  append: (queries: Queries) => Promise<Sizes | undefined>,
): Promise<Sizes | undefined> {
  if (condition === undefined) return append(database);
  const overtaken = new Error('others came first');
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
  return new MetadataError('UNAVAILABLE', `The change of the metadata could not be stored: ${reason}`, {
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
