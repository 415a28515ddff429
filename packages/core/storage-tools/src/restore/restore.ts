// `moldau restore` builds a new data directory from one point of a continuous backup.
//
//   find the point --> write the metadata --> import the batches --> start a new history --> move into place
//
// The work happens in `<data>/restoring/`, and no broker starts while that directory exists.
//
// Invariants:
// - The backup is only read, and the new directory has no token with which a broker could write to it.
// - Existing data is never overwritten, except what an interrupted restore has left.
// - The result is complete, or no broker serves any of it.
import {
  BackupError,
  BackupStore,
  createMetadataFile,
  damageError,
  dataKey,
  decodeMetadata,
  type Download,
  downloadInOrder,
  isDamage,
  NewHistory,
  type RecordsObject,
  RESTORE_DIRECTORY,
} from '@moldau/broker/backup';
import { type BrokerConfig, parseBrokerConfig } from '@moldau/broker/config';
import { localStorageEngine } from '@moldau/broker/local-storage';
import type { Logger } from '@moldau/broker/logger';
import { applyChanges, createTopics, type MetadataImage, planDrill } from '@moldau/broker/metadata';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import { type Clock, type Disk, makeDurableDirectory, type ObjectStore, type Random } from '@moldau/runtime';
import { explainDamage, findPoint, type FoundPoint } from './find-point.ts';
import { RestoredLogs } from './restored-logs.ts';

const MAX_OPEN_FILES = 500;
/** What a restore moves into the data directory. */
const RESULTS = ['logs', 'metadata', 'moldau.json'];
/** What an otherwise empty data directory may contain. */
const IGNORED_ENTRIES: ReadonlySet<string> = new Set(['.lock', '.lock.owner', 'lost+found', 'security']);

export interface RestoreOptions {
  readonly objects: ObjectStore;
  /** The data directory, which must be empty or missing. */
  readonly dir: string;
  /** Restores the last point at or before this time, in ms since the Unix epoch. Default: the newest. */
  readonly atMs?: number | undefined;
  /** Restores only these topics, with their schedules and the internal topics. Default: all. */
  readonly topics?: readonly string[] | undefined;
  /** The secret that has encrypted the password configs. Without it, they are left out. */
  readonly secret?: string | undefined;
  /** Whether the result replaces the original. Default: false, which makes it a drill. */
  readonly takeover?: boolean | undefined;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Called with the bytes that have been downloaded so far. */
  readonly onProgress?: (bytes: number) => void;
}

export interface RestoreReport {
  /** The time of the restored point, in ms since the Unix epoch. */
  readonly timeMs: number;
  readonly clusterId: string;
  readonly topics: number;
  readonly partitions: number;
  readonly downloadedBytes: number;
  /** The dynamic broker configs that were left out, as `broker/config`. */
  readonly omittedConfigs: readonly string[];
  /** The mirrors, whose credentials can be decrypted only with the old `secrets.key`. */
  readonly mirrors: readonly string[];
}

/** @throws BackupError, ObjectStoreError, DiskError or LogError */
export async function restore(options: RestoreOptions): Promise<RestoreReport> {
  const { disk, dir } = options;
  const staging = `${dir}/${RESTORE_DIRECTORY}`;
  await makeDurableDirectory(disk, dir);
  await checkEmpty(disk, dir);
  const lock = await disk.lock(`${dir}/.lock`);
  try {
    await checkEmpty(disk, dir);
    const store = new BackupStore(options.objects);
    const point = await findPoint(store, options.atMs ?? Infinity);
    await prepareStaging(disk, dir, staging);
    const report = await new Restore(options, store, point, staging).run();
    for (const name of RESULTS) await disk.rename(`${staging}/${name}`, `${dir}/${name}`);
    await disk.syncDirectory(dir);
    await disk.removeTree(staging);
    await disk.syncDirectory(dir);
    return report;
  } finally {
    await lock.release();
  }
}

async function checkEmpty(disk: Disk, dir: string): Promise<void> {
  const names = (await disk.list(dir)).map(({ name }) => name);
  const leftovers = names.includes(RESTORE_DIRECTORY) ? [RESTORE_DIRECTORY, ...RESULTS] : [];
  const other = names.find((name) => !IGNORED_ENTRIES.has(name) && !leftovers.includes(name));
  if (other !== undefined)
    throw new BackupError(
      'INVALID_REQUEST',
      `The data directory ${dir} is not empty: it contains ${other}. Nothing was changed. Move the ` +
        'directory away, or choose another one with --data.',
    );
}

/** Removes what an earlier attempt has left. The staging directory stays, because it blocks brokers. */
async function prepareStaging(disk: Disk, dir: string, staging: string): Promise<void> {
  await makeDurableDirectory(disk, staging);
  for (const name of RESULTS) await disk.removeTree(`${dir}/${name}`);
  for (const { name } of await disk.list(staging)) await disk.removeTree(`${staging}/${name}`);
}

class Restore {
  readonly #options: RestoreOptions;
  readonly #store: BackupStore;
  readonly #point: FoundPoint;
  readonly #staging: string;
  readonly #config: BrokerConfig;
  readonly #history: NewHistory;
  #downloadedBytes = 0;

  constructor(options: RestoreOptions, store: BackupStore, point: FoundPoint, staging: string) {
    this.#options = options;
    this.#store = store;
    this.#point = point;
    this.#staging = staging;
    this.#config = parseBrokerConfig('', []).config;
    this.#history = new NewHistory(point.timeMs, options.clock.now());
  }

