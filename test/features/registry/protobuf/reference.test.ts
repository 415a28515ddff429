// Tier: slow, because it parses thousands of schemas.
import test from 'node:test';
import { compareWithRecordedDescriptors, compareWithRecordedReads } from './reference.ts';

test('the descriptors of the samples equal the recorded ones of protoc', compareWithRecordedDescriptors);

test('a change is not compatible if the recording shows that Python loses data', compareWithRecordedReads);
