// Runs a private PostgreSQL server of a chosen version with `wal_level = logical`, which a test can kill,
// reconfigure and fail over. The programs come from conda-forge. Version 18 includes pgvector.
//
// Servers of one version are copies of one `initdb`, so they have the same system identifier.
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually, freePort, signalGroup } from '@moldau/runtime/test-support';
import pg from 'pg';
import { createCondaEnvironment, installOnce } from './install-cache.ts';

export const POSTGRES_VERSIONS = [14, 15, 16, 17, 18] as const;

/** PostgreSQL does not run as root, and another user may be unable to read the repository. */
const OWNER = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;
const INSTALL_DIRECTORY = '/tmp/services';
const INITDB_FLAGS = ['-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--locale=C.UTF-8', '-N'];
const CONFIG = [
  'wal_level = logical',
  // The cases of the suite cdc share a server, and leave their slots.
  'max_replication_slots = 500',
  'max_wal_senders = 50',
  // A source creates no slot without a limit. No test reaches this one.
  'max_slot_wal_keep_size = 50GB',
  // A test kills processes, and never the machine.
  'fsync = off',
  "unix_socket_directories = ''",
  "listen_addresses = '127.0.0.1'",
];
/** A new backend costs far more than a query that polls. DROP DATABASE waits five seconds for a session. */
const IDLE_SESSION_MS = 1200;

const running = new Set<PostgresServer>();
process.once('exit', () => running.forEach((server) => server.destroy()));

export class PostgresServer implements AsyncDisposable {
  readonly port: number;
  #bin: string;
  readonly #directory = mkdtempSync(join(tmpdir(), 'moldau-postgres-'));
  readonly #idleSessions = new Set<{ readonly database: string; readonly client: pg.Client }>();
  #process: { readonly pid: number; readonly exited: Promise<unknown> } | undefined;

