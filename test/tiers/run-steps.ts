// Decides when each step of a tier runs, and which failures get a second attempt.
//
//   real time       install | step ......... | step .... |        | a case that timed out | another
//                           | step ... | step ...... |            |
//   deterministic   step, at a low priority ... | step ..|....... |
//                                                        | step . |
//
// Invariants:
// - Every step runs, even if another has failed.
// - Only a deterministic step that needs no installation starts before the installation has ended.
// - At most two real-time steps run at once.
// - A step gets a second attempt only if all its failed cases have merely timed out. Each of them then runs
//   once more, alone. A loss, a duplicate or a wrong result is never repeated.
import { isDeterministic } from '../../tools/test-runner/file-tier.ts';
import type { StepResult } from './step-process.ts';
import type { Step } from './tiers.ts';

/** More steps would slow each other down until their timeouts expire. */
const REAL_TIME_STEPS = 2;
/** More timeouts in one step are no accident. */
const MAX_REPEATS = 3;

export interface RunStepsOptions {
  /** Runs before the real-time steps. */
  readonly install?: Step | undefined;
  /**
   * Runs a command of a step.
   * @param yields while this signal is not aborted, the command has a low priority
   */
  readonly run: (step: Step, command: string, yields: AbortSignal) => Promise<StepResult>;
  /** Is called as soon as a step's outcome is final. */
  readonly onOutcome: (outcome: Outcome) => void;
}

export interface Outcome {
  readonly step: Step;
  readonly hasPassed: boolean;
  readonly result: StepResult;
  /** The second attempts of the cases that timed out. */
  readonly repeats: readonly StepResult[];
}

export async function runSteps(steps: readonly Step[], options: RunStepsOptions): Promise<void> {
  const { install, run, onOutcome } = options;
  const realTime = steps.filter(({ tier }) => !isDeterministic(tier));
  // A quick test may wait for a child process, so it must not starve. It therefore runs last.
  const deterministic = ['slow', 'quick'].flatMap((tier) => steps.filter((step) => step.tier === tier));
  const realTimeEnd = new AbortController();
  const timedOut: { step: Step; result: StepResult }[] = [];
  const drain = async (queue: Step[], yields = AbortSignal.abort()): Promise<void> => {
    for (let step = queue.shift(); step !== undefined; step = queue.shift()) {
      if (step.installs.length > 0) await installed;
      const result = await run(step, step.command, yields);
      if (findRepeats(result).length > 0) timedOut.push({ step, result });
      else onOutcome({ step, hasPassed: result.failure === undefined, result, repeats: [] });
    }
  };
  const installed: Promise<void> = drain(install === undefined ? [] : [install]);
  const runRealTime = async (): Promise<void> => {
    await installed;
    await Promise.all(Array.from({ length: REAL_TIME_STEPS }, () => drain(realTime)));
    realTimeEnd.abort();
    await drain(deterministic);
  };
  if (realTime.length === 0) realTimeEnd.abort();
  await Promise.all([runRealTime(), drain(deterministic, realTimeEnd.signal)]);

  for (const { step, result } of timedOut) {
    const repeats: StepResult[] = [];
    for (const command of findRepeats(result)) repeats.push(await run(step, command, AbortSignal.abort()));
    onOutcome({ step, hasPassed: repeats.every(({ failure }) => failure === undefined), result, repeats });
  }
}

/** Returns the commands of the cases that may run again. Returns none if anything else has failed. */
function findRepeats({ failure, report }: StepResult): string[] {
  const failed = report?.cases.filter(({ status }) => status === 'failed') ?? [];
  if (failure !== 'status 1' || !failed.every(({ timedOut }) => timedOut === true)) return [];
  const commands = [...new Set(failed.map(({ replay }) => replay))];
  return commands.length > MAX_REPEATS ? [] : commands;
}
