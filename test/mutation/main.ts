// `npm run suite -- mutants` puts random bugs into a copy of the checkout, one at a time, and reports how
// many of them the tests notice. See README.md.
import { globSync } from 'node:fs';
import { flag } from '../harness/flags.ts';
import { MissingToolError } from '../harness/missing-tool.ts';
import { ScratchCheckout } from './scratch-checkout.ts';
import { Services } from '../harness/services.ts';
import { print, Suite } from '../harness/suite.ts';
import { AREAS } from './areas.ts';
import { drawMutants } from './draw-mutants.ts';
import { MutantHunt } from './mutant-hunt.ts';

type AreaName = keyof typeof AREAS;

const suite = new Suite('mutants', {
  only: flag.choices('the areas', Object.keys(AREAS) as AreaName[]),
  count: flag.integer('the number of mutants in each area', 20),
  mutant: flag.texts('runs only the mutants of the sample whose description contains this text'),
  seconds: flag.number('the usual CPU time of the tests that run against one mutant', 25),
  seed: flag.seed(),
});
const { only: areas, count, mutant: filters, seconds, seed } = suite.flags;

await suite.run(async () => {
  if (process.platform !== 'linux') throw new MissingToolError('the suite reads CPU times from /proc');
  // All copies are made first, so that they have the same sources.
  const checkouts = areas.map(() => suite.cleanup.use(new ScratchCheckout(suite.scratchDirectory())));
  if (areas.includes('cluster')) {
    const services = suite.cleanup.use(await Services.start({ store: false, standby: false }));
    process.env['PG_PORT'] = String(services.primaryPort);
  }
  for (const [index, name] of areas.entries()) await sample(name, checkouts[index]!);
});

async function sample(name: AreaName, checkout: ScratchCheckout): Promise<void> {
  const sources = globSync(AREAS[name].sources, { cwd: checkout.path, exclude: ['**/*.test.ts'] }).sort();
  const mutants = (await drawMutants(checkout.path, sources, count, seed)).filter(
    ({ description }) => filters.length === 0 || filters.some((text) => description.includes(text)),
  );
  const hunt = new MutantHunt(checkout, AREAS[name], seed);
  const { tests } = await hunt.measureCoverage();
  suite.check(`${name} without a mutant`, {
    summary: `${tests.length} tests and seeds in ${hunt.cpuSeconds.toFixed(0)} CPU s`,
    violations: tests.filter((test) => !test.hasPassed).map((test) => `${test.file}: "${test.name}" fails`),
  });
  let killed = 0;
  for (const mutant of mutants) {
    const { isKilled, detail } = await hunt.hunt(mutant, seconds);
    if (isKilled) killed++;
    print(`${isKilled ? 'killed  ' : 'SURVIVED'} ${mutant.description}\n         ${detail}`);
  }
  // A low score is no failure, but a whole sample survives only if the suite itself is broken.
  suite.check(`${name} with mutants`, {
    summary: `killed ${killed} of ${mutants.length} mutants in ${hunt.cpuSeconds.toFixed(0)} CPU s`,
    violations: killed === 0 && filters.length === 0 ? ['no test has noticed any mutant'] : [],
  });
}
