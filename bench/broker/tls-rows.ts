// The rows with TLS, which production uses. With TLS, Kafka cannot send a segment with `sendfile`.
//
// They run on a new server with a second listener, so that no other row pays for that listener.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createTestCa } from '@moldau/runtime/test-support';
import { isKafka } from '../systems/system.ts';
import { RECORD_BYTES } from './limits.ts';
import type { Row, Session } from './session.ts';

const PARTITIONS = 12;
const REPLAYED_RECORDS = 500_000;

interface TlsListener {
  readonly address: string;
  readonly ca: string;
  /** The properties file of a Java client. */
  readonly configFile: string;
}

const produceWithTls: Row = {
  id: 'tls-produce',
  title: `TLS, Java default producer, ${PARTITIONS} partitions`,
  usesJava: true,
  comparesDurability: true,
  async measure(session) {
    const listener = await startTlsListener(session);
    const topic = await session.createTopic('tls-produce', PARTITIONS);
    await session.atFullSpeed(50_000, async (records) => ({
      recordsPerSecond: await produce(session, listener, topic, records),
    }));
  },
};

const replayWithTls: Row = {
  id: 'tls-replay',
  title: `TLS, Java consumer, replay of ${PARTITIONS} partitions`,
  usesJava: true,
  async measure(session) {
    const listener = await startTlsListener(session);
    const topic = await session.createTopic('tls-replay', PARTITIONS);
    const records = session.scaled(REPLAYED_RECORDS);
    await produce(session, listener, topic, records);
    await session.whenWarm(() =>
      session.withCpu(records, async () => ({
        recordsPerSecond: await session.setup.java.consume(
          listener.address,
          topic,
          records,
          listener.configFile,
        ),
      })),
    );
  },
};

export const TLS_ROWS: readonly Row[] = [produceWithTls, replayWithTls];

/** Returns the records per second. */
async function produce(
  session: Session,
  { address, configFile }: TlsListener,
  topic: string,
  records: number,
): Promise<number> {
  const load = { topic, records, recordSize: RECORD_BYTES, warmupRecords: 0, configFile };
  return (await session.setup.java.produce(address, load)).recordsPerSecond;
}

export function startTlsListener(session: Session): Promise<TlsListener> {
  return session.once('TLS listener', async () => {
    const ca = createTestCa();
    if (ca === undefined) throw new Error('The rows with TLS need openssl. Install it.');
    const write = (name: string, ...lines: string[]): string => {
      const file = join(session.setup.dataDir, `${session.system.name}-${name}`);
      writeFileSync(file, lines.join('\n'));
      return file;
    };
    const { cert, key } = ca.sign('/CN=localhost');
    // `serverPort` has reserved the next port, and that of Kafka's controller.
    const tlsAddress = (port: number): string => `127.0.0.1:${port + 1}`;
    await session.replaceServer((port) => {
      const listeners = `PLAINTEXT://127.0.0.1:${port},SSL://${tlsAddress(port)}`;
      const controller = isKafka(session.system.name) ? `,CONTROLLER://127.0.0.1:${port + 1_000}` : '';
      return [
        `listeners=${listeners}${controller}`,
        `advertised.listeners=${listeners}`,
        'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT',
        'ssl.keystore.type=PEM',
        `ssl.keystore.location=${write('keystore.pem', key, cert)}`,
      ];
    });
    const configFile = write(
      'client.properties',
      'security.protocol=SSL',
      'ssl.truststore.type=PEM',
      `ssl.truststore.location=${write('ca.pem', ca.cert)}`,
    );
    return { address: tlsAddress(session.server.port), ca: ca.cert, configFile };
  });
}
