// Runs npm on any platform.
import { execFileSync } from 'node:child_process';

/**
 * Runs npm in `cwd`, and returns its standard output.
 * @throws Error if npm fails
 */
export function runNpm(cwd: string, args: readonly string[]): string {
  // On Windows, npm is a batch file. The option `shell` would pass the arguments without quotes.
  const [command, ...prefix] = process.platform === 'win32' ? ['cmd.exe', '/d', '/c', 'npm'] : ['npm'];
  return execFileSync(command, [...prefix, ...args], {
    cwd,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
}
