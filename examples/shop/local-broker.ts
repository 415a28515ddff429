// Starts a local broker for the example by running `moldau serve`.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

export interface LocalBroker {
  readonly address: string;
  close(): Promise<void>;
}

export async function startBroker(directory: string): Promise<LocalBroker> {
  const program = join(import.meta.dirname, '..', '..', 'packages', 'cli', 'src', 'main.ts');
  // Each group has one member, so the broker need not wait for others.
  const config = 'group.initial.rebalance.delay.ms=0';
  const broker = spawn(
    process.execPath,
    [program, 'serve', '--listen', '127.0.0.1:0', '--data', directory, '--set', config],
    // Use a separate process group, so that Ctrl-C reaches only this process and the broker outlives its
    // clients. The broker also exits when the IPC channel closes.
    { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], detached: true },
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
  return {
    address,
    async close() {
      broker.kill();
      await once(broker, 'exit');
    },
  };
}
