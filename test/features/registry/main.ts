// Runs the integration tests of the schema registry. See README.md.
//
//   npm run suite -- registry [--only PART[,PART...]] [--short]
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';

interface Part {
  /** Rejects if the part fails. */
  run(options: { readonly short: boolean }): Promise<void>;
}

/** Each part is a module that exports `run`. */
const PARTS: Readonly<Record<string, () => Promise<Part>>> = {
  avro: () => import('./avro/verdicts.ts'),
  protobuf: () => import('./protobuf/reference.ts'),
  clients: () => import('./clients/third-party-clients.ts'),
  'command-line': () => import('./command-line.ts'),
  kills: () => import('./kills.ts'),
  validation: () => import('./validation/validation.ts'),
  secured: () => import('./secured.ts'),
  kafka: () => import('./kafka.ts'),
  migration: () => import('./migration.ts'),
  hostile: () => import('./hostile.ts'),
  'json-soundness': () => import('./json-soundness.ts'),
};

const suite = new Suite('registry', {
  only: flag.choices('the parts', Object.keys(PARTS)),
  short: flag.boolean('runs the short form of each part'),
});

await suite.run(async () => {
  const { short } = suite.flags;
  for (const only of suite.flags.only)
    await suite.test(only, async () => (await PARTS[only]!()).run({ short }), { only });
});
