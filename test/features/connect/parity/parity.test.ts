// Tier: slow, because it generates thousands of records.
import test from 'node:test';
import { compareWithRecording } from './parity.ts';

test('the converters and transforms give the recorded results of Kafka Connect', compareWithRecording);
