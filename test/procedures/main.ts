// `npm run suite -- procedures`: runs the command blocks of docs/operations/ against the release archive, and
// checks their effect. See README.md.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { inspect, parseArgs } from 'node:util';
import {
  findCommand,
  installDebianPackages,
  isSkippable,
  MissingToolError,
} from '../harness/missing-tool.ts';
import { buildUnpackedRelease } from '../harness/unpacked-release.ts';
import type { Command } from './blocks.ts';
import { type Mode, Site } from './fixture/site.ts';
import { PROCEDURES } from './pages/all-procedures.ts';
import type { Procedure } from './procedure.ts';

/** Maps each command that the hosts need to its Debian package. */
const DEBIAN_PACKAGES = {
  curl: 'curl',
  ip: 'iproute2',
  jq: 'jq',
  kcat: 'kcat',
  openssl: 'openssl',
  sudo: 'sudo',
  systemctl: 'systemd',
};

const { values: options } = parseArgs({
  options: {
    short: { type: 'boolean', default: false },
    only: { type: 'string', multiple: true },
    mode: { type: 'string', multiple: true },
    release: { type: 'string' },
    concurrency: { type: 'string', default: '3' },
  },
});

const print = (line: string): void => void process.stdout.write(`${line}\n`);

/** The hosts would end with this process, but their cgroups would remain. */
const running = new Set<Site>();
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => {
    const stopped = Promise.allSettled([...running].map((site) => site.stop(false)));
    void stopped.then(() => process.exit(1));
  });

interface Test {
  readonly procedure: Procedure;
  readonly mode: Mode;
}

function selectTests(): Test[] {
  const names = PROCEDURES.map(({ name }) => name);
  const unknown = options.only?.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`Unknown test "${unknown}". Tests: ${names.join(', ')}`);
  const tests = PROCEDURES.flatMap((procedure) => procedure.modes.map((mode) => ({ procedure, mode })))
    .filter(({ procedure, mode }) => !options.short || mode === procedure.short)
    .filter(
      ({ procedure, mode }) =>
        options.only?.includes(procedure.name) !== false && options.mode?.includes(mode) !== false,
    );
  if (tests.length === 0) throw new Error('No test matches these flags.');
  return tests;
}

/** @throws MissingToolError if this machine cannot run the hosts */
async function installPrograms(): Promise<void> {
  if (process.getuid?.() !== 0 || !existsSync('/etc/debian_version'))
    throw new MissingToolError('the procedures suite requires root on Debian or a derivative');
  const missing = Object.entries(DEBIAN_PACKAGES).flatMap(([command, name]) =>
    findCommand([command]) === undefined ? [name] : [],
  );
  if (missing.length > 0) await installDebianPackages(missing);
}

/** Returns whether the test passed. */
async function runTest({ procedure, mode }: Test, release: string): Promise<boolean> {
  const startedAt = performance.now();
  const title = (): string =>
    `${((performance.now() - startedAt) / 1000).toFixed(0).padStart(4)} s  ${procedure.name}, ${mode}`;
  const executed = new Set<Command>();
  const site = new Site(mode, release, executed);
  running.add(site);
  try {
    await site.start();
    await procedure.run(site);
    const skipped = procedure.blocks.flatMap(({ commands }) =>
      commands.filter((each) => !executed.has(each)),
    );
    assert.deepEqual(skipped, [], 'the test declares these commands, but did not run them');
  } catch (error) {
    print(
      `FAILED ${title()} (logs in ${site.directory})\n${inspect(error, { maxStringLength: 600 }).slice(0, 6000)}`,
    );
    await site.stop(true);
    return false;
  } finally {
    running.delete(site);
  }
  print(`ok     ${title()}`);
  await site.stop(false);
  return true;
}

async function main(): Promise<number> {
  const queue = selectTests();
  const total = queue.length;
  await installPrograms();
  const release = options.release === undefined ? await buildUnpackedRelease() : resolve(options.release);
  let passed = 0;
  const worker = async (): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift())
      if (await runTest(next, release)) passed += 1;
  };
  await Promise.all(Array.from({ length: Number(options.concurrency) }, worker));
  print(`${passed} passed, ${total - passed} failed`);
  return passed === total ? 0 : 1;
}

try {
  process.exit(await main());
} catch (error) {
  if (!isSkippable(error)) throw error;
  print(`skipped: ${(error as Error).message}`);
}
