// `npm run suite -- monitoring`: a real Prometheus monitors loaded brokers with the shipped alert rules,
// while faults are injected. See README.md.
import assert from 'node:assert/strict';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { flag } from '../../harness/flags.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { print, Suite } from '../../harness/suite.ts';
import { startTestMirror } from '../../harness/test-mirror.ts';
import { checkAccuracy } from './accuracy.ts';
import { startConnectWorker } from './connect-worker.ts';
import { checkDashboard } from './dashboard.ts';
import { Deployment, type DeploymentName } from './deployment.ts';
import type { Fault, Monitors } from './fault.ts';
import { FAULTS } from './faults.ts';
import { installPrometheus, Prometheus, promtool, type Sample } from './prometheus.ts';
import { serveStreamsMetrics } from './streams-faults.ts';
import { Workload } from './workload.ts';

const suite = new Suite('monitoring', {
  short: flag.boolean('runs the faults on one engine, and only until their alerts are pending'),
  speedup: flag.integer("divides the rules' durations (default: 10, or 20 with --short)", undefined),
  only: flag.choices(
    'runs only these faults, and no other check',
    FAULTS.map(({ name }) => name),
    [],
  ),
});
const options = suite.flags;

/** Without `--only`, the suite also checks the healthy run, the accuracy and the dashboard. */
const ONLY_FAULTS = options.only.length > 0;
const DEPLOYMENTS = (['cluster', 'local', 'small-disk', 'low-limits'] as const).filter(
  (name) => selectFaults(name).length > 0,
);
const SPEEDUP = options.speedup ?? (options.short ? 20 : 10);
/** The short form keeps the real pending periods, so that a stall of a loaded machine fires no alert. */
const PENDING_SPEEDUP = options.short ? 1 : SPEEDUP;
const RECORDS = options.short ? 10_000 : 200_000;
/** Converts minutes of the rules' time to real milliseconds. */
const ruleMinutes = (minutes: number): number => (minutes * 60_000) / SPEEDUP;
/** The full form outlasts the longest pending period. The short form fills the range of a rate. */
const HEALTHY_MS = ruleMinutes(options.short ? 3 : 32);
/** It only ends a wait that fails, so it allows for a loaded machine. */
const POLLING = { timeoutMs: ruleMinutes(40) + 90_000, intervalMs: 500 };

const isRaised = ({ alertstate }: Sample['labels']): boolean => options.short || alertstate === 'firing';

function selectFaults(deployment: DeploymentName): Fault[] {
  return FAULTS.filter(({ name }) => !ONLY_FAULTS || options.only.includes(name)).filter(({ on }) =>
    options.short ? on[0] === deployment : on.includes(deployment),
  );
}

async function checkExposition(instance: string): Promise<void> {
  const response = await fetch(`http://${instance}/metrics`);
  assert.equal(response.status, 200);
  await promtool(['check', 'metrics'], await response.text());
}

/**
 * Waits until each of the job's alerts has been neither pending nor firing. They need not clear at the same
 * time, because a loaded machine makes alerts about delays pending again and again.
 * @param names only these alerts
 */
async function waitUntilCleared(
  prometheus: Prometheus,
  job: string,
  names?: readonly string[],
): Promise<void> {
  let remaining = names;
  await eventually(async () => {
    // The alerts of a process also clear while it is down.
    assert.deepEqual(await prometheus.query(`up{job="${job}"} == 0`), []);
    const active = (await prometheus.alerts(job)).map(({ alertname }) => alertname!);
    remaining = (remaining ?? active).filter((name) => active.includes(name));
    assert.ok(remaining.length === 0, `alerts did not clear: ${remaining.join(', ')}`);
  }, POLLING);
}

/** Checks that the fault raises its alerts and no others, and that all alerts clear once it is removed. */
async function checkFault(
  fault: Fault,
  deployment: Deployment,
  workload: Workload,
  monitors: Monitors,
): Promise<string> {
  const { prometheus } = monitors;
  const job = fault.job ?? deployment.name;
  // A consequence of the previous fault must not pass for this fault's alert.
  await waitUntilCleared(prometheus, job, fault.fires);
  const injectedAt = Date.now();
  const leftOver = await prometheus.alerts(job);
  const { labels: required, remove } = await fault.inject(deployment, workload, monitors);
  const expected = fault.fires.map((alertname) => ({ alertname, ...required?.[alertname] }));
  await eventually(async () => {
    const raised = (await prometheus.alerts(job)).filter(isRaised);
    for (const alert of expected)
      assert.ok(
        raised.some((labels) => Object.entries(alert).every(([name, value]) => labels[name] === value)),
        `${JSON.stringify(alert)} was not raised. Raised: ${JSON.stringify(raised)}`,
      );
  }, POLLING);
  // The fault lasts so long that a wrong alert with a longer pending period would fire.
  if (!options.short) await stimulusDelay(ruleMinutes(8));
  await remove();
  // The short form does not wait for the consequences. The next fault finds them as `leftOver`.
  await waitUntilCleared(prometheus, job, options.short ? fault.fires : undefined);
  const fired = await prometheus.firedSince(job, injectedAt);
  const allowed = [...fault.consequences, ...[...expected, ...leftOver].map(({ alertname }) => alertname)];
  const unexpected = fired.filter((name) => !allowed.includes(name));
  assert.ok(unexpected.length === 0, `unexpected alerts fired: ${unexpected.join(', ')}`);
  return fired.join(', ');
}

