// Measures which tests reach each mutant, and runs those tests against it until one fails.
//
// Invariants:
// - A mutant is killed only by a test that passes without it.
// - The limits count CPU time, so a busy machine kills no mutant. A test that uses real services can still
//   exceed its own deadlines, and must therefore fail twice.
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { FIRST_SWARM_SEED } from '@moldau/broker/test-support/swarm';
import type { Run, ScratchCheckout } from './scratch-checkout.ts';
import type { Kind } from '../simulation/simulations.ts';
import { fileTier } from '../../tools/test-runner/file-tier.ts';
import type { Area } from './areas.ts';
import type { Mutant } from './draw-mutants.ts';
import type { Coverage, CoveringTest, ProbeRequest } from './probe.ts';

const COVERAGE_SECONDS = 900;
/** The portion of a mutant's budget for test files. The simulations get the remainder. */
const TEST_FILE_FRACTION = 0.6;
/** A mutant hangs if the tests need this multiple of their usual CPU time, plus the time to load. */
const HANG_FACTOR = 3;
const LOAD_SECONDS = 15;

export class MutantHunt {
  /** The CPU time of all programs so far. */
  cpuSeconds = 0;
  readonly #checkout: ScratchCheckout;
  readonly #files: readonly string[];
  readonly #seeds: ProbeRequest['seeds'];
  #coverage: Coverage = { tests: [], reachedOutside: [] };

  constructor(checkout: ScratchCheckout, area: Area, seed: number) {
    this.#checkout = checkout;
    const files = globSync(area.tests, { cwd: checkout.path });
    this.#files = [...files.sort(), ...Object.keys(area.seeds).map((kind) => `simulate ${kind}`)];
    this.#seeds = Object.entries(area.seeds).flatMap(([kind, count]) =>
      Array.from({ length: count }, (_, index) => [kind as Kind, FIRST_SWARM_SEED + seed + index] as const),
    );
  }

  /** Runs all tests without a mutant. A test that fails here is not used afterwards. */
  async measureCoverage(): Promise<Coverage> {
    const reportPath = join(this.#checkout.path, `coverage-${crypto.randomUUID()}.json`);
    const run = await this.#probe({ files: this.#files, reportPath }, [], COVERAGE_SECONDS);
    try {
      this.#coverage = JSON.parse(readFileSync(reportPath, 'utf8')) as Coverage;
    } catch (cause) {
      throw new Error(`The tests did not finish without a mutant:\n${run.output.slice(-2000)}`, { cause });
    }
    return this.#coverage;
  }

  /** @param budgetSeconds limits the usual CPU time of the chosen tests */
  async hunt(mutant: Mutant, budgetSeconds: number): Promise<Verdict> {
    const chosen = this.#choose(mutant, budgetSeconds);
    for (let remaining = chosen; remaining.length > 0;) {
      const run = await this.#runTests(remaining, mutant);
      if (run.status === 'passed') break;
      const suspect = lastStarted(run, remaining);
      if (await this.#confirms(suspect, mutant)) {
        const verb = run.status === 'failed' ? 'fails' : 'hangs';
        return { isKilled: true, detail: `${suspect.file}: "${suspect.name}" ${verb}` };
      }
      remaining = remaining.slice(remaining.indexOf(suspect) + 1);
    }
    const reaching = this.#coverage.tests.filter(({ reached }) => reached.includes(mutant.id));
    return { isKilled: false, detail: `${reaching.length} tests reach it, and ${chosen.length} have run` };
  }

  /** Returns the closest and cheapest tests that fit into the budget, in the order in which they run. */
  #choose({ id, file }: Mutant, budgetSeconds: number): CoveringTest[] {
    const distance = (test: CoveringTest): number => {
      if (test.file === file.replace(/\.ts$/, '.test.ts')) return 0;
      if (!test.reached.includes(id)) return 3;
      return dirname(test.file) === dirname(file) ? 1 : 2;
    };
    const isReachedOutside = this.#coverage.reachedOutside.includes(id);
    const candidates = this.#coverage.tests
      .filter(({ hasPassed, reached }) => hasPassed && (isReachedOutside || reached.includes(id)))
      .sort((a, b) => distance(a) - distance(b) || a.cpuSeconds - b.cpuSeconds);
    const chosen = new Set<CoveringTest>();
    let seconds = 0;
    const fill = (tests: readonly CoveringTest[], limit: number): void => {
      for (const test of tests) {
        if (chosen.has(test) || seconds + test.cpuSeconds > limit) continue;
        chosen.add(test);
        seconds += test.cpuSeconds;
      }
    };
    const isSeed = (test: CoveringTest): boolean => test.file.startsWith('simulate ');
    fill(
      candidates.filter((test) => !isSeed(test)),
      budgetSeconds * TEST_FILE_FRACTION,
    );
    fill(candidates.filter(isSeed), budgetSeconds);
    fill(candidates, budgetSeconds);
    return filesOf([...chosen]).flatMap((name) =>
      this.#coverage.tests.filter((test) => test.file === name && chosen.has(test)),
    );
  }

  async #confirms(test: CoveringTest, mutant: Mutant): Promise<boolean> {
    if (this.#isAboveQuickTier(test.file) && (await this.#runTests([test], mutant)).status === 'passed')
      return false;
    return (await this.#runTests([test])).status === 'passed';
  }

  #runTests(tests: readonly CoveringTest[], mutant?: Mutant): Promise<Run> {
    const files = filesOf(tests);
    const names = new Set(tests.map(({ name }) => name));
    const skipped = this.#coverage.tests.filter(({ file, name }) => files.includes(file) && !names.has(name));
    return this.#probe({ files, ...(mutant && { mutant: mutant.id }) }, skipped, (run) => {
      const started = tests.slice(0, tests.indexOf(lastStarted(run, tests)) + 1);
      const usualSeconds = started.reduce((sum, test) => sum + test.cpuSeconds, 0);
      return LOAD_SECONDS + HANG_FACTOR * usualSeconds;
    });
  }

  async #probe(
    request: Omit<ProbeRequest, 'seeds'>,
    skipped: readonly CoveringTest[],
    budget: Parameters<ScratchCheckout['run']>[1],
  ): Promise<Run> {
    const args = [
      '--import=./tools/test-runner/test-tracking.ts',
      '--test-reporter=dot',
      ...skipped.map(({ name }) => `--test-skip-pattern=^${RegExp.escape(name)}$`),
      'test/mutation/probe.ts',
      JSON.stringify({ ...request, seeds: this.#seeds }),
    ];
    const run = await this.#checkout.run(args, budget);
    this.cpuSeconds += run.seconds;
    return run;
  }

  #isAboveQuickTier(file: string): boolean {
    if (!file.endsWith('.ts')) return false;
    return fileTier(readFileSync(join(this.#checkout.path, file), 'utf8')) !== 'quick';
  }
}

interface Verdict {
  readonly isKilled: boolean;
  readonly detail: string;
}

function filesOf(tests: readonly CoveringTest[]): string[] {
  return [...new Set(tests.map(({ file }) => file))];
}

/** Returns the test that has started last, or the first test of a file that is still loading. */
function lastStarted({ output }: Run, tests: readonly CoveringTest[]): CoveringTest {
  const json = [...output.matchAll(/^started (\{.*\})$/gm)].at(-1)?.[1] ?? '{}';
  const started = JSON.parse(json) as Partial<CoveringTest>;
  const inFile = tests.filter(({ file }) => file === started.file);
  return inFile.find(({ name }) => name === started.name) ?? inFile[0] ?? tests[0]!;
}
