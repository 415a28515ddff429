// Finds the CLI's own program, for a command that runs other commands as child processes.
import { siblingProgram } from '@moldau/runtime/node/worker-thread';

/** It is in the directory of this module, both in a checkout and in the bundle. */
export const MAIN_PROGRAM = siblingProgram(import.meta.url, 'main');
