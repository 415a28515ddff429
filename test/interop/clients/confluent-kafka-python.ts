// confluent-kafka for Python, which wraps the current librdkafka.
import { join } from 'node:path';
import { startAgentClient } from '../agent/agent-client.ts';
import { securityArguments } from '../agent/security.ts';
import { interopDirectory } from '../cache-folder.ts';
import type { SecureClientFactory } from '../client.ts';
import { installPythonEnvironment } from '../python-environment.ts';

/**
 * Installs confluent-kafka and kafka-python if necessary, and returns the path of the interpreter.
 * @throws MissingToolError if Python is not installed
 */
export function installConfluentKafka(): Promise<string> {
  return installPythonEnvironment('python', join(interopDirectory, 'python', 'requirements.txt'));
}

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
