// Builds the container image from a local base image and runs it. See README.md.
//
//   npm run suite -- image [--short]
import { join } from 'node:path';
import { runAttached } from '../../harness/run-command.ts';
import { Services } from '../../harness/services.ts';
import { buildUnpackedRelease } from '../../harness/unpacked-release.ts';
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';
import { buildImage, configureEngine, installTools } from './engine.ts';

const suite = new Suite('image', { short: flag.boolean('runs the image only with buildah') });
const { short } = suite.flags;

/**
 * Runs a test file in new network, mount and PID namespaces. The containers' ports, bridges and firewall
 * rules therefore never touch the machine, and every process ends with the test.
 */
function runIsolated(file: string): Promise<void> {
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  // The shell stays as PID 1 and reaps orphans.
  const setup =
    'ip link set lo up && mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /dev/shm && "$@"; exit $?';
  const test = [process.execPath, '--test', '--test-reporter=spec', join(import.meta.dirname, file)];
  return runAttached('unshare', [...namespaces, 'sh', '-c', setup, 'sh', ...test]);
}

await suite.run(async () => {
  const directory = suite.scratchDirectory();
  await installTools();
  // The tests have no network, so the object store must be installed first.
  if (!short) await (await Services.start({ store: false, standby: false })).stop();
  const release = await buildUnpackedRelease();
  Object.assign(process.env, configureEngine(directory));
  await buildImage(directory, release);
  for (const engine of short ? ['buildah'] : ['buildah', 'podman'])
    await suite.test(engine, () => runIsolated(`${engine}.integration.ts`));
});
