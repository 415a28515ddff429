// `moldau apply`: shows how a cluster differs from a project file, and makes it match.
//
// Invariants:
// - Nothing is changed before the whole plan is valid, shown and, if it has a risk, confirmed.
// - A dry run contacts no connector's destination, so it is safe for an unreviewed file.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Plan, Project, Target } from '@moldau/project';
import type { Command } from 'commander';
import { addYesOption, commandAction, type CommandContext } from '../command/client-command.ts';
import { CommandFailure, explainError, isRetriable, usageFailure } from '../command/command-failure.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { parseDuration } from '../command/option-values.ts';
import { rejectLinks } from '../command/symbolic-links.ts';
import type { WorkerOptions } from '../connect/worker-options.ts';
import { pluralize } from '../output/format.ts';
import { formatPlan, needsConfirmation } from './plan-view.ts';
import { createServiceTarget } from './service-target.ts';
import { createTarget, targetCommand } from './target.ts';
import { type Outcome, waitForConnectors } from './wait-for-connectors.ts';

interface ApplyOptions extends WorkerOptions {
  readonly file: string;
  readonly envDir?: string | false;
  readonly dryRun?: boolean;
  readonly takeover?: boolean;
  readonly wait?: number;
}

const ENV_DIRECTORY = '.moldau/services';
const RETRY_INTERVAL_MS = 1000;
/** How long connectors may take to start, unless --wait is longer. */
const START_TIMEOUT_MS = 60_000;

export function addApply(parent: Command): void {
  addYesOption(targetCommand(parent, 'apply'))
    .description(
      'Make the topics, schemas, queues, connectors and services of a cluster match a project file. Shows ' +
        'the plan, and asks before a change that can delete data or break a running application. Fails if ' +
        'a connector does not start.',
    )
    .option('-f, --file <file>', 'the project file; - for standard input', 'moldau.yaml')
    .option('--dry-run', `only show the plan, and exit with ${EXIT.different} if it has changes`)
    .option('--takeover', 'let the sinks take their destinations from another cluster, after a confirmation')
    .option(
      '--env-dir <dir>',
      `for the services' env files and passwords (default: ${ENV_DIRECTORY} beside the file)`,
    )
    .option('--no-env-dir', 'write no files, so that each service needs a password')
    .option(
      '--wait <duration>',
      'keep trying for this long while the cluster is unavailable or a connector starts',
      parseDuration,
    )
    .action(
      commandAction<ApplyOptions>(async (context, options) => {
        const { file, dryRun = false, takeover: takesOver = false, wait = 0 } = options;
        if (dryRun && takesOver)
          throw usageFailure('--dry-run contacts no destination, so it cannot be combined with --takeover.');
        if (file !== '-' && !existsSync(file))
          throw usageFailure(
            `There is no file ${file}.`,
            'Name one with -f. "moldau export" writes the file for an existing cluster.',
          );
        const { planProject, ProjectError, readProject } = await import('@moldau/project');
        try {
          const project =
            file === '-' ? readProject('stdin', { text: await text(process.stdin) }) : readProject(file);
          const { envDir = join(project.directory, ENV_DIRECTORY) } = options;
          // Only a project with a name has files for services.
          if (options.envDir === undefined && project.name !== undefined)
            rejectLinks(project.directory, [ENV_DIRECTORY]);
          const target = await createTarget(context, options);
          const changed = new Set<string>();
          const exitCode = await retryWhileUnavailable(context, wait, async () => {
            const services = await createServiceTarget(context, options, project, envDir);
            const plan = await planProject(project, {
              ...target,
              services,
              probesConnectors: !dryRun,
              takesOver,
            });
            for (const { kind, name } of plan.changes) if (kind === 'connector') changed.add(name);
            return showAndApply(context, plan, dryRun);
          });
          if (dryRun) return exitCode;
          return await checkConnectors(context, project, target, changed, Math.max(wait, START_TIMEOUT_MS));
        } catch (error) {
          if (!(error instanceof ProjectError)) throw error;
          for (const problem of error.problems) context.reportError(usageFailure(problem));
          // With --wait, an earlier attempt may have applied a part.
          if (wait === 0) context.note('Nothing was changed.');
          return EXIT.usage;
        }
      }),
    );
}

