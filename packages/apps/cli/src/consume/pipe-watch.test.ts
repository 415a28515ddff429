import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';

const hasGnuTail = ((): boolean => {
  try {
    return execFileSync('tail', ['--version'], { stdio: ['ignore', 'pipe', 'ignore'] }).includes('GNU');
  } catch {
    return false;
  }
})();

test(
  'aborts the signal when the reader closes the pipe while the program is idle',
  { skip: !hasGnuTail },
  async () => {
    const program = `
    import { watchStdoutPipe } from ${JSON.stringify(import.meta.resolve('./pipe-watch.ts'))};
const reader = watchStdoutPipe();
    const wait = setInterval(() => {}, 1000);
    reader.signal.addEventListener('abort', () => { clearInterval(wait); process.stderr.write('gone'); });
    process.stdout.write('waits\\n');`;
    const run = '"$0" --input-type=module --eval "$PROGRAM" | head -1';
    const shell = spawn('sh', ['-c', run, process.execPath], {
      env: { ...process.env, PROGRAM: program },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const output: string[] = [];
    shell.stdout.on('data', (text: Buffer) => output.push(text.toString()));
    shell.stderr.on('data', (text: Buffer) => output.push(text.toString()));
    await once(shell, 'close');
    assert.deepEqual(output, ['waits\n', 'gone']);
  },
);
