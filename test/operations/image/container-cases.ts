// Runs single containers on a Docker engine: volumes, signals, orphans and the memory limit.
import assert from 'node:assert/strict';
import { eventually } from '@moldau/runtime/test-support';
import { checkBudgetOfOneGib, click, produceAndConsume, writeReadmeProject } from './clients.ts';
import { docker, type EngineCases, IMAGE, IMAGE_NAME, readBlock, runScript, WAIT } from './docker.ts';

const VOLUME = `${IMAGE_NAME}-data`;

export const CONTAINER_CASES: EngineCases = {
  async "the page's first container keeps its records when it is replaced"({ cleanup }) {
    removeAfterwards(cleanup);
    for (const [record, expected] of [
      ['first', 'first'],
      ['second', 'first\nsecond'],
    ] as const) {
      await removeContainer();
      await runScript(readBlock('starting-a-broker docker run'));
      await waitUntilReady();
      assert.equal(await produceAndConsume('localhost:9092', 'orders', record), expected);
    }
  },

  async 'stores the data in a volume at a neighboring path, and warns about any other'({ cleanup }) {
    removeAfterwards(cleanup);
    for (const [path, user, isKept] of [
      ['/var/lib/kafka', 1000, true],
      ['/var/lib/moldau', 1000, true],
      ['/bitnami/kafka', 1001, true],
      ['/data', 1000, false],
    ] as const) {
      await start(`--user=${user}`, '--read-only', `--volume=${VOLUME}:${path}`, IMAGE);
      await waitUntilReady();
      assert.equal((await readLog()).includes('storage.not_persistent'), !isKept, path);
      await removeContainer();
      const find = ['sh', '-c', 'find /kept -name moldau.json'];
      const found = await docker('run', '--rm', '--user=0', `--volume=${VOLUME}:/kept`, IMAGE, ...find);
      assert.equal(found !== '', isKept, path);
      await docker('volume', 'rm', VOLUME);
    }
  },

  async 'reaps orphans, and SIGTERM ends a broker that still waits for PostgreSQL'({ cleanup }) {
    removeAfterwards(cleanup);
    await start(IMAGE, 'serve', '--cluster=postgres://moldau@127.0.0.1:1/moldau');
    await eventually(() => exec('moldau health'), WAIT);
    const orphan = await exec('sleep 0.1 >/dev/null 2>&1 & echo $!');
    await eventually(() => exec(`[ ! -e /proc/${orphan} ]`), WAIT);
    await docker('stop', IMAGE_NAME);
    assert.equal(await docker('inspect', '--format={{.State.ExitCode}}', IMAGE_NAME), '143');
  },

  async 'runs the broker, the connectors and the console in 1 GiB'({ directory, cleanup }) {
    removeAfterwards(cleanup);
    writeReadmeProject(directory);
    const ports = [9070, 9080].map((port) => `--publish=127.0.0.1:${port}:${port}`);
    const flags = ['--connect=on', '--console-allow=anonymous'];
    await start('--memory=1g', ...ports, `--volume=${directory}:/project:ro`, IMAGE, 'serve', ...flags);
    await waitUntilReady();
    await exec('cd /project && moldau apply --no-env-dir');
    await eventually(async () => assert.ok(await click(9070, 'ada')), WAIT);
    assert.match(await (await fetch('http://127.0.0.1:9080/api/v1/topics')).text(), /"clicks"/);
    await checkBudgetOfOneGib();
    assert.doesNotMatch(await readLog(), /memory_too_small|\.exited/);
    const processes = await docker('top', IMAGE_NAME, '-o', 'pid,rss,args');
    const sizes = [...processes.matchAll(/^\d+ +(\d+) +(?:\S+\/node |moldau-)/gm)];
    return `resident MiB: ${sizes.map(([, kib]) => Number(kib) >> 10).join(', ')}`;
  },
};

const start = (...args: readonly string[]) => docker('run', '--detach', `--name=${IMAGE_NAME}`, ...args);
const exec = (script: string) => docker('exec', IMAGE_NAME, 'sh', '-c', script);
const readLog = () => runScript(`docker logs ${IMAGE_NAME} 2>&1`);
const removeContainer = () => docker('rm', '--force', '--volumes', IMAGE_NAME);
const waitUntilReady = () =>
  eventually(async () => assert.match(await readLog(), /^READY/m), { ...WAIT, awaitsReadiness: true });

function removeAfterwards(cleanup: AsyncDisposableStack): void {
  cleanup.defer(async () => {
    await removeContainer();
    await docker('volume', 'rm', '--force', VOLUME);
  });
}
