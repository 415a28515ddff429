// Starts three Moldau brokers with the same listeners, users and authorizer as KafkaCluster.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BrokerProcess } from '../../../crash/broker-process.ts';
import { freePorts } from '../../../crash/free-ports.ts';
import { PASSWORDS } from './kafka-cluster.ts';
import type { Doors } from './scene.ts';

const BROKERS = 3;
const USERS = Object.entries(PASSWORDS).map(([user, password]) => `user_${user}="${password}"`);

export async function startLockedMoldau(): Promise<Doors> {
  const folder = mkdtempSync(join(tmpdir(), 'moldau-locked-'));
  const first = await freePorts(2 * BROKERS);
  const config = join(folder, 'server.properties');
  const settings = [
    `listeners=PLAINTEXT://127.0.0.1:${first},LOGIN://127.0.0.1:${first + 1}`,
    'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
    `listener.name.login.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ${USERS.join(' ')};`,
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:ANONYMOUS',
    'delegation.token.secret.key=a secret of this test',
  ];
  writeFileSync(config, settings.join('\n'));
  const flags = ['--brokers', String(BROKERS), '--config', config];
  const brokers = new BrokerProcess(join(folder, 'data'), first, flags);
  await brokers.start();
  const doors = (offset: number): string[] =>
    Array.from({ length: BROKERS }, (_, index) => `127.0.0.1:${first + 2 * index + offset}`);
  return {
    plain: doors(0),
    login: doors(1),
    async close() {
      await brokers.kill();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
