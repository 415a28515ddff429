// Starts three Moldau brokers with the same listeners, users and authorizer as KafkaCluster.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../../harness/broker-process.ts';
import { PASSWORDS } from './kafka-cluster.ts';
import type { ClusterEndpoints } from './admin-suite.ts';

const BROKERS = 3;
const USERS = Object.entries(PASSWORDS).map(([user, password]) => `user_${user}="${password}"`);

export async function startMoldauWithAcls(): Promise<ClusterEndpoints> {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-secured-'));
  const first = await freePorts(2 * BROKERS);
  const config = join(directory, 'server.properties');
  const configs = [
    `listeners=PLAINTEXT://127.0.0.1:${first},LOGIN://127.0.0.1:${first + 1}`,
    'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
    `listener.name.login.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ${USERS.join(' ')};`,
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:ANONYMOUS',
    'delegation.token.secret.key=a secret of this test',
  ];
  writeFileSync(config, configs.join('\n'));
  const flags = ['--brokers', String(BROKERS), '--config', config];
  const brokers = new BrokerProcess(join(directory, 'data'), first, flags);
  await brokers.start();
  const addresses = (offset: number): string[] =>
    Array.from({ length: BROKERS }, (_, index) => `127.0.0.1:${first + 2 * index + offset}`);
  return {
    plain: addresses(0),
    sasl: addresses(1),
    async close() {
      await brokers.kill();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
