// Scaffolding for the tests of other packages and for the suites in test/.

export {
  contains,
  type FieldSchema,
  getStruct,
  type MessageSchema,
  type PrimitiveName,
  type StructSchema,
} from '../gen/schema.ts';
export { dumpBatch, dumpRecord } from '../src/records/batch-dump.ts';
export { type CodecUnderTest, loadGeneratedCodecs } from './generated-codecs.ts';
export { interpretDefault, type StructValue, type Value } from './interpreter.ts';
export { randomBelow, type RandomBelow, randomMessage } from './random-message.ts';
export { testAcl } from './acls.ts';
