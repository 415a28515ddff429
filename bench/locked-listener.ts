// A TLS and SCRAM listener that is added to each system, and the client configs for it.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createAuthority, issue } from '@moldau/broker/security/certificates/authority.ts';
import { connect } from '@moldau/client';

export const MECHANISM = 'SCRAM-SHA-512';
export const USER = { username: 'bench', password: 'a password of the bench' };
const HOST = '127.0.0.1';
/** Offsets from the plaintext port. The controller's offset matches Kafka's start script. */
const LOCKED_PORT = 1;
const CONTROLLER_PORT = 1000;
const SCRAM = 'org.apache.kafka.common.security.scram.ScramLoginModule required';

export interface LockedListener {
  /** Returns the configs for a server with this plaintext port. */
  settings(port: number): readonly string[];
  /** The CA certificate in PEM. */
  readonly ca: string;
  /** Client properties file for the Java tools. */
  readonly configFile: string;
}

/** @param dir directory for the certificates and the properties file */
export function lockedListener(dir: string): LockedListener {
  mkdirSync(dir, { recursive: true });
  const file = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  const times = { nowMs: Date.now(), days: 1 };
  const authority = createAuthority({ name: 'bench', ...times });
  const { key, certificate } = issue(authority, { name: 'broker', hosts: [HOST], ...times });
  const keyStore = file('broker.pem', key + certificate);
  const java = [
    'security.protocol=SASL_SSL',
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${file('ca.pem', authority.certificate)}`,
    `sasl.mechanism=${MECHANISM}`,
    `sasl.jaas.config=${SCRAM} username="${USER.username}" password="${USER.password}";`,
  ];
  return {
    ca: authority.certificate,
    configFile: file('java.properties', java.join('\n')),
    settings(port) {
      const doors = `PLAINTEXT://${HOST}:${port},LOCKED://${HOST}:${port + LOCKED_PORT}`;
      return [
        `listeners=${doors},CONTROLLER://${HOST}:${port + CONTROLLER_PORT}`,
        `advertised.listeners=${doors}`,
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
export async function unlock(address: string): Promise<string> {
  await using kafka = connect({ brokers: [address] });
  await kafka.admin.users.set({ user: USER.username, password: USER.password, mechanism: MECHANISM });
  const port = Number(address.slice(address.lastIndexOf(':') + 1));
  return `${HOST}:${port + LOCKED_PORT}`;
}
