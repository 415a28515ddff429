// The send loop of `moldau produce`. It reads records, sends them, shows progress and maps a failure back to
// its input line.
//
//   RecordSource ──lines──> RateLimiter ──> producer ──> SendWindow (bounds the records in flight)
//
// Invariants:
// - Sending stops at the first failure, on Ctrl-C or after `count` records.
// - run() returns only after every sent record has been acknowledged or has failed.
// - After Ctrl-C, the wait is bounded by the producer's close timeout, and unsent records are reported.

import { setTimeout as pause } from 'node:timers/promises';
import type { Producer, StoredRecord } from '@moldau/client';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import type { CommandContext } from '../command/client-command.ts';
import { EXIT } from '../command/exit-code.ts';
import { bytesText } from '../output/number-text.ts';
import { Progress, type ProgressMore } from '../output/progress.ts';
import { bytesOf, type HeaderBytes, type RecordInput } from '../record-lines/record-bytes.ts';
import { Pace } from './pace.ts';
import { RecordSource, totalBytes, type ProduceFormat } from './record-source.ts';
import { SendWindow } from './send-window.ts';
import { untilEnd } from './until-end.ts';

export interface SendingOptions {
  readonly format: ProduceFormat;
  readonly keySeparator?: string;
  readonly key?: string;
  readonly header?: readonly string[];
  readonly partition?: number;
  readonly ignorePartition?: boolean;
  readonly tombstones?: boolean;
  readonly count?: number;
  /** Maximum records per second. */
  readonly rate?: number;
  readonly skipBadLines?: boolean;
  /** Print the partition and offset of each record. */
  readonly verbose?: boolean;
}

export interface SendingOutcome {
  readonly stored: number;
  /**
   * Total size of keys and values. Undefined if some records failed, because sizes are not tracked per
   * record.
   */
  readonly bytes: number | undefined;
  /** The first failure. `where` names the input line that caused it, if any. */
  readonly failure: { readonly error: unknown; readonly where: string | undefined } | undefined;
}

export class RecordSending {
  readonly #context: CommandContext;
  readonly #options: SendingOptions;
  readonly #producer: Producer;
  readonly #source: RecordSource;
  readonly #window: SendWindow<StoredRecord>;
  readonly #pace: Pace | undefined;
  readonly #progress: Progress;
  readonly #formed: (record: RecordInput) => ToSend;
  /** Total size of the input files. Undefined if it is unknown. */
  readonly #total: number | undefined;
  readonly #end: AbortSignal;
  #stored = 0;
  #sent = 0;
  #sentBytes = 0;
  #readBytes = 0;

