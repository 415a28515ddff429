// `npm run suite -- deploy [--only CHECK]... [--release DIR]`: tests the Helm chart and the systemd unit. See
// README.md.
import { resolve } from 'node:path';
import { Services } from '../../harness/services.ts';
import { buildUnpackedRelease } from '../../harness/unpacked-release.ts';
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';
import { checkClusterEngine, checkLocalEngine, checkRecovery, prepareCluster } from './chart-releases.ts';
import { checkChartValues } from './chart-values.ts';
import { ControlPlane } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';
import { installPrograms } from './programs.ts';
import { checkSystemdUnit } from './systemd-unit.ts';

const suite = new Suite('deploy', {
  only: flag.choices('the checks', ['values', 'systemd', 'local', 'recovery', 'cluster']),
  release: flag.text('uses an unpacked archive instead of building one', 'DIR'),
});
const { flags } = suite;

async function check(
  only: (typeof flags.only)[number],
  description: string,
  run: () => Promise<void>,
): Promise<void> {
  if (flags.only.includes(only)) await suite.test(`${only}: ${description}`, run, { only });
}

async function checkReleases(directory: string, release: Promise<string>): Promise<void> {
  if (flags.only.every((name) => name === 'values' || name === 'systemd')) return;
  const plane = await ControlPlane.start(directory);
  await prepareCluster(plane);
  const kubelet = new Kubelet(plane, directory, await release);
  const fixture = { plane, kubelet, directory };
  const services = await Services.start({ standby: false });
  await Promise.all([
    check('local', 'upgrades apply configs and keep the data', () => checkLocalEngine(fixture)),
    check('cluster', 'secured brokers keep their ids, racks and data in a rolling upgrade', () =>
      checkClusterEngine(fixture, services),
    ),
    check('recovery', 'a standby and a restored release take over', () => checkRecovery(fixture, services)),
  ]);
  await kubelet.stop();
  await plane.stop();
}

await suite.run(async () => {
  await installPrograms();
  const directory = suite.scratchDirectory();
  const release =
    flags.release === undefined ? buildUnpackedRelease() : Promise.resolve(resolve(flags.release));
  await Promise.all([
    release,
    checkReleases(directory, release),
    check('values', 'the chart rejects invalid values', checkChartValues),
    check('systemd', 'the unit is valid and allows what a broker does', async () =>
      checkSystemdUnit(directory, await release),
    ),
  ]);
});
