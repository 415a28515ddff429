// Finds the programs that the server starts as child processes.
import { siblingProgram } from '@moldau/runtime/node/worker-thread';

/** Returns the file to fork. It is in the directory of this module, both in a checkout and in the bundle. */
export function programPath(name: 'broker-process' | 'connect-process' | 'console-process'): string {
  return siblingProgram(import.meta.url, name);
}