  /** run() closes `producer`. */
  constructor(
    context: CommandContext,
    options: SendingOptions,
    producer: Producer,
    files: readonly string[],
  ) {
    this.#context = context;
    this.#options = options;
    this.#producer = producer;
    this.#total = totalBytes(files);
    // Do not draw progress over a line that the user is typing.
    const typed = files.length === 0 && process.stdin.isTTY;
    const terminal = typed ? { ...context.terminal, errorInteractive: false } : context.terminal;
    this.#progress = new Progress(terminal, 'produce', options.count);
    const failed = new AbortController();
    this.#end = AbortSignal.any([context.signal, failed.signal]);
    this.#window = new SendWindow(
      (record) => this.#isStored(record),
      () => failed.abort(),
    );
    this.#pace = options.rate === undefined ? undefined : new Pace(options.rate, performance.now());
    this.#formed = formOf(options);
    this.#source = new RecordSource(files, {
      format: options.format,
      keySeparator: options.keySeparator,
      tombstones: options.tombstones === true,
      headers: headersOf(options.header ?? []),
      onBadLine:
        options.skipBadLines === true
          ? (where, problem) => context.complain(new CommandFailure(EXIT.failed, `${problem}.`), where)
          : undefined,
      signal: this.#end,
      onRead: (size) => {
        this.#readBytes += size;
      },
    });
  }

  /** @param topic the topic for all records, or undefined if each record names its own */
  async run(topic: string | undefined): Promise<SendingOutcome> {
    let broken: { readonly error: unknown; readonly where: undefined } | undefined;
    try {
      await this.#sendAll(topic);
    } catch (error) {
      broken = { error, where: undefined };
    }
    await untilEnd(this.#window.idle(), this.#context.signal);
    this.#progress.clear();
    await this.#producer.close().catch((error: unknown) => {
      broken ??= { error, where: undefined };
    });
    await this.#window.idle();
    const refused = await this.#window.failure();
    return {
      stored: this.#stored,
      bytes: this.#stored === this.#sent ? this.#sentBytes : undefined,
      failure: broken ?? (refused && { error: refused.error, where: this.#source.where(refused.place) }),
    };
  }

  async #sendAll(topic: string | undefined): Promise<void> {
    const end = this.#end;
    let place = 0;
    for await (const lines of this.#source.pieces()) {
      for (const line of lines) {
        const record = this.#source.record(line, ++place);
        if (record === undefined) continue;
        const wait = this.#pace?.next(performance.now()) ?? 0;
        if (wait > 0) await pause(wait, undefined, { signal: end }).catch(() => undefined);
        const held = this.#send(topic ?? record.topic, record, place);
        if (held !== undefined) await untilEnd(held, end);
        // The stop signal can only have fired if this iteration awaited something.
        if (this.#sent === this.#options.count || ((wait > 0 || held !== undefined) && end.aborted)) return;
      }
      if (end.aborted) return;
    }
  }

  /** If it returns a promise, await it before sending the next record. */
  #send(topic: string | undefined, record: RecordInput, place: number): Promise<void> | undefined {
    if (topic === undefined)
      throw usageFailure(
        `${this.#source.where(place)} names no topic.`,
        'Pass a topic on the command line, or include "topic" in every line.',
      );
    const size = (record.key?.length ?? 0) + (record.value?.length ?? 0);
    const held = this.#window.add(this.#producer.send(topic, this.#formed(record)), size, place);
    this.#sentBytes += size;
    this.#progress.update(++this.#sent, this.#soFar);
    return held;
  }

  readonly #soFar = (): ProgressMore =>
    this.#total === undefined
      ? { text: bytesText(this.#sentBytes) }
      : {
          text: `${bytesText(this.#readBytes)} of ${bytesText(this.#total)}`,
          part: this.#readBytes / this.#total,
        };

  #isStored(record: StoredRecord): void {
    this.#stored++;
    const { output } = this.#context;
    if (this.#options.verbose === true) void output.write(storedLine(record, output.format));
  }
}

interface ToSend {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly HeaderBytes[];
  readonly partition?: number;
  readonly timestamp?: number;
}

/** Returns a function that applies --key, --partition and --ignore-partition to a record. */
function formOf(options: SendingOptions): (record: RecordInput) => ToSend {
  const keyOfAll = options.key === undefined ? null : bytesOf(options.key);
  return (record) => {
    const { value, headers, timestamp } = record;
    const key = record.key ?? keyOfAll;
    const partition = options.partition ?? (options.ignorePartition === true ? undefined : record.partition);
    if (partition === undefined && timestamp === undefined) return { key, value, headers };
    return {
      key,
      value,
      headers,
      ...(partition === undefined ? {} : { partition }),
      ...(timestamp === undefined ? {} : { timestamp }),
    };
  };
}

function headersOf(given: readonly string[]): readonly HeaderBytes[] {
  return given.map((text) => {
    const at = text.indexOf('=');
    if (at < 0) throw usageFailure(`The header "${text}" is not of the form name=value.`);
    return [text.slice(0, at), bytesOf(text.slice(at + 1))] as const;
  });
}

function storedLine(record: StoredRecord, format: string): string {
  if (format === 'json') return `${JSON.stringify(record)}\n`;
  // A JSON object is a valid YAML flow mapping, so this prints one item of a YAML sequence.
  if (format === 'yaml') return `- ${JSON.stringify(record)}\n`;
  return `${record.topic}-${record.partition} @${record.offset}\n`;
}
