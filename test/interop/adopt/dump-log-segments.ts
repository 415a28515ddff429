// Runs Kafka's DumpLogSegments on log files and collects its errors and the records that it read.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { ToolRunner } from '../java/tool-runner.ts';

const READ_BY_KAFKA = /\.(log|index|timeindex|txnindex|snapshot)$/;
/** Matches all of the tool's error messages except those about non-consecutive offsets. */
const ERROR_LINE = /isvalid: false|Exception|Found |mismatch|out of order|corrupt|invalid bytes/i;
/**
 * Printed for every segment that does not start at offset 0 (as following -1), and for gaps left by
 * compaction.
 */
const NOT_CONSECUTIVE = /^Non-consecutive offsets in (.+)$/;
const FOLLOWED = /^ +(-?\d+) is followed by (\d+)$/;
const COMPACTED = /^(compacted|__consumer_offsets|__transaction_state)-\d+$/;
const RECORD = /^\| offset: (\d+) \w+: (-?\d+) keySize: (-?\d+) .*? key: (.*?)(?: payload: |$)/;

export interface DumpResult {
  /** Number of files read. */
  readonly files: number;
  readonly errors: readonly string[];
  /**
   * `topic-partition offset timestamp key` for each non-control record. Keys are hashed as in `AdoptTool
   * read`.
   */
  readonly records: ReadonlySet<string>;
}

/** Runs DumpLogSegments on every supported file in the partition directories under `logs`. */
export async function dumpWithKafka(tools: ToolRunner, logs: string): Promise<DumpResult> {
  const files = readdirSync(logs, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && /-\d+$/.test(entry.name))
    .flatMap(({ name }) => readdirSync(join(logs, name)).map((file) => join(logs, name, file)))
    .filter((file) => READ_BY_KAFKA.test(file));
  const args = ['--files', files.join(','), '--print-data-log'];
  const output = await tools.run('org.apache.kafka.tools.DumpLogSegments', args, '');
  const errors: string[] = [];
  const records = new Set<string>();
  let partition = '';
  let gapsIn = '';
  let dumped = 0;
  for (const line of output.split('\n')) {
    const dumping = /^Dumping (.+)$/.exec(line)?.[1];
    if (dumping !== undefined) {
      dumped += 1;
      partition = dumping.split(/[\\/]/).at(-2) ?? '';
      continue;
    }
    const record = RECORD.exec(line);
    if (record === null) {
      gapsIn = NOT_CONSECUTIVE.exec(line)?.[1]?.split(/[\\/]/).at(-2) ?? gapsIn;
      const [, before] = FOLLOWED.exec(line) ?? [];
      const gap = before !== undefined && before !== '-1' && !COMPACTED.test(gapsIn);
      if (gap) errors.push(`${gapsIn}: ${line.trim()}`);
      if (ERROR_LINE.test(line)) errors.push(line.slice(0, 300));
      continue;
    }
    const [, offset, timestamp, size, key = ''] = record;
    const keyHash = size === '-1' ? 'null' : `${size}#${crc32(key).toString(16)}`;
    records.add(`${partition} ${offset} ${timestamp} ${keyHash}`);
  }
  if (dumped !== files.length) errors.push(`${dumped} of ${files.length} files were read`);
  return { files: files.length, errors, records };
}
