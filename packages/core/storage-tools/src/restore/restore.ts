// `moldau restore` builds a new data directory from one point of a continuous backup.
//
//   find the point --> write the metadata and the connectors' files --> import the batches
//                  --> start a new history --> move into place
//
// Invariant: the backup is only read, and the result is a drill.
import {
  BackupCipher,
  BackupPoint,
  BackupStore,
  createMetadataFile,
  damageError,
  isDamage,
  makeDataPrivate,
  type OnDownload,
  OwnerFile,
  saveClockCheckpoint,
} from '@moldau/broker/backup';
import { type BrokerConfig, parseBrokerConfig } from '@moldau/broker/config';
import { localStorageEngine } from '@moldau/broker/local-storage';
import type { Logger } from '@moldau/broker/logger';
import {
  applyChanges,
  createTopics,
  type MetadataImage,
  NewHistory,
  planDrill,
  planPurgeOfAll,
} from '@moldau/broker/metadata';
import { type Disk, makeDurableDirectory, type ObjectStore } from '@moldau/runtime';
import { CONNECT_DIRECTORY } from '@moldau/runtime/file-tree';
import {
  checkKeyIsUsed,
  describeUnread,
  explainDamage,
  findPoint,
  listWarnings,
  readCycles,
} from './find-point.ts';
import { restoreFiles } from './restore-files.ts';
import { RestoredLogs } from './restored-logs.ts';
import { type RetryOptions, RetryingStore } from './retrying-store.ts';
import { Staging } from './staging.ts';

const MAX_OPEN_FILES = 500;
/** Retention runs only this often, so a delay for a newer point would keep nothing. */
const MIN_OLD_POINT_MS = 300_000;

export interface RestoreOptions extends RetryOptions {
  readonly objects: ObjectStore;
  /** The data directory, which must be empty or missing. */
  readonly dir: string;
  /** Restores the last point at or before this time, in ms since the Unix epoch. Default: the newest. */
  readonly atMs?: number | undefined;
  /** The key of the backup. With it, only a backup that has used the key is accepted. */
  readonly secret?: string | undefined;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly onProgress?: OnDownload;
}

export interface RestoreReport {
  /** The time of the restored point, in ms since the Unix epoch. */
  readonly timeMs: number;
  readonly clusterId: string;
  readonly topics: number;
  readonly partitions: number;
  /** The number of the connectors' files, such as those of archives. */
  readonly files: number;
  readonly downloadedBytes: number;
  /** True if the restore has continued an interrupted one. */
  readonly isResumed: boolean;
  /** True if the backup has the CA and the other secrets. */
  readonly isEncrypted: boolean;
  /** True if the point is from a release that encrypted only the password configs. */
  readonly predatesEncryption: boolean;
  /** For how long retention ignores the time since the point, in ms of the broker's uptime. */
  readonly retentionDelayMs: number;
  /** The reasons to doubt that this is the intended point. */
  readonly warnings: readonly string[];
  /** The dynamic broker configs that were left out, as `broker/config`. */
  readonly omittedConfigs: readonly string[];
  /** The mirrors that follow a source. */
  readonly mirrors: readonly string[];
}

/** @throws BackupError, ObjectStoreError, DiskError or LogError */
export async function restore(options: RestoreOptions): Promise<RestoreReport> {
  const { disk, dir, objects, secret, random, clock, atMs = Infinity } = options;
  const staging = new Staging(disk, dir);
  await makeDurableDirectory(disk, dir);
  await disk.checkOwner?.(staging.path);
  await staging.checkEmpty();
  const lock = await disk.lock(`${dir}/.lock`);
  try {
    await staging.checkEmpty();
    await makeDataPrivate(disk, dir);
    const store = new BackupStore(new RetryingStore(objects, options), new BackupCipher(secret, random));
    const cycles = await readCycles(store);
    const manifest = await findPoint(store, cycles, atMs);
    const warnings = listWarnings(store, cycles, manifest, Math.min(atMs, clock.now()));
    if (atMs < Infinity && atMs > clock.now())
      warnings.push('The time of --at is in the future, so this is the newest point. Check its time zone.');
    try {
      const point = await BackupPoint.open(store, manifest);
      checkKeyIsUsed(store, cycles, point);
      const report = await new Restore(options, point, staging).run(store);
      return {
        ...report,
        warnings: [...warnings, ...describeUnread(point), ...report.warnings, ...store.notices],
      };
    } catch (error) {
      throw isDamage(error) ? await explainDamage(store, cycles, error, manifest.cycle) : error;
    }
  } finally {
    await lock.release();
  }
}

class Restore {
  readonly #options: RestoreOptions;
  readonly #point: BackupPoint;
  readonly #staging: Staging;
  readonly #config: BrokerConfig;
  readonly #history: NewHistory;
  #downloadedBytes = 0;

