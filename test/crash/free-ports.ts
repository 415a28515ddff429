// Ports for servers of tests: for those that take seconds to start, and those that are killed and come back on the same one.
//
// That nobody listens on a port does not make it free: another suite may have been given it a moment ago. So ports come in
// blocks, and a block belongs to the process that listens on its first port, which it does for as long as it lives.
//
//   [ 20000 held | 20001 ... 20031 given out ][ 20032 held by another process | ... ]
import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:net';

/** Below the range from which systems take ports for outgoing connections: nobody may take one while the broker is down. */
const FIRST_PORT = 20_000;
const BLOCK = 32;
const BLOCKS = 312;

/** What is left of the newest block of this process. */
let left = { from: 0, to: 0 };
/** The block to try next. Processes begin at different ones, so that what an ended one left behind has time to go. */
let nextBlock = process.pid % BLOCKS;

/** The first of `count` ports in a row that nobody listens on, and that no living process was given before. */
export async function freePorts(count: number): Promise<number> {
  assert(count < BLOCK, `at most ${BLOCK - 1} ports in a row`);
  for (;;) {
    if (left.from + count > left.to) left = await holdBlock();
    const first = left.from;
    left.from += count;
    const free = await Promise.all(Array.from({ length: count }, (_, index) => isFree(first + index)));
    if (free.every(Boolean)) return first;
  }
}

export async function isFree(port: number): Promise<boolean> {
  const server = await listenOn(port);
  if (server !== undefined) await new Promise((resolve) => server.close(resolve));
  return server !== undefined;
}

async function holdBlock(): Promise<typeof left> {
  for (let tries = 0; tries < BLOCKS; tries++) {
    const first = FIRST_PORT + (nextBlock++ % BLOCKS) * BLOCK;
    if ((await listenOn(first))?.unref() !== undefined) return { from: first + 1, to: first + BLOCK };
  }
  throw new Error(`all ports from ${FIRST_PORT} to ${FIRST_PORT + BLOCKS * BLOCK} are taken`);
}

function listenOn(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
