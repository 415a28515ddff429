// Three hosts that are set up as docs/operations/three-machines.md says, and the ways in which they fail.
//
//   this process and the clients ── bridge ──┬── host-1    each with etcd, Patroni, PostgreSQL and a broker
//                                            ├── host-2
//                                            └── host-3
//
// Invariants:
// - The bridge, the host names and the firewall rules exist only in the namespaces of `enterOwnNetwork`.
// - A failed machine is silent. It sends no RST, and static ARP entries prevent "host unreachable" errors.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { eventually } from '@moldau/runtime/test-support';
import { installDebianPackages, MissingToolError } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import type { Command } from '../../../operations/procedures/blocks.ts';
import { COMPILE_CACHE, Host, POLLING } from '../../../operations/procedures/fixture/host.ts';
import { SECURITY } from '../../../operations/procedures/fixture/site.ts';
import { setClientSecurity } from '../load/client-security.ts';
import { RECIPE, RECIPE_PACKAGES } from './recipe.ts';

/** Maps the roles of the machines to Patroni's names for them. */
export const ROLES = { primary: 'leader', 'synchronous standby': 'sync_standby', replica: 'replica' };
export type Role = keyof typeof ROLES;

const NAMES = ['host-1', 'host-2', 'host-3'];
const HOSTS_FILE = `127.0.0.1 localhost\n${NAMES.map((name, i) => `10.0.0.${i + 1} ${name}\n`).join('')}`;
/** The last byte of the bridge's addresses. */
const BRIDGE = 9;
const UNITS = 'moldau patroni etcd';
const OFTEN = { ...POLLING, intervalMs: 500 };
const CURL_WITH_KEY = 'curl -fsS -m 5 --cacert cluster.pem --cert cluster.pem --key cluster.key';
/** The only change to the recipe's configs. The hosts keep their WAL in memory. */
const LIMIT_WAL =
  'patronictl -c /etc/patroni/config.yml edit-config --force -p wal_keep_size=256MB -p max_wal_size=256MB';
const FIREWALL = `table bridge faults {
  set silent { type ifname; }
  chain from { type filter hook prerouting priority 0; iifname @silent drop; }
  chain to { type filter hook postrouting priority 0; oifname @silent drop; }
}`;

export class Machines {
  readonly hosts: Host[] = [];
  readonly bootstrap = NAMES.map((name) => `${name}:9092`).join();
  /** The documented commands that have run. */
  readonly executed = new Set<Command>();
  readonly #directory: string;

