// Migrates a stream application from format 1 or 2 to format 3. Format 2 only adds to format 1.
//
//                        formats 1 and 2          format 3
//   metadata topic       ID.streams.internal      _streams.ID.metadata
//   changelogs           ID.NAME-changelog        _streams.ID.NAME-changelog      changelog-converter.ts
//   repartition topics   ID.NAME-repartition      _streams.ID.NAME-repartition    waiting-records.ts
//
// Partition 0 of a metadata topic has the description, with the key `topology`. Partition 1 has a copy of
// each commit, with the key `TOPIC:PARTITION` (commits.ts). Kafka cannot rename a topic, so this step copies
// them. The earlier metadata topic has its state:
//
//   the description --wait for the group to be empty, copy, convert the commits--> SWITCHED
//   SWITCHED --delete the earlier topics, write the new description--> FINISHED
//
// The earlier metadata topic remains, because an earlier version refuses to start with those markers.
//
// Invariants:
// - Until the transaction that writes SWITCHED, nothing changes that the earlier version reads.
// - That transaction commits only if the group is empty, and has committed nothing since the copy began.
// - One instance writes at a time. The newest one fences the others, which take over only if it stops.

import { seconds, sleep } from '@moldau/primitives';
import { ChangelogConverter, type StoreState, undoCopy } from './changelog-converter.ts';
import {
  addNewestTime,
  chooseCommit,
  type Commit,
  convertCommit,
  findMismatchedStore,
  moveToCopy,
  parseCommit,
} from './commits.ts';
import { PartitionCopier } from './partition-copier.ts';
import {
  type GroupOffset,
  type NewOffset,
  type NewRecord,
  parseIfValid,
  type Place,
  type StoredApplication,
  type TopicInfo,
  toText,
  type Writer,
} from './stored-application.ts';
import { isProcessed, markOmittedColumns } from './waiting-records.ts';

/** The fields that this step reads. It keeps the others. */
interface Description {
  readonly format: number;
  readonly outputs: readonly string[];
  readonly queues: readonly string[];
  readonly repartitionTopics: readonly string[];
  readonly stores: readonly {
    readonly name: string;
    readonly kind: string;
    readonly inputs: readonly string[];
  }[];
  readonly migration?: 'switched' | 'finished';
}

interface Input extends Place {
  readonly commit: Commit;
  /** Whether the group gets the commit too. The group's offset stays if an administrator has chosen it. */
  readonly isForGroup: boolean;
}

const DESCRIPTION_KEY = 'topology';
const POLL_MS = seconds(1);
/** Longer than the timeout of a transaction, for which the writer can have to wait. */
const FIRST_TAKEOVER_MS = seconds(30);
const MAX_TAKEOVER_MS = seconds(600);

/**
 * Resolves when an instance has migrated the application, or if there is nothing to migrate. The new metadata
 * topic must exist.
 *
 * @throws INCOMPATIBLE_CHANGE or DATA_LOST with the earlier state unchanged, or an error of the brokers
 */
export async function migrateApplication(application: StoredApplication): Promise<void> {
  const migration = new Migration(application);
  if ((await application.describeTopics([migration.earlierMetadata])).size === 0) return;
  for (let takeoverMs = FIRST_TAKEOVER_MS; ; takeoverMs = Math.min(2 * takeoverMs, MAX_TAKEOVER_MS)) {
    try {
      return await migration.run();
    } catch (err) {
      application.signal.throwIfAborted();
      if (err instanceof EarlierInstanceError) continue;
      // The instance that has taken over can also have deleted a topic that this one was reading.
      if (!application.isTransient(err) && !(await migration.hasAnotherSwitched())) throw err;
      application.logger.info({ event: 'streams.migration_paused', err }, 'migration has been interrupted');
      await migration.waitForOtherWriter(takeoverMs);
    }
  }
}

/** An instance of the earlier version has run during the copy. */
class EarlierInstanceError extends Error {}

class Migration {
  readonly earlierMetadata: string;
  readonly #application: StoredApplication;
  readonly #metadata: string;
  /** The description as of the latest read. */
  #description: Description | undefined;

  constructor(application: StoredApplication) {
    this.#application = application;
    this.earlierMetadata = `${application.id}.streams.internal`;
    this.#metadata = `_streams.${application.id}.metadata`;
  }

