// Prints the progress and the result of a run, and keeps them in a directory.
//
//   DIRECTORY/NN-SUITE.log    the output of one command
//   DIRECTORY/report.json     the outcome, duration, CPU time, command and cases of each step
//
// Invariants:
// - The outputs of concurrent steps do not interleave.
// - A case that has passed only at its second attempt is reported, with the log of its first.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import type { Outcome } from './run-steps.ts';
import type { StepResult } from './step-process.ts';

/** Shared by all failed steps. */
const MAX_SUMMARY_LINES = 60;

export class RunReport {
  readonly #directory: string;
  readonly #print: (text: string) => void;
  readonly #startMs = performance.now();
  readonly #startBusyMs = readBusyMs();
  readonly #outcomes: Outcome[] = [];
  readonly #repeatedBefore = new Set<string>();
  #commands = 0;

  /** @param directory is emptied first */
  constructor(directory: string, print: (text: string) => void) {
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory, { recursive: true });
    this.#directory = directory;
    this.#print = print;
  }

  /** Returns the path of the command's files, without an extension. */
  start(suite: string, command: string): string {
    this.#print(`${this.#elapsed()}: starting ${command}`);
    return join(this.#directory, `${String(++this.#commands).padStart(2, '0')}-${suite}`);
  }

  end(result: StepResult): void {
    const line = formatResult(result.failure === undefined ? 'ok' : 'FAILED', result);
    this.#print(`\n=== ${result.command}\n${readFileSync(result.log, 'utf8')}${line}`);
  }

  /** @param repeatedBefore the commands of those repeated cases that an earlier run has reported too */
  add(outcome: Outcome, repeatedBefore: readonly string[]): void {
    this.#outcomes.push(outcome);
    for (const command of repeatedBefore) this.#repeatedBefore.add(command);
    const json = JSON.stringify({ steps: this.#outcomes }, undefined, 2);
    writeFileSync(join(this.#directory, 'report.json'), `${json}\n`);
  }

  /** Prints the summary. Returns true if all steps have passed. */
  finish(): boolean {
    const outcomes = this.#outcomes;
    const failed = outcomes.filter(({ hasPassed }) => !hasPassed);
    const lines = outcomes.map(({ hasPassed, result }) => formatResult(hasPassed ? 'ok' : 'FAILED', result));
    const cpu = formatSeconds(readBusyMs() - this.#startBusyMs);
    this.#print(`\n${lines.join('\n')}\ntotal   ${this.#elapsed()}  ${cpu} CPU  on the whole machine`);
    this.#print(`${outcomes.length - failed.length} passed, ${failed.length} failed`);
    const notable = outcomes.filter(({ hasPassed, repeats }) => !hasPassed || repeats.length > 0);
    for (const { result, repeats } of notable) {
      const summary = summarizeFailure(readFileSync(result.log, 'utf8'), MAX_SUMMARY_LINES / notable.length);
      this.#print(`\n=== ${result.command}, from ${result.log}\n${summary.join('\n')}`);
      for (const { command, failure, log } of repeats) {
        this.#print(
          `TIMED OUT, then ${failure === undefined ? 'passed' : 'FAILED'} alone: ${command} (${log})`,
        );
        if (this.#repeatedBefore.has(command))
          this.#print('It has timed out before, so it has a bug. Fix it.');
      }
    }
    return failed.length === 0;
  }

  #elapsed(): string {
    return formatSeconds(performance.now() - this.#startMs);
  }
}

const readBusyMs = (): number =>
  cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys, 0);

const formatSeconds = (ms: number): string => `${(ms / 1000).toFixed(0).padStart(4)} s`;

function formatResult(label: string, { failure, ms, cpuMs, command }: StepResult): string {
  const line = `${label.padEnd(8)}${formatSeconds(ms)}  ${formatSeconds(cpuMs)} CPU  ${command}`;
  return failure === undefined ? line : `${line} (${failure})`;
}

/**
 * Returns about `maxLines` lines of a log at most: those that mention a failure, an assertion's values, the
 * list of failed tests from node:test, and the last lines, where a suite reports why it stopped.
 */
function summarizeFailure(log: string, maxLines: number): string[] {
  const lines = log.split('\n').filter((line) => !/^\s*$|^\s+at .*[:(]/.test(line));
  const last = lines.splice(-Math.min(6, Math.ceil(maxLines / 2)));
  let isInList = false;
  const mentions = lines.filter((line) => {
    // The client suite prints one status line per file, followed by the file's output if it failed.
    if (/^(?:ok|skip|FAILED|===) /.test(line)) isInList = false;
    isInList ||= line.includes('✖ failing tests:') || /^FAILED .*Error.*:$/.test(line);
    return isInList || /^(?:FAIL|fail|DIFFERENT|NO LONGER DIFFERENT) |FAILED|[a-z]Error[: ]/.test(line);
  });
  const omitted = mentions.splice(Math.max(0, maxLines - last.length)).length;
  return [...mentions, ...(omitted > 0 ? [`[${omitted} more lines]`] : []), ...last].map((line) =>
    line.slice(0, 500),
  );
}
