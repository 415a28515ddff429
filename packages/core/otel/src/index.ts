/**
 * @moldau/otel: OpenTelemetry spans and metrics for @moldau/client, following the semantic conventions for
 *   messaging (1.45).
 *
 *     import { instrument } from '@moldau/otel';
 *     instrument();   // after the SDK has been set up
 */

export { instrumentStreams, type ObservedApplication } from './instrument-streams.ts';
export { inProcessSpan, instrument, type InstrumentationOptions } from './instrumentation.ts';
