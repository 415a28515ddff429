// `npm run suite -- bugs` applies each bug of the catalog to a copy of the checkout, and reports which
// detector finds it and how fast. See README.md.
//
// Invariant: a bug counts as found only if the patched files load, and if the failed seed, case or test file
// passes without the patch.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { flag } from '../../harness/flags.ts';
import { MissingToolError } from '../../harness/missing-tool.ts';
import { print, Suite } from '../../harness/suite.ts';
import { REPLAY, type Run, ScratchCheckout } from '../scratch-checkout.ts';
import { applyPatch, type Bug, commandsOf, readCatalog } from './catalog.ts';

/** The budget for loading the patched files, and for repeating a failure without the patch. */
const CHECK_SECONDS = 600;
/** A detector that has passed may fail with another seed, so the detectors repeat while the budget lasts. */
const MAX_ROUNDS = 5;
/** These errors mean that a patch is outdated, and not that a detector has seen its bug. */
const BROKEN_CODE = /ReferenceError: .*|.*(?:does not provide an export|ERR_MODULE_NOT_FOUND).*/;

const catalog = readCatalog();
const names = catalog.map(({ name }) => name);
const suite = new Suite('bugs', {
  only: flag.choices('the bugs', names),
  seconds: flag.number('the CPU time for each bug, which its detectors divide', 600),
  'skip-missed': flag.boolean('skips the bugs whose header has a Missed line'),
});

await suite.run(async () => {
  if (process.platform !== 'linux') throw new MissingToolError('the suite reads CPU times from /proc');
  const checkout = suite.cleanup.use(new ScratchCheckout(suite.scratchDirectory()));
  let foundCount = 0;
  for (const name of suite.flags.only) {
    const bug = catalog[names.indexOf(name)]!;
    const startedAt = performance.now();
    const { status, detail } = await search(checkout, bug).catch((error: Error) => failure(error.message));
    suite.record(name, status, { detail, ms: performance.now() - startedAt, replay: { only: name } });
    if (status === 'passed') foundCount++;
  }
  print(`found ${foundCount} of ${suite.flags.only.length} bugs`);
});

interface Result {
  readonly status: 'passed' | 'failed' | 'skipped';
  readonly detail: string;
}

async function search(checkout: ScratchCheckout, bug: Bug): Promise<Result> {
  if (suite.flags['skip-missed'] && bug.missed !== undefined)
    return { status: 'skipped', detail: bug.missed };
  const imports = bug.files.map((file) => `await import('./${file}');`).join('');
  const loading = await runPatched(checkout, bug, ['--input-type=module', '--eval', imports], CHECK_SECONDS);
  if (loading.status !== 'passed') return failure(`the patched files do not load:\n${loading.output}`);
  let seconds = 0;
  const turns = Array.from({ length: MAX_ROUNDS }, () => [...bug.detectors.entries()]).flat();
  for (const [index, detector] of turns) {
    const limit = seconds + (suite.flags.seconds - seconds) / (bug.detectors.length - index);
    for (const command of commandsOf(detector, bug)) {
      if (seconds >= limit) break;
      const run = await runPatched(checkout, bug, command, limit - seconds);
      seconds += run.seconds;
      if (run.status !== 'failed') continue;
      const broken = BROKEN_CODE.exec(run.output);
      if (broken !== null) return failure(`the patch is outdated: ${broken[0]}`);
      const finder = command.length === 1 ? command[0] : detector;
      const control = await checkout.run(replayOf(run) ?? command, CHECK_SECONDS);
      if (control.status !== 'passed')
        return failure(`${finder} fails without the patch: ${symptomOf(control)}`);
      return {
        status: 'passed',
        detail: `found by ${finder} in ${seconds.toFixed(0)} CPU s\n${symptomOf(run)}`,
      };
    }
  }
  const detail = `not found in ${seconds.toFixed(0)} CPU s${await checkOwnTests(checkout, bug)}`;
  return bug.missed === undefined
    ? failure(detail)
    : { status: 'skipped', detail: `${detail}. ${bug.missed}` };
}

/** Shows whether a patch that no detector has found is a bug at all. */
async function checkOwnTests(checkout: ScratchCheckout, bug: Bug): Promise<string> {
  for (const file of bug.excludes)
    if ((await runPatched(checkout, bug, [file], CHECK_SECONDS)).status === 'failed')
      return ', but its own test fails';
  return bug.excludes.length === 0 ? '' : ', and its own tests pass too';
}

async function runPatched(
  checkout: ScratchCheckout,
  bug: Bug,
  args: string[],
  seconds: number,
): Promise<Run> {
  const paths = bug.files.map((file) => join(checkout.path, file));
  const originals = new Map(paths.map((path) => [path, readFileSync(path)]));
  applyPatch(bug, checkout.path);
  try {
    return await checkout.run(args, seconds);
  } finally {
    for (const [path, content] of originals) writeFileSync(path, content);
  }
}

function failure(detail: string): Result {
  return { status: 'failed', detail };
}

/** Returns the command that repeats the failed seed or case. */
function replayOf({ output }: Run): string[] | undefined {
  const [, script, args] = REPLAY.exec(output) ?? [];
  if (args === undefined) return undefined;
  const words = Array.from(args.matchAll(/'(.*?)'|\S+/g), ([word, quoted]) => quoted ?? word);
  return ['test/main.ts', ...(script === 'simulate' ? [script] : []), ...words];
}

function symptomOf({ output }: Run): string {
  return /^ *(?:FAILED|✖|not ok) .*/m.exec(output)?.[0].trim().slice(0, 300) ?? output.slice(-300);
}
