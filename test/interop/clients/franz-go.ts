// franz-go, the Go client. Its agent is built into the cache directory.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { startAgentClient } from '../agent/agent-client.ts';
import { cacheDirectory, interopDirectory, installOnce } from '../cache-folder.ts';
import { securityArguments } from '../agent/security.ts';
import type { SecureClientFactory } from '../client.ts';
import { requireCommand } from '../missing-tool.ts';
import { runCommand } from '../run-command.ts';

const sources = join(interopDirectory, 'franz-go');
const program = join(cacheDirectory, 'franz-go');

export const franzGo: SecureClientFactory = {
  name: 'franz-go',
  async prepare(bootstrap, security) {
    const go = requireCommand(['go'], 'build the franz-go agent');
    const inputs = readdirSync(sources)
      .sort()
      .map((name) => join(sources, name));
    await installOnce('franz-go', program, inputs, () => {
      return runCommand(go, ['build', '-o', program, '.'], { cwd: sources, deadlineMs: 300_000 });
    });
    return startAgentClient({
      name: 'franz-go',
      command: [program, bootstrap, ...securityArguments(security)],
      codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
    });
  },
};
