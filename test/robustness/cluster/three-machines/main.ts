// `npm run suite -- three-machines`: follows docs/operations/three-machines.md on three hosts, makes them
// fail under load, and checks the history. See README.md.
//
// Invariants:
// - A failed broker or machine returns only after all writers have resumed without it.
// - The pauses are only reported, because they depend on the machine's load.
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { loadavg } from 'node:os';
import { resolve } from 'node:path';
import { SeededRandom } from '@moldau/runtime/simulated';
import { eventually } from '@moldau/runtime/test-support';
import { markdownTable } from '../../../../tools/replace-section.ts';
import { flag } from '../../../harness/flags.ts';
import { buildUnpackedRelease } from '../../../harness/release-builds.ts';
import { shuffled } from '../../../harness/shuffle.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { print, Suite } from '../../../harness/suite.ts';
import { type Host, POLLING } from '../../../operations/procedures/fixture/host.ts';
import { FaultRun } from '../fault-run.ts';
import { CLIENTS, installClients } from '../load/load.ts';
import { Clicks } from './clicks.ts';
import { enterOwnNetwork, installRecipePackages, Machines, type Role, ROLES } from './machines.ts';
import { RECIPE } from './recipe.ts';
import { checkSafeguards } from './safeguards.ts';
import { PARTITIONS, WritePauses } from './write-pauses.ts';

interface Fault {
  readonly name: string;
  /** Resolves to the hosts that are now unavailable. */
  inject(roles: Record<Role, Host>): Promise<readonly Host[]>;
  repair(host: Host): Promise<unknown>;
}

/** Acknowledgements that were on their way at the fault have arrived after this time. */
const IN_FLIGHT_MS = 500;
/** The next fault waits this long after writes have resumed, because brokers evict slowly until then. */
const LEASE_MS = 6000;
const OFTEN = { ...POLLING, intervalMs: 100 };

// The suite removes a variable that the process in the new namespaces needs.
const environment = { ...process.env };
const suite = new Suite('three-machines', {
  kills: flag.integer('the number of broker kills', 100, 0),
  'machine-faults': flag.integer(
    "the number of power losses and partitions, first of the primary's machine",
    20,
    0,
  ),
  outage: flag.boolean('also cuts the power of all machines at once'),
  seed: flag.seed(),
  rate: flag.number('records per second for each writer', 20),
  clients: flag.choices('the clients', CLIENTS),
  release: flag.text('uses an unpacked archive instead of building one', 'DIR'),
  logs: flag.text('keeps the logs and reports in this new directory, even if the run passes', 'DIR'),
});
const { flags } = suite;
const roleNames = Object.keys(ROLES) as Role[];
const pauses = new WritePauses();
/** The seconds until writes resumed, by fault and then by group of streams. */
const results = new Map<string, Map<string, number>[]>();

function planFaults(machines: Machines): Fault[] {
  const onEachRole = (name: string, inject: (host: Host) => Promise<unknown>, repair: Fault['repair']) =>
    roleNames.map((role): Fault => ({
      name: `${name}, ${role}`,
      inject: (roles) => inject(roles[role]).then(() => [roles[role]]),
      repair,
    }));
  const kills = onEachRole(
    'broker killed',
    // Without the stop, systemd would restart the broker after five seconds.
    (host) => host.sh('systemctl kill --signal=KILL moldau; systemctl stop moldau'),
    (host) => host.sh('systemctl start moldau'),
  );
  const powerOn = (host: Host): Promise<void> => machines.powerOn(host);
  const machineFaults = [
    ...onEachRole('power loss', (host) => machines.powerOff(host), powerOn),
    ...onEachRole(
      'partition',
      (host) => machines.disconnect(host),
      (host) => machines.reconnect(host),
    ),
  ];
  const switchOver: Fault = {
    name: 'switchover',
    async inject(roles) {
      await roles.replica.run(RECIPE.switchOver);
      await eventually(
        async () => assert.notEqual((await machines.findRoles()).primary, roles.primary),
        OFTEN,
      );
      return [];
    },
    repair: async () => {},
  };
  const outage: Fault = {
    name: 'power loss, all machines',
    async inject() {
      await Promise.all(machines.hosts.map((host) => machines.powerOff(host)));
      await Promise.all(machines.hosts.map(powerOn));
      return [];
    },
    repair: async () => {},
  };
  const repeat = (faults: readonly Fault[], count: number): Fault[] =>
    Array.from({ length: count }, (_, index) => faults[index % faults.length]!);
  const random = new SeededRandom(flags.seed);
  const planned = [...repeat(kills, flags.kills), ...repeat(machineFaults, flags['machine-faults'])];
  return [
    ...shuffled(planned, (bound) => random.integer(bound)),
    switchOver,
    ...(flags.outage ? [outage] : []),
  ];
}

