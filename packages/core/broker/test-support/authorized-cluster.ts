// A simulated cluster with ACLs enabled. `cluster.connect()` connects as a super user. The user alice has no
// permissions until a test creates ACLs for her.
import { authenticate, handshake } from './requests/sasl.ts';
import type { SimulatedClient } from './simulation/simulated-client.ts';
import type { SimulatedCluster } from './simulation/simulated-cluster.ts';

export const AUTHORIZER_CONFIG: readonly string[] = [
  'listeners=PLAINTEXT://broker:9092,IN://broker:9093',
  'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms=PLAIN',
  'listener.name.in.plain.sasl.jaas.config=PlainLoginModule required user_alice="secret";',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS',
];

export async function connectAsAlice(cluster: SimulatedCluster): Promise<SimulatedClient> {
  const client = await cluster.connect(1);
  await handshake(client, 'PLAIN');
  await authenticate(client, '\0alice\0secret');
  return client;
}
