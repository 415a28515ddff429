// The processes of one sequence, their load and their log. README.md has a diagram.
//
// Invariants:
// - A process that exits by itself, or a connector that fails, ends the sequence unless an operation expects
//   that.
// - All processes have the same shifted clock.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { appendFileSync, cpSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { formatLogEvent } from '@moldau/client/logger';
import { ADMIN_CLIENT_ID } from '@moldau/protocol';
import { agentFetch } from '@moldau/runtime/node/agent-fetch';
import { loadConnection } from '@moldau/runtime/node/connection-variables';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { freePorts, ProgramProcess, READY_LINE, TcpProxy, waitUntil } from '@moldau/runtime/test-support';
import type pg from 'pg';
import { cacheDirectory } from '../../harness/install-cache.ts';
import { type CommandOptions, runCommand } from '../../harness/run-command.ts';
import { CLI, OWN_IMPORTS } from '../../harness/serve-command.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { KINDS, Ledger } from './ledger.ts';
import { projectFile, type ProjectPart } from './project-file.ts';
import type { Notice, Request, Role } from './shop-program.ts';
import { S3_CREDENTIALS, serviceUrl, type Storage } from './sinks.ts';
import type { StreamVersion } from './stream-versions.ts';
import { TopicReader } from './topic-reader.ts';

export interface DeploymentOptions extends Storage {
  readonly sinks: readonly string[];
  /** The seed selects one of these. */
  readonly workers: readonly string[];
  readonly backupRetention: string;
  readonly backupStore: 'directory' | 's3';
  readonly random: SeededRandom;
  readonly eventsPerBurst: number;
  /** Each burst costs several transactions, and a file in each partition of each export. */
  readonly burstIntervalMs: number;
  readonly clockShiftMs: number;
  readonly timeoutMs: number;
}

/** The machine of one broker. */
export interface Host {
  readonly name: string;
  /** The HTTP listener has the next port, and the collectors the one after that. */
  readonly port: number;
  readonly address: string;
  /** Holds the directory `data`. */
  disk: string;
  /** The address of the source of its move. The flag stays after the switch. */
  moveFrom?: string | undefined;
  /** Undefined for a single node, which has the backup instead. */
  clusterFlags?: string | undefined;
}

const LOOPBACK = '127.0.0.1';
const EXTRA_BURST_INTERVAL_MS = 1500;
const INPUTS_PER_BURST = 3;
const MAX_BURST_AGE_MS = 300;
const SHOP = ['--env-file=.moldau/services/shop.env', join(import.meta.dirname, 'shop-program.ts')];
/** The files of `--secure` that the operator's own clients need. */
const ADMIN_SECRETS = ['ca.pem', 'admin.password'];
const SHIFTED_CLOCK = `--import=${import.meta.resolve('./shifted-clock.ts')}`;
/** The file of the release build that defines the clock. */
const CLOCK_CHUNK = globSync('*.js', { cwd: dirname(CLI) })
  .map((name) => join(dirname(CLI), name))
  .find((file) => readFileSync(file, 'utf8').includes('NodeClock = class'));

export class Deployment implements AsyncDisposable {
  readonly options: DeploymentOptions;
  readonly ledger = new Ledger();
  readonly topics: TopicReader;
  readonly doneJobs: number[] = [];
  /** Serves the clients. */
  owner: Host;
  /** Runs only during an operation, as the target of a move or as the second broker of a cluster. */
  other: Host;
  /** Runs a second copy of the owner's data. */
  readonly spare: Host;
  /** The disk that the last restore has replaced. */
  replacedDisk: string | undefined;
  schemaVersion = 0;
  /** The versions whose schema a restore has lost, and that no running shop has registered again. */
  readonly lostSchemaVersions: number[] = [];
  streamVersion: StreamVersion = 1;
  /** The events that a running shop had in flight when the owner was last lost. */
  retriedEvents: readonly number[] = [];
  /** The events that a sink can have stored only after their undeletion. */
  readonly unorderedEvents = new Set<number>();
  /** Whether the current operation handles an exit of the shop. */
  mayShopStop = false;
  /** The clients' addresses of the broker and of its HTTP listener. They stand in for a DNS name. */
  readonly #proxies: readonly [TcpProxy, TcpProxy];
  /** Undefined if the connectors run in the built-in worker. */
  readonly #workerAddress: string | undefined;
  readonly #workerCollector: string | undefined;
  readonly #processes = new Map<string, ProgramProcess>();
  /** The latest built-in worker of each host. */
  readonly #workerPids = new Map<string, number>();
  readonly #projectParts = new Set<ProjectPart>();
  #mayWorkerExit = false;
  #reports: string[] = [];
  #failure: Error | undefined;
  #load: NodeJS.Timeout | undefined;
  #clockShiftMs = 0;
  #disks = 0;

