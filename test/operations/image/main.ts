// Builds the container image and runs it on a Docker engine, or else with buildah. See README.md.
//
//   npm run suite -- image [--only PART[,PART...]] [--image NAME]
import { join } from 'node:path';
import { flag } from '../../harness/flags.ts';
import { debianCommand } from '../../harness/missing-tool.ts';
import { runAttached } from '../../harness/run-command.ts';
import { Suite } from '../../harness/suite.ts';
import { buildUnpackedRelease } from '../../harness/release-builds.ts';
import { buildImage, configureEngine, installTools } from './buildah.ts';
import { docker, type EngineCases, hasDockerEngine, IMAGE, readBlock, runScript } from './docker.ts';

const PARTS: Readonly<Record<string, () => Promise<EngineCases>>> = {
  container: async () => (await import('./container-cases.ts')).CONTAINER_CASES,
  compose: async () => (await import('./compose-cases.ts')).COMPOSE_CASES,
  testcontainers: async () => (await import('./testcontainers-cases.ts')).TESTCONTAINERS_CASES,
};

const suite = new Suite('image', {
  only: flag.choices('the parts, which need a Docker engine', Object.keys(PARTS)),
  image: flag.text('tests this image of the Docker engine instead of building one', 'NAME'),
});

async function runWithDocker(): Promise<void> {
  const { image } = suite.flags;
  await debianCommand('kcat');
  if (image === undefined) await runScript(readBlock('starting-a-broker docker build'));
  else await docker('tag', image, IMAGE);
  suite.cleanup.defer(async () => void (await docker('rmi', IMAGE)));
  for (const only of suite.flags.only)
    for (const [name, run] of Object.entries(await PARTS[only]!())) {
      const runCase = async () => {
        // The suite's own stack also removes the containers after a signal.
        await using cleanup = suite.cleanup.use(new AsyncDisposableStack());
        return await run({ directory: suite.scratchDirectory(), cleanup });
      };
      await suite.test(`${only}: ${name}`, runCase, { only });
    }
}

/** The tests run in new network, mount and PID namespaces, so they use no port of the machine. */
async function runWithBuildah(): Promise<void> {
  const directory = suite.scratchDirectory();
  await installTools();
  const release = await buildUnpackedRelease();
  Object.assign(process.env, configureEngine(directory));
  await buildImage(directory, release);
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  // The shell stays as PID 1 and reaps orphans.
  const setup =
    'ip link set lo up && mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /dev/shm && "$@"; exit $?';
  const file = join(import.meta.dirname, 'buildah.integration.ts');
  const test = [process.execPath, '--test', '--test-reporter=spec', file];
  await suite.test('buildah', () =>
    runAttached('unshare', [...namespaces, 'sh', '-c', setup, 'sh', ...test]),
  );
}

await suite.run(() => {
  const needsDocker = suite.flags.image !== undefined || suite.flags.only.length < Object.keys(PARTS).length;
  return needsDocker || hasDockerEngine() ? runWithDocker() : runWithBuildah();
});
