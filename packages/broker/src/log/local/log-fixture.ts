// A local log store on a simulated disk and clock, for tests.
import type { Disk, DiskFile } from '@moldau/runtime';
import { SimulatedDisk } from '@moldau/runtime/simulated/simulated-disk.ts';
import { SimulatedScheduler } from '@moldau/runtime/simulated/simulated-scheduler.ts';

import { KB, TEST_CONFIG, TOPIC_ID, Witness } from '../log-fixture.ts';
import type { LogConfig, LogError, PartitionLog } from '../partition-log.ts';
import type { CleanerSettings } from '../compaction/cleaner-settings.ts';
import { openLocalLogStore, type LocalLogStore } from './local-log-store.ts';
import type { LocalLogSettings } from './settings.ts';

export {
  KB,
  OTHER_TOPIC_ID,
  TEST_CONFIG,
  TOPIC_ID,
  Witness,
  appendMany,
  basesOf,
  batchAt,
  range,
  readAll,
  type BatchShape,
} from '../log-fixture.ts';

export const FOLDER = '/data/log';

export class LogWorld {
  readonly scheduler: SimulatedScheduler;
  disk: SimulatedDisk;
  store!: LocalLogStore;
  readonly calls: string[] = [];
  /** Called before each disk operation. */
  onCall: () => void = () => {};
  /** Logged messages. */
  readonly warnings: string[] = [];
  readonly errors: string[] = [];
  cleaner: Partial<CleanerSettings>;
  readonly fatal: LogError[] = [];
  readonly witnesses: Witness[] = [];
  readonly #settings: Partial<LocalLogSettings>;

  private constructor(seed: number, settings: Partial<LocalLogSettings>, cleaner: Partial<CleanerSettings>) {
    this.cleaner = cleaner;
    this.scheduler = SimulatedScheduler.fromSeed(seed);
    this.disk = new SimulatedDisk({ scheduler: this.scheduler });
    this.#settings = { walFileBytes: 256 * KB, ...settings };
  }

  static async start(
    settings: Partial<LocalLogSettings> = {},
    seed = 1,
    cleaner: Partial<CleanerSettings> = {},
  ): Promise<LogWorld> {
    const world = new LogWorld(seed, settings, cleaner);
    await world.openStore();
    return world;
  }

  async openStore(): Promise<void> {
    this.store = await this.run(
      openLocalLogStore({
        disk: recording(this.disk, (call) => {
          this.calls.push(call);
          this.onCall();
        }),
        clock: this.scheduler.clock,
        folder: FOLDER,
        settings: this.#settings,
        cleaner: () => this.cleaner,
        logger: {
          warn: ({ err }, message) => this.warnings.push(err instanceof Error ? `${message}: ${err.message}` : message),
          error: (_details, message) => this.errors.push(message),
        },
        onFatal: (reason) => this.fatal.push(reason),
      }),
    );
  }

  async open(partition = 0, config: LogConfig = TEST_CONFIG, topicId = TOPIC_ID): Promise<PartitionLog> {
    const witness = new Witness();
    this.witnesses[partition] = witness;
    return this.run(this.store.open({ topic: 'topic', topicId, partition }, config, witness));
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.scheduler.run(work);
  }

  /** Advances simulated time. The default is enough for one commit. */
  settle(ms = 4): Promise<void> {
    return this.scheduler.runFor(ms);
  }

  /** Simulates a power failure and reopens the store on the surviving data. */
  async powerCut(): Promise<void> {
    this.disk.powerCut();
    this.disk = this.disk.restart();
    await this.openStore();
  }

  /** Simulates killing the process and reopens the store. */
  async kill(): Promise<void> {
    this.disk.processCrash();
    this.disk = this.disk.restart();
    await this.openStore();
  }

  async reopen(): Promise<void> {
    await this.run(this.store.close());
    this.disk.processCrash();
    this.disk = this.disk.restart();
    await this.openStore();
  }

  /** Counts the recorded disk operations that start with `call`. */
  count(call: string): number {
    return this.calls.filter((made) => made.startsWith(call)).length;
  }

  async content(path: string): Promise<Buffer> {
    const file = await this.run(this.disk.open(`${FOLDER}/${path}`, { mode: 'read' }));
    const bytes = Buffer.alloc(await this.run(file.size()));
    await this.run(file.read(bytes, 0));
    await this.run(file.close());
    return bytes;
  }

  async overwrite(path: string, position: number, bytes: Uint8Array): Promise<void> {
    const file = await this.run(this.disk.open(`${FOLDER}/${path}`, { mode: 'write' }));
    await this.run(file.writeDurably([bytes], position));
    await this.run(file.close());
  }

  async names(folder = ''): Promise<string[]> {
    const path = `${FOLDER}/${folder}`.replace(/\/$/, '');
    if (!(await this.run(this.disk.exists(path)))) return [];
    return (await this.run(this.disk.list(path))).map((entry) => entry.name).sort();
  }
}

/** Wraps a disk to record every operation. */
function recording(disk: Disk, called: (call: string) => void): Disk {
  return new Proxy(disk, {
    get(target, property) {
      const value = Reflect.get(target, property) as unknown;
      if (typeof value !== 'function') return value;
      return (...args: unknown[]) => {
        called(`${String(property)} ${String(args[0])}`);
        const result = (value as (...args: unknown[]) => unknown).apply(target, args);
        return property === 'open'
          ? (result as Promise<DiskFile>).then((file) => recordingFile(file, called))
          : result;
      };
    },
  });
}

function recordingFile(file: DiskFile, called: (call: string) => void): DiskFile {
  return new Proxy(file, {
    get(target, property) {
      const value = Reflect.get(target, property) as unknown;
      if (typeof value !== 'function') return value;
      return (...args: unknown[]) => {
        called(`${String(property)} ${file.path}`);
        return (value as (...args: unknown[]) => unknown).apply(target, args);
      };
    },
  });
}