  async run(): Promise<RestoreReport> {
    const { disk, random, secret, takeover = false } = this.#options;
    const { generation, metadata, timeMs } = this.#point;
    const { image: stored, omittedConfigs } = await this.#explainingDamage(metadata.sequence, async () => {
      const content = await this.#store.readData(generation, metadata);
      return decodeMetadata(content, dataKey(generation, metadata), { secret, random });
    });
    const selected = this.#addSchemasTopic(this.#selectTopics(stored));
    const image = applyChanges(selected, [
      ...this.#history.planMetadataChanges(selected),
      ...planDrill(selected, takeover ? null : 'restored'),
    ]);
    await disk.makeDirectory(`${this.#staging}/metadata`);
    await (await createMetadataFile(disk, `${this.#staging}/metadata`, image)).file.close();
    await this.#restoreLogs();
    return {
      timeMs,
      clusterId: image.clusterId,
      topics: image.topics.size,
      partitions: image.topics.values().reduce((sum, { partitions }) => sum + partitions.length, 0),
      downloadedBytes: this.#downloadedBytes,
      omittedConfigs,
      mirrors: [...image.mirrors.values()]
        .filter(({ state }) => state === 'following')
        .map(({ name }) => name),
    };
  }

  #selectTopics(image: MetadataImage): MetadataImage {
    const { topics } = this.#options;
    if (topics === undefined) return image;
    const unknown = topics.find((name) => !image.topics.has(name));
    if (unknown !== undefined)
      throw new BackupError(
        'INVALID_REQUEST',
        `The topic ${unknown} did not exist at ${new Date(this.#point.timeMs).toISOString()}. If it was ` +
          'deleted, pass an earlier time to --at.',
      );
    const omitted = [...image.topics.values()].filter(
      ({ name, internal }) =>
        !internal && name !== this.#point.schemasTopic && !topics.includes(scheduleTargetOf(name) ?? name),
    );
    return applyChanges(
      image,
      omitted.map(({ name, id }) => ({ kind: 'topic-deleted', name, id })),
    );
  }

  /** The lost history can have registered the first schemas, so their ids must be skipped in any case. */
  #addSchemasTopic(image: MetadataImage): MetadataImage {
    const { schemasTopic: name } = this.#point;
    if (name === null || image.topics.has(name)) return image;
    const topic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
    const config = {
      ...this.#config,
      schemaRegistry: { enabled: true, advertisedUrls: undefined, topic: name },
    };
    const context = { config, random: this.#options.random, validateOnly: false };
    return applyChanges(image, createTopics(image, [topic], context).changes);
  }

  async #restoreLogs(): Promise<void> {
    const { generation, sequence, schemasTopic } = this.#point;
    const { copies } = await this.#store.readState(generation, sequence);
    let fatalError: Error | undefined;
    const storage = await localStorageEngine('fsync')({
      ...this.#options,
      dir: this.#staging,
      brokers: 1,
      maxOpenFiles: MAX_OPEN_FILES,
      config: this.#config,
      onFatal: (reason) => (fatalError ??= reason),
    });
    try {
      const history = this.#history;
      const logs = new RestoredLogs({ storage, config: this.#config, copies, schemasTopic, history });
      await logs.open();
      for await (const { object, content } of downloadInOrder(this.#planDownloads(logs)))
        await this.#explainingDamage(object.sequence, async () =>
          this.#addObject(logs, object, await content),
        );
      await logs.finish();
    } finally {
      await storage.close();
    }
    if (fatalError !== undefined) throw fatalError;
  }

  /** A download yields the promise of the content, so that its error can be traced to the object. */
  async *#planDownloads(
    logs: RestoredLogs,
  ): AsyncGenerator<Download<{ object: RecordsObject; content: Promise<Uint8Array> }>> {
    const { generation, sequence } = this.#point;
    for await (const { objects } of this.#store.readManifests(generation, 0, sequence)) {
      for (const object of objects) {
        if (!object.chunks.some((chunk) => logs.needs(chunk, object.sequence))) continue;
        const load = async () => {
          const content = this.#store.readData(generation, object);
          await content.catch(() => {});
          return { object, content };
        };
        yield { bytes: object.bytes, load };
      }
    }
  }

  async #addObject(logs: RestoredLogs, object: RecordsObject, content: Uint8Array): Promise<void> {
    let position = 0;
    for (const chunk of object.chunks) {
      const bytes = content.subarray(position, position + chunk.bytes);
      position += chunk.bytes;
      if (!logs.needs(chunk, object.sequence)) continue;
      // The log keeps batches in memory. A small chunk must not keep the whole object there.
      const batches = bytes.length < content.length / 2 ? new Uint8Array(bytes) : bytes;
      if (!(await logs.addChunk(chunk.key, batches)))
        throw damageError(dataKey(this.#point.generation, object), 'has an invalid batch');
    }
    this.#downloadedBytes += object.bytes;
    this.#options.onProgress?.(this.#downloadedBytes);
  }

  /** @param sequence the manifest that added the object which `work` reads */
  async #explainingDamage<Result>(sequence: number, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work();
    } catch (error) {
      if (!isDamage(error)) throw error;
      throw await explainDamage(this.#store, error, { generation: this.#point.generation, sequence });
    }
  }
}
