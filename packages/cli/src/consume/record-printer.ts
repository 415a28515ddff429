// Prints a record for `consume`: with a template, as a JSON line, as a YAML document, or in the default
// format. On a terminal, the default format prefixes the value with the position, time and key.
//
//   piped      value
//   terminal   orders-0 @12  2026-11-24T10:00:00.000Z  o-1  value

import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import type { Output } from '../output/output.ts';
import { formatTimestamp } from '../output/number-text.ts';
import { escapeControlChars } from '../output/table.ts';
import { toJsonRecord } from '../record-lines/json-line.ts';
import { tryDecodeUtf8, type RecordBytes } from '../record-lines/record-bytes.ts';
import { parseTemplate } from '../record-lines/template.ts';

export type RecordPrinter = (record: RecordBytes) => Promise<void> | undefined;

const LINE_END = Buffer.from('\n');
const EMPTY = Buffer.alloc(0);
/** Escaping can make a record six times as large, and a compressed batch can hold a record of 128 MiB. */
const MAX_FORMATTED_BYTES = 32 * 1024 * 1024;

/** @throws CommandFailure if the template is invalid */
export async function createRecordPrinter(output: Output, template: string | undefined): Promise<RecordPrinter> {
  if (
    template === undefined &&
    output.format !== 'json' &&
    output.format !== 'yaml' &&
    !output.terminal.interactive
  ) {
    return (record) => {
      void output.write(record.value ?? EMPTY);
      return output.write(LINE_END);
    };
  }
  const print = await createFormattingPrinter(output, template);
  return (record) => {
    const bytes = (record.key?.length ?? 0) + (record.value?.length ?? 0);
    if (bytes <= MAX_FORMATTED_BYTES) return print(record);
    throw new CommandFailure(
      EXIT.failed,
      `The record at offset ${record.offset} of ${record.topic}-${record.partition} has ${bytes} bytes. At most ${MAX_FORMATTED_BYTES} can be formatted.`,
      'To get the raw value, redirect the output to a file and omit --format and --output.',
    );
  };
}

async function createFormattingPrinter(output: Output, template: string | undefined): Promise<RecordPrinter> {
  const { terminal } = output;
  if (template !== undefined) {
    const render = parseTemplate(template, terminal.interactive ? { sanitize: escapeControlChars } : {});
    return (record) => output.write(render(record));
  }
  if (output.format === 'json') return (record) => output.write(`${JSON.stringify(toJsonRecord(record))}\n`);
  if (output.format === 'yaml') {
    const { stringify } = await import('yaml');
    return (record) => output.write(`---\n${stringify(toJsonRecord(record), { lineWidth: 0 })}`);
  }
  return (record) => {
    const position = terminal.style(
      'dim',
      `${record.topic}-${record.partition} @${record.offset}  ${formatTimestamp(record.timestamp)}`,
    );
    const key = record.key === null ? '' : `  ${terminal.style('cyan', formatBytes(record.key))}`;
    const value = record.value === null ? terminal.style('dim', 'null') : formatBytes(record.value);
    return output.write(`${position}${key}  ${value}\n`);
  };
}

function formatBytes(bytes: Uint8Array): string {
  return escapeControlChars(tryDecodeUtf8(bytes) ?? `0x${Buffer.from(bytes).toString('hex')}`);
}
