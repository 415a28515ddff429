// PostgreSQL with a synchronous standby and an S3 store that may be killed: real ones, by the scripts of ../shared/services (or MOLDAU_SHARED), on
// ports and in a folder of their own.
//
//   primary == every commit waits for ==> standby
//   kill primary, promote standby         once in the life of the services: the old primary must not come back
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readFile, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { StoredObject } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';
import { NodeRandom } from '@moldau/runtime/node/node-random.ts';
import { openBucket } from '@moldau/runtime/node/open-bucket.ts';
import { freePorts, isFree } from '../crash/free-ports.ts';
import { cacheFolder, installOnce, root } from '../interop/cache-folder.ts';
import { findCommand, MissingTool } from '../interop/missing-tool.ts';

const run = promisify(execFile);

/** Installing included. */
const SCRIPT_LIMIT_MS = 300_000;
const KEYS = { S3_ACCESS_KEY: 'access', S3_SECRET_KEY: 'secretsecret' } as const;
/** Not the one that the script makes: the first broker does. */
export const BUCKET = 'moldau';
const DATABASE = 'postgres';
const SCHEMA = 'moldau';
/** Sixteen of them are kept for standbys, the others are used again. */
const WARM_WAL_FILES = 32;

/** The store takes this port, the next three, and each of them 10,000 further up. */
const STORE_PORTS = [0, 1, 2, 3] as const;
const STORE_PORTS_AGAIN = 10_000;

/** Where the scripts lie. @throws MissingTool where there are none, or they cannot work */
export function serviceScripts(): string {
  const scripts = join(process.env['MOLDAU_SHARED'] ?? resolve(root, '..', 'shared'), 'services');
  if (!existsSync(join(scripts, 'postgres.sh')))
    throw new MissingTool(`no scripts that start PostgreSQL and an S3 store in ${scripts} (MOLDAU_SHARED)`);
  if (process.getuid?.() !== 0 || findCommand(['runuser']) === undefined)
    throw new MissingTool('PostgreSQL and the S3 store are started by root on Debian only');
  return scripts;
}

export class Services {
  readonly primaryPort: number;
  readonly standbyPort: number;
  readonly storePort: number;
  readonly #folder: string;
  readonly #scripts: string;
  #promoted = false;

  private constructor(scripts: string, folder: string, postgresPort: number, storePort: number) {
    this.#scripts = scripts;
    this.#folder = folder;
    this.primaryPort = postgresPort;
    this.standbyPort = postgresPort + 1;
    this.storePort = storePort;
  }

  /**
   * @param options.store false starts PostgreSQL only
   * @param options.standby false starts no standby
   * @throws MissingTool
   */
  static async start({ store = true, standby = true } = {}): Promise<Services> {
    const scripts = serviceScripts();
    const folder = await mkdtemp(join(tmpdir(), 'moldau-services-'));
    // PostgreSQL runs as another user.
    await chmod(folder, 0o755);
    await installStore(scripts, folder);
    const services = new Services(scripts, folder, await freePorts(2), await freeStorePort());
    process.once('exit', () => services.#stopNow());
    try {
      await Promise.all([
        store && services.#script('s3', 'start'),
        services.postgres('start').then(() => (standby ? services.postgres('start-replica') : undefined)),
      ]);
    } catch (error) {
      await services.end();
      throw error;
    }
    return services;
  }

  /** What S3 clients take from their environment. */
  get credentials(): Record<string, string> {
    return {
      AWS_ACCESS_KEY_ID: KEYS.S3_ACCESS_KEY,
      AWS_SECRET_ACCESS_KEY: KEYS.S3_SECRET_KEY,
      AWS_REGION: 'us-east-1',
    };
  }

  get promoted(): boolean {
    return this.#promoted;
  }

  /** Runs a command of `postgres.sh`. After `promote`, queries go to the promoted standby. */
  async postgres(
    command: 'start' | 'stop' | 'start-replica' | 'stop-replica' | 'kill-primary' | 'promote',
  ): Promise<void> {
    await this.#script('postgres', command);
    if (command === 'promote') this.#promoted = true;
  }

  /** SIGKILL. */
  killStore(): Promise<void> {
    return this.#script('s3', 'stop');
  }

  startStore(): Promise<void> {
    return this.#script('s3', 'start');
  }

  /**
   * SIGKILL for the primary; its standby takes over. Before that the standby stands still for `stallMs`: what is acknowledged meanwhile it does not have,
   * so nothing may be.
   */
  async failOver(stallMs: number): Promise<void> {
    const standby = await this.#standbyProcesses();
    for (const pid of standby) process.kill(pid, 'SIGSTOP');
    await delay(stallMs);
    await this.#script('postgres', 'kill-primary');
    for (const pid of standby) process.kill(pid, 'SIGCONT');
    await this.postgres('promote');
  }

  /** Its first process, and that one's children. */
  async #standbyProcesses(): Promise<number[]> {
    const file = await readFile(join(this.#folder, 'postgres', 'replica', 'postmaster.pid'), 'utf8');
    const first = Number(file.split('\n')[0]);
    const { stdout } = await run('ps', ['-o', 'pid=', '--ppid', String(first)]);
    return [
      first,
      ...stdout
        .split('\n')
        .filter((line) => line.trim() !== '')
        .map(Number),
    ];
  }

  /** Rows of a query to whoever is the primary, columns separated by tabs. */
  query(sql: string): Promise<string[][]> {
    return this.#queryAt(this.#promoted ? this.standbyPort : this.primaryPort, sql);
  }

  /**
   * Gives both servers files of their write-ahead log to use again, as any has that has worked beyond a checkpoint. A new one makes each file of 16 MB in the
   * middle of a commit, and its standby does the same after it.
   */
  async warmUpPostgres(): Promise<void> {
    const nextFile = `select pg_logical_emit_message(true, 'warm-up', ''), pg_switch_wal()`;
    for (let file = 0; file < WARM_WAL_FILES; file++) await this.query(nextFile);
    await this.query('checkpoint');
    await this.query(`set synchronous_commit = remote_apply; ${nextFile}`);
    await this.#queryAt(this.standbyPort, 'checkpoint');
  }

  async #queryAt(port: number, sql: string): Promise<string[][]> {
    const args = [
      '-X',
      '-h',
      '127.0.0.1',
      '-p',
      String(port),
      '-U',
      'postgres',
      '-d',
      DATABASE,
      '-AtF',
      '\t',
    ];
    // The cluster's tables have a schema of their own.
    const env = { ...process.env, PGOPTIONS: `-c search_path=${SCHEMA}` };
    const { stdout } = await run('psql', [...args, '-c', sql], { env, maxBuffer: 256 * 1024 * 1024 });
    return stdout
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => line.split('\t'));
  }

