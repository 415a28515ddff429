// One `moldau serve --processes N` on private services, and the accounting of CPU time around it.
//
// Invariant: each host has its own database and bucket prefix, so no run inherits the work of another.
import { join } from 'node:path';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { freePorts, ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { root } from '../../test/harness/install-cache.ts';
import { serveCommand } from '../../test/harness/serve-command.ts';
import { BUCKET, type Services } from '../../test/harness/services.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { pin, processTree, reapedSeconds, threadSeconds } from '../../test/harness/process-tree.ts';
import { createTopics } from '../scale/populate.ts';

/** The CPU time of each component, in seconds or in busy cores. */
export interface CpuUse {
  readonly brokers: number;
  readonly supervisor: number;
  readonly postgres: number;
  readonly store: number;
  readonly generator: number;
}

let nextHostId = 0;

export class Host {
  readonly port: number;
  readonly #program: ProgramProcess;
  readonly #postgresPid: number;
  readonly #storePid: number;

  private constructor(program: ProgramProcess, port: number, services: Services) {
    this.#program = program;
    this.port = port;
    this.#postgresPid = services.readPid('primary');
    this.#storePid = services.readPid('store');
  }

  /** @param cores the cores that the brokers may use, as a list for taskset */
  static async start(services: Services, dataDir: string, processes: number, cores: string): Promise<Host> {
    const name = `host${nextHostId++}`;
    await services.query(`create database ${name}`);
    const port = await freePorts(processes);
    const flags = [
      `--cluster=postgres://postgres@127.0.0.1:${services.primaryPort}/${name}`,
      `--bucket=s3://${BUCKET}/${name}`,
      `--s3-endpoint=http://127.0.0.1:${services.storePort}`,
      `--data=${join(dataDir, name)}`,
      `--listen=127.0.0.1:${port}`,
      `--processes=${processes}`,
      '--http=off',
    ];
    const program = new ProgramProcess({
      name: 'moldau serve',
      command: ['taskset', '-c', cores, ...serveCommand(root), ...flags],
      cwd: root,
      env: { ...process.env, ...services.credentials },
      readyPattern: READY_LINE,
      signalAtExit: 'SIGKILL',
    });
    await program.ready();
    return new Host(program, port, services);
  }

  get pid(): number {
    return this.#program.child.pid!;
  }

  /** The PIDs of the processes that run brokers. */
  get brokerPids(): number[] {
    const children = processTree(this.pid, (name) => name.startsWith('moldau-broker'));
    return children.length > 0 ? children : [this.pid];
  }

  get postgresPids(): number[] {
    return processTree(this.#postgresPid);
  }

  /** Moves the services and this process to `othersCore`. Several broker processes get one core each. */
  pin(othersCore: string): void {
    pin([process.pid, this.#storePid, ...this.postgresPids], othersCore);
    const { brokerPids } = this;
    if (brokerPids.length > 1) brokerPids.forEach((pid, core) => pin([pid], String(core)));
  }

  /** Creates a topic. Returns its partitions by the port of their leader. */
  async createTopic(name: string, partitions: number): Promise<Map<number, number[]>> {
    using client = await WireClient.open(this.port);
    await createTopics(client, [name], partitions);
    const request = newMetadataRequest({ topics: null });
    const { brokers, topics } = await client.request(metadataRequest, metadataResponse, request);
    const all = topics.find((topic) => topic.name === name)!.partitions;
    return new Map(
      brokers.map(({ nodeId, port }) => [
        port,
        all.filter(({ leaderId }) => leaderId === nodeId).map(({ partitionIndex }) => partitionIndex),
      ]),
    );
  }

  /** Runs `work`. Returns its result, its duration, and the number of cores that each component kept busy. */
  async measure<Result>(work: () => Promise<Result>) {
    const { brokerPids } = this;
    const readAll = (): CpuUse => ({
      brokers: threadSeconds(brokerPids),
      supervisor: brokerPids.includes(this.pid) ? 0 : threadSeconds([this.pid]),
      postgres: threadSeconds(this.postgresPids) + reapedSeconds([this.#postgresPid]),
      store: threadSeconds([this.#storePid]),
      generator: threadSeconds([process.pid]),
    });
    const [before, startMs] = [readAll(), performance.now()];
    const result = await work();
    const seconds = (performance.now() - startMs) / 1000;
    const rates = Object.entries(readAll()).map(([party, after]) => [
      party,
      (after - before[party as keyof CpuUse]) / seconds,
    ]);
    return { result, seconds, cores: Object.fromEntries(rates) as CpuUse };
  }

  /** Shuts down gracefully. Returns how long that took, in seconds. */
  async stop(): Promise<number> {
    const startMs = performance.now();
    const exit = await this.#program.terminate();
    if (this.#program.child.exitCode !== 0) throw new Error(`moldau serve ${exit}: ${this.#program.log}`);
    return (performance.now() - startMs) / 1000;
  }
}