  private constructor(options: DeploymentOptions, firstPort: number, proxies: readonly [TcpProxy, TcpProxy]) {
    this.options = options;
    this.#proxies = proxies;
    const createHost = (name: string, port: number): Host => ({
      name,
      port,
      address: `${LOOPBACK}:${port}`,
      disk: this.newDisk(),
    });
    this.owner = createHost('host-1', firstPort);
    this.other = createHost('host-2', firstPort + 3);
    this.spare = createHost('host-3', firstPort + 8);
    const worker = options.workers.at(options.random.chance(0.5) ? -1 : 0);
    this.#workerAddress = worker === 'separate' ? `${LOOPBACK}:${firstPort + 6}` : undefined;
    this.#workerCollector = worker === 'separate' ? `${LOOPBACK}:${firstPort + 7}` : undefined;
    this.topics = new TopicReader(() => connect(loadConnection(this.#adminVariables())));
    this.shiftClock(options.clockShiftMs);
  }

  static async create(options: DeploymentOptions): Promise<Deployment> {
    const port = await freePorts(11);
    return new Deployment(options, port, [
      await TcpProxy.start({ host: LOOPBACK, port }),
      await TcpProxy.start({ host: LOOPBACK, port: port + 1 }),
    ]);
  }

  async start(): Promise<void> {
    const { directory } = this.options;
    mkdirSync(join(directory, 'sinks'));
    writeFileSync(join(directory, 'backup.key'), randomBytes(32).toString('hex'), { mode: 0o600 });
    await this.sql(`
      create table orders (id int primary key, total int not null);
      create table payments (id int primary key, lsn pg_lsn not null);
      insert into orders select -n, n from generate_series(1, 20) n`);
    await this.startBroker(this.owner);
    for (const file of ADMIN_SECRETS)
      cpSync(join(directory, this.owner.disk, 'data/security', file), join(directory, 'secrets', file));
    if (this.hasSeparateWorker) await this.startWorker();
    await this.applyProject();
    await this.startShop();
    // The outbox guide says to start the source before the application writes.
    await this.eventually('the first snapshot', () => this.sql('select from orders_copy'));
  }

  async applyProject(added?: ProjectPart): Promise<void> {
    if (added !== undefined) this.#projectParts.add(added);
    const { directory, sinks, timeoutMs } = this.options;
    const registryUrl = this.hasSeparateWorker ? this.#registryUrl : undefined;
    const text = projectFile(this.options, sinks, registryUrl, this.#projectParts);
    writeFileSync(join(directory, 'moldau.yaml'), text);
    await this.moldau(`apply --wait ${timeoutMs}ms`);
  }

  get collectorAddress(): string {
    return this.#workerCollector ?? `${LOOPBACK}:${this.owner.port + 2}`;
  }

  get #env() {
    const { postgres, name, directory } = this.options;
    return {
      DATABASE_URL: postgres.url(name),
      AWS_ACCESS_KEY_ID: S3_CREDENTIALS.accessKeyId,
      AWS_SECRET_ACCESS_KEY: S3_CREDENTIALS.secretAccessKey,
      AWS_REGION: 'us-east-1',
      CLOCK_SHIFT_FILE: join(directory, 'clock-shift'),
      CLOCK_CHUNK,
      NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] ?? join(cacheDirectory, 'compiled'),
    };
  }

  get hasSeparateWorker(): boolean {
    return this.#workerAddress !== undefined;
  }

  get #registryUrl(): string {
    return `https://${LOOPBACK}:${this.#proxies[1].port}/schema-registry`;
  }

  /** @param host default: the clients' address */
  #adminVariables(host?: Host) {
    const secrets = join(this.options.directory, 'secrets');
    return {
      MOLDAU_BROKERS: host?.address ?? `${LOOPBACK}:${this.#proxies[0].port}`,
      MOLDAU_TLS_CA: join(secrets, 'ca.pem'),
      MOLDAU_SASL_USER: 'admin',
      MOLDAU_SASL_PASSWORD_FILE: join(secrets, 'admin.password'),
      MOLDAU_SCHEMA_REGISTRY_URL: this.#registryUrl,
      MOLDAU_SCHEMA_REGISTRY_AUTH: 'kafka',
      MOLDAU_CONNECT_URL: this.#workerAddress && `http://${this.#workerAddress}`,
    };
  }

