// Finds a port for a benchmark server. The range is below the ephemeral ports, so that no outgoing connection
// takes the port before the server starts. Kafka's controller listens 1,000 ports above its broker, so both
// must be free.
import { isFree } from '../test/crash/free-ports.ts';

const MIN_PORT = 21_000;
const MAX_PORT = 31_000;
const CONTROLLER_OFFSET = 1_000;
const MAX_PORT_ATTEMPTS = 50;

export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < MAX_PORT_ATTEMPTS; attempt++) {
    const port = MIN_PORT + Math.floor(Math.random() * (MAX_PORT - MIN_PORT));
    if ((await isFree(port)) && (await isFree(port + CONTROLLER_OFFSET))) return port;
  }
  throw new Error(`no free port between ${MIN_PORT} and ${MAX_PORT} on 127.0.0.1 after ${MAX_PORT_ATTEMPTS} attempts`);
}
