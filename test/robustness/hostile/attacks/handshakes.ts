// Sends corrupted TLS and SASL handshakes, with bytes that are flipped, truncated, repeated or random.
import { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { mutateFrame, randomBytes } from '../../fuzz/mutate-frame.ts';
import { RawConnection } from '../../../harness/raw-connection.ts';
import type { Attack, AttackHarness } from '../harness.ts';
import { authenticateFrame, handshakeFrame } from '../sasl-frames.ts';

/** Connections per attempt. */
const CONNECTIONS = 500;
const CONCURRENCY = 50;
const TIMEOUT_MS = 200;

const SASL_EXCHANGES: readonly (readonly Buffer[])[] = [
  [handshakeFrame('PLAIN'), authenticateFrame('\0user\0wrong')],
  [
    handshakeFrame('SCRAM-SHA-256'),
    authenticateFrame('n,,n=user,r=abcdefgh'),
    authenticateFrame('c=biws,r=abcdefgh,p=AAAA'),
  ],
  [
    handshakeFrame('SCRAM-SHA-256'),
    authenticateFrame('n,,n=AAECAwQFBgcICQoLDA0ODw,r=abcdefgh,tokenauth=true'),
  ],
];

export const handshakes: Attack = {
  name: 'handshakes',
  weight: 1,
  short: 1,
  async run(harness) {
    const hello = await clientHello();
    let rounds = 0;
    while (!harness.exhausted) {
      rounds += 1;
      await harness.attempt(() => sendCorruptedHandshakes(harness, hello));
    }
    return `${rounds * CONNECTIONS} corrupted handshakes`;
  },
};

async function sendCorruptedHandshakes(harness: AttackHarness, hello: Buffer): Promise<void> {
  let remaining = CONNECTIONS;
  const worker = async (): Promise<void> => {
    while (remaining-- > 0) {
      const isTls = harness.random(2) === 0;
      const connection = await RawConnection.open(isTls ? harness.broker.tlsPort : harness.broker.saslPort);
      for (const bytes of isTls ? corruptedHello(harness, hello) : corruptedSaslExchange(harness)) {
        await connection.send(bytes);
        if ((await connection.read(TIMEOUT_MS)).kind !== 'frame') break;
      }
      connection[Symbol.dispose]();
    }
  };
  const label = { api: 'SaslHandshake', where: 'corrupted handshakes', amount: `${CONNECTIONS} connections` };
  await Promise.all([...Array.from({ length: CONCURRENCY }, worker), harness.checkHealth(label)]);
  await harness.checkHealth(label);
}

/** Returns a SASL exchange with one corrupted message. The later messages are still sent. */
function corruptedSaslExchange({ random }: AttackHarness): readonly Buffer[] {
  const frames = SASL_EXCHANGES[random(SASL_EXCHANGES.length)] as readonly Buffer[];
  const at = random(frames.length);
  return frames.map((frame, index) => (index === at ? mutateFrame(frame, random) : frame));
}

/**
 * Corrupts a ClientHello but keeps the five-byte TLS record header, so that the broker parses the content.
 */
function corruptedHello({ random }: AttackHarness, hello: Buffer): readonly Buffer[] {
  const bytes = Buffer.from(hello);
  for (let count = 1 + random(8); count > 0; count--) bytes[5 + random(bytes.length - 5)] = random(256);
  if (random(4) === 0) return [bytes.subarray(0, random(bytes.length)), randomBytes(random, 100)];
  return [bytes, randomBytes(random, random(2000))];
}

/** Captures a real TLS ClientHello. */
function clientHello(): Promise<Buffer> {
  return new Promise((resolve) => {
    const socket = new Duplex({
      read() {},
      write(bytes: Buffer, _encoding, done) {
        resolve(bytes);
        done();
        socket.destroy();
      },
    });
    connect({ socket, servername: 'localhost' }).on('error', () => {});
  });
}