  /** Everything in the bucket. */
  async objects(): Promise<StoredObject[]> {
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

  /** Stops both and deletes their data. */
  async end(): Promise<void> {
    await Promise.allSettled([this.#script('s3', 'clean'), this.#script('postgres', 'clean')]);
    await rm(this.#folder, { recursive: true, force: true });
  }

  get #environment(): NodeJS.ProcessEnv {
    return {
      ...process.env,
      ...KEYS,
      SERVICES_DIR: this.#folder,
      PG_PORT: String(this.primaryPort),
      PG_REPLICA_PORT: String(this.standbyPort),
      S3_PORT: String(this.storePort),
    };
  }

  async #script(name: 'postgres' | 's3', command: string): Promise<void> {
    const options = { env: this.#environment, timeout: SCRIPT_LIMIT_MS };
    try {
      await run(join(this.#scripts, `${name}.sh`), [command], options);
    } catch (cause) {
      const { stderr = '' } = cause as { stderr?: string };
      throw new Error(`${name}.sh ${command} failed: ${stderr.trim().slice(-1000)}`, { cause });
    }
  }

  /** For a run that ends before its time: nothing may go on behind it. */
  #stopNow(): void {
    if (!existsSync(this.#folder)) return;
    for (const name of ['s3', 'postgres']) {
      try {
        execFileSync(join(this.#scripts, `${name}.sh`), ['clean'], {
          env: this.#environment,
          stdio: 'ignore',
        });
      } catch {
        // It did not run.
      }
    }
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** Installs the store once for all runs: started over and over, its data is another one each time. */
async function installStore(scripts: string, folder: string): Promise<void> {
  const installed = join(cacheFolder, 'services');
  await installOnce('services', installed, [join(scripts, 's3.sh')], async () => {
    const env = { ...process.env, SERVICES_DIR: installed, S3_PORT: String(await freeStorePort()) };
    for (const command of ['start', 'clean'])
      await run(join(scripts, 's3.sh'), [command], { env, timeout: SCRIPT_LIMIT_MS });
  });
  await mkdir(join(folder, 's3'));
  await symlink(join(installed, 's3', 'venv'), join(folder, 's3', 'venv'));
}

/** The first of the ports that a store takes. */
export async function freeStorePort(): Promise<number> {
  for (;;) {
    const first = (await freePorts(STORE_PORTS.length)) - STORE_PORTS_AGAIN;
    const free = await Promise.all(STORE_PORTS.map((further) => isFree(first + further)));
    if (free.every(Boolean)) return first;
  }
}
