// What a user does with a project after installing Moldau, and the checks of the result.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { readArchive } from '../../harness/guides/read-archive.ts';
import type { UserMachine } from './npm-registry.ts';
import { TIMEOUT_MS } from './release-files.ts';

const WAIT = { timeoutMs: TIMEOUT_MS, intervalMs: 250 };

export function writeFiles(parent: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(parent, name)), { recursive: true });
    writeFileSync(join(parent, name), text);
  }
}

export async function start(t: TestContext, user: UserMachine, script: string, ready: RegExp): Promise<void> {
  const program = user.start(script, ready);
  t.after(() => program.kill());
  await program.ready();
}

/**
 * Sends a click, and waits until it is in the archive. Resolves to the address of the broker, which runs
 * until the test ends.
 * @param dev the command that runs `moldau dev`
 */
export async function archiveClick(
  t: TestContext,
  user: UserMachine,
  project: string,
  dev: string,
): Promise<string> {
  const [listen, http, collector] = [await freePort(), await freePort(), await freePort()].map(
    (port) => `127.0.0.1:${port}`,
  );
  const flags = `${dev.startsWith('npm') ? '-- ' : ''}--listen ${listen} --http ${http} --collector ${collector}`;
  await start(t, user, `cd ${project}; ${dev} ${flags}`, /^Ready\./);
  assert.match(await (await fetch(`http://${collector}/collect`)).text(), /pageview/);
  const body = '{"visitor":"ada","page":"/checkout"}';
  assert.equal((await fetch(`http://${collector}/collect`, { method: 'POST', body })).status, 204);
  const archive = join(user.home, project, '.moldau/dev/files/archive');
  await eventually(async () => assert.match((await readArchive(archive, 'clicks')).join(), /checkout/), WAIT);
  return listen!;
}

export function assertOnlyTarballs(project: string): void {
  const { packages } = JSON.parse(readFileSync(join(project, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { resolved: string }>;
  };
  const own = Object.entries(packages).filter(([path]) => path.includes('moldau'));
  assert.ok(own.length >= 3);
  for (const [, { resolved }] of own) assert.match(resolved, /^file:vendor\//);
}
