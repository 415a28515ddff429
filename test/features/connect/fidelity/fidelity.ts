// `npm run suite -- fidelity`: every type through every converter into every sink. See README.md.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { flag } from '../../../harness/flags.ts';
import { print, Suite } from '../../../harness/suite.ts';
import { type Destinations, SINKS, startDestinations } from './destinations.ts';
import { renderPage } from './matrix-page.ts';
import { type Outcome, runMatrix } from './run-matrix.ts';
import { SEARCH_CASES, TestIndex } from './search-cases.ts';

const suite = new Suite('fidelity', {
  sinks: flag.choices('the sinks', SINKS),
  random: flag.integer('random values for each type', 50, 0),
  seed: flag.seed(),
  update: flag.boolean('updates the published matrix'),
  errors: flag.boolean('prints the error of each rejected boundary value'),
  'postgres-port': flag.integer('uses a running PostgreSQL', undefined),
  'search-port': flag.integer('uses a running OpenSearch', undefined),
});
const { flags } = suite;
const PAGE = join(import.meta.dirname, '../../../../docs/reference/connector-fidelity.md');
const sinks = SINKS.filter((sink) => flags.sinks.includes(sink));

async function runSearchCases(destinations: Destinations): Promise<void> {
  const { port } = destinations.locate('search', '');
  for (const [index, [name, run]] of Object.entries(SEARCH_CASES).entries())
    await suite.test(`search: ${name}`, () => run(new TestIndex(port!, `case${process.pid}_${index}`)), {
      sinks: 'search',
    });
}

function report(outcomes: readonly Outcome[]): void {
  for (const [name, cell] of Map.groupBy(
    outcomes,
    ({ type, converter, sink }) => `${type} / ${converter} / ${sink}`,
  )) {
    const violations = cell.filter(({ result }) => result === 'violation').map(({ detail }) => detail);
    suite.check(name, { violations }, { replay: { sinks: cell[0]!.sink }, quiet: true });
    if (!flags.errors) continue;
    for (const { result, boundary, detail } of cell)
      if (result === 'rejected' && boundary) print(`rejected ${name}: ${detail}`);
  }
  const total = (expected: Outcome['result']): number =>
    outcomes.filter(({ result }) => result === expected).length;
  print(
    `${outcomes.length} values: ${total('exact')} exact, ${total('converted')} converted, ${total('rejected')} rejected, ${total('violation')} violations`,
  );
}

/** The page is the expected result, so a sink that starts to reject a value fails the suite too. */
function checkPage(outcomes: readonly Outcome[]): void {
  const published = readFileSync(PAGE, 'utf8');
  const rendered = renderPage(published, outcomes);
  if (flags.update) return writeFileSync(PAGE, rendered);
  const lines = published.split('\n');
  const changed = rendered.split('\n').filter((line, index) => line !== lines[index]);
  const summary = changed.length === 0 ? '' : 'It differs from this run. If that is intended, pass --update.';
  suite.check('docs/reference/connector-fidelity.md', { summary, violations: changed });
}

await suite.run(async () => {
  const running = (['postgres', 'search'] as const).flatMap((sink) =>
    flags[`${sink}-port`] === undefined ? [] : [[sink, flags[`${sink}-port`]!] as const],
  );
  await using destinations = await startDestinations(sinks, Object.fromEntries(running));
  if (sinks.includes('search')) await runSearchCases(destinations);
  const outcomes = await runMatrix({
    destinations,
    sinks,
    seed: flags.seed,
    randomValues: flags.random,
    onProgress: print,
  });
  report(outcomes);
  if (sinks.length === SINKS.length) checkPage(outcomes);
});
