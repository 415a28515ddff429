// Finds a port for a benchmark server. The range is below the ephemeral ports, so that no outgoing connection
// takes the port before the server starts. Kafka's controller listens 1,000 ports above its broker, so both
// must be free.
import { isFree } from '../test/crash/free-ports.ts';

const LOWEST = 21_000;
const HIGHEST = 31_000;
const CONTROLLER_OFFSET = 1_000;
const ATTEMPTS = 50;

export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const port = LOWEST + Math.floor(Math.random() * (HIGHEST - LOWEST));
    if ((await isFree(port)) && (await isFree(port + CONTROLLER_OFFSET))) return port;
  }
  throw new Error(`no free port between ${LOWEST} and ${HIGHEST} on 127.0.0.1 after ${ATTEMPTS} attempts`);
}
