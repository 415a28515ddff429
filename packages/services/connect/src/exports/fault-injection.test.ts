// Tier: slow, because it takes many seconds.
// Injects a fault at every step of writing, closing and publishing files: each call of an encoder, the disk
// and the object store. After every step of the recovery, the committable offset must agree with what readers
// see.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { parseHistory } from '@moldau/client/service';
import { type Disk, DiskError, type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import { SeededRandom, SimulatedClock, SimulatedDisk, SimulatedObjectStore } from '@moldau/runtime/simulated';
import avsc from 'avsc';
import { parquetReadObjects } from 'hyparquet';
import { sinkRecord } from '../../test-support/open-sink.ts';
import { RewindError } from '../api/connector.ts';
import { BucketStore } from '../stores/bucket-store.ts';
import type { Converter } from '../converters/converter.ts';
import type { RawConsumerRecord } from '../sink/convert-records.ts';
import type { DeadLetters } from '../sink/dead-letters.ts';
import { DestinationHistory } from '../sink/history/destination-history.ts';
import { PartitionPipeline } from '../sink/partition-pipeline.ts';
import { ExportSink } from './export-sink.ts';
import { avro } from './avro-format.ts';
import { parseColumns, type Table } from './columns.ts';
import type { FileFormat } from './file-format.ts';
import { DirectoryStore, type FileStore } from '../stores/file-store.ts';
import { jsonLines } from './line-format.ts';
import { parquet } from './parquet-format.ts';

const TABLE = parseColumns(['n:int']) as Table;
const CONVERTER = { read: ([n]: Uint8Array) => ({ value: { n } }) } as unknown as Converter;
const COUNT = 6;
const BATCH = 3;

type Rows = readonly object[];
const parseLines = (bytes: Uint8Array): Rows =>
  JSON.parse(`[${Buffer.from(bytes).toString().trimEnd().replaceAll('\n', ',')}]`) as Rows;

const FORMATS: Record<string, readonly [FileFormat, (bytes: Uint8Array) => Rows | Promise<Rows>]> = {
  json: [jsonLines({ extension: '' }), parseLines],
  gzip: [jsonLines({ extension: '', gzipLevel: 1 }), (bytes) => parseLines(gunzipSync(bytes))],
  parquet: [
    parquet(TABLE, { codec: 'none' }),
    (bytes) => parquetReadObjects({ file: new Uint8Array(bytes).buffer }),
  ],
  avro: [
    avro(TABLE, { codec: 'null', randomBytes: (count) => new Uint8Array(count).fill(7) }),
    async (bytes) => {
      const rows: object[] = [];
      const decoder = new avsc.streams.BlockDecoder().on('data', (row: object) => rows.push(row));
      await once(decoder.end(Buffer.from(bytes)), 'end');
      return rows;
    },
  ],
};

/**
 * The kinds of fault:
 * - `before`: the call fails without an effect, as on a full disk.
 * - `after`: the call takes effect and then fails, as with a lost response or a failed fsync.
 * - `short`: a write silently stores only half of its bytes, or an encoder silently skips a record.
 * - `power`: the machine loses power before the call.
 */
type Fault = 'before' | 'after' | 'short' | 'power';

class Scenario {
  readonly #format: FileFormat;
  readonly #read: (bytes: Uint8Array) => Rows | Promise<Rows>;
  readonly #fault: Fault;
  readonly #bucket: ObjectStore | undefined;
  #disk = new SimulatedDisk();
  #countdown: number;
  #ids = 0;
  #powered = true;
  /** The name of the call into which the fault was injected. */
  injected: string | undefined;

  constructor(format: string, storage: string, fault: Fault, step: number) {
    [this.#format, this.#read] = FORMATS[format]!;
    this.#fault = fault;
    this.#countdown = step;
    this.#bucket = storage === 'bucket' ? new SimulatedObjectStore() : undefined;
  }

  async run(): Promise<void> {
    let committed = 0;
    for (let attempts = 0; committed < COUNT; attempts++) {
      assert.ok(attempts < 2, 'one fault causes at most one restart');
      const pipeline = this.#createPipeline(committed);
      try {
        for (let from = committed; from < COUNT; from += BATCH) {
          const next = Math.min(COUNT, from + BATCH);
          const offsets = Array.from({ length: next - from }, (_, index) => from + index);
          const records = offsets.map((n) => sinkRecord(n, null, Uint8Array.of(n)));
          await pipeline.write(records as unknown as RawConsumerRecord[], next);
          if (this.#fault !== 'power') await this.#check(pipeline.durable);
        }
        await pipeline.end(new AbortController().signal);
      } catch (error) {
        const isEncoderFault = this.injected?.startsWith('encoder') === true;
        const expected =
          isEncoderFault || this.#fault === 'power' || /Retriable|Incomplete|RewindError/.test(String(error));
        if (!expected) throw error;
        if (isEncoderFault) assert.ok(!(error instanceof RewindError), 'a bug is not retried');
        // The task flushes every partition when it fails or loses its assignment.
        await pipeline.end(new AbortController().signal);
      }
      await pipeline.discard();
      if (!this.#powered) this.#reboot();
      committed = pipeline.durable;
      await this.#check(committed);
    }
    this.#reboot();
    await this.#check(COUNT);
  }

  #reboot(): void {
    this.#disk.powerCut();
    this.#disk = this.#disk.restart();
    this.#powered = true;
  }

  /** Asserts that readers see complete files, no duplicates, and every record before the committed offset. */
  async #check(committed: number): Promise<void> {
    const store = this.#store(this.#disk, this.#bucket);
    const seen: unknown[] = [];
    for (const directory of ['clicks/0', 'clicks/1'])
      for (const name of await store.list(directory)) {
        const numbers = (await this.#read((await store.read(`${directory}/${name}`))!)).map(
          (row) => (row as { n: unknown }).n,
        );
        const [first = 0, last = 0] = name.split(/[+.]/).map(Number);
        assert.deepEqual([numbers[0], numbers.at(-1), numbers.length], [first, last, (last - first) / 2 + 1]);
        seen.push(...numbers);
      }
    assert.equal(new Set(seen).size, seen.length, 'a record is stored twice');
    for (let n = 0; n < committed; n++)
      assert.ok(seen.includes(n), `offset ${n} is committed but not stored`);
  }

  #store(disk: Disk, bucket: ObjectStore | undefined): FileStore {
    return bucket === undefined ? new DirectoryStore(disk, '/data/export') : new BucketStore(disk, bucket);
  }

  #createPipeline(startOffset: number): PartitionPipeline {
    const clock = new SimulatedClock();
    const disk = this.#faulty(this.#disk, () => new DiskError('NO_SPACE', '/', 'injected'));
    const bucket =
      this.#bucket && this.#faulty(this.#bucket, () => new ObjectStoreError('UNAVAILABLE', 'injected'));
    const format = this.#faultyFormat();
    const sink = new ExportSink({
      store: () => this.#store(disk, bucket),
      stagingParent: '/staging',
      disk,
      clock,
      getFormat: () => format,
      newId: () => `id${this.#ids++}`,
      partitioner: ({ offset }) => String(offset % 2),
      fileName: (_, first, last) => `${first}+${last}`,
      nulls: 'fail',
      rotation: { records: 4, bytes: Infinity, ageMs: Infinity },
    });
    const partition = { topic: 'clicks', partition: 0, signal: new AbortController().signal };
    return new PartitionPipeline({
      partition,
      startOffset,
      open: async (signal) => ({
        writer: await sink.openPartition(partition, signal),
        history: new DestinationHistory(parseHistory(undefined), {
          redrives: { select: async (records) => ({ records }) },
          isReplica: false,
        }),
      }),
      conversion: { key: undefined, value: CONVERTER, transform: undefined },
      toRaw: () => assert.fail('no record is at fault'),
      deadLetters: { canSkip: () => true } as unknown as DeadLetters,
      retryOptions: {
        clock,
        random: new SeededRandom(1),
        // After a power failure every call fails, so the task must not retry.
        timeoutMs: this.#fault === 'power' ? 0 : -1,
        maxBackoffMs: 1,
        onFailure: () => queueMicrotask(() => clock.advance(10)),
        onRecovery: () => {},
      },
    });
  }

  #isDue(call: string): boolean {
    if (this.#countdown-- !== 0) return false;
    this.injected = call;
    return true;
  }

  #faulty<T extends object>(target: T, error: () => Error): T {
    return new Proxy(target, {
      get: (_, name) => {
        const method = target[name as keyof T];
        if (typeof method !== 'function') return method;
        return async (...args: unknown[]) => {
          const due = (this.#fault !== 'short' || name === 'write') && this.#isDue(String(name));
          if (due && this.#fault === 'power') this.#powered = false;
          if (!this.#powered) throw error();
          if (due && this.#fault === 'short')
            args[0] = (args[0] as Uint8Array[]).map((bytes) => bytes.subarray(0, bytes.length >> 1));
          else if (due && this.#fault !== 'after') throw error();
          const result: unknown = await method.apply(target, args);
          if (due && this.#fault === 'after') throw error();
          return name === 'open' ? this.#faulty(result as object, error) : result;
        };
      },
    });
  }

  #faultyFormat(): FileFormat {
    const step = <T>(name: string, call: () => T): T => {
      const applies = this.#fault === 'short' ? name === 'add' : this.#fault !== 'power';
      if (!applies || !this.#isDue(`encoder.${name}`)) return call();
      if (this.#fault === 'short') return undefined as T;
      if (this.#fault === 'after') call();
      throw new RangeError('injected');
    };
    const begin: FileFormat['begin'] = () => {
      const encoder = this.#format.begin();
      return {
        memory: 0,
        get encoded() {
          return encoder.encoded;
        },
        add: (record) => step('add', () => encoder.add(record)),
        drain: (mode) => step('drain', () => encoder.drain(mode)),
      };
    };
    return { extension: this.#format.extension, begin };
  }
}

const EXPECTED_CALLS = {
  directory: [
    'encoder.add',
    'encoder.drain',
    'open',
    'write',
    'sync',
    'close',
    'rename',
    'link',
    'syncDirectory',
  ],
  bucket: ['encoder.add', 'encoder.drain', 'write', 'sync', 'put', 'get', 'list', 'remove'],
};

for (const [format, storage] of [
  ['json', 'directory'],
  ['gzip', 'bucket'],
  ['parquet', 'directory'],
  ['avro', 'bucket'],
] as const)
  void test(`committed offsets agree with ${format} files in a ${storage} after a fault at any step`, async (t) => {
    const calls: string[] = [];
    for (const fault of ['before', 'after', 'short', 'power'] as const)
      for (let step = 0; ; step++) {
        const scenario = new Scenario(format, storage, fault, step);
        await scenario.run().catch((cause: unknown) => {
          throw new Error(`fault "${fault}" at step ${step} (${scenario.injected})`, { cause });
        });
        if (scenario.injected === undefined) break;
        calls.push(scenario.injected);
      }
    for (const call of EXPECTED_CALLS[storage]) assert.ok(calls.includes(call), call);
    t.diagnostic(`${calls.length} faults`);
  });