  /** @param directory receives the transcript of all commands, and the journals */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Boots the hosts and follows the recipe. */
  async start(release: string): Promise<void> {
    await this.#boot(release);
    const [first, ...others] = this.hosts as [Host, ...Host[]];
    const copySecrets = (): void => {
      for (const host of others)
        cpSync(first.path('/root/cluster'), host.path('/root/cluster'), { recursive: true });
    };
    await first.run(RECIPE.createSecrets);
    copySecrets();
    await Promise.all(
      this.hosts.map(async (host) => {
        for (const block of [RECIPE.stopDefaults, RECIPE.startPostgres, RECIPE.installUnit])
          await host.run(block);
      }),
    );
    await this.findRoles();
    const servers = await first.run(RECIPE.listServers);
    for (const role of ['Leader', 'Sync Standby', 'Replica']) assert.ok(servers.includes(role), servers);
    await first.sh(LIMIT_WAL);
    await first.run(RECIPE.startFirstBroker);
    copySecrets();
    await Promise.all(others.map((host) => host.run(RECIPE.startOtherBroker)));
    await this.waitForBrokers();
    const caFile = join(this.#directory, 'ca.pem');
    writeFileSync(caFile, first.read(`${SECURITY}/ca.pem`));
    setClientSecurity(caFile, first.read(`${SECURITY}/admin.password`).trim());
  }

  /** Waits until PostgreSQL can survive the loss of any machine, and returns the machine of each role. */
  findRoles(): Promise<Record<Role, Host>> {
    return eventually(async () => {
      const json = await this.hosts[0]!.sh(
        `cd /root/cluster && ${CURL_WITH_KEY} https://host-1:8008/cluster`,
      );
      const { members } = JSON.parse(json) as { members: { name: string; role: string; state: string }[] };
      const entries = Object.entries(ROLES).map(([role, name]) => {
        const member = members.find((each) => each.role === name && each.state === 'running');
        return [role, this.hosts.find((host) => host.name === member?.name) ?? assert.fail(json)];
      });
      const roles = Object.fromEntries(entries) as Record<Role, Host>;
      const standbys = await this.query(
        roles.primary,
        `select application_name, sync_state from pg_stat_replication where state = 'streaming' order by 2`,
      );
      assert.equal(standbys, `${roles.replica.name}|async\n${roles['synchronous standby'].name}|sync`);
      return roles;
    }, OFTEN);
  }

  async waitForBrokers(): Promise<void> {
    for (const host of this.hosts)
      await eventually(() => host.sh('curl -fsSk -m 5 https://127.0.0.1:9080/readyz'), OFTEN);
  }

  /** Runs a query as the superuser. */
  async query(host: Host, sql: string): Promise<string> {
    const psql = 'setpriv --reuid postgres /usr/lib/postgresql/15/bin/psql -XAt -v ON_ERROR_STOP=1';
    return (await host.sh(`cd / && ${psql}`, { input: sql })).trim();
  }

  /** Drops all packets from and to the machine. */
  async disconnect(host: Host): Promise<void> {
    await runCommand('nft', [`add element bridge faults silent { "${host.name}" }`]);
  }

  async reconnect(host: Host): Promise<void> {
    await runCommand('nft', [`delete element bridge faults silent { "${host.name}" }`]);
  }

  /** The machine's files are in memory, so it keeps even the writes that it has not synced. */
  async powerOff(host: Host): Promise<void> {
    await this.disconnect(host);
    await host.sh(`systemctl kill --signal=KILL ${UNITS}; systemctl stop ${UNITS}`);
  }

  /** Starts only the units that the recipe has enabled. */
  async powerOn(host: Host): Promise<void> {
    await this.reconnect(host);
    await host.sh('systemctl start --no-block multi-user.target');
  }

  /** Returns when a server was last promoted, in ms since the epoch, if that was after `since`. */
  async findPromotion(since: number): Promise<number | undefined> {
    const script = `journalctl --sync; journalctl -u patroni -o short-unix --since @${Math.floor(since / 1000)}`;
    const logs = await Promise.all(this.hosts.map((host) => host.sh(script)));
    const times = logs.flatMap((log) =>
      Array.from(log.matchAll(/^(\S+) .*selected new timeline ID/gm), ([, time]) => Number(time) * 1000),
    );
    return times.length === 0 ? undefined : Math.max(...times);
  }

  async stop(): Promise<void> {
    for (const host of this.hosts.splice(0)) {
      await host.sh('journalctl --sync; journalctl -o short-precise >/root/journal').then(
        () => writeFileSync(join(this.#directory, `${host.name}.log`), host.read('/root/journal')),
        () => {},
      );
      await host.stop();
    }
  }

  async #boot(release: string): Promise<void> {
    const directory = this.#directory;
    const compileCache = join(directory, 'compiled');
    mkdirSync(compileCache);
    chmodSync(compileCache, 0o1777);
    writeFileSync(join(directory, 'hosts'), HOSTS_FILE);
    await runCommand('mount', ['--bind', join(directory, 'hosts'), '/etc/hosts']);
    await runCommand('sh', [
      '-ec',
      `ip link set lo up; ip link add eth0 type bridge; ${addressScript(BRIDGE)}`,
    ]);
    await runCommand('nft', [FIREWALL]);
    for (const [index, name] of NAMES.entries()) {
      const host = await Host.boot({ name, directory, release, compileCache, executed: this.executed });
      this.hosts.push(host);
      await runCommand(
        'ip',
        `link add ${name} up master eth0 type veth peer eth0 netns ${host.pid}`.split(' '),
      );
      host.write('/etc/hosts', HOSTS_FILE);
      host.write(
        '/etc/systemd/system/moldau.service.d/compile-cache.conf',
        `[Service]\nEnvironment=NODE_COMPILE_CACHE=${COMPILE_CACHE}\nReadWritePaths=${COMPILE_CACHE}\n`,
      );
      // A host sees no unit of this machine, and does not run systemd-tmpfiles.
      await host.sh(`${addressScript(index + 1)}
        hostname ${name}
        ln -sfn ${basename(release)} /opt/moldau && ln -sf /opt/moldau/bin/moldau /usr/local/bin/moldau
        cp /lib/systemd/system/{etcd,patroni,postgresql}.service /etc/systemd/system
        install -d -o postgres /run/postgresql`);
    }
  }
}

/** @throws MissingToolError if this machine cannot run the hosts */
export async function installRecipePackages(): Promise<void> {
  if (process.getuid?.() !== 0 || !readDebianVersion().startsWith('12.'))
    throw new MissingToolError('the suite three-machines requires root on Debian 12');
  const missing = [...RECIPE_PACKAGES, 'curl', 'iproute2', 'nftables', 'systemd'].filter(
    (name) => String(spawnSync('dpkg-query', ['-Wf', '${db:Status-Status}', name]).stdout) !== 'installed',
  );
  if (missing.length === 0) return;
  await installDebianPackages('three-machines', missing);
  // Debian enables and starts the services that it installs.
  const services = { 'etcd-server': 'etcd', patroni: 'patroni', 'postgresql-15': 'postgresql' };
  for (const [name, unit] of Object.entries(services))
    if (missing.includes(name)) for (const verb of ['disable', 'stop']) spawnSync('systemctl', [verb, unit]);
}

/**
 * Replaces this process with one that runs the same program in new network and mount namespaces. Returns only
 * in that process. Nothing can be downloaded there.
 */
export function enterOwnNetwork(args: readonly string[], env: NodeJS.ProcessEnv): void {
  if (env['MOLDAU_OWN_NETWORK'] === String(process.pid)) return;
  const program = [process.execPath, ...process.execArgv, process.argv[1]!, ...args];
  process.execve!('/usr/bin/unshare', ['unshare', '--net', '--mount', ...program], {
    ...env,
    MOLDAU_OWN_NETWORK: String(process.pid),
  });
}

function readDebianVersion(): string {
  try {
    return readFileSync('/etc/debian_version', 'utf8');
  } catch {
    return '';
  }
}

/** Gives eth0 the addresses that end in `own`, and static ARP entries for all others. */
function addressScript(own: number): string {
  const neighbors = [1, 2, 3, BRIDGE]
    .filter((other) => other !== own)
    .map((other) => `ip neighbor add 10.0.0.${other} lladdr 02:00:00:00:00:0${other} dev eth0`);
  return [
    `ip link set eth0 address 02:00:00:00:00:0${own} up`,
    `ip address add 10.0.0.${own}/24 dev eth0`,
    ...neighbors,
  ].join('\n');
}
