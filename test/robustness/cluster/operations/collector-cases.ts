// Collecting clicks on every broker of a cluster, through a rolling restart.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLEAN_EXIT, freePorts } from '@moldau/runtime/test-support';
import type { BrokerProcess } from '../../../harness/broker-process.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { type Deployment, FEW_INTERNAL_PARTITIONS, type OperationsCase, until } from './deployment.ts';

const PROJECT = `topics:
  clicks: { partitions: 3 }
connectors:
  collect: { connector.class: http, topic: clicks, key.field: visitor }
`;
/** A host that still responds during its restart gets the most clicks. */
const CLICK_INTERVAL_MS = { restarting: 50, otherwise: 500 };

interface Host {
  readonly broker: BrokerProcess;
  readonly httpUrl: string;
  readonly collectorUrl: string;
  /** True from the signal until the readiness probe succeeds. The host gets clicks even then. */
  isRestarting: boolean;
  readonly accepted: string[];
}

export const COLLECTOR_CASES: readonly OperationsCase[] = [
  { name: 'collector-rolling-restart', run: collectsThroughRestarts },
];

async function collectsThroughRestarts(deployment: Deployment): Promise<void> {
  const hosts = [await startHost(deployment, 'a', 1), await startHost(deployment, 'b', 2)] as const;
  const [{ broker, httpUrl }] = hosts;
  const file = join(deployment.directory, 'moldau.yaml');
  writeFileSync(file, PROJECT);
  const target = ['-b', broker.bootstrap, '--worker', `${httpUrl}/connect`];
  const applied = await deployment.cli('apply', '-f', file, '--wait', '3m', ...target);
  assert.equal(applied.status, 0, applied.stderr);
  const waitForTasks = (): Promise<void> =>
    until('the status has a running task for each host', async () => {
      const response = await fetch(`${httpUrl}/connect/connectors/collect/status`);
      const { tasks = [] } = (await response.json()) as { tasks?: { state: string; worker_id: string }[] };
      const workers = tasks.filter(({ state }) => state === 'RUNNING').map((task) => task.worker_id);
      return new Set(workers).size === hosts.length;
    });
  await waitForTasks();

  const stop = new AbortController();
  const failures = Promise.all(hosts.map((host) => sendClicks(host, stop.signal)));
  try {
    for (const host of hosts) {
      await waitForClicks(hosts);
      host.isRestarting = true;
      assert.equal(await host.broker.stop(), CLEAN_EXIT);
      await host.broker.start();
      await until('the host is ready', async () => (await fetch(`${host.httpUrl}/readyz`)).ok);
      host.isRestarting = false;
    }
    await waitForClicks(hosts);
  } finally {
    stop.abort();
  }
  assert.deepEqual((await failures).flat(), []);
  await waitForTasks();

  const read = ['-b', broker.bootstrap, '--from', 'earliest', '--exit', '-f', '%k\\n'];
  const stored = (await deployment.cli('consume', 'clicks', ...read)).stdout.trim().split('\n');
  const lost = new Set(hosts.flatMap(({ accepted }) => accepted)).difference(new Set(stored));
  assert.deepEqual([...lost], []);
  assert.equal(new Set(stored).size, stored.length, 'no click is stored twice');
}

async function startHost(deployment: Deployment, name: string, processes: number): Promise<Host> {
  const port = await freePorts(2 + processes);
  const http = `127.0.0.1:${port}`;
  const collector = `127.0.0.1:${port + 1}`;
  const flags = [
    ['--http', http, '--collector', collector, '--listen', `127.0.0.1:${port + 2}`],
    ['--processes', String(processes)],
    FEW_INTERNAL_PARTITIONS,
  ].flat();
  return {
    broker: await deployment.startBroker(name, { flags }),
    httpUrl: `http://${http}`,
    collectorUrl: `http://${collector}/collect`,
    isRestarting: false,
    accepted: [],
  };
}

/** Returns the unexpected responses. A restarting host may refuse a click, but only in a retriable way. */
async function sendClicks(host: Host, signal: AbortSignal): Promise<string[]> {
  const failures: string[] = [];
  for (let click = 0; !signal.aborted; click++) {
    const visitor = `${host.collectorUrl}#${click}`;
    const wasRestarting = host.isRestarting;
    const status = await fetch(host.collectorUrl, { method: 'POST', body: JSON.stringify({ visitor }) }).then(
      (response) => response.status,
      () => 'no response',
    );
    const isRetriable = status === 503 || status === 'no response';
    if (status === 204) host.accepted.push(visitor);
    else if (!isRetriable || !(wasRestarting || host.isRestarting)) failures.push(`${visitor}: ${status}`);
    await stimulusDelay(
      CLICK_INTERVAL_MS[host.isRestarting && status !== 'no response' ? 'restarting' : 'otherwise'],
    );
  }
  return failures;
}

function waitForClicks(hosts: readonly Host[]): Promise<void> {
  const targets = hosts.map(({ accepted }) => accepted.length + 5);
  return until('every host accepts clicks', () =>
    hosts.every(({ accepted }, index) => accepted.length >= targets[index]!),
  );
}