  constructor(options: RestoreOptions, point: BackupPoint, staging: Staging) {
    this.#options = options;
    this.#point = point;
    this.#staging = staging;
    this.#config = parseBrokerConfig('', []).config;
    this.#history = new NewHistory(point.timeMs, options.clock.now());
  }

  async run(store: BackupStore): Promise<RestoreReport> {
    const { disk, secret } = this.#options;
    const { timeMs, metadata } = this.#point;
    const predatesEncryption = this.#point.manifest.predatesEncryption === true;
    const { path } = this.#staging;
    const isResumed = await this.#staging.prepare(this.#point);
    const selected = this.#addSchemasTopic(metadata.image);
    const image = applyChanges(selected, [
      ...planPurgeOfAll(selected),
      ...this.#history.planMetadataChanges(selected),
      ...planDrill(selected, 'restored'),
    ]);
    await disk.makeDirectory(`${path}/metadata`);
    await (await createMetadataFile(disk, `${path}/metadata`, image)).file.close();
    const files = await restoreFiles({
      store,
      manifest: this.#point.manifest,
      disk,
      root: `${path}/${CONNECT_DIRECTORY}`,
      onProgress: (bytes, totalBytes) => this.#options.onProgress?.(bytes, totalBytes),
    });
    await this.#restoreLogs(files.downloadedBytes);
    await new OwnerFile(disk, path).update({ inheritedVersion: metadata.image.version, inheritedMs: timeMs });
    const retentionDelayMs = await this.#delayRetention();
    await this.#staging.commit(metadata.secrets);
    return {
      timeMs,
      clusterId: image.clusterId,
      topics: image.topics.size,
      partitions: image.topics.values().reduce((sum, { partitions }) => sum + partitions.length, 0),
      files: files.count,
      warnings: files.warnings,
      downloadedBytes: files.downloadedBytes + this.#downloadedBytes,
      isResumed,
      isEncrypted: secret !== undefined && !predatesEncryption,
      predatesEncryption,
      retentionDelayMs,
      omittedConfigs: metadata.omittedConfigs,
      mirrors: [...image.mirrors.values()]
        .filter(({ state }) => state === 'following')
        .map(({ name }) => name),
    };
  }

  /** To the restored data, the time since the point is a jump of the clock. Returns the delay in ms. */
  async #delayRetention(): Promise<number> {
    const { disk, clock } = this.#options;
    const delayMs = this.#config.clockJumpDelayMs;
    const wallMs = Math.floor(clock.now());
    const lagMs = wallMs - this.#point.timeMs;
    const isOld = lagMs > MIN_OLD_POINT_MS;
    await saveClockCheckpoint(disk, this.#staging.path, {
      wallMs,
      holds: isOld ? [{ lagMs, remainingMs: delayMs }] : [],
    });
    return isOld ? delayMs : 0;
  }

  /** The lost history can have registered the first schemas, so their ids must be skipped in any case. */
  #addSchemasTopic(image: MetadataImage): MetadataImage {
    const { schemasTopic: name } = this.#point.manifest.point!;
    if (name === null || image.topics.has(name)) return image;
    const topic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
    const config = {
      ...this.#config,
      schemaRegistry: { enabled: true, advertisedUrls: undefined, topic: name },
    };
    const context = { config, random: this.#options.random, validateOnly: false };
    return applyChanges(image, createTopics(image, [topic], context).changes);
  }

  async #restoreLogs(earlierBytes: number): Promise<void> {
    const { copies, endOffsets, manifest } = this.#point;
    const { schemasTopic } = manifest.point!;
    let fatalError: Error | undefined;
    const storage = await localStorageEngine('fsync')({
      ...this.#options,
      dir: this.#staging.path,
      brokers: 1,
      maxOpenFiles: MAX_OPEN_FILES,
      config: this.#config,
      onFatal: (reason) => (fatalError ??= reason),
    });
    try {
      const history = this.#history;
      const logs = new RestoredLogs({
        storage,
        config: this.#config,
        copies,
        endOffsets,
        schemasTopic,
        history,
      });
      await logs.open();
      const batches = this.#point.readBatches(logs.listEndOffsets(), (bytes, totalBytes) => {
        this.#downloadedBytes = bytes;
        this.#options.onProgress?.(earlierBytes + bytes, earlierBytes + totalBytes);
      });
      for await (const { key, batch, objectKey } of batches)
        if (!(await logs.add(key, batch))) throw damageError(objectKey, 'has an invalid batch');
      await this.#staging.markImported(this.#point);
      await logs.finish();
    } finally {
      await storage.close();
    }
    if (fatalError !== undefined) throw fatalError;
  }
}
