// Runs the README's project with both compose files, by the commands of docs/operations/containers.md.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@moldau/runtime/test-support';
import { root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { click, produceAndConsume, writeReadmeProject } from './clients.ts';
import { type CaseContext, type EngineCases, readBlock, runScript, WAIT } from './docker.ts';

const COMPOSE_FILES = join(root, 'deploy', 'compose');
const PROJECT = 'running-a-project-with-compose';
const COLLECTOR_PORTS = [9070, 9071, 9072];
/** These two limit the load, so that a small machine has time for the restarts. */
const SENDERS = 8;
const CLICK_INTERVAL_MS = 200;
const STORE_VARIABLES = {
  AWS_ACCESS_KEY_ID: 'moldau',
  AWS_SECRET_ACCESS_KEY: 'moldau-secret',
  AWS_REGION: 'us-east-1',
  AWS_ENDPOINT_URL: 'http://object-store:8333',
};
/** A compose file with an object store for the backup of the single node and the cluster's bucket. */
const STORE = {
  services: {
    'object-store': {
      image: 'chrislusf/seaweedfs:4.48',
      command: ['mini', '-dir=/data'],
      environment: {
        AWS_ACCESS_KEY_ID: STORE_VARIABLES.AWS_ACCESS_KEY_ID,
        AWS_SECRET_ACCESS_KEY: STORE_VARIABLES.AWS_SECRET_ACCESS_KEY,
      },
    },
  },
};

export const COMPOSE_CASES: EngineCases = {
  async "one broker archives the README's clicks, and is restored from its backup"(context) {
    const run = openProject(context, 'single-node.yml');
    await run('docker compose up --wait object-store');
    assert.match(await run(readBlock(`${PROJECT} docker compose up`)), /create connector backup/);
    await run(readBlock(`${PROJECT} curl`));
    const readArchive = () => run(readBlock(`${PROJECT} moldau sql`));
    await eventually(async () => assert.match(await readArchive(), /^VISITOR +PAGE\nada +\/checkout/), WAIT);

    // librdkafka chooses an address of localhost at random.
    for (let attempt = 0; attempt < 20; attempt++)
      await runCommand('kcat', ['-b', 'localhost:9092', '-P', '-t', 'attempts'], { input: 'x\n' });
    const consume = 'kafka-console-consumer --bootstrap-server kafka:19092 --from-beginning --max-messages 1';
    assert.equal(await run(`docker compose run --rm --no-deps kafka ${consume} --topic attempts`), 'x');
    await assert.rejects(
      run('docker compose exec kafka mkdir /var/lib/kafka/other'),
      /Read-only file system/,
    );

    const starting = readBlock('backup openssl');
    await run(starting);
    const variables = starting.match(/^export .*/gm)!.join('\n');
    assert.equal(await produceAndConsume('localhost:9092', 'orders', 'first'), 'first');
    // A graceful stop uploads the last changes.
    await eventually(() => run(`${variables}\n${readBlock('backup backup verify')}`), WAIT);
    await run('docker compose stop kafka');
    assert.equal(await run('docker compose ps --all --format {{.ExitCode}} kafka'), '0');
    await run('docker compose rm --force kafka; docker volume rm "$COMPOSE_PROJECT_NAME"_data');

    await run(`${variables}\n${readBlock('backup restore').replace('takeover', 'takeover --yes')}`);
    assert.equal(await produceAndConsume('localhost:9092', 'orders', 'second'), 'first\nsecond');
    await eventually(async () => assert.ok(await click(9070, 'bob')), WAIT);
    await eventually(async () => assert.match(await readArchive(), /ada[^]*bob|bob[^]*ada/), WAIT);
  },

  async 'three brokers archive every accepted click during a rolling restart that adds a bucket'(context) {
    const run = openProject(context, 'cluster.yml');
    await run(readBlock('running-three-brokers run --rm apply'));
    const metadata = await runCommand('kcat', ['-b', 'localhost:9094', '-L', '-t', 'clicks']);
    assert.match(metadata, /3 brokers[^]*replicas: \d,\d,\d/);
    const clickEverywhere = () =>
      Promise.all(
        COLLECTOR_PORTS.map((port) => eventually(async () => assert.ok(await click(port, 'ada')), WAIT)),
      );
    await clickEverywhere();

    await run('docker compose up --wait object-store');
    const stop = new AbortController();
    const clicks = sendClicks(stop.signal);
    await run(`export MOLDAU_BUCKET=s3://moldau\n${readBlock('running-three-brokers --force-recreate')}`)
      .then(clickEverywhere)
      .finally(() => stop.abort());
    const { accepted, rejected } = await clicks;
    const query = `moldau sql -b broker-1:19092 -o csv "select visitor from archive(clicks)"`;
    await eventually(async () => {
      const archived = new Set((await run(`docker compose exec broker-1 ${query}`)).split(/\r?\n/));
      assert.deepEqual(
        accepted.filter((visitor) => !archived.has(visitor)),
        [],
      );
    }, WAIT);
    assert.notEqual(accepted.length, 0);
    return `${accepted.length} clicks accepted and archived, ${rejected} accepted by no broker`;
  },
};

/** Writes the README's project, and returns a function that runs a script in its directory. */
function openProject({ directory, cleanup }: CaseContext, file: string) {
  writeReadmeProject(directory);
  const storeFile = join(directory, 'store.json');
  writeFileSync(storeFile, JSON.stringify(STORE));
  const env = { ...STORE_VARIABLES, COMPOSE_FILE: `${join(COMPOSE_FILES, file)}:${storeFile}` };
  // The page's line selects the first of the files.
  const run = (script: string): Promise<string> =>
    runScript(script.replace(/^export COMPOSE_FILE=.*/m, '$&; COMPOSE_FILE=$FILES'), {
      cwd: directory,
      env: { ...env, FILES: env.COMPOSE_FILE },
    });
  cleanup.defer(async () => void (await run('docker compose down --volumes --timeout 1')));
  return run;
}

/** Sends clicks until the signal aborts. Like a load balancer, it tries the next broker after a failure. */
async function sendClicks(signal: AbortSignal): Promise<{ accepted: string[]; rejected: number }> {
  const accepted: string[] = [];
  let sent = 0;
  const send = async (index: number): Promise<void> => {
    const visitor = `visitor-${index}`;
    for (const offset of COLLECTOR_PORTS.keys())
      if (await click(COLLECTOR_PORTS[(index + offset) % COLLECTOR_PORTS.length]!, visitor))
        return void accepted.push(visitor);
  };
  const runSender = async (): Promise<void> => {
    while (!signal.aborted) await Promise.all([send(sent++), stimulusDelay(CLICK_INTERVAL_MS)]);
  };
  await Promise.all(Array.from({ length: SENDERS }, runSender));
  return { accepted, rejected: sent - accepted.length };
}
