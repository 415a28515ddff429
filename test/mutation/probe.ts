// The program that runs test files and simulation seeds in a mutated checkout. Its argument is a ProbeRequest
// in JSON. A seed runs as a test of a pseudo file, which is named `simulate KIND`.
//
// With a mutant, the program exits at the first failure. Without one, it runs all tests, and can report which
// mutants each of them reaches.
import { AsyncResource } from 'node:async_hooks';
import { writeFileSync, writeSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterEach, before, beforeEach, describe, it, test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { setTracking } from '../../tools/test-runner/test-tracking.ts';
import type { Kind, Simulation } from '../simulation/simulations.ts';

export interface ProbeRequest {
  readonly files: readonly string[];
  readonly seeds: readonly (readonly [Kind, number])[];
  readonly mutant?: string;
  /** Where to write the Coverage. */
  readonly reportPath?: string;
}

export interface Coverage {
  readonly tests: readonly CoveringTest[];
  /** The mutants that are reached outside of any test, for example while a module loads. */
  readonly reachedOutside: readonly string[];
}

export interface CoveringTest {
  readonly file: string;
  readonly name: string;
  readonly hasPassed: boolean;
  readonly cpuSeconds: number;
  readonly reached: readonly string[];
}

type Hits = Record<string, number>;

const request = JSON.parse(process.argv[2]!) as ProbeRequest;
/** The state that Stryker's switches read and write. */
const stryker = {
  activeMutant: request.mutant,
  currentTestId: undefined as string | undefined,
  mutantCoverage: { static: {} as Hits, perTest: {} as Record<string, Hits> },
};
Object.assign(globalThis, { __stryker__: stryker });

const tests: CoveringTest[] = [];
if (request.mutant !== undefined)
  for (const event of ['unhandledRejection', 'uncaughtException']) process.on(event, () => process.exit(1));

// An enclosing test keeps the run open between files.
await test('files', async () => {
  const scope = new AsyncResource('files');
  for (const file of request.files) {
    setTracking(true);
    await scope.runInAsyncScope(() =>
      describe(file, async () => {
        announce(file);
        observeTests(file);
        if (file.endsWith('.ts')) await import(pathToFileURL(resolve(file)).href);
        else await defineSeeds(file);
        before(() => setTracking(false));
      }),
    );
    if (request.mutant !== undefined && process.exitCode !== undefined) process.exit(1);
  }
});
if (request.reportPath !== undefined) {
  const coverage: Coverage = { tests, reachedOutside: Object.keys(stryker.mutantCoverage.static) };
  writeFileSync(request.reportPath, JSON.stringify(coverage));
}

/** Writes synchronously, because the mutant may never return to the event loop. */
function announce(file: string, name?: string): void {
  writeSync(2, `\nstarted ${JSON.stringify({ file, name })}\n`);
}

function observeTests(file: string): void {
  let current: { readonly context: unknown; readonly usage: NodeJS.CpuUsage } | undefined;
  beforeEach((context) => {
    // A subtest belongs to its parent.
    if (current !== undefined) return;
    current = { context, usage: process.cpuUsage() };
    stryker.currentTestId = String(tests.length);
    announce(file, context.name);
  });
  afterEach((context) => {
    if (current?.context !== context) return;
    const { name, passed } = context as TestContext;
    if (!passed && request.mutant !== undefined) process.exit(1);
    const { user, system } = process.cpuUsage(current.usage);
    const reached = Object.keys(stryker.mutantCoverage.perTest[tests.length] ?? {});
    tests.push({ file, name, hasPassed: passed, cpuSeconds: (user + system) / 1e6, reached });
    current = stryker.currentTestId = undefined;
  });
}

async function defineSeeds(file: string): Promise<void> {
  const { Swarm } = await import('@moldau/broker/test-support/swarm');
  const { SIMULATIONS } = await import('../simulation/simulations.ts');
  for (const [kind, seed] of request.seeds) {
    if (file !== `simulate ${kind}`) continue;
    const simulation: Simulation = SIMULATIONS[kind];
    it(`${kind} seed ${seed}`, async () => {
      const swarm = new Swarm(seed);
      using _limits = swarm.shrinkLimits();
      const [violation] = await simulation.run(swarm);
      if (violation !== undefined) throw new Error(violation);
    });
  }
}