  private constructor(bin: string, port: number) {
    this.#bin = bin;
    this.port = port;
    if (OWNER !== undefined) chownSync(this.#directory, OWNER.uid, OWNER.gid);
    running.add(this);
  }

  /**
   * @param config further lines of postgresql.conf
   * @throws MissingToolError without micromamba
   */
  static async start(version = 18, config: readonly string[] = []): Promise<PostgresServer> {
    const server = new PostgresServer(await installPostgres(version), await freePort());
    await promisify(execFile)('cp', ['-R', findTemplate(server.#bin), server.#data], { ...OWNER, cwd: '/' });
    server.#configure(config);
    await server.restart();
    return server;
  }

  get #data(): string {
    return join(this.#directory, 'data');
  }

  url(database = 'postgres', user = 'postgres'): string {
    return `postgres://${user}@127.0.0.1:${this.port}/${database}`;
  }

  /** Returns the path of a client program, such as `pgbench`. */
  program(name: string): string {
    return join(this.#bin, name);
  }

  async connect(database = 'postgres'): Promise<pg.Client & AsyncDisposable> {
    const client = new pg.Client(this.url(database)).on('error', () => {});
    await client.connect();
    return Object.assign(client, { [Symbol.asyncDispose]: () => client.end() });
  }

  /** Runs statements in a clean session, and returns the rows of the last one. */
  async sql(text: string, database = 'postgres'): Promise<pg.QueryResultRow[]> {
    const client = await this.#takeSession(database);
    try {
      return [await client.query(text)].flat().at(-1)!.rows;
    } finally {
      // This fails if the statements have left a transaction open.
      if (await succeeds(client, 'discard all')) {
        const session = { database, client };
        this.#idleSessions.add(session);
        setTimeout(() => this.#idleSessions.delete(session) && void client.end(), IDLE_SESSION_MS).unref();
      } else await client.end();
    }
  }

  /** From version 15 on, the default strategy writes the template to the WAL, which every slot must read. */
  async createDatabase(name: string): Promise<void> {
    const [{ server_version_num: version } = {}] = await this.sql('show server_version_num');
    await this.sql(`create database ${name} ${Number(version) >= 150_000 ? 'strategy file_copy' : ''}`);
  }

  /** Changes a setting that needs no restart. */
  async set(name: string, value: string): Promise<void> {
    await this.sql(`alter system set ${name} = '${value}'`);
    await this.sql('select pg_reload_conf()');
  }

  /** Writes a file that only the server can read into its data directory. */
  writeFile(name: string, content: string): void {
    const path = join(this.#data, name);
    writeFileSync(path, content, { mode: 0o600 });
    if (OWNER !== undefined) chownSync(path, OWNER.uid, OWNER.gid);
  }

  /** Starts a standby that keeps copies of the failover slots, and that the slots wait for. */
  async startStandby(): Promise<PostgresServer> {
    const standby = new PostgresServer(this.#bin, await freePort());
    const slot = `standby_${standby.port}`;
    await this.#runAsOwner('pg_basebackup', [
      '-d',
      this.url(),
      '-D',
      standby.#data,
      '-c',
      'fast',
      '-N',
      '-R',
      '-C',
      '-S',
      slot,
    ]);
    const config = [
      'sync_replication_slots = on',
      'hot_standby_feedback = on',
      "synchronized_standby_slots = ''",
    ];
    appendFileSync(join(standby.#data, 'postgresql.auto.conf'), `${config.join('\n')}\n`);
    await standby.restart();
    await this.set('synchronized_standby_slots', slot);
    return standby;
  }

  /** Runs pg_upgrade, and starts the new version on the same port, with the default config. */
  async upgrade(version: number): Promise<void> {
    const oldBin = this.#bin;
    const oldData = `${this.#data}-old`;
    this.#bin = await installPostgres(version);
    await this.stop();
    renameSync(this.#data, oldData);
    // Both clusters must agree, and version 18 has changed the default.
    const checksums = version >= 18 ? ['--no-data-checksums'] : [];
    await this.#runAsOwner('initdb', ['-D', this.#data, ...INITDB_FLAGS, ...checksums]);
    this.#configure([]);
    const args = ['-b', oldBin, '-d', oldData, '-D', this.#data, '-U', 'postgres', '--link', '--no-sync'];
    await this.#runAsOwner('pg_upgrade', args);
    await this.restart();
  }

  /**
   * Restarts a new server with a fixed system identifier, WAL position and next transaction id. Servers that
   * then run the same statements look like one server to a replication client, on any machine.
   */
  async resetIdentity(): Promise<void> {
    await this.stop();
    // The identifier is the first field. pg_resetwal keeps it, and corrects the file's checksum.
    writeFileSync(join(this.#data, 'global', 'pg_control'), Buffer.alloc(8, 1), { flag: 'r+' });
    await this.#runAsOwner('pg_resetwal', ['-f', '-x', '2000', '-l', '000000010000000100000000', this.#data]);
    await this.restart();
  }

  /** Shuts the server down in fast mode if it is running, and starts it. */
  async restart(): Promise<void> {
    await this.stop();
    const options = { ...OWNER, cwd: '/', detached: true, stdio: 'ignore' } as const;
    const child = spawn(this.program('postgres'), ['-D', this.#data, '-p', String(this.port)], options);
    child.unref();
    this.#process = { pid: child.pid!, exited: once(child, 'exit') };
    await eventually(() => this.sql('select'), { intervalMs: 100, awaitsReadiness: true });
  }

  async stop(): Promise<void> {
    if (this.#process === undefined) return;
    process.kill(this.#process.pid, 'SIGINT');
    await this.#waitForExit();
  }

  /** Kills the server and its backends, as a power failure would. */
  async kill(): Promise<void> {
    this.#killNow();
    await this.#waitForExit();
    // The lock file names a shared memory segment that the dying backends can still hold.
    rmSync(join(this.#data, 'postmaster.pid'), { force: true });
  }

  destroy(): void {
    this.#killNow();
    running.delete(this);
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // An immediate shutdown frees the shared memory, which SIGKILL does not.
    if (this.#process !== undefined) process.kill(this.#process.pid, 'SIGQUIT');
    await this.#waitForExit();
    this.destroy();
  }

  async #takeSession(database: string): Promise<pg.Client> {
    for (const session of this.#idleSessions) {
      if (session.database !== database) continue;
      this.#idleSessions.delete(session);
      // A test may have ended the backend or the server.
      if (await succeeds(session.client, '')) return session.client;
      await session.client.end();
    }
    return await this.connect(database);
  }

  async #waitForExit(): Promise<void> {
    const keepAlive = setInterval(() => {}, 1000);
    await this.#process?.exited.finally(() => (this.#process = undefined));
    clearInterval(keepAlive);
  }

  #killNow(): void {
    const pid = this.#process?.pid;
    if (pid === undefined) return;
    signalGroup(pid, 'SIGSTOP');
    // Each backend has its own process group.
    execFileSync('sh', ['-c', `pkill -KILL -P ${pid}; true`]);
    signalGroup(pid, 'SIGKILL');
  }

  #configure(config: readonly string[]): void {
    appendFileSync(join(this.#data, 'postgresql.conf'), `${[...CONFIG, ...config].join('\n')}\n`);
  }

  async #runAsOwner(program: string, args: readonly string[]): Promise<void> {
    await promisify(execFile)(this.program(program), args, { ...OWNER, cwd: this.#directory });
  }
}

function succeeds(client: pg.Client, statement: string): Promise<boolean> {
  return client.query(statement).then(
    () => true,
    () => false,
  );
}

const findTemplate = (bin: string): string => join(bin, '..', 'template');

/**
 * Installs a version if necessary, with the data directory that its servers copy. Returns its `bin`.
 * @throws MissingToolError without micromamba
 */
export async function installPostgres(version: number): Promise<string> {
  const name = `postgres-${version}`;
  const prefix = join(INSTALL_DIRECTORY, name);
  const bin = join(prefix, 'bin');
  mkdirSync(INSTALL_DIRECTORY, { recursive: true });
  if (statSync(INSTALL_DIRECTORY).uid !== process.getuid?.())
    throw new Error(`${INSTALL_DIRECTORY} is not your directory.`);
  const template = findTemplate(bin);
  await installOnce(name, template, [], async () => {
    // Another checkout may have installed it.
    if (existsSync(template)) return;
    rmSync(prefix, { recursive: true, force: true });
    await createCondaEnvironment(name, prefix, [
      `postgresql=${version}`,
      ...(version === 18 ? ['pgvector'] : []),
    ]);
    chmodSync(INSTALL_DIRECTORY, 0o755);
    const partial = `${template}.partial`;
    mkdirSync(partial);
    if (OWNER !== undefined) chownSync(partial, OWNER.uid, OWNER.gid);
    await promisify(execFile)(join(bin, 'initdb'), ['-D', partial, ...INITDB_FLAGS], { ...OWNER, cwd: '/' });
    renameSync(partial, template);
  });
  return bin;
}
