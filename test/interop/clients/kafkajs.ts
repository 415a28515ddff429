// The client libraries that are driven through an agent process: KafkaJS, @platformatic/kafka,
// confluent-kafka for Python, and franz-go.
import { join } from 'node:path';
import { startAgentClient } from '../agent/agent-client.ts';
import { securityArguments } from '../agent/security.ts';
import type { SecureClientFactory } from '../client.ts';
import { nodeClientsDirectory, installNodeClients } from '../clients-node/folder.ts';

export const kafkajs: SecureClientFactory = {
  name: 'kafkajs',
  async prepare(bootstrap, security) {
    await installNodeClients();
    return startAgentClient({
      name: 'kafkajs',
      command: [
        process.execPath,
        join(nodeClientsDirectory, 'kafkajs-agent.ts'),
        bootstrap,
        ...securityArguments(security),
      ],
      codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
    });
  },
};
