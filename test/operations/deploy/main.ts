// `npm run suite -- deploy [FLAG...]`: tests the Helm chart and the systemd unit. See README.md.
import { resolve } from 'node:path';
import { Services } from '../../harness/services.ts';
import { buildUnpackedRelease } from '../../harness/release-builds.ts';
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';
import { checkClusterEngine, checkLocalEngine, checkRecovery } from './chart-releases.ts';
import { MANIFEST_CASES } from './chart-manifests.ts';
import { checkReadmeProject } from './chart-readme.ts';
import { checkChartValues } from './chart-values.ts';
import { ControlPlane } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';
import type { Kubernetes } from './kubernetes.ts';
import { installDeployTools, installKubernetes } from './programs.ts';
import { RealNodes } from './real-nodes.ts';
import { checkSystemdUnit } from './systemd-unit.ts';

const suite = new Suite('deploy', {
  only: flag.choices('the checks', ['values', 'systemd', 'readme', 'local', 'recovery', 'cluster']),
  release: flag.text('uses an unpacked archive instead of building one', 'DIR'),
  kubeconfig: flag.text('uses this disposable cluster, and its real kubelet', 'FILE'),
  image: flag.text("with --kubeconfig, the image of Moldau on the cluster's node", 'NAME:TAG'),
});
const { flags } = suite;
if (flags.kubeconfig === undefined ? flags.image !== undefined : !/:[^/]+$/.test(flags.image ?? ''))
  suite.rejectFlags('Pass both --kubeconfig FILE and --image NAME:TAG, or neither.');

async function check(
  only: (typeof flags.only)[number],
  description: string,
  run: () => Promise<string | void>,
): Promise<void> {
  if (flags.only.includes(only)) await suite.test(`${only}: ${description}`, run, { only });
}

async function startKubernetes(directory: string, release: Promise<string>): Promise<Kubernetes> {
  await installKubernetes();
  const { kubeconfig, image } = flags;
  if (kubeconfig !== undefined && image !== undefined) {
    const nodes = await RealNodes.connect({ kubeconfig, image, directory, release: await release });
    suite.cleanup.defer(() => nodes.stop());
    return { api: nodes.api, nodes, directory };
  }
  const plane = await ControlPlane.start(directory);
  suite.cleanup.defer(() => plane.stop());
  const nodes = await Kubelet.start(plane, directory, await release);
  suite.cleanup.defer(() => nodes.stop());
  return { api: plane.api, nodes, directory };
}

async function checkReleases(directory: string, release: Promise<string>): Promise<void> {
  if (flags.only.every((name) => name === 'values' || name === 'systemd')) return;
  const kubernetes = await startKubernetes(directory, release);
  const services = await Services.start({ standby: false });
  await Promise.all([
    check('readme', "the README's file archives clicks, and an invalid upgrade replaces no pod", () =>
      checkReadmeProject(kubernetes, services),
    ),
    check('local', 'upgrades apply configs and keep the data', () => checkLocalEngine(kubernetes)),
    check('cluster', 'secured brokers keep their ids, racks and clicks in a rolling upgrade', () =>
      checkClusterEngine(kubernetes, services),
    ),
    check('recovery', 'a release moves, and a restored one takes over', () =>
      checkRecovery(kubernetes, services),
    ),
  ]);
}

await suite.run(async () => {
  await installDeployTools();
  const directory = suite.scratchDirectory();
  const release =
    flags.release === undefined ? buildUnpackedRelease() : Promise.resolve(resolve(flags.release));
  await Promise.all([
    release,
    checkReleases(directory, release),
    check('values', 'the chart rejects invalid values', () => checkChartValues(directory)),
    ...Object.entries(MANIFEST_CASES).map(([name, run]) => check('values', name, run)),
    check('systemd', 'the unit is valid and allows what a broker does', async () =>
      checkSystemdUnit(directory, await release),
    ),
  ]);
});
