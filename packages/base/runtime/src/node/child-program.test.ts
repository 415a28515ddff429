import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { POSIX_ONLY } from '../../test-support/posix-only.ts';

test('kills a stopped child after its parent was killed', POSIX_ONLY, async () => {
  const script = `
    const { killIfOrphaned } = await import(${JSON.stringify(import.meta.resolve('./child-program.ts'))});
    const child = (await import('node:child_process')).spawn('sleep', ['600'], { stdio: 'inherit' });
    killIfOrphaned(child, 0);
    child.kill('SIGSTOP');
    process.kill(process.pid, 'SIGKILL');`;
  const parent = spawn(process.execPath, ['--input-type=module', '-e', script]);
  parent.stdout.resume();
  // The child has inherited the pipes, so they close only when it is gone too.
  assert.deepEqual(await once(parent, 'close'), [null, 'SIGKILL']);
});
