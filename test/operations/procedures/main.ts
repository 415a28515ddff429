// `npm run suite -- procedures`: runs the command blocks of docs/operations/ against the release archive, and
// checks their effect. See README.md.
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { forEachConcurrent } from '@moldau/primitives';
import { installService } from '../../harness/services.ts';
import { buildUnpackedRelease } from '../../harness/release-builds.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import type { Command } from './blocks.ts';
import { type Mode, Site } from './fixture/site.ts';
import { installHostPrograms } from './install-host-programs.ts';
import { PROCEDURES } from './pages/all-procedures.ts';
import type { Procedure } from './procedure.ts';

const suite = new Suite('procedures', {
  short: flag.boolean('runs each test only in its first mode'),
  only: flag.choices(
    'the tests',
    PROCEDURES.map(({ name }) => name),
  ),
  mode: flag.choices('the modes', [...new Set(PROCEDURES.flatMap(({ modes }) => modes))]),
  release: flag.text('uses an unpacked archive instead of building one', 'DIR'),
  concurrency: flag.integer('tests that run concurrently', 3),
});
const { flags } = suite;
const tests = PROCEDURES.flatMap((procedure) => procedure.modes.map((mode) => ({ procedure, mode })))
  .filter(({ procedure, mode }) => !flags.short || mode === procedure.modes[0])
  .filter(({ procedure, mode }) => flags.only.includes(procedure.name) && flags.mode.includes(mode));
if (tests.length === 0) suite.rejectFlags('No test matches these flags.');

// Each user of a host creates a subdirectory. The private parent keeps this machine's users out.
const compileCache = join(suite.scratchDirectory(), 'compiled');
mkdirSync(compileCache);
chmodSync(compileCache, 0o1777);

/** After a signal, the hosts would end with this process, but their cgroups would remain. */
const running = new Set<Site>();
suite.cleanup.defer(
  async () => void (await Promise.allSettled([...running].map((site) => site.stop(false)))),
);

async function runTest(procedure: Procedure, mode: Mode, release: string): Promise<void> {
  const executed = new Set<Command>();
  const site = new Site(mode, release, compileCache, executed);
  running.add(site);
  const run = async (): Promise<void> => {
    await site.start();
    await procedure.run(site);
    const skipped = procedure.blocks.flatMap(({ commands }) =>
      commands.filter((each) => !executed.has(each)),
    );
    assert.deepEqual(skipped, [], 'the test declares these commands, but did not run them');
  };
  const passed = await suite.test(`${procedure.name}, ${mode}`, run, { only: procedure.name, mode });
  running.delete(site);
  if (!passed) print(`    logs: ${site.directory}`);
  await site.stop(!passed);
}

await suite.run(async () => {
  await installHostPrograms();
  await Promise.all([installService('postgres'), installService('s3')]);
  const release = flags.release === undefined ? await buildUnpackedRelease() : resolve(flags.release);
  await forEachConcurrent(tests, flags.concurrency, ({ procedure, mode }) =>
    runTest(procedure, mode, release),
  );
});