async function showAndApply(context: CommandContext, plan: Plan, dryRun: boolean): Promise<ExitCode> {
  const changes = plan.changes.map((change) => ({ risks: [], breaks: [], ...change, apply: undefined }));
  await context.output.show({
    data: { changes, notes: plan.notes },
    tables: [formatPlan(plan, context.terminal)],
  });
  if (changes.length === 0 && !dryRun) plan.writeFiles();
  if (changes.length === 0) return EXIT.ok;
  if (dryRun) return EXIT.different;
  const risky = plan.changes.filter(needsConfirmation).map(({ kind, name }) => `${kind} ${name}`);
  if (risky.length > 0) await context.confirm(`The plan has risks for ${risky.join(', ')}.`);
  else if (context.terminal.canPrompt && plan.changes.some(({ publishes }) => publishes !== undefined))
    await context.confirm('A source of this plan will publish the data of its database.');
  const { applyPlan } = await import('@moldau/project');
  const total = pluralize(changes.length, 'change');
  let applied = 0;
  try {
    await applyPlan(plan, () => {
      if (++applied < changes.length) context.signal.throwIfAborted();
    });
  } catch (error) {
    if (applied === changes.length) throw error;
    const { kind, name } = changes[applied]!;
    context.note(`Stopped at ${kind} ${name}, after ${applied} of ${total}. The next apply continues there.`);
    throw error;
  }
  context.note(`Applied ${total}.`);
  return EXIT.ok;
}

async function checkConnectors(
  context: CommandContext,
  { connectors }: Project,
  target: Target,
  changed: ReadonlySet<string>,
  timeoutMs: number,
): Promise<ExitCode> {
  const names = connectors.filter(({ absent }) => !absent).map(({ name }) => name);
  if (names.length === 0) return EXIT.ok;
  const { hideSecrets } = await import('@moldau/project');
  const describe = ({ name, reason }: Outcome, predicate: string): string =>
    `The connector ${name} ${predicate}${reason === undefined ? '.' : `: ${hideSecrets(reason, ...connectors)}`}`;
  const outcomes = await waitForConnectors({
    worker: await target.connect(),
    names,
    changed,
    timeoutMs,
    monotonic: () => performance.now(),
    sleep: (ms) => sleep(ms, undefined, { signal: context.signal }),
    onDelay: (outcome) => context.note(describe(outcome, 'is still starting')),
  });
  let exitCode: ExitCode = EXIT.ok;
  const fail = (message: string, hint: string): void => {
    exitCode = EXIT.failed;
    context.reportError(new CommandFailure(exitCode, message, hint));
  };
  for (const outcome of outcomes) {
    const { name, state } = outcome;
    if (state === 'failed')
      fail(
        describe(outcome, 'has failed'),
        `Correct its config, or remove the cause and run "moldau connect restart ${name}".`,
      );
    else if (state === 'starting')
      fail(
        describe(outcome, `has not started within ${timeoutMs / 1000} s`),
        'It keeps trying. To wait longer, use --wait.',
      );
    else if (state !== 'running') context.note(describe(outcome, `is ${state}`));
  }
  return exitCode;
}

async function retryWhileUnavailable(
  context: CommandContext,
  waitMs: number,
  run: () => Promise<ExitCode>,
): Promise<ExitCode> {
  const deadline = performance.now() + waitMs;
  let reported: string | undefined;
  for (;;)
    try {
      return await run();
    } catch (error) {
      const { exitCode, message, code } = explainError(error);
      // A running producer can auto-create a topic after the plan.
      const isTransient =
        exitCode === EXIT.unreachable ||
        isRetriable(error) ||
        code === 'TIMED_OUT' ||
        code === 'CONCURRENT_APPLY' ||
        code === 'TOPIC_ALREADY_EXISTS';
      if (!isTransient || performance.now() >= deadline) throw error;
      if (message !== reported) context.note(`Waiting for the cluster: ${message}`);
      reported = message;
      await sleep(RETRY_INTERVAL_MS, undefined, { signal: context.signal });
    }
}