  async run(): Promise<void> {
    await this.#waitUntilStopped();
    if (isFinished(this.#description)) return;
    await using writer = await this.#application.openWriter();
    // The previous writer can have continued until it was fenced.
    const description = await this.#readDescription();
    if (isFinished(description)) return;
    if (description!.migration === undefined) await this.#switch(writer, description!);
    await this.#finish(writer, description!);
  }

  async hasAnotherSwitched(): Promise<boolean> {
    const before = this.#description?.migration;
    return (await this.#readDescription())?.migration !== before;
  }

  /** Resolves when the migration is finished, or has made no progress for `takeoverMs`. */
  async waitForOtherWriter(takeoverMs: number): Promise<void> {
    const application = this.#application;
    const { clock, signal } = application;
    let last = { end: -1, atMs: clock.monotonic() };
    while (clock.monotonic() - last.atMs < takeoverMs && !isFinished(await this.#readDescription())) {
      const end = await application.listEnd({ topic: this.#metadata, partition: 1 });
      if (end !== last.end) last = { end, atMs: clock.monotonic() };
      await sleep(clock, POLL_MS, signal);
      signal.throwIfAborted();
    }
  }

  async #waitUntilStopped(): Promise<void> {
    const application = this.#application;
    for (;;) {
      // In this order, a member cannot be an instance that has started after the migration.
      const count = await application.countInstances();
      const description = await this.#readDescription();
      if (count === 0 || description === undefined || description.migration !== undefined) break;
      application.reportWaiting(
        'instances of an earlier version of @moldau/streams are running. Stop all of them, so that this ' +
          'instance can migrate their state. One that has crashed counts until its session times out',
      );
      await sleep(application.clock, POLL_MS, application.signal);
      application.signal.throwIfAborted();
    }
    application.reportWaiting(undefined);
  }

  async #switch(writer: Writer, description: Description): Promise<void> {
    const application = this.#application;
    const commits = await this.#readCommits();
    const group = new Map((await application.readGroupOffsets()).map((each) => [keyOf(each), each]));
    const earlier = await application.describeTopics([
      this.earlierMetadata,
      ...this.#listTopics(description),
    ]);
    const source = `${earlier.get(this.earlierMetadata)?.id}/${commits.end}`;
    const copier = new PartitionCopier(application, writer, { topic: this.#metadata, partition: 1 }, source);
    await copier.load();
    const created = await this.#createTopics(description, earlier);
    const inputs = this.#listPlainInputs(description, commits.copies, group);
    const states = await this.#copyChangelogs(copier, description, earlier);
    for (const topic of description.repartitionTopics)
      for (const from of this.#listPartitions(topic, earlier)) {
        const commit = chooseRepartitionCommit(group.get(keyOf(from)), commits.copies.get(keyOf(from)));
        const start = await this.#copyWaitingRecords(copier, description, from, commit);
        const topicId = created.get(renameTopic(topic))?.id;
        const moved = moveToCopy(commit ?? { offset: 0, stores: {} }, topicId, start);
        inputs.push({ ...from, commit: moved, isForGroup: true });
      }

    const records = [...copier.tombstones, toMarker(this.earlierMetadata, description, 'switched')];
    const offsets: NewOffset[] = [];
    const rename = (topic: string): string => renameInput(description, topic);
    for (const input of inputs) {
      const stores = states.get(input.partition) ?? new Map<string, StoreState>();
      this.#checkCommit(input, stores);
      const place = { topic: rename(input.topic), partition: input.partition };
      const commit = convertCommit(input.commit, stores, rename);
      const { offset, ...metadata } = commit;
      records.push(toRecord({ topic: this.#metadata, partition: 1 }, keyOf(place), commit));
      if (input.isForGroup) offsets.push({ ...place, offset, metadata });
    }
    // An earlier version that starts now waits for this transaction, because it has the marker.
    await writer.commit(records, async () => {
      const isRunning = (await application.countInstances()) > 0;
      if (isRunning || (await this.#readCommits(commits.end)).end > commits.end)
        throw new EarlierInstanceError();
      return offsets;
    });
    this.#description = { ...description, migration: 'switched' };
  }

  async #finish(writer: Writer, description: Description): Promise<void> {
    const application = this.#application;
    const topics = this.#listTopics(description);
    await application.deleteTopics(topics).catch((err: unknown) => {
      if (application.signal.aborted || application.isTransient(err)) throw err;
      application.logger.warn(
        { event: 'streams.earlier_topics_kept', topics: topics.join(', '), err },
        'cannot delete the topics that the migration has copied',
      );
    });
    const converted = {
      backfills: [],
      tableOutputs: [],
      stateInputs: [],
      from: 'earliest',
      startedAtMs: 0,
      ...description,
      format: 3,
      migration: undefined,
      queues: description.queues.map(renameTopic),
      repartitionTopics: description.repartitionTopics.map(renameTopic),
      stores: description.stores.map((store) => ({
        ...store,
        inputs: store.inputs.map((topic) => renameInput(description, topic)),
      })),
      // The instance therefore writes the description again. Some readers expect it in the last batch, and
      // this transaction ends with a marker.
      mermaid: '',
    };
    await writer.commit([
      toRecord({ topic: this.#metadata, partition: 0 }, DESCRIPTION_KEY, converted),
      toMarker(this.earlierMetadata, description, 'finished'),
    ]);
    application.logger.info({ event: 'streams.migrated' }, 'migrated the state of an earlier version');
  }

  /** Returns the new topics. */
  async #createTopics(
    description: Description,
    earlier: ReadonlyMap<string, TopicInfo>,
  ): Promise<ReadonlyMap<string, TopicInfo>> {
    const application = this.#application;
    const topics = this.#listTopics(description).flatMap((name) => {
      const topic = renameTopic(name);
      if (earlier.has(name)) return { topic, partitions: earlier.get(name)!.partitions };
      if (!application.neededTopics.includes(topic)) return [];
      throw application.createError(
        'DATA_LOST',
        `the internal topic ${name} was deleted. If it was deleted by mistake on Moldau, run "moldau topics ` +
          `undelete ${name}". To start from scratch, use a new \`id\`.`,
      );
    });
    await application.createTopics(topics);
    return await application.describeTopics(topics.map(({ topic }) => topic));
  }

  /** Returns the states of the stores, by partition and name. */
  async #copyChangelogs(
    copier: PartitionCopier,
    { stores }: Description,
    earlier: ReadonlyMap<string, TopicInfo>,
  ): Promise<Map<number, Map<string, StoreState>>> {
    const states = new Map<number, Map<string, StoreState>>();
    for (const { name, kind } of stores)
      for (const from of this.#listPartitions(this.#changelogOf(name), earlier)) {
        const converter = new ChangelogConverter(kind, this.#application.codec);
        const { result } = await copier.copy({
          from,
          to: { ...from, topic: renameTopic(from.topic) },
          convert: (record) => converter.convert(record),
          undo: undoCopy,
          describe: () => converter.state,
        });
        states.set(from.partition, (states.get(from.partition) ?? new Map()).set(name, result));
      }
    return states;
  }

  /** Returns the offset at which the copy starts. */
  async #copyWaitingRecords(
    copier: PartitionCopier,
    { stores }: Description,
    from: Place,
    commit: Commit | undefined,
  ): Promise<number> {
    const { id, codec } = this.#application;
    // Only a cdcTable() has such a store.
    const hasRows = stores.some(
      ({ name }) => `${id}.${name}` === from.topic.replace(/repartition$/, 'key-versions'),
    );
    const { start } = await copier.copy({
      from,
      offset: commit?.offset,
      to: { ...from, topic: renameTopic(from.topic) },
      convert(record) {
        if (isProcessed(record, commit?.progress?.cursor)) return undefined;
        return hasRows ? markOmittedColumns(record, codec) : record;
      },
      describe: () => true,
    });
    return start;
  }

  /** Yields the partitions of an earlier topic, if it exists, and logs the progress. */
  *#listPartitions(topic: string, earlier: ReadonlyMap<string, TopicInfo>): Generator<Place> {
    const partitions = earlier.get(topic)?.partitions ?? 0;
    for (let partition = 0; partition < partitions; partition++) {
      this.#application.logger.info(
        { event: 'streams.migrating', topic, partition, partitions },
        'copying the state of an earlier version',
      );
      yield { topic, partition };
    }
  }

  /** Returns the commits of the inputs that are no repartition topics. */
  #listPlainInputs(
    { outputs, repartitionTopics }: Description,
    copies: ReadonlyMap<string, Commit>,
    group: ReadonlyMap<string, GroupOffset>,
  ): Input[] {
    return [...new Set([...copies.keys(), ...group.keys()])].flatMap((key) => {
      const [, topic, partition] = /^(.+):(\d+)$/.exec(key) ?? [];
      const inGroup = group.get(key);
      const commit = chooseCommit(inGroup, copies.get(key));
      if (topic === undefined || commit === undefined || repartitionTopics.includes(topic)) return [];
      return {
        topic,
        partition: Number(partition),
        commit: outputs.includes(topic) ? commit : addNewestTime(commit, this.#application.clock.now()),
        isForGroup: inGroup !== undefined && parseCommit(inGroup.metadata, inGroup.offset) !== undefined,
      };
    });
  }

  /** Rejects the rare states that only the earlier version can continue. */
  #checkCommit({ topic, partition, commit }: Input, states: ReadonlyMap<string, StoreState>): void {
    const reject = (problem: string, until: string): Error =>
      this.#application.createError(
        'INCOMPATIBLE_CHANGE',
        `cannot migrate the state of an earlier version of @moldau/streams, because ${problem}. That state ` +
          `is unchanged. Run the earlier version until ${until}, and then start this one again.`,
      );
    const store = findMismatchedStore(topic, commit, states);
    if (store !== undefined)
      throw reject(
        `the store ${store} and the offset of ${topic}-${partition} end at different commits, as after a failover`,
        'it has recovered its tasks',
      );
    // A backfill scans a table in the order of its keys, which changes for converted ones.
    const backfill = commit.backfills?.find(([, { from }]) => from?.startsWith('o') === true)?.[0];
    if (backfill !== undefined && states.values().some(({ hasNewKeys }) => hasNewKeys))
      throw reject(`it was filling ${backfill} from a table with array keys`, 'it has done that');
  }

  async #readDescription(): Promise<Description | undefined> {
    let text = '';
    for await (const records of this.#application.read({ topic: this.earlierMetadata, partition: 0 }))
      for (const { key, value } of records) if (toText(key) === DESCRIPTION_KEY) text = toText(value);
    // The description is not trusted to name the topics of others.
    const isOwn = (topic: string): boolean =>
      topic.startsWith(`${this.#application.id}.`) &&
      /^[\w-]+\.[\w-]+-(?:changelog|repartition)$/.test(topic);
    this.#description = parseIfValid<Description>(
      text,
      (parsed) =>
        (parsed.migration === undefined ? [1, 2] : [3]).includes(parsed.format) &&
        [parsed.outputs, ...parsed.stores.map(({ inputs }) => inputs)].every(Array.isArray) &&
        [...this.#listTopics(parsed), ...parsed.queues].every(isOwn),
    );
    if (text === '' || this.#description !== undefined) return this.#description;
    throw this.#application.createError(
      'INCOMPATIBLE_CHANGE',
      `another program has written to the topic ${this.earlierMetadata}, in which an earlier version of ` +
        '@moldau/streams has its description. To start from scratch, use a new `id`.',
    );
  }

  /** Returns the latest copy of each commit, and the offset after the last one. Every transaction has one. */
  async #readCommits(offset?: number): Promise<{ copies: Map<string, Commit>; end: number }> {
    const texts = new Map<string, string>();
    let end = offset ?? 0;
    for await (const records of this.#application.read({ topic: this.earlierMetadata, partition: 1 }, offset))
      for (const record of records) {
        texts.set(toText(record.key), toText(record.value));
        end = record.offset + 1;
      }
    const copies = new Map<string, Commit>();
    for (const [key, text] of texts) {
      const commit = parseCommit(text);
      if (commit !== undefined) copies.set(key, commit);
    }
    return { copies, end };
  }

  #listTopics({ stores, repartitionTopics }: Description): string[] {
    return [...stores.map(({ name }) => this.#changelogOf(name)), ...repartitionTopics];
  }

  #changelogOf(store: string): string {
    return `${this.#application.id}.${store}-changelog`;
  }
}

function renameTopic(topic: string): string {
  return `_streams.${topic}`;
}

function renameInput({ repartitionTopics }: Description, topic: string): string {
  return repartitionTopics.includes(topic) ? renameTopic(topic) : topic;
}

/** An application without a description has never completed a start. */
function isFinished(description: Description | undefined): boolean {
  return description === undefined || description.migration === 'finished';
}

/** An administrator can skip the records of a repartition topic, but cannot make them count again. */
function chooseRepartitionCommit(
  inGroup: GroupOffset | undefined,
  copy: Commit | undefined,
): Commit | undefined {
  const commit = chooseCommit(inGroup, copy);
  if (inGroup === undefined || inGroup.offset <= (commit?.offset ?? 0)) return commit;
  return { stores: {}, ...commit, offset: inGroup.offset };
}

function toMarker(topic: string, description: Description, migration: Description['migration']): NewRecord {
  return toRecord({ topic, partition: 0 }, DESCRIPTION_KEY, { ...description, format: 3, migration });
}

function toRecord(place: Place, key: string, value: object): NewRecord {
  return { ...place, key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)) };
}

function keyOf({ topic, partition }: Place): string {
  return `${topic}:${partition}`;
}