async function waitForWriters(ignoredStreams: readonly string[]): Promise<void> {
  const since = Date.now() + IN_FLIGHT_MS;
  await eventually(async () => {
    const idle = pauses.idleSince(since).filter((stream) => !ignoredStreams.includes(stream));
    assert.deepEqual(idle, [], 'these writers have not resumed');
  }, OFTEN);
}

async function runFault(fault: Fault, machines: Machines, trial: FaultRun): Promise<void> {
  const roles = await machines.findRoles();
  const faultAt = Date.now();
  pauses.startFault(faultAt);
  let failed: readonly Host[] = [];
  const collectors = (): string[] => failed.map(({ name }) => `clicks-${name}`);
  await trial.inject(fault, async () => {
    failed = await fault.inject(roles);
    await waitForWriters(collectors());
  });
  const resumedAt = pauses.resumedAt(collectors());
  const promotedAt = await machines.findPromotion(faultAt);
  addResult(fault.name, resumedAt, faultAt);
  if (promotedAt !== undefined) addResult(`${fault.name}, from the promotion`, resumedAt, promotedAt);

  for (const host of failed) await fault.repair(host);
  await machines.waitForBrokers();
  await waitForWriters([]);
  await stimulusDelay(Math.max(0, Math.max(...resumedAt.values()) + LEASE_MS - Date.now()));
}

function addResult(name: string, resumedAt: ReadonlyMap<string, number>, since: number): void {
  const seconds = new Map([...resumedAt].map(([group, time]) => [group, Math.max(0, time - since) / 1000]));
  results.set(name, [...(results.get(name) ?? []), seconds]);
  const cells = [...seconds].map(([group, value]) => `${group} ${value.toFixed(1)} s`);
  print(`         ${name}: ${cells.join(', ')}; load average ${loadavg()[0]!.toFixed(1)}`);
}

function formatResults(): string {
  const groups = [PARTITIONS, ...flags.clients, 'clicks'];
  const rows = [...results.keys()].toSorted().map((name) => {
    const runs = results.get(name)!;
    const cells = groups.map((group) => {
      const sorted = runs.map((run) => run.get(group)!).toSorted((a, b) => a - b);
      return [0.5, 0.9, 1].map((rank) => sorted[Math.ceil(rank * sorted.length) - 1]!.toFixed(1)).join(' / ');
    });
    return [name, String(runs.length), ...cells];
  });
  const table = markdownTable(['Fault', 'Times', ...groups], rows);
  return `\nSeconds until writes resumed (median / 90th percentile / maximum)\n\n${table}\n`;
}

await suite.run(async () => {
  await installRecipePackages();
  const [installed, release] = await Promise.all([
    installClients(),
    flags.release === undefined ? buildUnpackedRelease() : resolve(flags.release),
  ]);
  enterOwnNetwork([...process.argv.slice(2), '--seed', String(flags.seed)], environment);

  const directory =
    flags.logs === undefined ? suite.scratchDirectory({ keepOnFailure: true }) : resolve(flags.logs);
  mkdirSync(directory, { recursive: true });
  const machines = new Machines(directory);
  suite.cleanup.defer(() => machines.stop());
  if (!(await suite.test('the recipe starts a cluster', () => machines.start(release)))) return;
  await suite.test('strangers are rejected', () => checkSafeguards(machines));

  const { bootstrap, hosts } = machines;
  const onReport = pauses.record.bind(pauses);
  const trial = new FaultRun({ ...flags, bootstrap, installed, directory, print, onReport });
  const clicks = new Clicks((report) => {
    trial.history.record(report);
    onReport(report);
  });
  suite.cleanup.defer(async () => void (await Promise.all([clicks.stop(), trial.kill()])));
  await suite.test('no data is lost, and writes resume without an operator', async () => {
    await trial.start();
    await clicks.start(hosts);
    await eventually(async () => assert.ok(hosts.every(({ name }) => pauses.has(`clicks-${name}`))), OFTEN);
    for (const fault of planFaults(machines)) await runFault(fault, machines, trial);
    print(formatResults());
    await clicks.stop();
    await trial.finish();
    return { violations: trial.violations };
  });
  await suite.test('a standby gets a new copy, and the status reports no problem', async () => {
    const { replica } = await machines.findRoles();
    await replica.run(RECIPE.copyPrimary, { replace: { 'host-3': replica.name } });
    await machines.findRoles();
    await eventually(() => replica.run(RECIPE.status), POLLING);
    const commands = Object.values(RECIPE).flatMap((block) => block.commands);
    assert.deepEqual(new Set(commands).difference(machines.executed), new Set(), 'commands were skipped');
  });
});