  /** Returns the relative path of an empty directory. */
  newDisk(): string {
    const disk = `disk-${++this.#disks}`;
    mkdirSync(join(this.options.directory, disk));
    return disk;
  }

  /** Returns the location of the one backup, with its flags. */
  backup(endpoint?: string): string {
    const { options } = this;
    const location =
      options.backupStore === 's3'
        ? `s3://test/${options.name}-backup --s3-endpoint ${endpoint ?? serviceUrl(options, 's3')}`
        : 'backup';
    return `${location} --backup-key-file backup.key`;
  }

  startBroker({ name, address, port, disk, moveFrom, clusterFlags }: Host): Promise<void> {
    const move = moveFrom === undefined ? '' : ` --move-from ${moveFrom} --move-token-file move.token`;
    const flags =
      clusterFlags ?? `--backup ${this.backup()} --backup-retention ${this.options.backupRetention}`;
    const line = `serve --secure --listen ${address} --http ${LOOPBACK}:${port + 1} --data ${disk}/data ${flags}${move}`;
    const connectors = ['--connect-dir', 'sinks', '--collector', `${LOOPBACK}:${port + 2}`];
    return this.#spawn(name, [CLI, ...line.split(' '), ...connectors]);
  }

  /** Starts the separate worker. */
  startWorker(): Promise<void> {
    const args = ['connect', 'serve', '--listen', this.#workerAddress!, '--allow-path', 'sinks'];
    return this.#spawn('worker', [CLI, ...args, '--collector', this.collectorAddress], {
      env: { ...process.env, ...this.#env, ...this.#adminVariables(), NODE_EXTRA_CA_CERTS: 'secrets/ca.pem' },
    });
  }

  /** Kills the worker, and waits for the next one. */
  async restartWorker(): Promise<void> {
    if (this.hasSeparateWorker)
      return await this.process('worker')
        .kill()
        .then(() => this.startWorker());
    const { name } = this.owner;
    const pid = this.#workerPids.get(name)!;
    this.#mayWorkerExit = true;
    process.kill(pid, 'SIGKILL');
    await this.eventually('the next worker', () => assert.notEqual(this.#workerPids.get(name), pid));
    this.#mayWorkerExit = false;
  }

  async startShop(role: Role = 'all'): Promise<void> {
    this.ledger.failPending();
    await this.#spawn('shop', [...SHOP, `${this.streamVersion}`, role], {
      onLine: (line) => {
        const notice = JSON.parse(line) as Notice;
        if (notice.type === 'job-done') this.doneJobs.push(notice.id);
        else if (notice.type === 'failed') this.ledger.fail(notice.kind, notice.id);
        else this.ledger.acknowledge(notice.kind, notice.id, notice.atMs);
      },
    });
  }

  /** Starts a further instance of the stream application, as the process `extra`. */
  startExtraInstance(): Promise<void> {
    return this.#spawn('extra', [...SHOP, `${this.streamVersion}`, 'extra']);
  }

