// `moldau dump-log`: prints Kafka or Moldau log files. It only reads them, so it is safe to use while the
// broker is running.
//
// Exit codes: 0 all files are readable, 1 a file is corrupt or unreadable, 2 invalid arguments.
import { resolve } from 'node:path';
import { SUPPORTED_FILE_NAMES } from '@moldau/storage-tools/dump/file-names';
import type { RecordDecoder } from '@moldau/storage-tools/dump';
import { DiskError } from '@moldau/runtime';
import { NodeDisk } from '@moldau/runtime/node/files';
import { Option, type Command } from 'commander';
import { Output } from './output/output.ts';
import { detectTerminal } from './output/terminal.ts';

interface DumpLogOptions {
  readonly printDataLog?: boolean;
  readonly json?: boolean;
  readonly offsetsDecoder?: boolean;
  readonly transactionLogDecoder?: boolean;
  readonly clusterMetadataDecoder?: boolean;
  readonly shareGroupStateDecoder?: boolean;
  readonly plain?: boolean;
}

export function addDumpLog(program: Command): void {
  const otherDecoders = [
    'transactionLogDecoder',
    'clusterMetadataDecoder',
    'shareGroupStateDecoder',
    'plain',
  ];
  program
    .command('dump-log')
    .description(
      `print Kafka or Moldau log files and report corruption. Supported files: ${SUPPORTED_FILE_NAMES}`,
    )
    .argument('<files...>', 'files to print; they must keep the names that the broker gave them')
    .option('--print-data-log', 'print records as well as batch headers')
    .option('--json', 'print one JSON object per line')
    .addOption(
      new Option('--offsets-decoder', 'decode records as __consumer_offsets').conflicts(otherDecoders),
    )
    .addOption(
      new Option('--transaction-log-decoder', 'decode records as __transaction_state').conflicts(
        otherDecoders.slice(1),
      ),
    )
    .addOption(
      new Option('--cluster-metadata-decoder', 'decode records as __cluster_metadata').conflicts(
        otherDecoders.slice(2),
      ),
    )
    .addOption(
      new Option('--share-group-state-decoder', 'decode records as __share_group_state').conflicts(
        otherDecoders.slice(3),
      ),
    )
    .option('--plain', 'print raw keys and values, even if the directory name identifies an internal topic')
    .action((files: string[], options: DumpLogOptions) => run(files, options));
}

async function run(files: readonly string[], options: DumpLogOptions): Promise<void> {
  const { dumpFile, rowAsJson, rowAsText } = await import('@moldau/storage-tools/dump');
  const format = options.json === true ? rowAsJson : rowAsText;
  const { stdout, stderr, stdin, env: environment } = process;
  const output = new Output(stdout, detectTerminal({ stdout, stderr, stdin, environment }, false), 'table');
  const disk = new NodeDisk();
  const decoder = selectDecoder(options);
  let errorCount = 0;
  for (const file of files) {
    try {
      const corruptRegions = await dumpFile(resolve(file), {
        disk,
        decoder,
        records: options.printDataLog === true || (decoder !== undefined && decoder !== 'none'),
        sink: (row) => output.write(`${format(row)}\n`),
      });
      await output.flush();
      if (corruptRegions === undefined) {
        process.stderr.write(
          `moldau: ${file}: unrecognized file name. Supported files: ${SUPPORTED_FILE_NAMES}.\n`,
        );
      } else if (corruptRegions > 0) {
        process.stderr.write(
          `moldau: ${file}: ${corruptRegions} corrupt region(s); see the lines that start with "corruption".\n`,
        );
      }
      errorCount += corruptRegions ?? 1;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      await output.flush();
      process.stderr.write(`moldau: ${error.message}\n`);
      errorCount += 1;
    }
  }
  if (errorCount > 0) process.exitCode = 1;
}

function selectDecoder(options: DumpLogOptions): RecordDecoder | undefined {
  if (options.offsetsDecoder === true) return 'offsets';
  if (options.transactionLogDecoder === true) return 'transactions';
  if (options.clusterMetadataDecoder === true) return 'metadata';
  if (options.shareGroupStateDecoder === true) return 'share-state';
  return options.plain === true ? 'none' : undefined;
}
