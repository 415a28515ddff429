// Installs the JavaScript clients and the data set. They are in a separate package, so that the project does
// not depend on them.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { interopDirectory, installOnce } from '../../harness/install-cache.ts';
import { requireCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';

export const nodeClientsDirectory: string = join(interopDirectory, 'clients-node');

/** Installs the lock file's packages, unless they are already installed. */
export async function installNodeClients(): Promise<void> {
  const modules = join(nodeClientsDirectory, 'node_modules');
  const npm = requireCommand(['npm'], 'install the JavaScript clients');
  await installOnce('clients-node', modules, [join(nodeClientsDirectory, 'package-lock.json')], async () => {
    await runCommand(npm, ['ci', '--no-audit', '--no-fund', '--loglevel=error'], {
      cwd: nodeClientsDirectory,
      deadlineMs: 300_000,
    });
    if (!existsSync(modules)) throw new Error(`npm ci did not create ${modules}`);
  });
}
