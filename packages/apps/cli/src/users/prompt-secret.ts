// Prompts for a secret on the terminal without echoing it.

import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';

export async function promptSecret(prompt: string, signal: AbortSignal): Promise<string> {
  process.stderr.write(prompt);
  // readline echoes input to its output stream, so give it one that discards everything.
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: silent, terminal: true });
  try {
    return await lines.question('', { signal });
  } finally {
    lines.close();
    process.stderr.write('\n');
  }
}
