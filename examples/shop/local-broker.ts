// Runs `moldau serve` and `moldau apply` for the example, so that it needs only one command.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';

const CLI = join(import.meta.dirname, '..', '..', 'packages', 'apps', 'cli', 'src', 'main.ts');

export interface LocalBroker {
  readonly address: string;
  /** The URL of the console. Kafka Connect's REST API is under /connect. */
  readonly url: string;
  /** The URL that receives clicks. */
  readonly collector: string;
  /** Applies a project file of the example, with the values of its placeholders. */
  apply(file: string, variables: NodeJS.ProcessEnv): Promise<void>;
  close(): Promise<void>;
}

export async function startBroker(directory: string): Promise<LocalBroker> {
  // Each group has one member, so the broker need not wait for others.
  const config = 'group.initial.rebalance.delay.ms=0';
  const http = `127.0.0.1:${await findFreePort()}`;
  const collector = `127.0.0.1:${await findFreePort()}`;
  const addresses = ['--listen', '127.0.0.1:0', '--http', http, '--collector', collector];
  // The user's variables can name another cluster.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MOLDAU_')));
  const broker = spawn(
    process.execPath,
    [CLI, 'serve', ...addresses, '--data', directory, '--set', config],
    // Use a separate process group, so that Ctrl-C reaches only this process and the broker outlives its
    // clients. The broker also exits when the IPC channel closes.
    { env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'], detached: true },
  );
  let output = '';
  const address = await new Promise<string>((resolve, reject) => {
    const read = (chunk: Buffer): void => {
      output = (output + chunk.toString()).slice(-4000);
      const found = /^READY (\S+)\n/m.exec(output)?.[1];
      if (found !== undefined) resolve(found);
    };
    broker.stdout!.on('data', read);
    broker.stderr!.on('data', read);
    broker.once('exit', () => reject(new Error(`the broker exited: ${output}`)));
  });
  const url = `http://${http}`;
  return {
    address,
    url,
    collector: `http://${collector}/collect`,
    async apply(file, variables) {
      const apply = spawn(process.execPath, [CLI, 'apply', '--yes', '-f', join(import.meta.dirname, file)], {
        env: { ...env, ...variables, MOLDAU_BROKERS: address, MOLDAU_CONNECT_URL: `${url}/connect` },
        stdio: 'inherit',
      });
      if ((await once(apply, 'exit'))[0] !== 0) throw new Error(`${file} was not applied`);
    },
    async close() {
      broker.kill();
      await once(broker, 'exit');
    },
  };
}

async function findFreePort(): Promise<number> {
  await using server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}
