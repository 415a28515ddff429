// A real PgBouncer in front of a case's PostgreSQL. Installed from Debian if it is missing.
import { execFile, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../crash/free-ports.ts';
import { MissingToolError } from '../../interop/missing-tool.ts';
import { until, type Deployment } from './deployment.ts';

const PROGRAM = '/usr/sbin/pgbouncer';

export interface PgBouncer extends Disposable {
  /** Returns the URL of the case's database through the named pool. */
  poolUrl(pool: string): string;
}

/** @param pools PgBouncer's parameters for each pool, such as `pool_mode=session` */
export async function startPgBouncer(
  deployment: Deployment,
  pools: Readonly<Record<string, string>>,
): Promise<PgBouncer> {
  if (!existsSync(PROGRAM)) await install();
  const port = await freePorts(1);
  const target = `host=127.0.0.1 port=${deployment.postgres.primaryPort} user=postgres dbname=${deployment.database}`;
  const config = join(deployment.directory, 'pgbouncer.ini');
  const lines = [
    '[databases]',
    ...Object.entries(pools).map(([name, parameters]) => `${name} = ${target} ${parameters}`),
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_type = any',
  ];
  await writeFile(config, `${lines.join('\n')}\n`);
  const child = spawn(PROGRAM, ['-u', 'postgres', config], { stdio: 'ignore' });
  const stop = (): void => void child.kill('SIGKILL');
  process.once('exit', stop);
  const poolUrl = (pool: string): string => deployment.databaseUrl(pool, [port]);
  await until('PgBouncer accepts connections', async () => {
    if (child.exitCode !== null) throw new Error(`PgBouncer exited with status ${child.exitCode}`);
    return (
      (await promisify(execFile)('pg_isready', ['-d', poolUrl(Object.keys(pools)[0]!)]).catch(() => false)) !==
      false
    );
  });
  return { poolUrl, [Symbol.dispose]: stop };
}

async function install(): Promise<void> {
  const options = { env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' }, timeout: 300_000 };
  const install = ['-o', 'DPkg::Lock::Timeout=120', 'install', '-y', '-qq', '--no-install-recommends'];
  try {
    await promisify(execFile)('apt-get', ['update', '-qq'], options);
    await promisify(execFile)('apt-get', [...install, 'pgbouncer'], options);
  } catch (cause) {
    throw new MissingToolError('PgBouncer is missing and apt-get cannot install it', { cause });
  }
}
