// Scaffolding for the tests of other packages and for the suites in test/.

export {
  BOUNDARY_VALUES,
  fieldNameArbitrary,
  jsonArbitrary,
  sampleRow,
  schemaArbitrary,
  structSchemaArbitrary,
  type TypeSamples,
  valueArbitrary,
} from '@moldau/schemas/test-support/data-samples';
export { startDisconnectingProxy } from './disconnecting-proxy.ts';
export { readEarlierExport } from './earlier-exports.ts';
export { openConverter } from './open-converter.ts';
export { openSink, sinkRecord, type TestSink, writeAndFlush } from './open-sink.ts';
export { type LoggedEvent, recordInto } from './recorded-log.ts';
export { deliverAcrossRewinds, DELIVERED_ACROSS_REWINDS } from './rewound-log.ts';
export { searchContract } from './search-contract.ts';
export { storeContract } from './store-contract.ts';
export { startTestRegistry, type TestRegistry } from './test-registry.ts';
export { takeOver } from './takeover.ts';
