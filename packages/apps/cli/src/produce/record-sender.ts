// The send loop of `moldau produce`. It reads records, sends them, shows progress and maps a failure back to
// its input line.
//
//   RecordSource ──lines──> RateLimiter ──> producer ──> SendWindow (bounds the records in flight)
//
// Invariants:
// - Sending stops at the first failure, on Ctrl-C or after `count` records.
// - No record is sent that the topic's retention would delete at once.
// - run() returns only after every sent record has been acknowledged or has failed.
// - After Ctrl-C, the wait is bounded by the producer's close timeout, and unsent records are reported.

import { setTimeout as pause } from 'node:timers/promises';
import type { Producer, ScheduleOptions, StoredRecord } from '@moldau/client';
import { encodeUtf8, type HeaderBytes, LineError, type RecordInput } from '@moldau/client/record-lines';
import type { ExpiryCheck } from '@moldau/client/service';
import { waitOrAbort } from '../command/abort.ts';
import type { CommandContext } from '../command/client-command.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { formatByteSize } from '../output/format.ts';
import { Progress, type ProgressDetail } from '../output/progress.ts';
import { RateLimiter, SendWindow } from './flow-control.ts';
import { type ProduceFormat, type RecordEncoder, RecordSource, totalFileBytes } from './record-source.ts';

export interface SendOptions extends ScheduleOptions {
  readonly format: ProduceFormat;
  readonly encoder?: RecordEncoder | undefined;
  readonly keySeparator?: string;
  readonly key?: string;
  readonly header?: readonly string[];
  readonly partition?: number;
  readonly ignorePartition?: boolean;
  readonly redriveTo?: string | undefined;
  readonly tombstones?: boolean;
  readonly count?: number;
  /** Maximum records per second. */
  readonly rate?: number;
  readonly skipBadLines?: boolean;
  /** Print the partition and offset of each record. */
  readonly verbose?: boolean;
}

export interface SendOutcome {
  readonly stored: number;
  /**
   * Total size of keys and values. Undefined if some records failed, because sizes are not tracked per
   * record.
   */
  readonly bytes: number | undefined;
  /** The error that ended the run, if any. If a send failed, `where` names its input line. */
  readonly failure: { readonly error: unknown; readonly where: string | undefined } | undefined;
}

export class RecordSender {
  readonly #context: CommandContext;
  readonly #options: SendOptions;
  readonly #producer: Producer;
  readonly #source: RecordSource;
  readonly #window: SendWindow<StoredRecord>;
  readonly #rateLimiter: RateLimiter | undefined;
  readonly #progress: Progress;
  readonly #toOutgoing: (record: RecordInput) => OutgoingRecord;
  /** Total size of the input files. Undefined if it is unknown. */
  readonly #totalInputBytes: number | undefined;
  readonly #stopSignal: AbortSignal;
  /** By topic. A topic's retention is read only when one of its records has a timestamp. */
  readonly #expiryChecks = new Map<string, ExpiryCheck>();
  #stored = 0;
  #sent = 0;
  #sentBytes = 0;
  #readBytes = 0;

