// One machine that runs what `moldau serve` runs: a broker, the schema registry and the built-in worker.
//
// Invariant: every component has its real defaults.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { SimulatedCluster } from '@moldau/broker/test-support';
import type { Kafka } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { DirectoryStore, SimulatedWorker } from '@moldau/connect/test-support/internals';
import { applyPlan, planProject, readProject } from '@moldau/project';
import { type Disk, DiskError } from '@moldau/runtime';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { readTable } from '../../harness/archives/read-archive.ts';
import type { ApplicationProcess } from '../application-process.ts';
import { SimulatedRegistry } from '../applications/registry-role.ts';
import type { Brokers } from '../brokers.ts';
import { MINUTE, type World } from '../world.ts';

export const PROJECT = readProject(join(import.meta.dirname, '../../../examples/starter/moldau.yaml'));

export interface MachineOptions {
  readonly name: string;
  /** They must be running. */
  readonly brokers: Brokers;
  /** A network volume for --connect-dir. Default: the connectors use the data directory. */
  readonly volume: Disk | undefined;
  readonly note: (text: string) => void;
}

export class Machine {
  readonly brokers: Brokers;
  /** The operator's client. */
  readonly kafka: Kafka;
  readonly connect: SimulatedWorker;
  /** While it is true, every access to the archive fails. */
  isArchiveAbsent = false;
  /** How often the worker has tried to change the archive. */
  archiveWrites = 0;
  readonly #world: World;
  readonly #options: MachineOptions;
  readonly #server: ApplicationProcess;
  readonly #registry = new SimulatedRegistry();
  readonly #directory: { readonly disk: Disk; readonly directory: string };

  constructor(world: World, options: MachineOptions) {
    const { name, brokers, volume } = options;
    const { cluster } = brokers;
    assert(cluster instanceof SimulatedCluster);
    this.brokers = brokers;
    this.#world = world;
    this.#options = options;
    this.#server = world.spawn(name, brokers);
    this.#directory = volume
      ? { disk: volume, directory: '/volume' }
      : { disk: cluster.disk, directory: '/data/connect' };
    this.kafka = this.connectClient(this.#server);
    this.#registry.start({ process: this.#server, credentials: {} });
    const kafka = this.connectClient(this.#server);
    this.connect = new SimulatedWorker({
      ...this.#directory,
      kafka,
      id: `${brokers.hosts[0]}:9092`,
      clusterId: cluster.running.brokers[0]!.context.metadata.image.clusterId,
      registry: this.#registry.clientOptions(this.#server),
      onAccess: (kind) => {
        if (this.isArchiveAbsent) throw new DiskError('IO', 'archive', 'The archive does not respond.');
        if (kind === 'write') this.archiveWrites++;
      },
      logger: kafka.cluster.logger,
    });
  }

  /** Creates a client whose warnings become part of the history. */
  connectClient(process: ApplicationProcess): Kafka {
    const logger = createLogger((level, fields) => {
      if (level === 'warn' || level === 'error')
        this.#options.note(`${process.host}: ${JSON.stringify(fields).slice(0, 400)}`);
    });
    return process.connect({ logger });
  }

  async startWorker(): Promise<void> {
    await this.#world.within(MINUTE, this.connect.worker.load());
    this.connect.worker.join();
  }

  /** Does what `moldau apply` does. */
  async apply(): Promise<void> {
    const plan = await planProject(PROJECT, {
      kafka: this.kafka,
      registry: async () => new RegistryClient(this.#registry.clientOptions(this.#server)),
      connect: async () => this.connect,
      probesConnectors: true,
    });
    await applyPlan(plan);
  }

  /** Sends a click to the collector, and repeats it until it is confirmed, as the page's script does. */
  async click(visitor: string, page: string): Promise<void> {
    for (let attempt = 0; ; attempt++) {
      const status = await this.#world.within(MINUTE, this.connect.collect('/collect', { visitor, page }));
      if (status === 204) return;
      assert(status === 503 && attempt < 60, `the collector responds with ${status}`);
      await this.#world.sleep(1000);
    }
  }

  /** Returns the visitor of each row, without using the connector. */
  async readArchive(): Promise<string[]> {
    const { disk, directory } = this.#directory;
    const rows = await readTable(new DirectoryStore(disk, `${directory}/archive`), 'clicks');
    return rows.map(({ record }) => toVisitor(record.value));
  }

  /** Returns the visitor of each click that the topic still has, without using a group. */
  readTopic(): Promise<string[]> {
    return this.#world.within(MINUTE, this.#readToEnd());
  }

  async #readToEnd(): Promise<string[]> {
    const { kafka } = this;
    const [described] = (await kafka.admin.topics.describe(['clicks'])).orThrow();
    const places = described!.partitions.map(({ partition }) => ({ topic: 'clicks', partition }));
    const list = async (at: 'earliest' | 'latest') =>
      (await kafka.admin.offsets.list(places.map((place) => ({ ...place, at })))).orThrow();
    const [starts, ends] = [await list('earliest'), await list('latest')];
    const unread = new Map(
      ends.flatMap(({ offset }, at) =>
        offset > starts[at]!.offset ? [[places[at]!.partition, offset]] : [],
      ),
    );
    const visitors: string[] = [];
    if (unread.size === 0) return visitors;
    await using consumer = kafka.consumer({ assign: places, from: 'earliest' });
    for await (const { partition, offset, value } of consumer) {
      visitors.push(toVisitor(value));
      if (offset + 1 === unread.get(partition)) unread.delete(partition);
      if (unread.size === 0) break;
    }
    return visitors;
  }

  /** Ends all its processes at once. It never starts again. */
  destroy(): void {
    this.#server.kill();
    this.brokers.crash(0);
  }
}

export function toVisitor(click: Uint8Array | null): string {
  return (JSON.parse(Buffer.from(click!).toString()) as { visitor: string }).visitor;
}
