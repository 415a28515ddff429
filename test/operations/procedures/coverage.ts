// Relates the command blocks and the alerts to the tests that run them. `npm run gen` writes the tables to
// coverage.md.
import { posix } from 'node:path';
import { markdownTable } from '../../../tools/replace-section.ts';
import { RECIPE } from '../../robustness/cluster/three-machines/recipe.ts';
import { FAULTS } from '../monitoring/faults.ts';
import { type Block, BLOCKS } from './blocks.ts';
import { PROCEDURES } from './pages/all-procedures.ts';

const RUNBOOK = 'runbook.md#';
const MAX_COMMAND_CHARACTERS = 60;

export const COVERAGE_SECTIONS: Readonly<Record<string, () => string>> = {
  procedures: () =>
    markdownTable(
      ['Section', 'Starts with', 'Test'],
      BLOCKS.filter((block) => !block.section.startsWith(RUNBOOK))
        .filter((block) => block.kind === 'commands' || testsOf(block).length > 0)
        .map((block) => [
          link(posix.basename(block.section), block.section),
          abbreviate(block.text),
          block.notRun === undefined ? names(testsOf(block)) : `**Not run.** ${block.notRun}`,
        ]),
    ),
  runbook: () =>
    markdownTable(
      ['Alert', 'Test of its commands', 'Faults that fire and clear it'],
      [...new Set(FAULTS.flatMap(({ fires }) => fires))].toSorted().map((alert) => {
        const section = `${RUNBOOK}${alert.toLowerCase()}`;
        const tests = PROCEDURES.filter(({ blocks }) => blocks.some((block) => block.section === section));
        return [
          link(alert, section),
          names(tests),
          names(FAULTS.filter(({ fires }) => fires.includes(alert))),
        ];
      }),
    ),
  tests: () =>
    markdownTable(
      ['Test', 'Modes', 'Mode in CI'],
      PROCEDURES.map(({ name, modes }) => [`\`${name}\``, modes.join(', '), modes[0]!]),
    ),
};

/** Returns a message for each command block that is neither run nor marked, or that is both. */
export function findCoverageProblems(blocks: readonly Block[]): string[] {
  return blocks.flatMap((block) => {
    const isRun = testsOf(block).length > 0;
    if (block.kind !== 'commands' || isRun === (block.notRun === undefined)) return [];
    const problem = isRun
      ? 'a test runs this block, so remove its "not run" mark'
      : 'no test runs this block. See test/operations/procedures/README.md';
    return [`${posix.join('docs/operations', block.location)}: ${problem}`];
  });
}

function testsOf(block: Block): { readonly name: string }[] {
  const threeMachines = { name: 'suite three-machines', blocks: Object.values(RECIPE) };
  return [...PROCEDURES, threeMachines].filter(({ blocks }) => blocks.includes(block));
}

function names(tests: readonly { readonly name: string }[]): string {
  return tests.map(({ name }) => `\`${name}\``).join(', ');
}

function link(title: string, section: string): string {
  return `[${title}](${posix.join('../../../docs/operations', section)})`;
}

function abbreviate(text: string): string {
  const line = text.split('\n')[0]!.replace(/\s+(?:# .*|\\)$/, '');
  return `\`${line.length > MAX_COMMAND_CHARACTERS ? `${line.slice(0, MAX_COMMAND_CHARACTERS)}…` : line}\``;
}
