// A local log store on a simulated disk and clock, for tests.
import type { Disk, DiskFile } from '@moldau/runtime';
import { SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import type { CleanerConfig } from '../../src/storage/compaction/compactor.ts';
import type { LocalLogConfig } from '../../src/storage/local/config.ts';
import type { LocalLogStore } from '../../src/storage/local/local-log-store.ts';
import { openLocalLogStore } from '../../src/storage/local/open-store.ts';
import type { LogConfig, LogError, PartitionLog } from '../../src/storage/partition-log.ts';
import { COMPACTED, KeyedWriter } from './compaction-fixture.ts';
import { KB, RecordingObserver, TEST_CONFIG, TOPIC_ID } from './log-fixture.ts';

export {
  KB,
  OTHER_TOPIC_ID,
  TEST_CONFIG,
  TOPIC_ID,
  RecordingObserver,
  appendMany,
  sliceBaseOffsets,
  batchAt,
  range,
  readAll,
} from './log-fixture.ts';

export const DIRECTORY = '/data/log';

export class LocalLogFixture {
  readonly scheduler: SimulatedScheduler;
  disk: SimulatedDisk;
  store!: LocalLogStore;
  readonly calls: string[] = [];
  /** Called before each disk operation. */
  onCall: () => void = () => {};
  /** Logged messages. */
  readonly warnings: string[] = [];
  readonly errors: string[] = [];
  cleaner: Partial<CleanerConfig>;
  readonly fatal: LogError[] = [];
  readonly observers: RecordingObserver[] = [];
  readonly #config: Partial<LocalLogConfig>;

  private constructor(seed: number, config: Partial<LocalLogConfig>, cleaner: Partial<CleanerConfig>) {
    this.cleaner = cleaner;
    this.scheduler = SimulatedScheduler.fromSeed(seed);
    this.disk = new SimulatedDisk({ scheduler: this.scheduler });
    this.#config = { walFileBytes: 256 * KB, ...config };
  }

  static async start(
    config: Partial<LocalLogConfig> = {},
    seed = 1,
    cleaner: Partial<CleanerConfig> = {},
  ): Promise<LocalLogFixture> {
    const fixture = new LocalLogFixture(seed, config, cleaner);
    await fixture.openStore();
    return fixture;
  }

  /** Changes the config of the next store. */
  configure(config: Partial<LocalLogConfig>): void {
    Object.assign(this.#config, config);
  }

  async openStore(): Promise<void> {
    this.store = await this.run(
      openLocalLogStore({
        disk: recordingDisk(this.disk, (call) => {
          this.calls.push(call);
          this.onCall();
        }),
        clock: this.scheduler.clock,
        directory: DIRECTORY,
        config: this.#config,
        cleaner: () => this.cleaner,
        logger: {
          warn: ({ err }, message) =>
            this.warnings.push(err instanceof Error ? `${message}: ${err.message}` : message),
          error: (_details, message) => this.errors.push(message),
        },
        onFatal: (reason) => this.fatal.push(reason),
      }),
    );
  }

  async open(partition = 0, config: LogConfig = TEST_CONFIG, topicId = TOPIC_ID): Promise<PartitionLog> {
    const observer = new RecordingObserver();
    this.observers[partition] = observer;
    return this.run(this.store.open({ topic: 'topic', topicId, partition }, config, observer));
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.scheduler.run(work);
  }

  /** Advances simulated time. The default is enough for one commit. */
  runFor(ms = 4): Promise<void> {
    return this.scheduler.runFor(ms);
  }

  /** Resolves when the next disk call matches `pattern`, and stalls that call for a second. */
  stallAt(pattern: RegExp): Promise<void> {
    return new Promise((resolve) => {
      this.disk.faults.at(pattern, 0, () => {
        resolve();
        return 1000;
      });
    });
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
    return this.calls.filter((recorded) => recorded.startsWith(call)).length;
  }

  async content(path: string): Promise<Buffer> {
    const file = await this.run(this.disk.open(`${DIRECTORY}/${path}`, { mode: 'read' }));
    const bytes = Buffer.alloc(await this.run(file.size()));
    await this.run(file.read(bytes, 0));
    await this.run(file.close());
    return bytes;
  }

  async overwrite(path: string, position: number, bytes: Uint8Array): Promise<void> {
    const file = await this.run(this.disk.open(`${DIRECTORY}/${path}`, { mode: 'write' }));
    await this.run(file.writeDurably([bytes], position));
    await this.run(file.close());
  }

  async names(directory = ''): Promise<string[]> {
    const path = `${DIRECTORY}/${directory}`.replace(/\/$/, '');
    if (!(await this.run(this.disk.exists(path)))) return [];
    return (await this.run(this.disk.list(path))).map((entry) => entry.name).sort();
  }
}

/** Wraps a disk to record every operation. */
function recordingDisk(disk: Disk, onCall: (call: string) => void): Disk {
  return new Proxy(disk, {
    get(target, property) {
      const value = Reflect.get(target, property) as unknown;
      if (typeof value !== 'function') return value;
      return (...args: unknown[]) => {
        onCall(`${String(property)} ${String(args[0])}`);
        const result = (value as (...args: unknown[]) => unknown).apply(target, args);
        return property === 'open'
          ? (result as Promise<DiskFile>).then((file) => recordingFile(file, onCall))
          : result;
      };
    },
  });
}

function recordingFile(file: DiskFile, onCall: (call: string) => void): DiskFile {
  return new Proxy(file, {
    get(target, property) {
      const value = Reflect.get(target, property) as unknown;
      if (typeof value !== 'function') return value;
      return (...args: unknown[]) => {
        onCall(`${String(property)} ${file.path}`);
        return (value as (...args: unknown[]) => unknown).apply(target, args);
      };
    },
  });
}

/** Flushes and evicts every batch immediately, so that reads come from files. */
export const FILES_ONLY = { flushBytes: 0, tailMaxBytes: 0, inlineSnapshotBytes: 0 };

/** Creates a compacted log with small segments on the simulated disk. */
export async function createCompactedLog(
  config: LogConfig = COMPACTED,
  seed = 1,
  configs: Parameters<typeof LocalLogFixture.start>[0] = FILES_ONLY,
): Promise<{ fixture: LocalLogFixture; log: PartitionLog; writer: KeyedWriter }> {
  // Disable background compaction.
  const fixture = await LocalLogFixture.start(configs, seed, { backoffMs: 1e12 });
  const log = await fixture.open(0, config);
  return { fixture, log, writer: new KeyedWriter(log, fixture.observers[0]!) };
}
