// Metrics for the broker and the Connect worker. This entry point loads no third-party library.
export { type Catalog, counter, defineMetrics, gauge, histogram, PROCESS_METRICS } from './catalog.ts';
export { Histogram } from './histogram.ts';
export {
  type Collection,
  type MetricFamily,
  MetricRegistry,
  type MetricSource,
  readLabels,
} from './registry.ts';
export { TimeSlicer } from './time-slicer.ts';
