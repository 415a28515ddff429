// Checks record batches against Kafka's Java classes in both directions.
//
// Moldau to Java: Java's MemoryRecords reads a segment of random batches in every codec and shape. It checks
// the CRCs and must return the original records. Kafka's DumpLogSegments must also report the segment as
// valid.
//
// Java to Moldau: Java's MemoryRecordsBuilder writes random batches. Moldau must read the same records as
// Java does.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CODEC_NAMES } from '@moldau/protocol/compression';
import { dumpBatch, dumpRecord } from '@moldau/protocol/test-support';
import {
  batchNextOffset,
  type BatchOptions,
  batchRecordCount,
  buildBatch,
  buildEndTransactionBatch,
  checkBatch,
  type NewRecord,
} from '@moldau/protocol/records';
import { unicodeText } from '@moldau/schemas/test-support/unicode-text';
import fc from 'fast-check';
import { cacheDirectory, installJava, SHORT_LIVED_JVM } from '../../../harness/install-cache.ts';
import { runCommand } from '../../../harness/run-command.ts';

const BATCHES = 200;
const FIRST_OFFSET = 2 ** 33;
const directory = import.meta.dirname;

export interface JavaRecordsResult {
  /** Number of batches and records compared. */
  readonly checks: number;
  readonly failures: string[];
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export async function runJavaRecords(seed: number): Promise<JavaRecordsResult> {
  const { java, classPath } = await installJavaRecords();
  const tool = [
    ...SHORT_LIVED_JVM,
    '-Dfile.encoding=UTF-8',
    '-cp',
    classPath,
    join(directory, 'RecordsTool.java'),
  ];
  const failures: string[] = [];
  let checks = 0;

  const written = randomBatches(seed);
  const batches = written.map(({ bytes }) => bytes);
  const logDirectory = join(cacheDirectory, `java-records-${process.pid}`);
  mkdirSync(logDirectory, { recursive: true });
  try {
    const segment = join(logDirectory, `${String(FIRST_OFFSET).padStart(20, '0')}.log`);
    writeFileSync(segment, Buffer.concat(batches));
    const ours = written.flatMap(({ bytes, records }) => [...dumpBatch(bytes).slice(0, 1), ...records]);
    const javaLines = lines(await runCommand(java, [...tool, 'read', segment]));
    checks += compare(`seed ${seed}, written by Moldau, read by Java`, ours, javaLines, failures);
    const dump = await runCommand(java, [...SHORT_LIVED_JVM, '-cp', classPath, ...dumpCommand(segment)]);
    checks += checkDump(dump, batches, seed, failures);
  } finally {
    rmSync(logDirectory, { recursive: true, force: true });
  }

  const javaOutput = await runCommand(java, [...tool, 'write', String(seed)]);
  for (const section of javaOutput.split(/^# /m).slice(1)) {
    const [name = '', hex = '', ...javaLines] = lines(section);
    const bytes = Buffer.from(hex.replace(/^hex /, ''), 'hex');
    const problem = checkBatch(bytes, 0, bytes.length, 'log');
    if (problem !== undefined) failures.push(`seed ${seed}, batch written by Java, ${name}: ${problem}`);
    else
      checks += compare(
        `seed ${seed}, batch written by Java, ${name}`,
        dumpBatch(bytes),
        javaLines,
        failures,
      );
  }
  return { checks, failures };
}

function dumpCommand(segment: string): string[] {
  return [
    'org.apache.kafka.tools.DumpLogSegments',
    '--files',
    segment,
    '--deep-iteration',
    '--print-data-log',
  ];
}

function lines(text: string): string[] {
  return text.trimEnd().split('\n');
}

/** Compares line by line and records the first difference. Returns the number of matching lines. */
function compare(
  label: string,
  ours: readonly string[],
  javaLines: readonly string[],
  failures: string[],
): number {
  const length = Math.max(ours.length, javaLines.length);
  for (let index = 0; index < length; index++) {
    if (ours[index] !== javaLines[index]) {
      failures.push(`${label}: line ${index + 1}\n  Moldau ${ours[index]}\n  Java   ${javaLines[index]}`);
      return index;
    }
  }
  return length;
}

/** Checks that DumpLogSegments reports every batch as valid, lists every record and prints no errors. */
function checkDump(dump: string, batches: readonly Uint8Array[], seed: number, failures: string[]): number {
  const valid = dump.match(/^baseOffset: .* isvalid: true/gm)?.length ?? 0;
  const records = dump.match(/^\| offset: /gm)?.length ?? 0;
  const expected = batches.reduce((sum, batch) => sum + batchRecordCount(batch, 0), 0);
  if (
    valid !== batches.length ||
    records !== expected ||
    /isvalid: false|Found |Exception|Non-consecutive/.test(dump)
  ) {
    const counts = `${valid} valid batches of ${batches.length}, ${records} records of ${expected}`;
    failures.push(`seed ${seed}, DumpLogSegments: ${counts}\n${dump.slice(-500)}`);
  }
  return valid + records;
}

const bytes: fc.Arbitrary<Uint8Array> = fc.oneof(
  fc.uint8Array({ maxLength: 60 }),
  // Compressible, and sometimes larger than a snappy or lz4 block.
  fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 9 }), fc.nat(20_000)).map(([part, times]) => {
    const repeated = new Uint8Array(part.length * times);
    for (let at = 0; at < repeated.length; at += part.length) repeated.set(part, at);
    return repeated;
  }),
);

