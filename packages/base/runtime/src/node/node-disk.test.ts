// Tests the lock with real processes.

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { DiskError } from '../disk.ts';
import { NodeDisk } from './node-disk.ts';

/** A script that tries to acquire the lock, prints the outcome, and holds the lock until it is killed. */
const HOLDER = `
  const { NodeDisk } = await import(process.argv[1]);
  try {
    await new NodeDisk().lock(process.argv[2]);
    console.log('held');
    setInterval(() => {}, 1000);
  } catch (error) {
    console.log(error.code);
  }
`;

const MODULE = new URL('node-disk.ts', import.meta.url).href;

function spawnHolder(path: string): { child: ChildProcess; output: Promise<string> } {
  const child = spawn(process.execPath, ['--input-type=module', '-e', HOLDER, MODULE, path], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const output = once(child.stdout, 'data').then(([text]) => String(text).trim());
  return { child, output };
}

describe('the inter-process lock', () => {
  let directory = '';
  const children: ChildProcess[] = [];
  before(() => {
    directory = fs.mkdtempSync(join(tmpdir(), 'moldau-lock-'));
  });
  after(() => {
    for (const child of children) {
      child.kill('SIGKILL');
    }
    fs.rmSync(directory, { recursive: true, force: true });
  });

  it('is granted to one of several racing processes, names the holder, and is released on SIGKILL', async () => {
    const path = join(directory, 'lock');
    const disk = new NodeDisk();
    const holders = [spawnHolder(path), spawnHolder(path), spawnHolder(path)];
    children.push(...holders.map(({ child }) => child));
    const output = await Promise.all(holders.map((contender) => contender.output));
    assert.deepEqual([...output].sort(), ['LOCKED', 'LOCKED', 'held']);

    const winner = holders[output.indexOf('held')]!.child;
    await assert.rejects(disk.lock(path), (error) => {
      assert.ok(error instanceof DiskError && error.code === 'LOCKED');
      // The winner may not have written the owner file yet, but no other process can be named in it.
      assert.match(error.message, new RegExp(`another process( \\(process ${winner.pid}, .*\\))? holds it`));
      return true;
    });

    winner.kill('SIGKILL');
    await once(winner, 'exit');
    const lock = await disk.lock(path);
    await lock.release();
    assert.deepEqual(fs.readdirSync(directory), ['lock']);
  });
});
