// Starts a local broker for the example by running `moldau serve`.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

export interface OwnBroker {
  readonly address: string;
  close(): Promise<void>;
}

export async function startBroker(folder: string): Promise<OwnBroker> {
  const program = join(import.meta.dirname, '..', '..', 'packages', 'cli', 'src', 'main.ts');
  const broker = spawn(
    process.execPath,
    [program, 'serve', '--listen', '127.0.0.1:0', '--data', folder],
    // Use a separate process group, so that Ctrl-C reaches only this process and the broker outlives its
    // clients. The broker also exits when the IPC channel closes.
    { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], detached: true },
  );
  let said = '';
  const address = await new Promise<string>((resolve, reject) => {
    const read = (chunk: Buffer): void => {
      said = (said + chunk.toString()).slice(-4000);
      const found = /127\.0\.0\.1:[1-9]\d*/.exec(said)?.[0];
      if (found !== undefined) resolve(found);
    };
    broker.stdout!.on('data', read);
    broker.stderr!.on('data', read);
    broker.once('exit', () => reject(new Error(`the broker exited: ${said}`)));
  });
  return {
    address,
    async close() {
      broker.kill();
      await once(broker, 'exit');
    },
  };
}
