// The client libraries that are driven through an agent process: KafkaJS, @platformatic/kafka,
// confluent-kafka for Python, and franz-go.
import { join } from 'node:path';
import {
  buildGoProgram,
  installPythonEnvironment,
  interopDirectory,
} from '../../../harness/install-cache.ts';
import { startAgentClient } from '../agent/agent-client.ts';
import { securityArguments } from '../agent/security.ts';
import { type ClientFactory, FEATURES, type SecureClientFactory } from '../client.ts';
import { installNodeClients, nodeClientsDirectory } from '../clients-node/install.ts';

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

/** A newer JavaScript client with its own codecs and protocol implementation. */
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

/**
 * Installs confluent-kafka and kafka-python if necessary, and returns the path of the interpreter.
 * @throws MissingToolError if Python is not installed
 */
export function installConfluentKafka(): Promise<string> {
  return installPythonEnvironment('confluent-kafka', join(interopDirectory, 'python', 'requirements.txt'));
}

/** confluent-kafka for Python, which wraps the current librdkafka. */
export const confluentKafkaPython: SecureClientFactory = {
  name: 'confluent-kafka',
  async prepare(bootstrap, security) {
    const python = await installConfluentKafka();
    return startAgentClient({
      name: 'confluent-kafka',
      command: [
        python,
        join(interopDirectory, 'python', 'confluent_agent.py'),
        bootstrap,
        ...securityArguments(security),
      ],
      codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
    });
  },
};

/** franz-go, the Go client. Its agent is built into the cache directory. */
export const franzGo: SecureClientFactory = {
  name: 'franz-go',
  async prepare(bootstrap, security) {
    const program = await buildGoProgram('franz-go', join(interopDirectory, 'franz-go'));
    return startAgentClient({
      name: 'franz-go',
      command: [program, bootstrap, ...securityArguments(security)],
      codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
    });
  },
};