const record = fc.record({
  timestamp: fc.oneof(
    fc.integer({ min: 1_600_000_000_000, max: 1_600_000_100_000 }),
    fc.integer({ min: 0, max: 2 ** 52 }),
  ),
  key: fc.option(bytes),
  value: fc.option(bytes),
  headers: fc.array(
    fc.record({
      key: unicodeText({ maxLength: 12 }),
      value: fc.option(fc.uint8Array({ maxLength: 9 })),
    }),
    { maxLength: 4 },
  ),
});

const batchOptions: fc.Arbitrary<BatchOptions & { records: NewRecord[] }> = fc
  .record({
    codec: fc.constantFrom(...CODEC_NAMES),
    leaderEpoch: fc.nat(),
    records: fc.array(record, { minLength: 1, maxLength: 30 }),
    producer: fc.option(
      fc.record({
        producerId: fc.nat(Number.MAX_SAFE_INTEGER),
        producerEpoch: fc.nat(32_767),
        baseSequence: fc.nat(2 ** 31 - 1),
        transactional: fc.boolean(),
      }),
    ),
    logAppendTime: fc.option(fc.nat(2 ** 45), { nil: undefined }),
  })
  .map(({ producer, logAppendTime, ...rest }) => ({
    ...rest,
    ...producer,
    ...(logAppendTime === undefined ? {} : { logAppendTime }),
  }));

interface WrittenBatch {
  readonly bytes: Uint8Array;
  /** The expected output line of each record. */
  readonly records: readonly string[];
}

/** Generates batches with consecutive offsets. Each transactional batch is followed by a marker. */
function randomBatches(seed: number): WrittenBatch[] {
  const result: WrittenBatch[] = [];
  let baseOffset = FIRST_OFFSET;
  for (const options of fc.sample(batchOptions, { seed, numRuns: BATCHES })) {
    const bytes = buildBatch({ ...options, baseOffset });
    result.push({
      bytes,
      records: options.records.map((record, index) => expectedLine(record, baseOffset + index, options)),
    });
    baseOffset = batchNextOffset(bytes, 0);
    if (options.transactional !== true) continue;
    const { producerId = 0, producerEpoch = 0 } = options;
    const marker = {
      type: producerEpoch % 2 === 0 ? 'commit' : 'abort',
      coordinatorEpoch: 3,
      timestamp: 1000,
    } as const;
    const markerBytes = buildEndTransactionBatch({ ...marker, producerId, producerEpoch, baseOffset });
    const key = marker.type === 'commit' ? '"00000001"' : '"00000000"';
    result.push({ bytes: markerBytes, records: [`record ${baseOffset} 1000 ${key} "000000000003"`] });
    baseOffset++;
  }
  return result;
}

function expectedLine(record: NewRecord, offset: number, batch: BatchOptions): string {
  const { timestamp = -1, key = null, value = null, headers = [] } = record;
  return dumpRecord({ offset, timestamp: batch.logAppendTime ?? timestamp, key, value, headers });
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export function installJavaRecords(): ReturnType<typeof installJava> {
  return installJava('java-records', join(directory, 'pom.xml'), [], []);
}
