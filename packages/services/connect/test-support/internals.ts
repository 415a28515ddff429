// Internals that only the suites, the benchmarks, the tools and the tests of other packages need.

export { maintainArchive } from '../src/archive/maintain-archive.ts';
export { TopicArchive } from '../src/archive/topic-archive.ts';
export { ArchiveSink } from '../src/archive/archive-sink.ts';
export { ExportSink } from '../src/exports/export-sink.ts';
export { jsonLines } from '../src/exports/line-format.ts';
export { BucketStore } from '../src/stores/bucket-store.ts';
export { KERBEROS_PACKAGE } from '../src/stores/kerberos-login.ts';
export { parseConfigSection } from '../src/config/parse-config.ts';
export { trustedAccess, workerAccess } from '../src/plan/connector-access.ts';
export { planConnectors } from '../src/plan/connector-plan.ts';
export { CONNECTORS } from '../src/plan/connector-registry.ts';
export { planConversion } from '../src/runtime/conversion.ts';
export { CONVERTERS } from '../src/converters/built-in-converters.ts';
export type { Converter } from '../src/converters/converter.ts';
export { REGISTRY_CONFIG_DEF } from '../src/converters/registry/registry-converters.ts';
export { getDefault } from '@moldau/schemas/data/conform';
export {
  canonicalDigits,
  exactDouble,
  isIntegerLiteral,
  isNumeric,
  shortestFloat32,
} from '@moldau/schemas/data/exact-number';
export { JavaDateFormat } from '@moldau/schemas/data/java-date-format';
export { getTemporalType, isConnectTemporal } from '@moldau/schemas/data/logical-type';
export { toPayload } from '@moldau/schemas/data/payload';
export { type Data, isPlainObject } from '@moldau/schemas/data/schema';
export { SINK_CONFIG_DEF } from '../src/sink/sink-config.ts';
export { SOURCE_CONFIG_DEF } from '../src/source/source-config.ts';
export {
  COMMON_TRANSFORM_CONFIG_DEF,
  planTransforms,
  PREDICATES,
  TRANSFORMS,
} from '../src/transforms/transform-chain.ts';
export { configRecord, targetRecord } from '../src/worker/config-store.ts';
export { ConnectWorker } from '../src/worker/worker.ts';
export { DirectoryStore } from '../src/stores/file-store.ts';
export { SimulatedWorker } from './simulated-worker.ts';
