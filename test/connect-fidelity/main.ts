// `npm run suite -- fidelity`: every type through every converter into every sink. See README.md.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { isSkippable } from '../harness/missing-tool.ts';
import { type Destinations, SINKS, startDestinations } from './destinations.ts';
import { renderPage } from './matrix-page.ts';
import { type Outcome, runMatrix } from './run-matrix.ts';
import { SEARCH_CASES, TestIndex } from './search-cases.ts';

const { values } = parseArgs({
  options: {
    sinks: { type: 'string', default: SINKS.join() },
    random: { type: 'string', default: '50' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    update: { type: 'boolean', default: false },
    errors: { type: 'boolean', default: false },
    'postgres-port': { type: 'string' },
    'search-port': { type: 'string' },
  },
});
const PAGE = join(import.meta.dirname, '../../docs/reference/connector-fidelity.md');
const sinks = SINKS.filter((sink) => values.sinks.split(',').includes(sink));
const count = { passed: 0, failed: 0, skipped: 0 };
const print = (line: string): void => void process.stdout.write(`${line}\n`);

function fail(message: string): void {
  count.failed++;
  print(`FAILED ${message}`);
}

async function runSearchCases(destinations: Destinations): Promise<void> {
  const { port } = destinations.locate('search', '');
  for (const [index, [name, run]] of Object.entries(SEARCH_CASES).entries()) {
    try {
      await run(new TestIndex(port!, `case${process.pid}_${index}`));
      count.passed++;
    } catch (error) {
      fail(`search: ${name}\n${(error as Error).stack}`);
    }
  }
}

function report(outcomes: readonly Outcome[]): void {
  for (const [name, cell] of Map.groupBy(
    outcomes,
    ({ type, converter, sink }) => `${type} / ${converter} / ${sink}`,
  )) {
    const violations = cell.filter(({ result }) => result === 'violation');
    if (violations.length === 0) count.passed++;
    else fail(`${name}: ${violations.length} of ${cell.length} values, such as: ${violations[0]!.detail}`);
    if (!values.errors) continue;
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
  if (values.update) return writeFileSync(PAGE, rendered);
  const lines = published.split('\n');
  const changed = rendered.split('\n').filter((line, index) => line !== lines[index]);
  if (changed.length === 0) count.passed++;
  else
    fail(
      'docs/reference/connector-fidelity.md differs from this run. If that is intended, pass ' +
        `--update.\n${changed.slice(0, 20).join('\n')}`,
    );
}

try {
  print(`seed ${values.seed}`);
  const running = (['postgres', 'search'] as const).flatMap((sink) =>
    values[`${sink}-port`] === undefined ? [] : [[sink, Number(values[`${sink}-port`])] as const],
  );
  await using destinations = await startDestinations(sinks, Object.fromEntries(running));
  if (sinks.includes('search')) {
    print(`search: running ${Object.keys(SEARCH_CASES).length} cases`);
    await runSearchCases(destinations);
  }
  const outcomes = await runMatrix({
    destinations,
    sinks,
    seed: Number(values.seed),
    randomValues: Number(values.random),
    onProgress: print,
  });
  report(outcomes);
  if (sinks.length === SINKS.length) checkPage(outcomes);
} catch (error) {
  count[isSkippable(error) ? 'skipped' : 'failed']++;
  print(`fidelity: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
}
print(`${count.passed} passed, ${count.failed} failed, ${count.skipped} skipped`);
process.exitCode = count.failed === 0 ? 0 : 1;
