// Installs a suite's Python packages into a virtual environment.
import { join } from 'node:path';
import { cacheDirectory, installOnce } from './cache-folder.ts';
import { MissingToolError, requireCommand } from './missing-tool.ts';
import { runCommand } from './run-command.ts';

/**
 * Creates the virtual environment `name` if necessary, and returns the path of its interpreter.
 * @throws MissingToolError if Python is not installed
 */
export async function installPythonEnvironment(name: string, requirements: string): Promise<string> {
  const python = requireCommand(['python3', 'python'], `run ${name}`);
  const environment = join(cacheDirectory, name);
  const bin = process.platform === 'win32' ? 'Scripts' : 'bin';
  const interpreter = join(environment, bin, 'python');
  await installOnce(name, environment, [requirements], async () => {
    try {
      await runCommand(python, ['-m', 'venv', '--clear', environment], { deadlineMs: 120_000 });
    } catch (cause) {
      throw new MissingToolError(`${python} cannot create a virtual environment; on Debian, install python3-venv`, {
        cause,
      });
    }
    // Use only prebuilt wheels, so that no compiler is needed.
    const install = ['-m', 'pip', 'install', '--quiet', '--only-binary', ':all:', '-r', requirements];
    await runCommand(interpreter, install, { deadlineMs: 300_000 });
  });
  return interpreter;
}
