// Runs the integration tests of the schema registry. See README.md.
//
//   npm run suite -- registry [--only PART[,PART...]] [--short] [--record]
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';

interface Part {
  /** Rejects if the part fails. */
  run(options: { readonly short: boolean }): Promise<void>;
  /** Writes the answers of another implementation, which a test file compares with. */
  record?(): Promise<void>;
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
  record: flag.boolean('writes the recordings of the parts that have one, and runs nothing else'),
});

await suite.run(async () => {
  const { short, record } = suite.flags;
  for (const only of suite.flags.only)
    if (record) {
      const part = await PARTS[only]!();
      if (part.record !== undefined) await suite.test(`record ${only}`, () => part.record!(), { only });
    } else await suite.test(only, async () => (await PARTS[only]!()).run({ short }), { only });
});
