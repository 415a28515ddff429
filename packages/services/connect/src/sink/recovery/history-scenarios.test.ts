// Tier: slow, because each scenario restores a broker several times.
// Runs the files in test-support/history-scenarios, and random sequences of their commands. In a file, the
// output of a command follows the line `----`, up to an empty line. UPDATE_GOLDEN=1 rewrites the outputs.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { shortOrLong } from '@moldau/runtime/test-support';
import fc from 'fast-check';
import { HistoryScenario } from '../../../test-support/history-scenario.ts';
import { SimulatedConnect } from '../../../test-support/simulated-connect.ts';

const DIRECTORY = new URL('../../../test-support/history-scenarios/', import.meta.url);
const STEPS = [
  'produce',
  'produce',
  'run',
  'run',
  'run 1',
  'backup',
  'restore',
  'recreate',
  'undelete',
  'reset',
  'reset index',
] as const;

for (const name of readdirSync(DIRECTORY))
  void test(`scenario ${name}`, async () => {
    const file = new URL(name, DIRECTORY);
    const expected = readFileSync(file, 'utf8');
    const actual = await execute(expected.replaceAll(/^----\n(?:.+\n)*/gm, '').split('\n'));
    if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(file, actual);
    else assert.equal(actual, expected);
  });

void test('no sequence of restores, undeletions and resets loses a record, or hides a duplicate', () =>
  fc.assert(
    fc.asyncProperty(
      fc
        .array(fc.tuple(fc.constantFrom(...STEPS), fc.nat(3)), { minLength: 8, maxLength: 24 })
        .map(toCommands),
      async (commands) => void (await execute(commands)),
    ),
    // The simulation is deterministic, so a fixed seed fixes the result. Only a long run takes a fresh one.
    shortOrLong<fc.Parameters<unknown>>({ numRuns: 10, seed: 1 }, { numRuns: 300 }),
  ));

/** Returns the lines, with the output of each command. */
async function execute(lines: readonly string[]): Promise<string> {
  const transcript: string[] = [];
  await SimulatedConnect.run(async (simulation) => {
    const scenario = await HistoryScenario.open(simulation);
    for (const line of lines) {
      const output = line === '' || line.startsWith('#') ? [] : await scenario.execute(line);
      transcript.push(line, ...(output.length > 0 ? ['----', ...output] : []));
    }
  });
  return transcript.join('\n');
}

/** Omits the steps that the broker would reject. */
function toCommands(steps: readonly (readonly [(typeof STEPS)[number], number])[]): string[] {
  /** The number of deleted topics in each backup. */
  const backups: number[] = [];
  let deleted = 0;
  const commands = steps.flatMap(([step, choice], index) => {
    if (step === 'produce')
      return `produce ${['a', 'b', 'c', 'd']
        .slice(choice)
        .map((each) => each + index)
        .join(' ')}`;
    if (step === 'backup') return `backup ${backups.push(deleted) - 1}`;
    if (step === 'recreate') deleted++;
    if (step === 'undelete' && deleted === 0) return [];
    if (step === 'undelete') deleted--;
    // The index notices only a reset that it has begun, and only in the topic that it reads then.
    if (step === 'reset index' && steps.some(([other]) => other === 'recreate')) return [];
    if (step === 'reset index') return [`produce r${index}`, step, 'run 1 index'];
    if (step !== 'restore') return step;
    if (backups.length === 0) return [];
    deleted = backups[choice % backups.length]!;
    return [`restore ${choice % backups.length}`, 'takeover'];
  });
  return [...commands, 'run'];
}
