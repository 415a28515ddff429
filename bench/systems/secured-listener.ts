// A TLS and SCRAM listener that is added to each system, and the client configs for it.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { connect } from '@moldau/client';

export const MECHANISM = 'SCRAM-SHA-512';
export const USER = { username: 'bench', password: 'a password of the bench' };
const HOST = '127.0.0.1';
/** Offsets from the plaintext port. The controller's offset matches Kafka's start script. */
const SECURED_PORT_OFFSET = 1;
const CONTROLLER_PORT_OFFSET = 1000;
const SCRAM = 'org.apache.kafka.common.security.scram.ScramLoginModule required';

export interface SecuredListener {
  /** Returns the configs for a server with this plaintext port. */
  configs(port: number): readonly string[];
  /** The CA certificate in PEM. */
  readonly caFile: string;
  /** Client properties file for the Java tools. */
  readonly configFile: string;
}

/** @param dir directory for the certificates and the properties file */
export function createSecuredListener(dir: string): SecuredListener {
  mkdirSync(dir, { recursive: true });
  const file = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  const validity = { nowMs: Date.now(), days: 1 };
  const rootCa = createCa({ name: 'bench', ...validity });
  const { key, certificate } = issueCertificate(rootCa, { name: 'broker', hosts: [HOST], ...validity });
  const keyStore = file('broker.pem', key + certificate);
  const java = [
    'security.protocol=SASL_SSL',
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${file('ca.pem', rootCa.certificate)}`,
    `sasl.mechanism=${MECHANISM}`,
    `sasl.jaas.config=${SCRAM} username="${USER.username}" password="${USER.password}";`,
  ];
  return {
    caFile: join(dir, 'ca.pem'),
    configFile: file('java.properties', java.join('\n')),
    configs(port) {
      const listeners = `PLAINTEXT://${HOST}:${port},LOCKED://${HOST}:${port + SECURED_PORT_OFFSET}`;
      return [
        `listeners=${listeners},CONTROLLER://${HOST}:${port + CONTROLLER_PORT_OFFSET}`,
        `advertised.listeners=${listeners}`,
        'controller.listener.names=CONTROLLER',
        'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOCKED:SASL_SSL',
        'inter.broker.listener.name=PLAINTEXT',
        'ssl.keystore.type=PEM',
        `ssl.keystore.location=${keyStore}`,
        `sasl.enabled.mechanisms=${MECHANISM}`,
        `listener.name.locked.${MECHANISM.toLowerCase()}.sasl.jaas.config=${SCRAM};`,
      ];
    },
  };
}

/** Creates the SCRAM user through the plaintext listener. Returns the address of the secured listener. */
export async function createScramUser(address: string): Promise<string> {
  await using kafka = connect({ brokers: [address] });
  await kafka.admin.users.set({ user: USER.username, password: USER.password, mechanism: MECHANISM });
  const port = Number(address.slice(address.lastIndexOf(':') + 1));
  return `${HOST}:${port + SECURED_PORT_OFFSET}`;
}
