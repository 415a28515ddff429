// Reads archived files as JSON lines. Parquet and Avro files are read with Python's libraries.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pythonWith } from '../interop/python-environment.ts';
import { runCommand } from '../interop/run-command.ts';

const here = join(import.meta.dirname, 'python');

export async function linesOf(
  files: ReadonlyMap<string, Uint8Array>,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const [first = ''] = files.keys();
  if (first.endsWith('.jsonl'))
    return new Map(
      [...files].map(([name, bytes]) => [name, Buffer.from(bytes).toString().trimEnd().split('\n')]),
    );
  const python = await pythonWith('pipeline-readers', join(here, 'requirements.txt'));
  const folder = mkdtempSync(join(tmpdir(), 'moldau-archived-'));
  try {
    for (const [name, bytes] of files) writeFileSync(join(folder, name), bytes);
    const lines = new Map<string, string[]>();
    for (const line of (await runCommand(python, [join(here, 'read_files.py'), folder]))
      .trimEnd()
      .split('\n')) {
      const [name = '', record = ''] = line.split('\t');
      const there = lines.get(name);
      if (there === undefined) lines.set(name, [record]);
      else there.push(record);
    }
    return lines;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
