// Slowloris: declares a large frame, sends part of it, and then sends one byte at a time. The partial frames
// occupy the request memory that all clients share.
import { RawConnection } from '../../../harness/raw-connection.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import type { Attack, AttackHarness } from '../harness.ts';

/** Within socket.request.max.bytes. */
const DECLARED_BYTES = 100_000_000;
const CHUNK = Buffer.alloc(1_000_000);
/** Number of concurrent connections, and how much each sends. */
const ROUNDS = [
  { connections: 3, megabytes: 90 },
  { connections: 20, megabytes: 90 },
  { connections: 500, megabytes: 0 },
];
/** A connection stops sending if the broker does not accept a chunk within this time. */
const SEND_TIMEOUT_MS = 1000;
const SLOW_BYTES = 10;
const BYTE_INTERVAL_MS = 200;

export const slowloris: Attack = {
  name: 'slowloris',
  weight: 2,
  short: ROUNDS.length,
  async run(harness) {
    const done: number[] = [];
    for (const round of ROUNDS) {
      if (harness.exhausted) break;
      await harness.attempt(() => sendPartialFrames(harness, round));
      done.push(round.connections);
    }
    return `${done.join(', ')} connections`;
  },
};

async function sendPartialFrames(
  harness: AttackHarness,
  { connections, megabytes }: (typeof ROUNDS)[0],
): Promise<void> {
  const length = Buffer.alloc(4);
  length.writeInt32BE(DECLARED_BYTES);
  const all = await Promise.all(
    Array.from({ length: connections }, async () => {
      const connection = await RawConnection.open(harness.broker.port);
      await connection.send(length);
      return connection;
    }),
  );
  let sending = all;
  for (let sent = 0; sent < megabytes && sending.length > 0; sent++) {
    const accepted = await Promise.all(sending.map((connection) => connection.send(CHUNK, SEND_TIMEOUT_MS)));
    sending = sending.filter((_, index) => accepted[index]);
  }
  for (let times = 0; times < SLOW_BYTES; times++) {
    await stimulusDelay(BYTE_INTERVAL_MS);
    // Skip the blocked connections, whose bytes would only queue up in this process.
    for (const connection of sending) void connection.send(CHUNK.subarray(0, 1));
  }
  const amount = `${connections} connections, ${megabytes} MB of ${DECLARED_BYTES / 1e6} MB each`;
  await harness.checkHealth({ api: 'none', where: 'partial frames', amount });
  for (const connection of all) connection[Symbol.dispose]();
}
