// Remembers which steps have passed with which files, and which cases were repeated after a timeout.
//
//   passed OWN INPUTS COMMAND     the hashes are those of step-inputs.ts
//   repeated COMMAND
//
// The record is committed, so a run resumes on any machine, and the gate knows which suites have changed
// without knowing a base commit. It is a set of lines, so git merges two versions by their union.
//
// Invariant: a step counts as passed only if its latest run has passed, with today's inputs.
import type { Fingerprint } from './step-inputs.ts';

export const RECORD_FILE = 'test/tiers/record.txt';
const HEADER = '# `.ci/run` writes this file. Delete a line "repeated" once you have fixed its case.';

export class StepRecord {
  readonly #lines: Set<string>;

  constructor(text: string) {
    this.#lines = new Set(text.split('\n').filter((line) => /^(?:passed|repeated) /.test(line)));
  }

  hasPassed(command: string, { own, inputs }: Fingerprint): boolean {
    return this.#lines.has(`passed ${own} ${inputs} ${command}`);
  }

  /** Returns whether a step has passed with these own files, whatever else has changed since. */
  hasPassedOwnFiles(command: string, { own }: Fingerprint): boolean {
    return [...this.#lines].some((line) => line.startsWith(`passed ${own} `) && commandOf(line) === command);
  }

  setResult(command: string, { own, inputs }: Fingerprint, hasPassed: boolean): void {
    this.#deletePasses((each) => each === command);
    if (hasPassed) this.#lines.add(`passed ${own} ${inputs} ${command}`);
  }

  /** Returns false if the case has been repeated before. */
  addRepeat(command: string): boolean {
    const line = `repeated ${command}`;
    const isFirst = !this.#lines.has(line);
    this.#lines.add(line);
    return isFirst;
  }

  /** Forgets the steps that have left the table. */
  retain(commands: readonly string[]): void {
    this.#deletePasses((command) => !commands.includes(command));
  }

  toString(): string {
    const lines = [...this.#lines].toSorted((a, b) => (commandOf(a) < commandOf(b) ? -1 : 1));
    return `${[HEADER, ...lines].join('\n')}\n`;
  }

  #deletePasses(matches: (command: string) => boolean): void {
    for (const line of this.#lines)
      if (line.startsWith('passed ') && matches(commandOf(line))) this.#lines.delete(line);
  }
}

const commandOf = (line: string): string => line.replace(/^passed \w+ \w+ /, '');
