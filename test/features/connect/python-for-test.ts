// Provides the Python environment that reads the connectors' output.
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { isSkippable } from '../../harness/missing-tool.ts';
import { installPythonEnvironment } from '../../harness/install-cache.ts';

/** Returns the interpreter's path. If Python is not available, skips the test and returns undefined. */
export async function pythonForTest(t: TestContext): Promise<string | undefined> {
  try {
    return await installPythonEnvironment('connect-readers', join(import.meta.dirname, 'requirements.txt'));
  } catch (error) {
    if (!isSkippable(error)) throw error;
    t.skip((error as Error).message);
    return undefined;
  }
}
