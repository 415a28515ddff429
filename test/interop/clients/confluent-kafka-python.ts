// confluent-kafka for Python, which wraps the current librdkafka.
import { join } from 'node:path';
import { startAgentClient } from '../agent/agent-client.ts';
import { securityArguments } from '../agent/security.ts';
import { here } from '../cache-folder.ts';
import type { SecuredSource } from '../client.ts';
import { pythonWith } from '../python-environment.ts';

/**
 * Installs confluent-kafka and kafka-python if necessary, and returns the path of the interpreter.
 * @throws MissingToolError if Python is not installed
 */
export function installConfluentKafka(): Promise<string> {
  return pythonWith('python', join(here, 'python', 'requirements.txt'));
}

export const confluentKafkaPython: SecuredSource = {
  name: 'confluent-kafka',
  async prepare(bootstrap, security) {
    const inside = await installConfluentKafka();
    return startAgentClient({
      name: 'confluent-kafka',
      command: [
        inside,
        join(here, 'python', 'confluent_agent.py'),
        bootstrap,
        ...securityArguments(security),
      ],
      codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
    });
  },
};
