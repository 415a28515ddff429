// Installs the JavaScript clients and the data set. They are in a separate package, so that the project does
// not depend on them.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { here, installOnce } from '../cache-folder.ts';
import { needCommand } from '../missing-tool.ts';
import { runCommand } from '../run-command.ts';

export const clientsNode: string = join(here, 'clients-node');

/** Installs the lock file's packages, unless they are already installed. */
export async function installClientsNode(): Promise<void> {
  const modules = join(clientsNode, 'node_modules');
  const npm = needCommand(['npm'], 'install the JavaScript clients');
  await installOnce('clients-node', modules, [join(clientsNode, 'package-lock.json')], async () => {
    await runCommand(npm, ['ci', '--no-audit', '--no-fund', '--loglevel=error'], {
      cwd: clientsNode,
      deadlineMs: 300_000,
    });
    if (!existsSync(modules)) throw new Error(`npm ci did not create ${modules}`);
  });
}