  /** Takes ownership of `producer`: run() closes it. */
  constructor(context: CommandContext, options: SendOptions, producer: Producer, files: readonly string[]) {
    this.#context = context;
    this.#options = options;
    this.#producer = producer;
    this.#totalInputBytes = totalFileBytes(files);
    // Do not draw progress over a line that the user is typing.
    const isTyping = files.length === 0 && process.stdin.isTTY;
    const terminal = isTyping ? { ...context.terminal, errorInteractive: false } : context.terminal;
    this.#progress = new Progress(terminal, 'produce', options.count);
    const failed = new AbortController();
    this.#stopSignal = AbortSignal.any([context.signal, failed.signal]);
    this.#window = new SendWindow(
      (record) => this.#onStored(record),
      () => failed.abort(),
    );
    this.#rateLimiter =
      options.rate === undefined ? undefined : new RateLimiter(options.rate, performance.now());
    this.#toOutgoing = createRecordMapper(options);
    this.#source = new RecordSource(files, {
      format: options.format,
      encoder: options.encoder,
      keySeparator: options.keySeparator,
      tombstones: options.tombstones === true,
      redriveTo: options.redriveTo,
      headers: parseHeaders(options.header ?? []),
      onBadLine:
        options.skipBadLines === true
          ? (where, problem) => context.reportError(new CommandFailure(EXIT.failed, `${problem}.`), where)
          : undefined,
      signal: this.#stopSignal,
      onRead: (size) => {
        this.#readBytes += size;
      },
    });
  }

  /**
   * Sends the input records, waits for their results and closes the producer.
   * @param topic the topic for all records, or undefined if each record names its own topic
   */
  async run(topic: string | undefined): Promise<SendOutcome> {
    let fatal: { readonly error: unknown; readonly where: undefined } | undefined;
    try {
      await this.#sendAll(topic);
    } catch (error) {
      fatal = { error, where: undefined };
    }
    await waitOrAbort(this.#window.idle(), this.#context.signal);
    this.#progress.clear();
    await this.#producer.close().catch((error: unknown) => {
      fatal ??= { error, where: undefined };
    });
    await this.#window.idle();
    const rejected = await this.#window.failure();
    return {
      stored: this.#stored,
      bytes: this.#stored === this.#sent ? this.#sentBytes : undefined,
      failure:
        fatal ??
        (rejected && { error: rejected.error, where: this.#source.describeLine(rejected.lineNumber) }),
    };
  }

  async #sendAll(topic: string | undefined): Promise<void> {
    const stopSignal = this.#stopSignal;
    let lineNumber = 0;
    for await (const lines of this.#source.readLines()) {
      for (const line of lines) {
        const record = this.#source.parseRecord(line, ++lineNumber);
        if (record === undefined) continue;
        const target = topic ?? record.topic;
        if (target === undefined)
          throw usageFailure(
            `${this.#source.describeLine(lineNumber)} names no topic.`,
            'Pass a topic on the command line, or include "topic" in every line.',
          );
        const outgoing = this.#toOutgoing(record);
        if (outgoing.timestamp !== undefined) {
          const check = this.#expiryChecks.get(target) ?? (await this.#openExpiryCheck(target));
          if (this.#skipsExpired(check(outgoing), lineNumber)) continue;
        }
        const wait = this.#rateLimiter?.reserveNext(performance.now()) ?? 0;
        if (wait > 0) await pause(wait, undefined, { signal: stopSignal }).catch(() => undefined);
        const backpressure = this.#send(target, outgoing, lineNumber);
        if (backpressure !== undefined) await waitOrAbort(backpressure, stopSignal);
        // The stop signal can fire only during an await, so check it only if this iteration awaited
        // something.
        if (
          this.#sent === this.#options.count ||
          ((wait > 0 || backpressure !== undefined) && stopSignal.aborted)
        )
          return;
      }
      if (stopSignal.aborted) return;
    }
  }

  async #openExpiryCheck(topic: string): Promise<ExpiryCheck> {
    const { signal, connection } = this.#context;
    const [kafka, { openExpiryCheck }] = await Promise.all([
      this.#context.kafka(),
      import('@moldau/client/service'),
    ]);
    // The record would create a missing topic, which then has the broker's default retention.
    await kafka.cluster.topics([topic], { autoCreate: true, signal, timeout: connection.timeout });
    const check = await openExpiryCheck(kafka, topic, signal);
    this.#expiryChecks.set(topic, check);
    return check;
  }

  /** @throws CommandFailure for an expired record, unless bad lines are skipped */
  #skipsExpired(expired: ReturnType<ExpiryCheck>, lineNumber: number): boolean {
    if (expired === undefined) return false;
    const where = this.#source.describeLine(lineNumber);
    const failure = new CommandFailure(EXIT.failed, `${where}: ${expired.problem}`, expired.remedy);
    if (this.#options.skipBadLines !== true) throw failure;
    this.#context.reportError(failure);
    return true;
  }

  /** Sends one record. If this method returns a promise, await it before sending the next record. */
  #send(topic: string, record: OutgoingRecord, lineNumber: number): Promise<void> | undefined {
    if (this.#options.scheduleId !== undefined && this.#sent > 0)
      throw usageFailure(
        `${this.#source.describeLine(lineNumber)} is a second record, and would replace the first.`,
        'Use --schedule-id with one record at a time.',
      );
    const size = (record.key?.length ?? 0) + (record.value?.length ?? 0);
    const backpressure = this.#window.add(this.#producer.send(topic, record), size, lineNumber);
    this.#sentBytes += size;
    this.#progress.update(++this.#sent, this.#progressDetail);
    return backpressure;
  }

  readonly #progressDetail = (): ProgressDetail =>
    this.#totalInputBytes === undefined
      ? { text: formatByteSize(this.#sentBytes) }
      : {
          text: `${formatByteSize(this.#readBytes)} of ${formatByteSize(this.#totalInputBytes)}`,
          fraction: this.#readBytes / this.#totalInputBytes,
        };

  #onStored(record: StoredRecord): void {
    this.#stored++;
    const { output } = this.#context;
    if (this.#options.verbose === true) void output.write(formatStoredRecord(record, output.format));
  }
}

interface OutgoingRecord extends ScheduleOptions {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly HeaderBytes[];
  readonly partition?: number;
  readonly timestamp?: number;
}

/** Returns a function that applies the options for the key, the partition and the schedule to a record. */
function createRecordMapper(options: SendOptions): (record: RecordInput) => OutgoingRecord {
  const defaultKey = options.key === undefined ? null : encodeDefaultKey(options.key, options.encoder);
  const { delay, deliverAt, scheduleId } = options;
  const schedule = (delay ?? deliverAt) === undefined ? undefined : { delay, deliverAt, scheduleId };
  return (record) => {
    const { value, headers, timestamp } = record;
    const key = record.key ?? defaultKey;
    const partition = options.partition ?? (options.ignorePartition === true ? undefined : record.partition);
    if (partition === undefined && timestamp === undefined && schedule === undefined)
      return { key, value, headers };
    return {
      key,
      value,
      headers,
      ...schedule,
      ...(partition === undefined ? {} : { partition }),
      ...(timestamp === undefined ? {} : { timestamp }),
    };
  };
}

function encodeDefaultKey(text: string, encoder: RecordEncoder | undefined): Uint8Array | null {
  try {
    return encoder?.encodeText('key', encodeUtf8(text)) ?? encodeUtf8(text);
  } catch (error) {
    throw error instanceof LineError ? usageFailure(`--key is invalid: ${error.message}.`) : error;
  }
}

function parseHeaders(args: readonly string[]): readonly HeaderBytes[] {
  return args.map((text) => {
    const at = text.indexOf('=');
    if (at < 0) throw usageFailure(`The header "${text}" is not of the form name=value.`);
    return [text.slice(0, at), encodeUtf8(text.slice(at + 1))] as const;
  });
}

function formatStoredRecord(record: StoredRecord, format: string): string {
  if (format === 'json') return `${JSON.stringify(record)}\n`;
  // A JSON object is a valid YAML flow mapping, so this prints one item of a YAML sequence.
  if (format === 'yaml') return `- ${JSON.stringify(record)}\n`;
  return `${record.topic}-${record.partition} @${record.offset}\n`;
}
