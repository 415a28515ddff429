// Runs the shell blocks of the guides.

import { ProgramProcess } from '@moldau/runtime/test-support';
import { runCommand } from '../../../harness/run-command.ts';
import { CLI } from '../../../harness/serve-command.ts';

/** These commands ask for a confirmation, which a test cannot give without a terminal. */
const CONFIRMED = /^moldau (?:groups seek|queues purge|schemas delete|connect reset|streams reset) [^#\n]*/gm;
const PRELUDE = 'exec 2>&1; moldau() { "$TEST_NODE" "$TEST_CLI" "$@"; }';

interface Shell {
  readonly directory: string;
  readonly brokers: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** Resolves to stdout and stderr. Rejects if any command fails. */
export function runCommands(script: string, shell: Shell): Promise<string> {
  const confirmed = script.replaceAll(CONFIRMED, '$& --yes ');
  return runCommand('bash', ['-eo', 'pipefail', '-c', `${PRELUDE}\n${confirmed}`], {
    cwd: shell.directory,
    awaitsData: true,
    env: toEnvironment(shell),
  });
}

/** Starts a `moldau` command that keeps running, and waits for its READY line, which can have a URL. */
export async function startCommand(line: string, shell: Shell) {
  const program = new ProgramProcess({
    name: line,
    command: ['bash', '-c', line.replace(/^moldau /, 'exec "$TEST_NODE" "$TEST_CLI" ')],
    cwd: shell.directory,
    env: { ...process.env, ...toEnvironment(shell) },
    readyPattern: /^READY ?(.*)/,
  });
  const url = await program.ready();
  return { program, url, [Symbol.asyncDispose]: async () => void (await program.terminate(60_000)) };
}

function toEnvironment({ directory, brokers, env }: Shell): NodeJS.ProcessEnv {
  return {
    TEST_NODE: process.execPath,
    TEST_CLI: CLI,
    XDG_CONFIG_HOME: directory,
    MOLDAU_PROFILE: undefined,
    MOLDAU_BROKERS: brokers.join(),
    ...env,
  };
}
