// Reads archived files as JSON lines. Parquet and Avro files are read with Python's libraries.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { installPythonEnvironment } from '../interop/python-environment.ts';
import { runCommand } from '../interop/run-command.ts';

const pythonDirectory = join(import.meta.dirname, 'python');

export async function readArchivedLines(
  files: ReadonlyMap<string, Uint8Array>,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const [first = ''] = files.keys();
  if (first.endsWith('.jsonl'))
    return new Map(
      [...files].map(([name, bytes]) => [name, Buffer.from(bytes).toString().trimEnd().split('\n')]),
    );
  const python = await installPythonEnvironment('pipeline-readers', join(pythonDirectory, 'requirements.txt'));
  const directory = mkdtempSync(join(tmpdir(), 'moldau-archived-'));
  try {
    for (const [name, bytes] of files) writeFileSync(join(directory, name), bytes);
    const lines = new Map<string, string[]>();
    for (const line of (await runCommand(python, [join(pythonDirectory, 'read_files.py'), directory]))
      .trimEnd()
      .split('\n')) {
      const [name = '', record = ''] = line.split('\t');
      const existing = lines.get(name);
      if (existing === undefined) lines.set(name, [record]);
      else existing.push(record);
    }
    return lines;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
