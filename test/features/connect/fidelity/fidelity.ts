// Sends every type through every converter into every sink, and compares the results with the published
// matrix. See README.md.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ServiceName } from '../../../harness/killable-service.ts';
import { print, type Suite } from '../../../harness/suite.ts';
import { SINKS, startDestinations } from './destinations.ts';
import { renderPage } from './matrix-page.ts';
import { type Outcome, runMatrix } from './run-matrix.ts';

const PAGE = join(import.meta.dirname, '../../../../docs/reference/connector-fidelity.md');

interface FidelityOptions {
  /** May include sinks that the matrix does not have. */
  readonly sinks: readonly string[];
  readonly seed: number;
  /** Random values for each type. */
  readonly random: number;
  /** Writes the page instead of comparing it. */
  readonly update: boolean;
  /** Prints the error of each rejected boundary value. */
  readonly errors: boolean;
  readonly servicePort: (name: ServiceName) => Promise<number>;
}

export async function checkFidelity(suite: Suite, options: FidelityOptions): Promise<void> {
  const { seed, random, servicePort } = options;
  const sinks = SINKS.filter((sink) => options.sinks.includes(sink));
  await using destinations = await startDestinations(sinks, servicePort);
  const outcomes = await runMatrix({ destinations, sinks, seed, randomValues: random, onProgress: print });
  report(suite, outcomes, options);
  if (sinks.length === SINKS.length) checkPage(suite, outcomes, options);
}

function report(suite: Suite, outcomes: readonly Outcome[], { errors }: FidelityOptions): void {
  for (const [name, cell] of Map.groupBy(
    outcomes,
    ({ type, converter, sink }) => `${type} / ${converter} / ${sink}`,
  )) {
    const violations = cell.filter(({ result }) => result === 'violation').map(({ detail }) => detail);
    suite.check(
      `fidelity: ${name}`,
      { violations },
      { replay: { only: 'fidelity', sinks: cell[0]!.sink }, quiet: true },
    );
    if (!errors) continue;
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
function checkPage(suite: Suite, outcomes: readonly Outcome[], { update }: FidelityOptions): void {
  const published = readFileSync(PAGE, 'utf8');
  const rendered = renderPage(published, outcomes);
  if (update) return writeFileSync(PAGE, rendered);
  const lines = published.split('\n');
  const changed = rendered.split('\n').filter((line, index) => line !== lines[index]);
  const summary = changed.length === 0 ? '' : 'It differs from this run. If that is intended, pass --update.';
  suite.check(
    'docs/reference/connector-fidelity.md',
    { summary, violations: changed },
    { replay: { only: 'fidelity' } },
  );
}