async function checkDeployment(deployment: Deployment, monitors: Monitors, startedAt: number): Promise<void> {
  const { prometheus } = monitors;
  const { name, brokers } = deployment;
  const workload = await Workload.start(deployment);
  const healthyPeriod = stimulusDelay(HEALTHY_MS);
  if (!ONLY_FAULTS && (name === 'cluster' || (name === 'local' && !options.short)))
    await suite.test(`${name}: metrics equal Kafka's tools`, () =>
      checkAccuracy(deployment, prometheus, RECORDS),
    );
  if (!ONLY_FAULTS)
    await suite.test(`${name}: a healthy run fires no alert`, async () => {
      await healthyPeriod;
      const scraped = `max_over_time(up{job="${name}"}[1h]) == 1`;
      await eventually(
        async () => assert.equal((await prometheus.query(scraped)).length, brokers.length),
        POLLING,
      );
      await waitUntilCleared(prometheus, name);
      assert.deepEqual(await prometheus.firedSince(name, startedAt), []);
    });
  await suite.test(`${name}: promtool check metrics`, async () => {
    for (const { instance } of brokers) await checkExposition(instance);
  });
  for (const fault of selectFaults(name)) {
    const run = () => checkFault(fault, deployment, workload, monitors);
    // After a failure the fault may still be present, so later results would mean nothing.
    if (!(await suite.test(`${name}: ${fault.name}`, run, { only: fault.name }))) break;
  }
  if (!ONLY_FAULTS && (name === 'cluster' || name === 'local'))
    await suite.test(`${name}: the dashboard has data`, async () => {
      await using _ = await startTestMirror(workload.kafka, 'shown');
      // A rate needs two scrapes.
      const scraped = `count_over_time(moldau_mirror_lag_seconds{job="${name}",mirror="shown"}[1h]) > 3`;
      await eventually(async () => assert.notDeepEqual(await prometheus.query(scraped), []), POLLING);
      for (const { instance } of brokers) await checkExposition(instance);
      return await checkDashboard(deployment, prometheus, startedAt, options.short ? 'pending' : 'firing');
    });
  workload.stop();
  // The worker needs its broker until the end.
  if (name !== 'local') await deployment.stop();
}

await suite.run(async () => {
  await installPrometheus();
  const directory = suite.scratchDirectory({ keepOnFailure: true });
  const deployments = await Promise.all(DEPLOYMENTS.map((name) => Deployment.start(name, directory)));
  const worker = `127.0.0.1:${await freePort()}`;
  const local = deployments.find(({ name }) => name === 'local');
  const collector = `127.0.0.1:${await freePort()}`;
  if (local !== undefined) await startConnectWorker(local.bootstrap, worker, collector, directory);
  const jobs = deployments.map(
    ({ name, brokers }) => [name, brokers.map(({ instance }) => instance)] as const,
  );
  const startedAt = Date.now();
  const prometheus = await Prometheus.start(
    directory,
    { ...Object.fromEntries(jobs), connect: [worker], streams: [await serveStreamsMetrics()] },
    { expressions: SPEEDUP, pendingPeriods: PENDING_SPEEDUP },
  );
  print(`Prometheus: ${prometheus.url}, logs: ${directory}`);

  await Promise.all(
    deployments.map((deployment) =>
      checkDeployment(deployment, { prometheus, worker, collector }, startedAt),
    ),
  );
  if (local !== undefined) {
    await suite.test('connect: promtool check metrics', () => checkExposition(worker));
    const failed =
      'ALERTS{alertname="MoldauConnectorFailed",alertstate="firing",connector=~"access|archive"}';
    await suite.test('connect: no healthy connector failed', async () =>
      assert.deepEqual(await prometheus.query(`count_over_time(${failed}[1d])`), []),
    );
  }
  await suite.test('every rule evaluates', async () => assert.deepEqual(await prometheus.ruleErrors(), []));
  await local?.stop();
});
