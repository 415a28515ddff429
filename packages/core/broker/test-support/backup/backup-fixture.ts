// A simulated broker with a continuous backup, and further brokers on restores of that backup.
import assert from 'node:assert/strict';
import { batchLastOffset, batchPositions, buildBatch, openBatch } from '@moldau/protocol/records';
import {
  type FileIdentity,
  type ObjectStore,
  ObjectStoreError,
  readFileIfExists,
  replaceFileAtomically,
} from '@moldau/runtime';
import { SimulatedNetwork, SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import {
  type BackupReport,
  inspectBackup,
  restore,
  type RestoreOptions,
  type RestoreReport,
} from '@moldau/storage-tools/restore';
import { Backup, type BackupOptions, type BackupSources } from '../../src/backup/backup.ts';
import { BackupCipher } from '../../src/backup/backup-cipher.ts';
import { decodeManifest, type StoredManifest } from '../../src/backup/manifest.ts';
import { silentLogger } from '../../src/instrumentation/logger.ts';
import type { Partition } from '../../src/partition/partition.ts';
import { concatRecords } from '../batches.ts';
import { fetch, produce } from '../requests/topics.ts';
import { consumedRecords } from '../requests/transactions.ts';
import type { SimulatedClient } from '../simulation/simulated-client.ts';
import { SimulatedCluster } from '../simulation/simulated-cluster.ts';

/** Longer than the default interval between two points, and a round. */
export const POINT_MS = 6000;
export const HOUR_MS = 3_600_000;
const READ_COMMITTED = 1;

export interface FixtureOptions extends Partial<Omit<BackupOptions, 'openStore'>> {
  readonly seed?: number;
  readonly config?: readonly string[];
  /** Further configs of the nodes that have no backup, such as those of `restore()`. */
  readonly configWithoutBackup?: readonly string[];
  readonly durability?: 'fsync' | 'os';
}

export type RestoreRequest = Partial<Pick<RestoreOptions, 'atMs' | 'secret' | 'objects' | 'onProgress'>>;

export interface CommittedRecord {
  readonly offset: number;
  readonly key: string;
  /** Empty for a tombstone. */
  readonly value: string;
}

export class BackupFixture {
  readonly scheduler: SimulatedScheduler;
  readonly store: SimulatedObjectStore;
  readonly primary: SimulatedCluster;
  readonly cipher: BackupCipher;
  /** Overrides where a node's data directory appears to be. By default, only the nodes' mounts differ. */
  readonly identities = new Map<SimulatedCluster, Partial<FileIdentity>>();
  readonly #network: SimulatedNetwork;
  readonly #options: FixtureOptions;
  readonly #views = new Map<SimulatedCluster, ReturnType<SimulatedObjectStore['forProcess']>>();
  readonly #hasBackup = new Map<SimulatedCluster, boolean>();
  #nodes = 0;

  constructor(options: FixtureOptions = {}) {
    this.#options = options;
    this.scheduler = SimulatedScheduler.fromSeed(options.seed ?? 1);
    this.#network = new SimulatedNetwork({ scheduler: this.scheduler });
    this.store = new SimulatedObjectStore({ scheduler: this.scheduler, timeoutMs: 1000 });
    this.primary = this.createNode(true);
    this.cipher = new BackupCipher(options.secret, this.primary.random);
  }

  /** The manifests in the store, oldest first. */
  get manifests(): StoredManifest[] {
    const keys = [...this.store.objects.keys()].filter((key) => key.includes('/manifests/'));
    return keys.sort().map((key) => {
      const stored = this.store.objects.get(key)!;
      return decodeManifest(this.cipher.open(key, stored), { key, bytes: stored.length });
    });
  }

  /** Returns a broker with an empty disk, which has not been started. */
  createNode(hasBackup: boolean, store = this.store): SimulatedCluster {
    const { config = [], configWithoutBackup = [], durability = 'fsync', ...options } = this.#options;
    const openStore = async () => {
      const view = store.forProcess();
      this.#views.set(node, view);
      return view;
    };
    const mount = `${this.#nodes}`;
    const place = { path: '/data', inode: '1', birthTime: '1', machine: undefined, device: mount, mount };
    const identify = async () => ({ ...place, ...this.identities.get(node) });
    const flags = this.#hasBackup;
    const createBackup = (sources: BackupSources) =>
      new Backup({ retentionMs: 24 * HOUR_MS, ...options, openStore }, sources);
    const node: SimulatedCluster = new SimulatedCluster({
      shared: { scheduler: this.scheduler, network: this.#network, hostPrefix: `n${this.#nodes++}-` },
      config: hasBackup ? config : [...config, ...configWithoutBackup],
      durability,
      wrapDisk: (disk) => Object.assign(disk, { identify }),
      get createBackup() {
        return flags.get(node) ? createBackup : undefined;
      },
    });
    this.setBackup(node, hasBackup);
    return node;
  }

  /** Decides whether the node's next start has a backup. */
  setBackup(node: SimulatedCluster, hasBackup: boolean): void {
    this.#hasBackup.set(node, hasBackup);
  }

  /** Makes every request of one node fail, until the returned function is called. */
  cutOffFromStore(node: SimulatedCluster): () => void {
    const view = this.#views.get(node)!;
    const fail = () => Promise.reject(new ObjectStoreError('UNAVAILABLE', 'cut off'));
    const working = { put: view.put.bind(view), get: view.get.bind(view), list: view.list.bind(view) };
    Object.assign(view, { put: fail, get: fail, list: fail });
    return () => void Object.assign(view, working);
  }

  /** Lets `intercept` handle the uploads of one node. If it returns undefined, the store does. */
  interceptPuts(
    node: SimulatedCluster,
    intercept: (...request: Parameters<ObjectStore['put']>) => Promise<void> | undefined,
  ): void {
    const view = this.#views.get(node)!;
    const put = view.put.bind(view);
    view.put = (...request) => intercept(...request) ?? put(...request);
  }

  crash(kind: 'powerCut' | 'processCrash', node = this.primary): void {
    this.#views.get(node)?.kill();
    node[kind]();
  }

  /** Copies the primary's data directory as a volume snapshot would. The primary must be idle or stopped. */
  async snapshotInto(node: SimulatedCluster, path = '/data'): Promise<void> {
    const { disk } = this.primary;
    await node.disk.makeDirectory(path);
    for (const { name, kind } of await disk.list(path)) {
      const child = `${path}/${name}`;
      if (kind === 'directory') await this.snapshotInto(node, child);
      else await replaceFileAtomically(node.disk, child, (await readFileIfExists(disk, child))!);
    }
  }

  restoreInto(node: SimulatedCluster, request: RestoreRequest = {}): Promise<RestoreReport> {
    return restore({
      objects: this.store,
      secret: this.#options.secret,
      dir: '/data',
      disk: node.disk,
      clock: this.scheduler.clock,
      random: node.random,
      logger: silentLogger(),
      ...request,
    });
  }

  inspect(depth: 'names' | 'content', objects = this.store): Promise<BackupReport> {
    const { secret, random } = this.cipher;
    return inspectBackup({ objects, secret, depth, clock: this.scheduler.clock, random });
  }

  /** Restores the backup to a new disk, and starts a broker without a backup on it. */
  async restore(request?: RestoreRequest): Promise<{ node: SimulatedCluster; report: RestoreReport }> {
    const node = this.createNode(false);
    const report = await this.restoreInto(node, request);
    await node.start();
    return { node, report };
  }

  /** Returns the committed values of partition 0 after a restore. */
  async restoreValues(topic: string, request?: RestoreRequest): Promise<string[]> {
    const { node } = await this.restore(request);
    const records = await readCommitted(node, topic, 0);
    await node.stop();
    return records.map(({ value }) => value);
  }
}

/** Starts the primary, and runs `body` in the simulation. */
export async function simulateBackup(
  options: FixtureOptions,
  body: (fixture: BackupFixture, client: SimulatedClient) => Promise<void>,
): Promise<void> {
  const fixture = new BackupFixture(options);
  const run = async (): Promise<void> => {
    await fixture.primary.start();
    await body(fixture, await fixture.primary.connect());
  };
  await fixture.scheduler.run(run(), { limitMs: 24 * HOUR_MS });
}

export const countRequests = ({ requests }: SimulatedObjectStore): number =>
  requests.get + requests.list + requests.put + requests.remove;

export function findPartition(node: SimulatedCluster, topic: string, index = 0): Partition {
  const { metadata, partitions } = node.running.brokers[0]!.context;
  return partitions.get(metadata.image.topics.get(topic)!.id, index)!;
}

/** Inverts one byte of a file. */
export async function corruptByte({ disk }: SimulatedCluster, path: string, position: number): Promise<void> {
  const file = await disk.open(path, { mode: 'write' });
  const byte = new Uint8Array(1);
  await file.read(byte, position);
  await file.writeDurably([byte.map((value) => value ^ 0xff)], position);
  await file.close();
}

/** Produces one record to partition 0. */
export async function put(
  node: SimulatedCluster,
  topic: string,
  value: string | null,
  key = value,
): Promise<void> {
  const client = await node.connect();
  const batch = buildBatch({ records: [toRecord(node, key, value)] });
  assert.equal((await produce(client, topic, batch)).errorCode, 0);
  client.disconnect();
}

export const toRecord = (node: SimulatedCluster, key: string | null, value: string | null) => ({
  timestamp: Math.floor(node.now()),
  key: key === null ? null : Buffer.from(key),
  value: value === null ? null : Buffer.from(value),
});

/** Reads a partition as a `read_committed` consumer would. Fails if a transaction is open. */
export async function readCommitted(
  node: SimulatedCluster,
  topic: string,
  partition: number,
): Promise<CommittedRecord[]> {
  const { logStartOffset, highWatermark, lastStableOffset } = findPartition(node, topic, partition);
  assert.equal(lastStableOffset, highWatermark, `${topic}-${partition} has an open transaction`);
  const client = await node.connect();
  const records: CommittedRecord[] = [];
  for (let next = logStartOffset; next < highWatermark;) {
    const data = await fetch(client, topic, next, { partition, isolationLevel: READ_COMMITTED });
    const bytes = concatRecords(data.records);
    assert(data.errorCode === 0 && bytes.length > 0, `cannot read ${topic}-${partition} at ${next}`);
    const keys = new Map<number, string>();
    for (const position of batchPositions(bytes)) {
      for (const cursor = openBatch(bytes, position); cursor.next();)
        keys.set(cursor.offset, Buffer.from(cursor.key ?? []).toString());
      next = batchLastOffset(bytes, position) + 1;
    }
    for (const { offset, value } of consumedRecords(data))
      if (offset >= logStartOffset) records.push({ offset, key: keys.get(offset)!, value });
  }
  client.disconnect();
  return records;
}
