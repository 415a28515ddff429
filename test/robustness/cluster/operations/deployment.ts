// The fixture of one operations case: a database, a bucket prefix, and the brokers and commands that use
// them.
//
// Invariants:
// - Cases never share a database or a prefix, so they can run concurrently.
// - stop() stops every process that the case started.
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '@moldau/client';
import type { ObjectStore } from '@moldau/runtime';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/buckets';
import { freePort, waitUntil } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { CLI, configFlags } from '../../../harness/serve-command.ts';
import { BUCKET, findPsql, Services, UPLOAD_LARGE_BATCHES } from '../../../harness/services.ts';

const run = promisify(execFile);

/** Upper bound for any single wait. It only ends a case that hangs, so it allows for a loaded machine. */
const WAIT_TIMEOUT_MS = 180_000;
const POLL_MS = 400;
const MAX_OUTPUT_BYTES = 256 * 1024 * 1024;

/** Flags for a case with groups or transactions, whose 100 partitions would move at each restart. */
export const FEW_INTERNAL_PARTITIONS = configFlags([
  'offsets.topic.num.partitions=4',
  'transaction.state.log.num.partitions=4',
]);

export interface OperationsCase {
  /** Lower case, with hyphens. It also names the database and the bucket prefix. */
  readonly name: string;
  /** Gives the case a dedicated PostgreSQL server without a standby, which it may reconfigure or kill. */
  readonly dedicatedPostgres?: boolean;
  /** Fails by throwing. */
  run(deployment: Deployment): Promise<void>;
}

export interface BrokerOptions {
  /** Default: the deployment's database. */
  readonly url?: string;
  /** If false, the broker gets no `--bucket`. */
  readonly bucket?: false;
  /** Default: the shared object store. */
  readonly endpoint?: string;
  /** Additional flags of `moldau serve`. They override the defaults. */
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export interface CommandResult {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class Deployment {
  /** Runs the object store and the PostgreSQL server that cases share. */
  readonly shared: Services;
  /** Runs this case's PostgreSQL server. The same as `shared` unless the case sets `dedicatedPostgres`. */
  readonly postgres: Services;
  /** Holds the data directories and the logs. */
  readonly directory: string;
  readonly database: string;
  readonly #brokers: BrokerProcess[] = [];

  private constructor(shared: Services, postgres: Services, directory: string, database: string) {
    this.shared = shared;
    this.postgres = postgres;
    this.directory = directory;
    this.database = database;
  }

  static async create(shared: Services, { name, dedicatedPostgres }: OperationsCase): Promise<Deployment> {
    const postgres =
      dedicatedPostgres === true ? await Services.start({ store: false, standby: false }) : shared;
    const directory = await mkdtemp(join(tmpdir(), `moldau-${name}-`));
    const deployment = new Deployment(shared, postgres, directory, name.replaceAll('-', '_'));
    await deployment.createDatabase(deployment.database);
    return deployment;
  }

  /** URL of the case's database on the primary. */
  get url(): string {
    return this.databaseUrl(this.database);
  }

  get bucket(): string {
    return `s3://${BUCKET}/${this.database}`;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.shared.storePort}`;
  }

  databaseUrl(database: string, ports: readonly number[] = [this.postgres.primaryPort]): string {
    return `postgres://postgres@${ports.map((port) => `127.0.0.1:${port}`).join(',')}/${database}`;
  }

  /** `--cluster`, `--bucket` and `--s3-endpoint`. */
  clusterFlags(url = this.url, endpoint = this.endpoint): string[] {
    return ['--cluster', url, '--bucket', this.bucket, '--s3-endpoint', endpoint];
  }

  /** Returns the URL of the new database. */
  async createDatabase(name: string): Promise<string> {
    await this.sql(`create database ${name}`, this.databaseUrl('postgres'));
    return this.databaseUrl(name);
  }

  /** Creates a broker without starting it. Brokers of the same name share a data directory and a log. */
  async broker(name: string, options: BrokerOptions = {}): Promise<BrokerProcess> {
    const flags =
      options.bucket === false
        ? ['--cluster', options.url ?? this.url]
        : [...this.clusterFlags(options.url, options.endpoint), ...UPLOAD_LARGE_BATCHES];
    const broker = new BrokerProcess(
      join(this.directory, name),
      await freePort(),
      [...flags, '--set', 'group.initial.rebalance.delay.ms=0', ...(options.flags ?? [])],
      { env: { ...this.shared.credentials, ...options.env }, logFile: join(this.directory, `${name}.log`) },
    );
    this.#brokers.push(broker);
    return broker;
  }

  /** Creates a broker and resolves when it is READY. Rejects with its log if it exits first. */
  async startBroker(name: string, options: BrokerOptions = {}): Promise<BrokerProcess> {
    const broker = await this.broker(name, options);
    await broker.start();
    return broker;
  }

  /** Starts a broker that must exit before READY, and returns its log. */
  async failedStart(name: string, options: BrokerOptions = {}): Promise<string> {
    const broker = await this.broker(name, options);
    const isReady = await broker.start().then(
      () => true,
      () => false,
    );
    if (isReady) throw new Error(`broker ${name} started, but was expected to fail`);
    await until(`broker ${name} exits`, () => !broker.running);
    return broker.log;
  }

  /** Everything that brokers of this name have logged. */
  log(name: string): Promise<string> {
    return readFile(join(this.directory, `${name}.log`), 'utf8');
  }

  /** Runs `moldau` with these arguments. A non-zero exit status is a result, not an error. */
  cli(...args: readonly string[]): Promise<CommandResult> {
    const program = [CLI, ...args];
    const env = { ...process.env, ...this.shared.credentials };
    const options = { env, timeout: WAIT_TIMEOUT_MS, maxBuffer: MAX_OUTPUT_BYTES };
    return new Promise((resolve, reject) => {
      execFile(process.execPath, program, options, (error, stdout, stderr) => {
        const status = error === null ? 0 : error.code;
        if (typeof status === 'number') resolve({ status, stdout, stderr });
        else reject(error);
      });
    });
  }

  /** Runs SQL through psql, in the cluster's schema. Returns the rows, with columns separated by `|`. */
  async sql(text: string, url = this.url): Promise<string> {
    const env = { ...process.env, PGOPTIONS: '-c search_path=moldau' };
    const { stdout } = await run(findPsql(), ['-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', url, '-c', text], {
      env,
    });
    return stdout.trim();
  }

  /** Changes a setting of a dedicated PostgreSQL server, and waits until new sessions have it. */
  async reconfigure(name: string, value: string): Promise<void> {
    await this.sql(`alter system set ${name} = '${value}'`);
    await this.sql('select pg_reload_conf()');
    await until(`${name} is ${value}`, async () => (await this.sql(`show ${name}`)) === value);
  }

  /** Opens the case's bucket prefix. The caller closes it. */
  openBucket(): Promise<ObjectStore> {
    const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION } = this.shared.credentials;
    return openBucket({
      clock: new NodeClock(),
      random: new NodeRandom(),
      bucket: this.bucket,
      endpoint: this.endpoint,
      region: AWS_REGION,
      credentials: { accessKeyId: AWS_ACCESS_KEY_ID!, secretAccessKey: AWS_SECRET_ACCESS_KEY! },
    });
  }

