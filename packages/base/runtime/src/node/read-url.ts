// Reads a small text document from an HTTP or file URL.
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';

const TIMEOUT_MS = 10_000;
const MAX_BYTES = 1024 * 1024;

/** @throws Error if the URL cannot be read or the response exceeds 1 MiB */
export async function readUrl(url: string): Promise<string> {
  if (url.startsWith('file:')) return await readFile(fileURLToPath(url), 'utf8');
  const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok || response.body === null)
    throw new Error(`the server responded with HTTP ${response.status}`);
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response.body) {
    bytes += chunk.length;
    if (bytes > MAX_BYTES) throw new Error(`the response exceeds ${MAX_BYTES} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}
