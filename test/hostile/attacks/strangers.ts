// Unauthenticated clients on the SASL listener: connections that stall at different points of the exchange,
// and a flood of wrong passwords.
import { LOGIN_MS } from '@moldau/broker/server/client-session.ts';
import type { Arena } from '../arena.ts';
import type { Attack } from '../attack.ts';
import { Connection } from '../connection.ts';
import { handshake, says } from '../login-frames.ts';

const UNFINISHED = 1000;
const FAILED_LOGINS = 500;
const ROUNDS = 20;
const AT_ONCE = 100;
/**
 * The broker verifies the passwords from one address sequentially, which is slow on a busy machine. Wait
 * until its own authentication timeout.
 */
const PATIENCE_MS = LOGIN_MS;

/** The prefixes after which a connection stalls, from nothing to all messages but the last. */
const BEGINNINGS: readonly (readonly Uint8Array[])[] = [
  [],
  [handshake('PLAIN').subarray(0, 9)],
  [handshake('PLAIN')],
  [handshake('SCRAM-SHA-256'), says('n,,n=nobody,r=abcdefgh')],
];

export const strangers: Attack = {
  name: 'unauthenticated',
  weight: 1,
  short: 2,
  async run(arena) {
    await arena.attempt(() => unfinished(arena));
    let rounds = 0;
    while (rounds < ROUNDS && !arena.over) {
      rounds += 1;
      await arena.attempt(() => failedLogins(arena, FAILED_LOGINS));
    }
    return `${UNFINISHED} stalled authentications, ${rounds * FAILED_LOGINS} failed authentications`;
  },
};

async function unfinished(arena: Arena): Promise<void> {
  const connections = await Promise.all(
    Array.from({ length: UNFINISHED }, async (_, index) => {
      const connection = await Connection.open(arena.broker.loginPort);
      for (const bytes of BEGINNINGS[index % BEGINNINGS.length]!) await connection.send(bytes);
      return connection;
    }),
  );
  await arena.judge({ api: 'SaslHandshake', where: 'stalled authentication', amount: `${UNFINISHED} connections` });
  for (const connection of connections) connection[Symbol.dispose]();
}

async function failedLogins(arena: Arena, count: number): Promise<void> {
  const deed = { api: 'SaslAuthenticate', where: 'wrong passwords', amount: `${count} attempts` };
  let left = count;
  let unanswered = 0;
  const one = async (): Promise<void> => {
    while (left-- > 0) {
      const connection = await Connection.open(arena.broker.loginPort);
      await connection.send(Buffer.concat([handshake('PLAIN'), says(`\0user-${left}\0wrong`)]));
      const answers = [await connection.answer(PATIENCE_MS), await connection.answer(PATIENCE_MS)];
      if (answers.some(({ kind }) => kind !== 'frame')) unanswered += 1;
      connection[Symbol.dispose]();
    }
  };
  await Promise.all([...Array.from({ length: AT_ONCE }, one), arena.judge(deed)]);
  if (unanswered > 0) arena.findings.add({ ...deed, kind: 'no response', figure: `${unanswered} attempts` });
  await arena.judge(deed);
}
