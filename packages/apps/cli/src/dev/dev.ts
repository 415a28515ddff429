// `moldau dev`: runs a local broker, and keeps it and the generated types in line with moldau.yaml.
//
//   start the broker ──> apply ──> generate types ──> wait for a change ──┐
//                          ^──────────────────────────────────────────────┘
//
// Invariants:
// - After the start, an invalid file or a failed apply leaves the broker running.
// - A change during an apply causes another one.

import { statSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { formatSetVariable } from '@moldau/primitives/shell-quote';
import { type Project, ProjectError, readProject } from '@moldau/project';
import type { Command } from 'commander';
import { waitForAbort } from '../command/abort.ts';
import { addYesOption, commandAction, type CommandContext } from '../command/client-command.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { collectAssignments } from '../command/option-values.ts';
import { CreatedSlots } from './created-slots.ts';
import { DevBroker, type DevOptions } from './dev-broker.ts';
import { DEV_PATHS, lockDevDirectory, PROJECT_FILE } from './dev-directory.ts';
import { addDevReset } from './reset.ts';
import { findTypesDirectory, writeTypes } from './write-types.ts';

/** Reading the project again also notices files that it refers to, including those that were missing. */
const POLL_INTERVAL_MS = 500;

interface Revision {
  readonly project: Project | ProjectError;
  /** Changes with the content of any file of the project, and when moldau.yaml is saved. */
  readonly id: string;
}

export function addDev(parent: Command): void {
  const command = addYesOption(parent.command('dev'))
    // commander gives the --yes of `dev reset --yes` to this command.
    .hook('preSubcommand', (dev, reset) => void reset.setOptionValue('yes', dev.getOptionValue('yes')))
    .description(
      `Run a local broker and the connectors of ./${PROJECT_FILE}. Whenever the file changes, apply it and ` +
        `generate types in ${DEV_PATHS.types}. The data is in ${DEV_PATHS.root}.`,
    )
    .option('--secure', "enable TLS and authentication, and enforce the services' permissions")
    .option('--reset-security', 'pass once to go on without --secure')
    .option('--listen <host:port>', 'address of the broker (default: localhost:9092)')
    .option('--http <host:port>', 'address of the console (default: localhost:9080, or a free port)')
    .option(
      '--collector <host:port>',
      'address that receives clicks (default: port 9070 on the host of --http)',
    )
    .option('--connect-dir <dir>', 'the only directory that connectors may use', DEV_PATHS.files)
    .option('--set <key=value>', 'set a broker config; may be repeated', collectAssignments)
    .action(commandAction<DevOptions>(runDev));
  addDevReset(command);
}

async function runDev(context: CommandContext, options: DevOptions): Promise<ExitCode> {
  if (statSync(PROJECT_FILE, { throwIfNoEntry: false }) === undefined)
    throw usageFailure(
      `There is no ${PROJECT_FILE} in ${process.cwd()}.`,
      'Create a project with "moldau init DIR".',
    );
  const { project } = readRevision();
  if (project instanceof ProjectError) {
    reportProblems(context, project);
    return EXIT.usage;
  }
  await using stack = new AsyncDisposableStack();
  stack.use(await lockDevDirectory());
  const slots = new CreatedSlots(DEV_PATHS.slots);
  slots.learnConfigs(project.connectors);
  const broker = stack.use(new DevBroker(options, (entry) => slots.onLog(entry)));
  const addresses = await Promise.race([broker.ready, waitForAbort(context.signal)]);
  if (addresses === undefined) return EXIT.ok;
  const lines = Object.entries({
    ...addresses,
    Login: options.secure && `admin, with the password in ${DEV_PATHS.data}/security/admin.password`,
    Files: options.connectDir,
    CLI: formatSetVariable('MOLDAU_CONFIG', DEV_PATHS.profiles),
  }).map(([label, value]) => (value ? `  ${`${label}:`.padEnd(10)}${value}\n` : ''));
  context.note(`\n${lines.join('')}`);

  const exit = new AbortController();
  void broker.exited.then(() => exit.abort());
  const signal = AbortSignal.any([context.signal, exit.signal]);
  try {
    for await (const changed of watchProject(signal)) {
      if (changed instanceof ProjectError) reportProblems(context, changed);
      else {
        slots.learnConfigs(changed.connectors);
        await applyProject(context, broker, changed, signal);
      }
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  if (!context.signal.aborted) throw new CommandFailure(EXIT.failed, 'The broker has stopped.');
  return EXIT.ok;
}

async function applyProject(
  context: CommandContext,
  broker: DevBroker,
  project: Project,
  signal: AbortSignal,
): Promise<void> {
  const exitCode = await broker.apply(signal);
  // The code needs its types even if a connector has failed. But an apply can also fail before the worker has
  // validated the file and the user has confirmed it. A source's config could then send any file to its host.
  if (exitCode === EXIT.ok || (exitCode === EXIT.failed && (await broker.matchesFile(signal))))
    await writeTypes(project, findTypesDirectory('.'), () => broker.registry(signal), context);
  context.note(exitCode === EXIT.ok ? `Ready. Watching ${PROJECT_FILE}.` : `Save ${PROJECT_FILE} to retry.`);
}

/** Yields the project now, and after each change. */
async function* watchProject(signal: AbortSignal): AsyncIterable<Revision['project']> {
  let yielded: string | undefined;
  for (let previous = readRevision().id; ; await delay(POLL_INTERVAL_MS, undefined, { signal })) {
    const { project, id } = readRevision();
    // An editor can be in the middle of writing, so wait for two equal reads.
    const isNew = id === previous && id !== yielded;
    previous = id;
    if (!isNew) continue;
    yielded = id;
    yield project;
  }
}

function readRevision(): Revision {
  const savedAt = statSync(PROJECT_FILE, { throwIfNoEntry: false })?.mtimeMs;
  let project: Revision['project'];
  try {
    project = readProject(PROJECT_FILE);
  } catch (error) {
    if (!(error instanceof ProjectError)) throw error;
    project = error;
  }
  return { project, id: JSON.stringify([savedAt, project]) };
}

function reportProblems(context: CommandContext, { problems }: ProjectError): void {
  for (const problem of problems) context.reportError(usageFailure(problem));
}
