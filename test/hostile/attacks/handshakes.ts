// Sends corrupted TLS and SASL handshakes, with bytes that are flipped, truncated, repeated or random.
import { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { mutateFrame, randomBytes } from '../../fuzz/mutate-frame.ts';
import type { Arena } from '../arena.ts';
import type { Attack } from '../attack.ts';
import { Connection } from '../connection.ts';
import { handshake, says } from '../login-frames.ts';

/** Connections per attempt. */
const CONNECTIONS = 500;
const AT_ONCE = 50;
const PATIENCE_MS = 200;

const LOGINS: readonly (readonly Buffer[])[] = [
  [handshake('PLAIN'), says('\0user\0wrong')],
  [handshake('SCRAM-SHA-256'), says('n,,n=user,r=abcdefgh'), says('c=biws,r=abcdefgh,p=AAAA')],
  [handshake('SCRAM-SHA-256'), says('n,,n=AAECAwQFBgcICQoLDA0ODw,r=abcdefgh,tokenauth=true')],
];

export const handshakes: Attack = {
  name: 'handshakes',
  weight: 1,
  short: 1,
  async run(arena) {
    const hello = await clientHello();
    let rounds = 0;
    while (!arena.over) {
      rounds += 1;
      await arena.attempt(() => spoiled(arena, hello));
    }
    return `${rounds * CONNECTIONS} corrupted handshakes`;
  },
};

async function spoiled(arena: Arena, hello: Buffer): Promise<void> {
  let left = CONNECTIONS;
  const one = async (): Promise<void> => {
    while (left-- > 0) {
      const isTls = arena.random(2) === 0;
      const connection = await Connection.open(isTls ? arena.broker.tlsPort : arena.broker.loginPort);
      for (const bytes of isTls ? spoiledHello(arena, hello) : spoiledLogin(arena)) {
        await connection.send(bytes);
        if ((await connection.answer(PATIENCE_MS)).kind !== 'frame') break;
      }
      connection[Symbol.dispose]();
    }
  };
  const deed = { api: 'SaslHandshake', where: 'corrupted handshakes', amount: `${CONNECTIONS} connections` };
  await Promise.all([...Array.from({ length: AT_ONCE }, one), arena.judge(deed)]);
  await arena.judge(deed);
}

/** Returns a SASL exchange with one corrupted message. The later messages are still sent. */
function spoiledLogin({ random }: Arena): readonly Buffer[] {
  const login = LOGINS[random(LOGINS.length)] as readonly Buffer[];
  const at = random(login.length);
  return login.map((frame, index) => (index === at ? mutateFrame(frame, random) : frame));
}

/**
 * Corrupts a ClientHello but keeps the five-byte TLS record header, so that the broker parses the content.
 */
function spoiledHello({ random }: Arena, hello: Buffer): readonly Buffer[] {
  const bytes = Buffer.from(hello);
  for (let count = 1 + random(8); count > 0; count--) bytes[5 + random(bytes.length - 5)] = random(256);
  if (random(4) === 0) return [bytes.subarray(0, random(bytes.length)), randomBytes(random, 100)];
  return [bytes, randomBytes(random, random(2000))];
}

/** Captures a real TLS ClientHello. */
function clientHello(): Promise<Buffer> {
  return new Promise((resolve) => {
    const wire = new Duplex({
      read() {},
      write(bytes: Buffer, _encoding, done) {
        resolve(bytes);
        done();
        wire.destroy();
      },
    });
    connect({ socket: wire, servername: 'localhost' }).on('error', () => {});
  });
}
