// The `tail` source: sends the lines of log files as they are written.
//
// Invariant: a line that cannot be parsed or stored is handled according to `errors.tolerance`. It is never
// retried forever.

import { dirname, resolve } from 'node:path';
import { canonicalPath } from '@moldau/primitives/config';
import { boolean, integer, list, oneOf, readablePath } from '../../config/config-def.ts';
import { ConnectorFailure, defineSource, type SourceContext, type SourceRecord } from '../../connector.ts';
import { asSentence, errorMessage } from '../../sink/retry.ts';
import { classifyRecordError } from '../../source/source-record.ts';
import { nodeLogFiles, patternRoot } from './log-files.ts';
import { LogFollower, type LogReader } from './log-follower.ts';
import { LOG_FORMATS, parseLine } from './log-formats.ts';

const CONFIG_DEF = {
  file: readablePath(list('the files to read: paths, or patterns such as /var/log/nginx/*.log'), (patterns) =>
    patterns.map((pattern) => patternRoot(resolve(pattern))),
  ),
  format: oneOf("the format of a line: text, JSON, or a web server's access log", LOG_FORMATS, {
    default: 'text',
  }),
  'start.at': oneOf('where to start in files that exist at the first startup', ['beginning', 'end'], {
    default: 'beginning',
  }),
  'errors.tolerance': oneOf(
    'whether a line that cannot be parsed or stored fails the connector (`none`) or is logged and ' +
      'skipped (`all`)',
    ['none', 'all'],
    { default: 'none' },
  ),
  'follow.symlinks': boolean(
    "whether to follow a symbolic link that matches a pattern but points outside the pattern's " +
      'directory, as Kubernetes log links do',
    { default: false },
  ),
  'max.line.bytes': integer('the maximum size of a line with its newline; a longer line is an error', {
    default: 1_048_576,
    min: 1024,
    max: 67_108_864,
  }),
  'poll.interval.ms': integer('how often to check the files for new lines', { default: 1000, min: 1 }),
};

export const tail = defineSource({
  name: 'tail',
  doc: 'sends the lines of log files as they are written, and follows their rotation',
  aliases: ['org.apache.kafka.connect.file.FileStreamSourceConnector'],
  ignoredConfigs: { 'batch.size': 'max.line.bytes limits one read' },
  configDef: CONFIG_DEF,
  async open(context) {
    const { config, clock, signal, allowedPaths } = context;
    const patterns = config.file.map((path) => resolve(path));
    // If a file is named without a wildcard, also allow its directory, which holds the rotated copies.
    const roots = patterns
      .map((pattern) => patternRoot(pattern))
      .flatMap((root) => (root.endsWith('/') ? root : [root, dirname(canonicalPath(root))]));
    const follower = new LogFollower({
      reader: {
        files: nodeLogFiles({ roots: config['follow.symlinks'] ? undefined : roots, allowedPaths }),
        now: () => clock.monotonic(),
        buffer: new Uint8Array(config['max.line.bytes']),
        logger: context.logger,
        ...lineSender(context),
      },
      offsets: await context.offsets(),
      patterns,
      fromEnd: config['start.at'] === 'end',
    });
    const ended = follower.follow(config['poll.interval.ms'], clock, signal);
    return {
      ended,
      get lastError() {
        return follower.lastError;
      },
      close: () => ended.catch(() => {}),
    };
  },
});

/** The maximum number of characters of a rejected line that an error or log message quotes. */
const MAX_SHOWN_CHARS = 200;
/**
 * Maximum number of sends in flight. One buffer can hold a million empty lines, and a pending send takes far
 * more memory than its line.
 */
const MAX_PENDING_SENDS = 10_000;

function lineSender({
  config,
  send,
  logger,
}: SourceContext<typeof CONFIG_DEF>): Pick<LogReader, 'store' | 'rejectLongLine'> {
  const reject = (path: string, line: string, error: unknown): void => {
    // JSON.stringify() escapes control characters, which a line could use to forge log entries or to control
    // a terminal.
    const message = JSON.stringify(
      `${asSentence(errorMessage(error))} The line starts with: ${line.slice(0, MAX_SHOWN_CHARS)}`,
    );
    if (config['errors.tolerance'] === 'all')
      return logger.info({ event: 'tail.line_skipped', path, reason: message }, 'line skipped');
    throw new ConnectorFailure(
      `Cannot send a line of ${path}: ${message}. To skip such lines, set errors.tolerance=all.`,
      { cause: error },
    );
  };

  const sendLines = async (path: string, lines: readonly string[]): Promise<void> => {
    const parsed = lines.flatMap((line): { line: string; record: SourceRecord }[] => {
      try {
        return [{ line, record: parseLine(line, config.format) }];
      } catch (error) {
        reject(path, line, error);
        return [];
      }
    });
    const results = await Promise.allSettled(parsed.map(({ record }) => send(record)));
    for (const [index, result] of results.entries()) {
      if (result.status === 'fulfilled') continue;
      if (classifyRecordError(result.reason) === undefined) throw result.reason;
      // A broker rejects an entire batch for one invalid record. Resending each record alone identifies the
      // invalid one.
      const { line, record } = parsed[index]!;
      await send(record).catch((error: unknown) => {
        if (classifyRecordError(error) === undefined) throw error;
        reject(path, line, error);
      });
    }
  };

  return {
    async store(path, bytes) {
      const lines = decodeLines(bytes);
      for (let start = 0; start < lines.length; start += MAX_PENDING_SENDS)
        await sendLines(path, lines.slice(start, start + MAX_PENDING_SENDS));
    },
    rejectLongLine(path, start) {
      const reason = `The line is longer than max.line.bytes (${config['max.line.bytes']}).`;
      reject(path, Buffer.from(start.subarray(0, MAX_SHOWN_CHARS)).toString(), new Error(reason));
    },
  };
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

/**
 * Splits bytes into lines and decodes them. A line that is not valid UTF-8 is decoded as Latin-1, which
 * preserves every byte.
 */
function decodeLines(bytes: Uint8Array): readonly string[] {
  const split = (text: string): readonly string[] => text.replace(/\r?\n$/, '').split(/\r?\n/);
  try {
    return split(utf8.decode(bytes));
  } catch {
    return split(Buffer.from(bytes).toString('latin1')).map((line) => {
      try {
        return utf8.decode(Buffer.from(line, 'latin1'));
      } catch {
        return line;
      }
    });
  }
}
