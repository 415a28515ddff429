// `npm run suite -- deploy [--only CHECK]... [--release DIR]`: tests the Helm chart and the systemd unit. See
// README.md.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { inspect, parseArgs } from 'node:util';
import { isSkippable } from '../harness/missing-tool.ts';
import { Services } from '../harness/services.ts';
import { buildUnpackedRelease } from '../harness/unpacked-release.ts';
import { checkClusterEngine, checkLocalEngine, prepareCluster } from './chart-releases.ts';
import { checkChartValues } from './chart-values.ts';
import { ControlPlane } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';
import { installPrograms } from './programs.ts';
import { checkSystemdUnit } from './systemd-unit.ts';

const CHECKS = ['values', 'systemd', 'local', 'cluster'];

const { values } = parseArgs({
  options: { only: { type: 'string', multiple: true, default: CHECKS }, release: { type: 'string' } },
});
const unknown = values.only.find((name) => !CHECKS.includes(name));
if (unknown !== undefined)
  throw new Error(`Unknown check "${unknown}". The checks are: ${CHECKS.join(', ')}.`);
const print = (line: string): void => void process.stdout.write(`${line}\n`);
const directory = mkdtempSync(join(tmpdir(), 'moldau-deploy-'));
// Runs the exit listeners, which stop the control plane and the services.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

async function check(name: string, description: string, run: () => Promise<void>): Promise<void> {
  if (!values.only.includes(name)) return;
  try {
    await run();
    print(`ok      ${name}: ${description} (at ${Math.round(process.uptime())} s)`);
  } catch (error) {
    print(`FAILED  ${name}: ${description}\n${inspect(error)}`);
    process.exitCode = 1;
  }
}

async function checkReleases(release: Promise<string>): Promise<void> {
  if (!values.only.includes('local') && !values.only.includes('cluster')) return;
  const plane = await ControlPlane.start(directory);
  await prepareCluster(plane);
  const kubelet = new Kubelet(plane, directory, await release);
  const fixture = { plane, kubelet, directory };
  await Promise.all([
    check('local', 'upgrades apply configs and keep the data', () => checkLocalEngine(fixture)),
    check('cluster', 'secured brokers keep their ids, racks and data in a rolling upgrade', async () => {
      const services = await Services.start({ standby: false });
      await checkClusterEngine(fixture, services);
    }),
  ]);
  await kubelet.stop();
  await plane.stop();
}

try {
  await installPrograms();
  const release =
    values.release === undefined ? buildUnpackedRelease() : Promise.resolve(resolve(values.release));
  await Promise.all([
    release,
    checkReleases(release),
    check('values', 'the chart rejects invalid values', checkChartValues),
    check('systemd', 'the unit is valid and allows what a broker does', async () =>
      checkSystemdUnit(directory, await release),
    ),
  ]);
} catch (error) {
  if (!isSkippable(error)) throw error;
  print(`skipped: ${(error as Error).message}`);
} finally {
  // Services registers its own exit listener, which stops PostgreSQL and the object store.
  process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
}
