// Exports of the topic `clicks` as earlier releases have written them, each with its newest commit file.
//
//     json, columns, text, parquet   n = 1 to 6 at the offsets 0, 1, 2, and in transactions at 3, 5, 7
//     rewound                        the logs of rewound-log.ts
//     first                          the first of those logs

import { readFileSync } from 'node:fs';

/** @param state with `draft`, the release was killed before it had renamed its last file */
export function readEarlierExport(name: string, state?: 'draft'): Map<string, Uint8Array> {
  const text = readFileSync(new URL('earlier-exports.json', import.meta.url), 'utf8');
  const entries = Object.entries((JSON.parse(text) as Record<string, Record<string, string>>)[name]!);
  const [draft] = (JSON.parse(entries[0]![1]) as { files: { from: string; to: string }[] }).files;
  return new Map(
    entries.map(([path, content]) => [
      state === 'draft' && path === draft!.to ? draft!.from : path,
      Buffer.from(content, /\.(?:gz|parquet)$/.test(path) ? 'base64' : 'utf8'),
    ]),
  );
}
