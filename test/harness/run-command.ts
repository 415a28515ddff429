// Runs a command to completion.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { TimeoutError } from '@moldau/runtime/test-support';
import { DeadlineError } from './wait.ts';

/** A command shows no progress, so its limit is longer than that of a wait. */
const COMMAND_TIMEOUT_MS = 300_000;

export interface CommandOptions {
  /** Text to write to stdin. */
  readonly input?: string | undefined;
  readonly cwd?: string;
  /** Added to the environment of this process. An undefined value removes a variable. */
  readonly env?: Readonly<NodeJS.ProcessEnv>;
  readonly deadlineMs?: number;
  /** The command can wait for records. If it overruns, one may be lost, so that is no TimeoutError. */
  readonly awaitsData?: boolean;
  /** Decides whether a status other than 0 counts as success. Default: never. */
  readonly acceptsFailure?: (status: number, stderr: string) => boolean;
}

/** Resolves to the command's stdout. Rejects with stderr and stdout if the command fails or times out. */
export function runCommand(
  command: string,
  args: readonly string[],
  options: CommandOptions = {},
): Promise<string> {
  const deadlineMs = options.deadlineMs ?? COMMAND_TIMEOUT_MS;
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      cwd: options.cwd,
      env: { ...process.env, ...options.env },
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    const out: Buffer[] = [];
    const err: Buffer[] = [];
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      child.kill('SIGKILL');
    }, deadlineMs);
    child.stdout.on('data', (bytes: Buffer) => out.push(bytes));
    child.stderr.on('data', (bytes: Buffer) => err.push(bytes));
    // Ignore a broken pipe. If the command exits without reading its input, its exit status decides.
    child.stdin.on('error', () => {});
    child.stdin.end(options.input ?? '');
    child.on('error', (cause) => {
      clearTimeout(timer);
      reject(new Error(`cannot run ${command}: ${cause.message}`, { cause }));
    });
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      const text = Buffer.concat(out).toString();
      const stderr = Buffer.concat(err).toString();
      if (code === 0 || (code !== null && options.acceptsFailure?.(code, stderr) === true))
        return resolve(text);
      const exit = timedOut
        ? `took longer than ${deadlineMs / 1000} s`
        : `ended with ${signal ?? `status ${code}`}`;
      const output = `${stderr}\n${text}`.trim().slice(-2000);
      const message = `${[command, ...args].join(' ').slice(0, 300)} ${exit}: ${output}`;
      if (!timedOut) reject(new Error(message));
      else reject(options.awaitsData ? new DeadlineError(message) : new TimeoutError(message));
    });
  });
}

/** Runs a command on this process's stdout and stderr, without a timeout. Rejects if the command fails. */
export async function runAttached(
  command: string,
  args: readonly string[],
  { cwd, env }: Pick<CommandOptions, 'cwd' | 'env'> = {},
): Promise<void> {
  const child = spawn(command, args, { cwd, env: { ...process.env, ...env }, stdio: 'inherit' });
  const kill = (): void => void child.kill();
  process.once('exit', kill);
  const [code, signal] = await once(child, 'exit').finally(() => process.off('exit', kill));
  if (code !== 0)
    throw new Error(`${command} ended with ${signal ?? `status ${code}`}. See its output above.`);
}
