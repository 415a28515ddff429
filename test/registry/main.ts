// Runs the integration tests of the schema registry. See README.md.
//
//   npm run suite -- registry [--only PART[,PART...]] [--short]
import { parseArgs } from 'node:util';
import { isSkippable } from '../harness/missing-tool.ts';

interface Part {
  /** Rejects if the part fails. With `short`, it takes at most 30 seconds. */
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

const { values } = parseArgs({
  options: { only: { type: 'string' }, short: { type: 'boolean', default: false } },
});
const names = values.only?.split(',') ?? Object.keys(PARTS);
const unknown = names.find((name) => !Object.hasOwn(PARTS, name));
if (unknown !== undefined) {
  console.error(`There is no part "${unknown}". The parts are ${Object.keys(PARTS).join(', ')}.`);
  process.exit(2);
}
let hasFailed = false;
for (const name of names) {
  const startMs = performance.now();
  try {
    await (await PARTS[name]!()).run({ short: values.short });
    console.log(`PASS ${name} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`);
  } catch (error) {
    hasFailed ||= !isSkippable(error);
    console.error(`${isSkippable(error) ? 'SKIP' : 'FAIL'} ${name}:`, error);
  }
}
process.exit(hasFailed ? 1 : 0);
