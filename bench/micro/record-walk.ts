// `node bench/micro/record-walk.ts`
//
// Measures the CPU cost of validating a produced batch's records against its header, relative to the CRC-32C
// that is computed anyway. The batches have up to 1 MB each and together exceed the CPU caches. The two
// variants alternate, so that machine load affects both equally.
import { batchComputedCrc, buildBatch, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';
import { RecordValidator, type RecordRules } from '@moldau/protocol/records/validator';

const BATCH_BYTES = 1_000_000;
const BATCHES = 64;
const ROUNDS = 15;

const RULES: RecordRules = {
  requiresKey: false,
  minAllowedTimestamp: -Infinity,
  maxAllowedTimestamp: Infinity,
  onViolation: () => {},
};

function walk(batch: Uint8Array): void {
  const records = new RecordValidator(batch, 0, RULES);
  records.push(batch, RECORD_BATCH_OVERHEAD, batch.length);
  records.finish();
}

const cpuMs = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
};

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] as number;
}

for (const recordBytes of [10, 100, 1000, 10_000]) {
  for (const headers of [0, 2]) {
    const record = {
      timestamp: 1,
      value: Buffer.alloc(recordBytes, 'moldau'),
      headers: Array.from({ length: headers }, () => ({ key: 'trace', value: Buffer.alloc(16) })),
    };
    const length = Math.floor(BATCH_BYTES / (recordBytes + 60 * headers + 8));
    const template = buildBatch({ records: Array.from({ length }, () => record) });
    const batches = Array.from({ length: BATCHES }, () => Buffer.from(template));
    const bytes = template.length * BATCHES;
    const crc: number[] = [];
    const both: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      let startedAt = cpuMs();
      for (const batch of batches) batchComputedCrc(batch, 0);
      crc.push(cpuMs() - startedAt);
      startedAt = cpuMs();
      for (const batch of batches) {
        batchComputedCrc(batch, 0);
        walk(batch);
      }
      both.push(cpuMs() - startedAt);
    }
    const perGb = (ms: number): string => ((ms * 1e9) / bytes).toFixed(0).padStart(5);
    console.log(
      `values of ${String(recordBytes).padStart(5)} B, ${headers} headers: CRC-32C ${perGb(median(crc))} ms/GB, with the walk ${perGb(median(both))} ms/GB`,
    );
  }
}
