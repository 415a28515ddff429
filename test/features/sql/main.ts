// Runs the integration tests of SQL over topics. See README.md.
//
//   npm run suite -- sql [--only PART[,PART...]] [--short] [--seed N]
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';
import type { Part } from './part.ts';

/** Each part is a module that exports `run`. */
const PARTS: Readonly<Record<string, () => Promise<Part>>> = {
  moldau: async () => (await import('./oracle/compare-results.ts')).ON_MOLDAU,
  kafka: async () => (await import('./oracle/compare-results.ts')).ON_KAFKA,
  'command-line': () => import('./command-line.ts'),
  hostile: () => import('./hostile/hostile.ts'),
  outgrowing: () => import('./outgrowing/outgrowing.ts'),
};

const suite = new Suite('sql', {
  only: flag.choices('the parts', Object.keys(PARTS)),
  short: flag.boolean('runs the short form of each part'),
  seed: flag.seed(),
});

await suite.run(async () => {
  const { short, seed } = suite.flags;
  for (const only of suite.flags.only) {
    const run = async (): Promise<void> =>
      (await PARTS[only]!()).run({
        short,
        seed,
        directory: suite.scratchDirectory(),
        test: (name, check) => suite.test(`${only}: ${name}`, check, { only }),
      });
    await suite.setUp(only, run, { only });
  }
});
