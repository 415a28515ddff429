// Runs a real PostgreSQL with a synchronous standby and a real S3 store, on private ports and in a private
// directory. Tests can kill either. Uses the scripts in test/services.
//
//   primary == every commit waits for ==> standby
//   kill primary, promote standby         at most once per instance: the old primary must not restart
import { execFile, execFileSync } from 'node:child_process';
import { chownSync, existsSync, globSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { chmod, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { StoredObject } from '@moldau/runtime';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/buckets';
import { freePorts, waitUntil } from '@moldau/runtime/test-support';
import { INSTALL_TIMEOUT_MS, root } from './install-cache.ts';
import { findCommand, MissingToolError } from './missing-tool.ts';
import { runCommand } from './run-command.ts';

const run = promisify(execFile);

const SCRIPT_TIMEOUT_MS = 300_000;
const KEYS = { S3_ACCESS_KEY: 'access', S3_SECRET_KEY: 'secretsecret' } as const;
/** Makes a cluster broker upload every batch above 128 KB, which it would otherwise store in PostgreSQL. */
export const UPLOAD_LARGE_BATCHES = ['--set', 'moldau.cluster.inline.max.bytes=131072'];
/** Differs from the bucket that the script creates, so that the first broker has to create it. */
export const BUCKET = 'moldau';
const PID_FILES = {
  primary: 'postgres/primary/postmaster.pid',
  standby: 'postgres/replica/postmaster.pid',
  store: 's3/pid',
} as const;
const DATABASE = 'postgres';
const SCHEMA = 'moldau';
/** PostgreSQL retains 16 WAL files for standbys and recycles the rest. */
const WARM_WAL_FILES = 32;

/** Port offsets. The S3 store uses four consecutive ports, and the same four plus 10,000. */
const STORE_PORTS = [0, 1, 2, 3] as const;
const STORE_SECOND_RANGE_OFFSET = 10_000;

export class Services {
  readonly primaryPort: number;
  readonly standbyPort: number;
  readonly storePort: number;
  /** False if only PostgreSQL runs. Brokers then have no bucket. */
  readonly hasStore: boolean;
  readonly #directory: string;
  readonly #scripts: string;
  readonly #stopOnExit = (): void => this.#stopNow();
  #promoted = false;

  private constructor(
    scripts: string,
    directory: string,
    postgresPort: number,
    storePort: number,
    hasStore: boolean,
  ) {
    this.hasStore = hasStore;
    this.#scripts = scripts;
    this.#directory = directory;
    this.primaryPort = postgresPort;
    this.standbyPort = postgresPort + 1;
    this.storePort = storePort;
  }

  /**
   * @param options.store false starts PostgreSQL only
   * @param options.standby false starts no standby
   * @throws MissingToolError
   */
  static async start({ store = true, standby = true } = {}): Promise<Services> {
    const scripts = serviceScripts();
    await Promise.all([installService('postgres'), store && installService('s3')]);
    const directory = await mkdtemp(join(tmpdir(), 'moldau-services-'));
    // PostgreSQL runs as a different user.
    await chmod(directory, 0o755);
    const services = new Services(scripts, directory, await freePorts(2), await freeStorePort(), store);
    process.once('exit', services.#stopOnExit);
    try {
      await Promise.all([
        store && services.#runScript('s3', 'start'),
        services.postgres('start').then(() => (standby ? services.postgres('start-replica') : undefined)),
      ]);
    } catch (error) {
      await services.stop();
      throw error;
    }
    return services;
  }

  /** Environment variables for S3 clients. */
  get credentials(): Record<string, string> {
    return {
      AWS_ACCESS_KEY_ID: KEYS.S3_ACCESS_KEY,
      AWS_SECRET_ACCESS_KEY: KEYS.S3_SECRET_KEY,
      AWS_REGION: 'us-east-1',
    };
  }

  /** Returns the PID of a postmaster or of the S3 store. */
  readPid(service: 'primary' | 'standby' | 'store'): number {
    return Number.parseInt(readFileSync(join(this.#directory, PID_FILES[service]), 'utf8'), 10);
  }

  /** Runs a command of `postgres.sh`. After `promote`, queries go to the promoted standby. */
  async postgres(
    command: 'start' | 'stop' | 'start-replica' | 'stop-replica' | 'kill-primary' | 'promote',
  ): Promise<void> {
    await this.#runScript('postgres', command);
    if (command === 'promote') this.#promoted = true;
  }

  /** Makes the primary also accept TLS. `pem` has its key and its certificate. */
  async enablePostgresTls(pem: string): Promise<void> {
    const data = join(this.#directory, 'postgres/primary');
    const file = join(data, 'server.pem');
    const { uid, gid } = statSync(data);
    writeFileSync(file, pem, { mode: 0o600 });
    chownSync(file, uid, gid);
    for (const setting of ["ssl_cert_file = 'server.pem'", "ssl_key_file = 'server.pem'", 'ssl = on'])
      await this.query(`alter system set ${setting}`);
    await this.query('select pg_reload_conf()');
    await waitUntil(async () => (await this.query('show ssl'))[0]![0] === 'on');
  }

  /** Kills the S3 store with SIGKILL. */
  killStore(): Promise<void> {
    return this.#runScript('s3', 'stop');
  }

  /** Makes the running S3 store accept only this key, as soon as it has reloaded its config. */
  replaceStoreKey(accessKey: string, secretKey: string): void {
    const identities = [{ name: 'test', credentials: [{ accessKey, secretKey }], actions: ['Admin'] }];
    writeFileSync(join(this.#directory, 's3', 'keys.json'), JSON.stringify({ identities }));
    process.kill(this.readPid('store'), 'SIGHUP');
  }

  startStore(): Promise<void> {
    return this.#runScript('s3', 'start');
  }

  /**
   * Kills the primary with SIGKILL and promotes the standby. The standby is first paused for `stallMs`. It
   * misses all commits during that time, so brokers must not acknowledge any of them.
   */
  async failOver(stallMs: number): Promise<void> {
    const standby = await this.#standbyProcesses();
    for (const pid of standby) process.kill(pid, 'SIGSTOP');
    await delay(stallMs);
    await this.#runScript('postgres', 'kill-primary');
    for (const pid of standby) process.kill(pid, 'SIGCONT');
    await this.postgres('promote');
  }

  /** Returns the PIDs of the standby's postmaster and its children. */
  async #standbyProcesses(): Promise<number[]> {
    const first = this.readPid('standby');
    const { stdout } = await run('ps', ['-o', 'pid=', '--ppid', String(first)]);
    return [
      first,
      ...stdout
        .split('\n')
        .filter((line) => line.trim() !== '')
        .map(Number),
    ];
  }

  /** Runs a query on the current primary and returns its rows. */
  query(sql: string): Promise<string[][]> {
    return this.#queryAt(this.#promoted ? this.standbyPort : this.primaryPort, sql);
  }

  /**
   * Gives both servers WAL files to recycle, as on any server that has passed a checkpoint. A fresh primary
   * creates each 16 MB file during a commit, and the standby then does the same.
   */
  async warmUpPostgres(): Promise<void> {
    const nextFile = `select pg_logical_emit_message(true, 'warm-up', ''), pg_switch_wal()`;
    for (let file = 0; file < WARM_WAL_FILES; file++) await this.query(nextFile);
    await this.query('checkpoint');
    await this.query(`set synchronous_commit = remote_apply; ${nextFile}`);
    await this.#queryAt(this.standbyPort, 'checkpoint');
  }

  async #queryAt(port: number, sql: string): Promise<string[][]> {
    const args = ['-X', '-h', '127.0.0.1', '-p', `${port}`, '-U', 'postgres', '-d', DATABASE, '-AtF', '\t'];
    // The cluster's tables are in a separate schema.
    const env = { ...process.env, PGOPTIONS: `-c search_path=${SCHEMA}` };
    const { stdout } = await run(findPsql(), [...args, '-c', sql], { env, maxBuffer: 256 * 1024 * 1024 });
    return stdout
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => line.split('\t'));
  }

  /** Lists all objects in the bucket, if there is one. */
  async objects(): Promise<StoredObject[]> {
    if (!this.hasStore) return [];
    const store = await openBucket({
      clock: new NodeClock(),
      random: new NodeRandom(),
      bucket: `s3://${BUCKET}`,
      endpoint: `http://127.0.0.1:${this.storePort}`,
      region: 'us-east-1',
      credentials: { accessKeyId: KEYS.S3_ACCESS_KEY, secretAccessKey: KEYS.S3_SECRET_KEY },
    });
    const all: StoredObject[] = [];
    try {
      for (let page = await store.list(''); page.length > 0; page = await store.list('', all.at(-1)!.key))
        all.push(...page);
    } finally {
      store.close();
    }
    return all;
  }

  /** Stops both services and deletes their data. */
  async stop(): Promise<void> {
    const results = await Promise.allSettled([
      this.#runScript('s3', 'clean'),
      this.#runScript('postgres', 'clean'),
    ]);
    // A signal to the process group ends the scripts, but not the services. Their PID files are still needed.
    if (results.some(({ status }) => status === 'rejected')) this.#stopNow();
    await rm(this.#directory, { recursive: true, force: true });
    process.off('exit', this.#stopOnExit);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  get #environment(): NodeJS.ProcessEnv {
    return {
      ...process.env,
      ...KEYS,
      SERVICES_DIR: this.#directory,
      PG_PORT: String(this.primaryPort),
      PG_REPLICA_PORT: String(this.standbyPort),
      S3_PORT: String(this.storePort),
    };
  }

  async #runScript(name: 'postgres' | 's3', command: string): Promise<void> {
    const options = { env: this.#environment, timeout: SCRIPT_TIMEOUT_MS };
    try {
      await run(join(this.#scripts, `${name}.sh`), [command], options);
    } catch (cause) {
      const { stderr = '' } = cause as { stderr?: string };
      throw new Error(`${name}.sh ${command} failed: ${stderr.trim().slice(-1000)}`, { cause });
    }
  }

  /** Synchronous cleanup on process exit, so that an aborted run leaves no services running. */
  #stopNow(): void {
    if (!existsSync(this.#directory)) return;
    for (const name of ['s3', 'postgres']) {
      try {
        execFileSync(join(this.#scripts, `${name}.sh`), ['clean'], {
          env: this.#environment,
          stdio: 'ignore',
        });
      } catch {
        // The service was not running.
      }
    }
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/**
 * Runs the `install` command of a script in test/services, which returns at once if it has nothing to do.
 * @throws MissingToolError if the scripts cannot run on this machine
 */
export async function installService(name: string): Promise<void> {
  await runCommand(join(serviceScripts(), `${name}.sh`), ['install'], { deadlineMs: INSTALL_TIMEOUT_MS });
}

/** Debian's `psql` is a Perl script, which takes five times as long as the program that it starts. */
export function findPsql(): string {
  return globSync('/usr/lib/postgresql/*/bin/psql').toSorted().at(-1) ?? 'psql';
}

/** Finds free ports for an S3 store and returns the first. */
export async function freeStorePort(): Promise<number> {
  return (await freePorts(STORE_PORTS.length, -STORE_SECOND_RANGE_OFFSET)) - STORE_SECOND_RANGE_OFFSET;
}

/**
 * Returns the directory of the service scripts.
 * @throws MissingToolError if the scripts cannot run on this machine
 */
export function serviceScripts(): string {
  const canInstall = process.getuid?.() === 0 && findCommand(['apt-get']) !== undefined;
  if (!canInstall && !existsSync('/usr/lib/postgresql'))
    throw new MissingToolError(
      "the test services require Debian's postgresql package, or root to install it",
    );
  return join(root, 'test', 'services');
}
