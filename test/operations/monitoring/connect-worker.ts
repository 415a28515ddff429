// Runs a Connect worker with one sink and one source, so that the dashboard's Connect row has data.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, ProgramProcess } from '@moldau/runtime/test-support';
import { CLI } from '../../harness/serve-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';

/** Resolves once the connectors are created. The worker is killed when this process exits. */
export async function startConnectWorker(
  bootstrap: string,
  address: string,
  collector: string,
  directory: string,
): Promise<void> {
  const home = join(directory, 'connect');
  mkdirSync(home);
  const file = join(home, 'input.log');
  writeFileSync(file, '{"path":"/"}\n');
  const flags = ['--brokers', bootstrap, '--listen', address, '--collector', collector, '--allow-path', home];
  void new ProgramProcess({
    name: 'the Connect worker',
    command: [process.execPath, CLI, 'connect', 'serve', ...flags],
    logFile: `${home}.log`,
    signalAtExit: 'SIGKILL',
  });
  const connectors = {
    access: { 'connector.class': 'tail', topic: 'requests', file, format: 'json' },
    archive: {
      'connector.class': 'files',
      topics: 'requests',
      directory: join(home, 'archive'),
      // The sped-up rules would see the default of one minute as a group that never commits.
      'rotate.interval.ms': '1000',
    },
  };
  for (const [name, config] of Object.entries(connectors)) await putConnector(address, name, config);
}

/** Creates or updates a connector. */
export async function putConnector(worker: string, name: string, config: object): Promise<void> {
  await eventually(
    async () => {
      const response = await fetch(`http://${worker}/connectors/${name}/config`, {
        method: 'PUT',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(config),
      });
      assert.ok(response.ok, await response.text());
    },
    { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 300 },
  );
}
