// @platformatic/kafka, a newer JavaScript client with its own codecs and protocol implementation.
import { join } from 'node:path';
import { startAgentClient } from '../agent/agent-client.ts';
import { FEATURES, type ClientFactory } from '../client.ts';
import { nodeClientsDirectory, installNodeClients } from '../clients-node/folder.ts';

export const platformatic: ClientFactory = {
  name: 'platformatic',
  async prepare(bootstrap) {
    await installNodeClients();
    return startAgentClient({
      name: 'platformatic',
      command: [process.execPath, join(nodeClientsDirectory, 'platformatic-agent.ts'), bootstrap],
      codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
      unsupported: {
        [FEATURES.discoversPartitions]: 'its classic groups do not discover new partitions',
      },
    });
  },
};
