// Dumps a file of Moldau's metadata log: its snapshot, then each frame of changes. The whole file is read
// into memory, as at startup.
import type { Disk } from '@moldau/runtime';
import { readFileIfExists } from '@moldau/runtime/small-files.ts';
import {
  FILE_HEADER_BYTES,
  decodeFileHeader,
  decodeFrame,
  findFrame,
} from '../metadata/local/metadata-frame.ts';
import type { DumpSink, DumpValue } from './dump-row.ts';

const METADATA_ADVICE =
  'Start the broker. It truncates a torn write, or fails with details if durable data is ' + 'corrupt. In that case, restore the file from a backup.';

/**
 * Returns the number of corruptions found.
 * @throws DiskError
 */
export async function dumpMetadata(disk: Disk, path: string, sink: DumpSink): Promise<number> {
  const content = (await readFileIfExists(disk, path)) ?? new Uint8Array(0);
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.byteLength);
  let corruptions = 0;
  const reportCorruption = async (position: number, problem: string): Promise<void> => {
    corruptions += 1;
    await sink({ row: 'corruption', position, problem, advice: METADATA_ADVICE });
  };
  const header = decodeFileHeader(bytes);
  if ('problem' in header) await reportCorruption(0, header.problem);
  else await sink({ row: 'metadata', version: header.sequence });
  for (let position = FILE_HEADER_BYTES; position < bytes.length;) {
    const frame = decodeFrame(bytes, position);
    if ('problem' in frame) {
      const later = findFrame(bytes, position);
      if (later === undefined) {
        await sink({
          row: 'end',
          position,
          bytes: bytes.length - position,
          meaning: `torn write: ${frame.problem}`,
        });
        break;
      }
      await reportCorruption(position, `${frame.problem}; the next frame is at byte ${later.position}`);
      position = later.position;
      continue;
    }
    const text = Buffer.from(frame.payload).toString('utf8');
    const parsed = tryParseJson(text);
    await sink({ row: frame.kind, position, version: frame.sequence, content: parsed ?? text });
    if (parsed === undefined && text !== '')
      await reportCorruption(position, 'the payload has a valid checksum but is not JSON');
    position = frame.end;
  }
  return corruptions;
}

function tryParseJson(text: string): DumpValue | undefined {
  try {
    return text === '' ? null : (JSON.parse(text) as DumpValue);
  } catch {
    return undefined;
  }
}
