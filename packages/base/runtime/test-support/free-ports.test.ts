import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type * as FreePorts from './free-ports.ts';

test('two suites get different ports even before their servers listen', async () => {
  // Loading the module twice gives it two states, as in two processes.
  const suite = (name: string) => import(`./free-ports.ts?${name}`) as Promise<typeof FreePorts>;
  const allocated: number[] = [];
  for (const { freePorts } of [await suite('one'), await suite('other')])
    for (let times = 0; times < 20; times++) {
      const first = await freePorts(3);
      allocated.push(first, first + 1, first + 2);
    }
  assert.equal(new Set(allocated).size, allocated.length);
});

test('no outgoing connection can occupy the default port of a service', () => {
  const firstEphemeralPort = 32_768;
  const services = join(import.meta.dirname, '../../../../test/services');
  const ports = globSync('*.sh', { cwd: services }).flatMap((script) =>
    [...readFileSync(join(services, script), 'utf8').matchAll(/_PORT:-(\d+)/g)].map(([, port]) =>
      Number(port),
    ),
  );
  assert.ok(ports.length > 0);
  assert.deepEqual(
    ports.filter((port) => port >= firstEphemeralPort),
    [],
  );
});