  async createTopic(broker: BrokerProcess, topic: string, partitions = 1): Promise<void> {
    await using kafka = connect({ brokers: broker.bootstrap.split(',') });
    await kafka.admin.topics.create({ topic, partitions });
  }

  /** Writes the values to partition 0, and resolves when all are acknowledged. */
  async produce(broker: BrokerProcess, topic: string, values: readonly string[]): Promise<void> {
    await using kafka = connect({ brokers: broker.bootstrap.split(',') });
    const records = values.map((value) => ({ partition: 0, value }));
    await kafka.producer().sendMany(topic, records);
  }

  /** Reads the values of partition 0 from its start to its current end. */
  async consume(broker: BrokerProcess, topic: string): Promise<string[]> {
    const args = ['-b', broker.bootstrap, '--partition', '0', '--from', 'earliest', '--exit', '-f', '%s\\n'];
    const { status, stdout, stderr } = await this.cli('consume', topic, ...args);
    if (status !== 0) throw new Error(`cannot consume ${topic}: ${stderr}`);
    return stdout.split('\n').slice(0, -1);
  }

  /** @param keepDirectory keeps the data directories and logs for inspection */
  async stop(keepDirectory: boolean): Promise<void> {
    await Promise.all(this.#brokers.map((broker) => broker.kill()));
    if (this.postgres !== this.shared) await this.postgres.stop();
    if (!keepDirectory) await rm(this.directory, { recursive: true, force: true });
  }
}

/**
 * Polls until the condition holds.
 * @param what completes the sentence "timed out waiting until ..."
 * @param progress a new value restarts the timeout
 */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  progress = (): number => 0,
): Promise<void> {
  await waitUntil(condition, {
    progress,
    timeoutMs: WAIT_TIMEOUT_MS,
    intervalMs: POLL_MS,
    message: () => `timed out waiting until ${what}`,
  });
}

/** Returns `count` distinct values numbered from `first`, each padded to `bytes`. */
export function numberedValues(first: number, count: number, bytes = 0): string[] {
  return Array.from({ length: count }, (_, i) => `record-${first + i}`.padEnd(bytes, '.'));
}
