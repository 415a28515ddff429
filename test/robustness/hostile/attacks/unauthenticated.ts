// Unauthenticated clients on the SASL listener: connections that stall at different points of the exchange,
// and a flood of wrong passwords.
import { AUTHENTICATION_TIMEOUT_MS } from '@moldau/broker/test-support/internals';
import { RawConnection } from '../../../harness/raw-connection.ts';
import type { Attack, AttackHarness } from '../harness.ts';
import { authenticateFrame, handshakeFrame } from '../sasl-frames.ts';

const STALLED_CONNECTIONS = 1000;
const FAILED_ATTEMPTS = 500;
const ROUNDS = 20;
const CONCURRENCY = 100;
/**
 * The broker verifies the passwords from one address sequentially, which is slow on a busy machine. Wait
 * until its own authentication timeout.
 */
const TIMEOUT_MS = AUTHENTICATION_TIMEOUT_MS;

/** The prefixes after which a connection stalls, from nothing to all messages but the last. */
const PARTIAL_EXCHANGES: readonly (readonly Uint8Array[])[] = [
  [],
  [handshakeFrame('PLAIN').subarray(0, 9)],
  [handshakeFrame('PLAIN')],
  [handshakeFrame('SCRAM-SHA-256'), authenticateFrame('n,,n=nobody,r=abcdefgh')],
];

export const unauthenticatedClients: Attack = {
  name: 'unauthenticated',
  weight: 1,
  short: 2,
  async run(harness) {
    await harness.attempt(() => stallAuthentication(harness));
    let rounds = 0;
    while (rounds < ROUNDS && !harness.exhausted) {
      rounds += 1;
      await harness.attempt(() => sendWrongPasswords(harness, FAILED_ATTEMPTS));
    }
    return `${STALLED_CONNECTIONS} stalled authentications, ${rounds * FAILED_ATTEMPTS} failed authentications`;
  },
};

async function stallAuthentication(harness: AttackHarness): Promise<void> {
  const connections = await Promise.all(
    Array.from({ length: STALLED_CONNECTIONS }, async (_, index) => {
      const connection = await RawConnection.open(harness.broker.saslPort);
      for (const bytes of PARTIAL_EXCHANGES[index % PARTIAL_EXCHANGES.length]!) await connection.send(bytes);
      return connection;
    }),
  );
  await harness.checkHealth({
    api: 'SaslHandshake',
    where: 'stalled authentication',
    amount: `${STALLED_CONNECTIONS} connections`,
  });
  for (const connection of connections) connection[Symbol.dispose]();
}

async function sendWrongPasswords(harness: AttackHarness, count: number): Promise<void> {
  const label = { api: 'SaslAuthenticate', where: 'wrong passwords', amount: `${count} attempts` };
  let remaining = count;
  let withoutResponse = 0;
  const worker = async (): Promise<void> => {
    while (remaining-- > 0) {
      const connection = await RawConnection.open(harness.broker.saslPort);
      await connection.send(
        Buffer.concat([handshakeFrame('PLAIN'), authenticateFrame(`\0user-${remaining}\0wrong`)]),
      );
      const responses = [await connection.read(TIMEOUT_MS), await connection.read(TIMEOUT_MS)];
      if (responses.some(({ kind }) => kind !== 'frame')) withoutResponse += 1;
      connection[Symbol.dispose]();
    }
  };
  await Promise.all([...Array.from({ length: CONCURRENCY }, worker), harness.checkHealth(label)]);
  if (withoutResponse > 0)
    harness.findings.add({ ...label, kind: 'no response', detail: `${withoutResponse} attempts` });
  await harness.checkHealth(label);
}
