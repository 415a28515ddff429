// Starts a cluster with a console in front of it.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../harness/broker-process.ts';
import { configFlags } from '../harness/serve-command.ts';
import type { TargetName } from './walk.ts';

export interface Target extends AsyncDisposable {
  readonly brokers: readonly string[];
  /** The console's URL. */
  readonly url: string;
}

export async function startTarget(_name: TargetName): Promise<Target> {
  const data = mkdtempSync(join(tmpdir(), 'moldau-console-'));
  const http = `127.0.0.1:${await freePort()}`;
  const flags = ['--brokers', '3', '--http', http, ...configFlags(['group.initial.rebalance.delay.ms=0'])];
  const broker = new BrokerProcess(data, 0, flags);
  await broker.start();
  return {
    brokers: broker.bootstrap.split(','),
    url: `http://${http}`,
    async [Symbol.asyncDispose]() {
      await broker.kill();
      rmSync(data, { recursive: true });
    },
  };
}
