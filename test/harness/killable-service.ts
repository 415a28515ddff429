// Runs a real service with its script from test/services. It has private ports and a private directory, so
// that a test can kill it.
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { chmod } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts, isFree, waitUntil } from '@moldau/runtime/test-support';
import { SHORT_LIVED_JVM } from './install-cache.ts';
import { freeStorePort, installService, serviceScripts } from './services.ts';

const run = promisify(execFile);
const SCRIPT_TIMEOUT_MS = 480_000;
const MAX_ATTEMPTS = 4;

const PORTS = {
  elasticsearch: ['ELASTICSEARCH_PORT', 'ELASTICSEARCH_TRANSPORT_PORT'],
  opensearch: ['OPENSEARCH_PORT', 'OPENSEARCH_TRANSPORT_PORT'],
  hdfs: ['HDFS_HTTP_PORT', 'HDFS_RPC_PORT'],
  postgres: ['PG_PORT', 'PG_REPLICA_PORT'],
  s3: ['S3_PORT'],
} as const;
export type ServiceName = keyof typeof PORTS;
/** With two NameNodes, the second one has the two ports after those of the first. */
const HDFS_HA_PORTS = [...PORTS.hdfs, 'HDFS_SECOND_HTTP_PORT', 'HDFS_SECOND_RPC_PORT'];

interface ServiceOptions {
  /** For OpenSearch and HDFS. A benchmark passes '' to get the JVM's defaults. */
  readonly jvmFlags?: string;
  /** The first of the service's ports. Default: free ones. */
  readonly firstPort?: number;
  /** See test/services/hdfs.sh. */
  readonly hdfsMode?: 'plain' | 'ha' | 'kerberos';
}

export class KillableService {
  readonly port: number;
  readonly #name: ServiceName;
  readonly #script: string;
  readonly #directory: string;
  readonly #environment: NodeJS.ProcessEnv;

  private constructor(name: ServiceName, directory: string, port: number, options: ServiceOptions) {
    const { jvmFlags = SHORT_LIVED_JVM.join(' '), hdfsMode } = options;
    this.#name = name;
    this.#script = join(serviceScripts(), `${name}.sh`);
    this.#directory = directory;
    this.port = port;
    const ports = (hdfsMode === 'ha' ? HDFS_HA_PORTS : PORTS[name]).map((variable, at) => [
      variable,
      String(port + at),
    ]);
    this.#environment = {
      ...process.env,
      SERVICES_DIR: directory,
      JDK_JAVA_OPTIONS: jvmFlags,
      HDFS_MODE: hdfsMode,
      ...Object.fromEntries(ports),
    };
    process.once('exit', () => this.#stopNow());
  }

  /** @throws MissingToolError if the service scripts are not available */
  static async start(name: ServiceName, options: ServiceOptions = {}): Promise<KillableService> {
    await installService(name);
    const directory = mkdtempSync(join(tmpdir(), `moldau-${name}-`));
    // PostgreSQL runs as a different user.
    await chmod(directory, 0o755);
    const port =
      options.firstPort ??
      (name === 's3'
        ? await freeStorePort()
        : await freePorts(options.hdfsMode === 'ha' ? HDFS_HA_PORTS.length : 2));
    const service = new KillableService(name, directory, port, options);
    await service.start();
    return service;
  }

  /** Returns the path of a file that the service's script has written, such as `ca.pem`. */
  path(file: string): string {
    return join(this.#directory, this.#name, file);
  }

  async start(): Promise<void> {
    // On a busy machine the script can time out before the service is up. Calling it again resumes the wait.
    for (let attempt = 1; ; attempt++)
      try {
        return await this.#runScript('start');
      } catch (error) {
        if (attempt === MAX_ATTEMPTS) throw error;
      }
  }

  /** Kills the service with SIGKILL, as in a machine failure. */
  async kill(): Promise<void> {
    if (this.#name === 'postgres') return await this.#runScript('kill-primary');
    const [pid] = readFileSync(this.path('pid'), 'utf8').split(' ');
    process.kill(Number(pid), 'SIGKILL');
    // A large process holds its ports for a moment after the signal.
    const ports = PORTS[this.#name].map((_, at) => this.port + at);
    await waitUntil(async () => (await Promise.all(ports.map(isFree))).every(Boolean), { intervalMs: 50 });
  }

  /**
   * Makes the standby NameNode of HDFS active.
   *
   * @param command `stop-active` stops the other one, instead of making it the standby
   */
  failOver(command: 'failover' | 'stop-active' = 'failover'): Promise<void> {
    return this.#runScript(command);
  }

  /** Stops the service and deletes its data. */
  async stop(): Promise<void> {
    await this.#runScript('clean');
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #runScript(command: string): Promise<void> {
    await run('bash', [this.#script, command], { env: this.#environment, timeout: SCRIPT_TIMEOUT_MS });
  }

  /** Synchronous cleanup on process exit, so that an aborted run leaves no service running. */
  #stopNow(): void {
    if (!existsSync(this.#directory)) return;
    execFileSync('bash', [this.#script, 'clean'], { env: this.#environment, stdio: 'ignore' });
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
