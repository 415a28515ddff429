import test from 'node:test';
import { compareWithRecording } from './verdicts.ts';

test(
  "validity, canonical text and verdicts equal the recorded ones of Avro's Java library",
  compareWithRecording,
);