  #nodeFlags(args: readonly string[]): string[] {
    if (args.some((arg) => arg.endsWith('.ts'))) return [OWN_IMPORTS, SHIFTED_CLOCK];
    return this.options.clockShiftMs === 0 ? [] : [SHIFTED_CLOCK];
  }

  async #spawn(
    name: string,
    args: readonly string[],
    options: { env?: NodeJS.ProcessEnv; onLine?: (line: string) => void } = {},
  ): Promise<void> {
    this.log(`starting ${name}: ${args.slice(1).join(' ')}`);
    const program = new ProgramProcess({
      name,
      command: [process.execPath, ...this.#nodeFlags(args), ...args],
      cwd: this.options.directory,
      env: { ...process.env, ...this.#env },
      signalAtExit: 'SIGKILL',
      readyPattern: READY_LINE,
      onErrorLine: (line) => this.#onLogLine(name, line),
      onFailure: (error) => {
        if (name !== 'shop' || !this.mayShopStop) this.#failure ??= error;
      },
      ...options,
    });
    this.#processes.set(name, program);
    await program.ready();
  }

  #onLogLine(name: string, line: string): void {
    let report = `${name}: ${line}`;
    if (name.startsWith('host') && /^\{.*\}$/s.test(line)) {
      const { msg, ...fields } = JSON.parse(line) as { msg: string; event: string; workerPid: number };
      if (fields.event === 'connect.started') this.#workerPids.set(name, fields.workerPid);
      if (fields.event === 'connect.exited' && !this.#mayWorkerExit) this.#failure ??= new Error(report);
      // The built-in worker logs through its broker. The reports of a second copy excuse nothing.
      const worker = name === this.spare.name ? 'spare-worker' : 'worker';
      if ('connector' in fields) report = `${worker}: ${formatLogEvent(fields, msg)}`;
    }
    this.log(report);
    this.#reports.push(report);
    if (/^worker: [\w-]+: connector failed|^(?:shop|extra): .*AUTHORIZATION_FAILED/.test(report))
      this.#failure ??= new Error(report);
  }

  /** Returns the latest process of `shop`, `extra`, `worker` or a host. */
  process(name: string): ProgramProcess {
    return this.#processes.get(name)!;
  }

  /** Runs a command line, whose arguments have no spaces, and returns its stdout. */
  async moldau(
    line: string,
    host?: Host,
    options?: Pick<CommandOptions, 'input' | 'acceptsFailure'>,
  ): Promise<string> {
    this.log(`$ moldau ${line}`);
    const { directory: cwd, timeoutMs } = this.options;
    const args = [...this.#nodeFlags([CLI]), CLI, ...line.split(' ')];
    // On an overloaded machine, a broker can need more than the default to load its mirror service or worker.
    if (/^(?:mirror|move|takeover|apply|sql)\b/.test(line)) args.push('--timeout', `${timeoutMs}ms`);
    const env = { ...this.#env, ...this.#adminVariables(host) };
    const output = await runCommand(process.execPath, args, {
      ...options,
      cwd,
      env,
      deadlineMs: timeoutMs,
    }).catch((error: unknown) => {
      // A command can overrun because a process has failed, and that is no timeout.
      throw this.#failure ?? error;
    });
    this.log(output);
    return output;
  }

  connect(host = this.owner, clientId = ADMIN_CLIENT_ID): Kafka {
    // A former owner refuses other clients.
    return connect({ ...loadConnection(this.#adminVariables(host)), clientId });
  }

  async readMetrics(): Promise<string> {
    const read = (file: string): string =>
      readFileSync(join(this.options.directory, 'secrets', file), 'utf8').trim();
    const headers = { authorization: `Basic ${btoa(`admin:${read('admin.password')}`)}` };
    const url = `https://${LOOPBACK}:${this.owner.port + 1}/metrics`;
    return await (await agentFetch({ ca: read('ca.pem') })(url, { headers })).text();
  }

  async readWorkerMetrics(): Promise<string> {
    if (!this.hasSeparateWorker) return await this.readMetrics();
    return await (await fetch(`http://${this.#workerAddress}/metrics`)).text();
  }

  sql(text: string): Promise<pg.QueryResultRow[]> {
    return this.options.postgres.sql(text, this.options.name);
  }

  /** Exchanges the roles of the hosts, and moves the clients' name. As with DNS, open connections remain. */
  exchangeHosts(): void {
    [this.owner, this.other] = [this.other, this.owner];
    for (const [index, proxy] of this.#proxies.entries())
      proxy.target = { host: LOOPBACK, port: this.owner.port + index };
  }

  now(): number {
    return Date.now() + this.#clockShiftMs;
  }

  shiftClock(byMs: number): void {
    this.#clockShiftMs += byMs;
    writeFileSync(this.#env.CLOCK_SHIFT_FILE, String(this.#clockShiftMs));
    for (const program of this.#processes.values()) program.signal('SIGUSR2');
  }

  /**
   * Starts the load if it is stopped, and waits until a new input of each kind is acknowledged. It resolves
   * shortly after a further burst, so that a kill interrupts work.
   */
  async runLoad(): Promise<void> {
    this.#load ??= setInterval(() => this.#sendInputs(), this.options.burstIntervalMs);
    const goals = KINDS.map((kind) => ({ kind, goal: this.ledger.nextId(kind) }));
    this.#sendInputs();
    await this.eventually('the load', () => {
      for (const { kind, goal } of goals)
        assert(
          this.ledger.list(kind, 'acknowledged').some((id) => id >= goal),
          `no new ${kind} are acknowledged`,
        );
    });
    this.#sendInputs();
    await stimulusDelay(this.options.random.integer(MAX_BURST_AGE_MS));
  }

  /** Sends further bursts until the result is disposed, so that some fall into a short outage. */
  increaseLoad(): Disposable {
    return setInterval(() => this.#sendInputs(), EXTRA_BURST_INTERVAL_MS);
  }

  async stopLoad(): Promise<void> {
    clearInterval(this.#load);
    this.#load = undefined;
    await this.eventually('the last sends', () => {
      for (const kind of KINDS) {
        const { length } = this.ledger.list(kind, 'pending');
        assert(length === 0, `${length} ${kind} are pending`);
      }
    });
  }

  #sendInputs(): void {
    const shop = this.process('shop');
    if (shop.exit !== undefined) return;
    for (const kind of KINDS)
      for (let left = kind === 'events' ? this.options.eventsPerBurst : INPUTS_PER_BURST; left > 0; left--) {
        const request: Request = { kind, id: this.ledger.add(kind), version: this.schemaVersion };
        shop.writeLine(JSON.stringify(request));
      }
  }

  /**
   * Repeats `attempt` until it does not throw. A new error is progress. Rejects at once if a process or a
   * connector has failed.
   */
  async eventually(subject: string, attempt: () => unknown, intervalMs = 500): Promise<void> {
    let lastError: unknown;
    const passes = async (): Promise<boolean> => {
      if (this.#failure !== undefined) throw this.#failure;
      try {
        await attempt();
        return true;
      } catch (error) {
        lastError = error;
        return false;
      }
    };
    this.log(`waiting for ${subject}`);
    const message = (): string => `no progress while waiting for ${subject}: ${String(lastError)}`;
    await waitUntil(passes, { timeoutMs: this.options.timeoutMs, intervalMs, message });
  }

  /** Forgets the reports, so that those of one operation excuse nothing in the next. */
  beginOperation(name: string): void {
    this.#reports = [];
    this.log(
      `## ${name}, from event ${this.ledger.nextId('events')} and other input ${this.ledger.nextId('jobs')}`,
    );
  }

  /** Searches the lines that the processes have logged in this operation. Each starts with `PROCESS: `. */
  findReports(pattern: RegExp): RegExpExecArray[] {
    return this.#reports.map((line) => pattern.exec(line)).filter((match) => match !== null);
  }

  log(text: string): void {
    appendFileSync(join(this.options.directory, 'log'), `${new Date(this.now()).toISOString()} ${text}\n`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#load);
    await Promise.all([...this.#processes.values()].map((program) => program.kill()));
    await Promise.all(this.#proxies.map((proxy) => proxy.close()));
  }
}
