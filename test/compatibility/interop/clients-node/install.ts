// Installs the JavaScript clients and the data set. They are in a separate package, so that the project does
// not depend on them.
import { join } from 'node:path';
import { installNpmPackages, interopDirectory } from '../../../harness/install-cache.ts';

export const nodeClientsDirectory: string = join(interopDirectory, 'clients-node');

/** Installs the lock file's packages, unless they are already installed. */
export function installNodeClients(): Promise<void> {
  return installNpmPackages('clients-node', nodeClientsDirectory);
}
