// `moldau serve --processes`: supervision under load, and changing the number of processes.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLEAN_EXIT, freePorts, ProgramProcess } from '@moldau/runtime/test-support';
import type { BrokerProcess } from '../../../harness/broker-process.ts';
import { installConfluentKafka } from '../../../compatibility/interop/clients/libraries.ts';
import { installPrometheus, promtool } from '../../../operations/monitoring/prometheus.ts';
import { type Deployment, type OperationsCase, until } from './deployment.ts';

const PARTITIONS = 4;

interface LogLine {
  readonly event?: string;
  readonly process?: number;
  readonly pid?: number;
}

/** Throws unless every complete line is JSON. */
async function readLog(deployment: Deployment): Promise<LogLine[]> {
  const lines = (await deployment.log('host')).split('\n').slice(0, -1);
  return lines.map((line) => JSON.parse(line) as LogLine);
}

/** Returns the PIDs of all processes that have become ready, oldest first. */
async function readPids(deployment: Deployment): Promise<number[]> {
  const log = await readLog(deployment);
  return log.filter(({ event }) => event === 'supervisor.process_ready').map(({ pid }) => pid!);
}

function hasExited(pid: number): boolean {
  try {
    // An orphan remains a zombie in a container without an init process.
    return /\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return true;
  }
}

async function supervisesUnderLoad(deployment: Deployment): Promise<void> {
  const [python] = await Promise.all([installConfluentKafka(), installPrometheus()]);
  const port = await freePorts(3);
  const http = `127.0.0.1:${port + 2}`;
  const get = async (path: string): Promise<string> => (await fetch(`http://${http}${path}`)).text();
  const flags = ['--processes', '2', '--listen', `127.0.0.1:${port}`, '--http', http];
  const host = await deployment.startBroker('host', { flags });
  assert.equal(host.bootstrap, `127.0.0.1:${port},127.0.0.1:${port + 1}`);
  await deployment.createTopic(host, 't', PARTITIONS);
  const results: string[] = [];
  const producer = new ProgramProcess({
    name: 'librdkafka',
    command: [python, join(import.meta.dirname, 'paced_producer.py'), host.bootstrap, 't', `${PARTITIONS}`],
    onLine: (line) => results.push(line),
  });
  const waitForProgress = (target = results.length + 20): Promise<void> =>
    until('records are acknowledged', () => results.length >= target);
  try {
    await waitForProgress();
    process.kill((await readPids(deployment))[1]!, 'SIGKILL');
    await until('readiness fails', async () => (await get('/readyz')) === 'process 1: restarting\n');
    assert.equal(await get('/healthz'), 'ok\n');
    await until('the process is back', async () => (await get('/readyz')) === 'ok\n');
    await waitForProgress();

    const metrics = await get('/metrics');
    await promtool(['check', 'metrics'], metrics);
    const series = metrics.match(/^[^#].*(?= \S+$)/gm)!;
    assert.equal(new Set(series).size, series.length);
    assert.match(metrics, /^moldau_supervised_process_restarts_total\{process="1"\} 1$/m);
    assert.equal(metrics.match(/^moldau_cluster_lease_held\{process="[01]"\} 1$/gm)?.length, 2);

    assert.equal(await host.stop(), CLEAN_EXIT);
    assert.equal(await deployment.sql('select count(*) from sessions'), '0');
    await host.start();
    assert.equal(await producer.stop(), CLEAN_EXIT);
  } finally {
    await producer.kill();
  }
  const expected = results.map((_, value) => String(value)).sort();
  assert.deepEqual(results.toSorted(), expected);
  const args = ['-b', host.bootstrap, '--from', 'earliest', '--exit', '-f', '%s\\n'];
  assert.deepEqual(
    (await deployment.cli('consume', 't', ...args)).stdout.trim().split('\n').sort(),
    expected,
  );
  const leaderChanges = (await readLog(deployment)).filter(
    ({ event }) => event === 'partition.leader_changed',
  );
  assert.deepEqual(new Set(leaderChanges.map((line) => line.process)), new Set([0, 1]));

  const pids = await readPids(deployment);
  await host.kill();
  await until('the orphaned processes exit', () => pids.every(hasExited));
  assert.equal(await deployment.sql('select count(*) from sessions'), '0');
}

async function changesProcessCount(deployment: Deployment): Promise<void> {
  const port = await freePorts(4);
  const flags = (processes: number): string[] => [
    `--processes=${processes}`,
    `--listen=127.0.0.1:${port}`,
    '--http=off',
  ];
  const start = async (processes: number, brokerIds: string): Promise<BrokerProcess> => {
    const host = await deployment.startBroker('host', { flags: flags(processes) });
    assert.equal(await deployment.sql('select broker_ids from sessions order by 1'), brokerIds);
    return host;
  };
  let host = await start(1, '{0}');
  await deployment.createTopic(host, 't', PARTITIONS);
  await deployment.produce(host, 't', ['a']);
  for (const [processes, brokerIds] of [[3, '{0}\n{1}\n{2}'] as const, [1, '{0}'] as const]) {
    assert.equal(await host.stop(), CLEAN_EXIT);
    host = await start(processes, brokerIds);
    assert.deepEqual(await deployment.consume(host, 't'), ['a']);
  }
  const described = await deployment.cli('topics', 'describe', 't', '-b', host.bootstrap, '-o', 'json');
  assert.deepEqual(
    new Set(described.stdout.replaceAll(/\s/g, '').match(/"replicas":\[.*?\]/g)),
    new Set(['"replicas":[0]']),
  );
  await host.stop();

  // The port of process 1 belongs to another broker.
  await deployment.startBroker('other', { flags: ['--listen', `127.0.0.1:${port + 1}`, '--http', 'off'] });
  const log = await deployment.failedStart('host', { flags: flags(3) });
  assert.match(log, /could not start: process 1: .*Another process is using this port/);
}

async function killsHungOrphan(deployment: Deployment): Promise<void> {
  const port = await freePorts(2);
  const flags = ['--processes=2', `--listen=127.0.0.1:${port}`, '--http=off'];
  const host = await deployment.startBroker('host', { flags });
  const pids = await readPids(deployment);
  process.kill(pids[1]!, 'SIGSTOP');
  process.kill(host.pid, 'SIGKILL');
  await until('the orphaned processes exit', () => pids.every(hasExited));
  await deployment.startBroker('host', { flags });
}

export const PROCESS_CASES: readonly OperationsCase[] = [
  { name: 'processes-hung-orphan', run: killsHungOrphan },
  { name: 'processes', run: supervisesUnderLoad },
  { name: 'processes-change-count', run: changesProcessCount },
];
