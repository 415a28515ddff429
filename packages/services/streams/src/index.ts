/**
 * @moldau/streams: stream processing with the semantics of Kafka Streams, for any Kafka cluster.
 *
 *     const app = streams(kafka, { id: 'shop-stats' });
 *     const counts = app.stream(clicks).groupBy((click) => click.page).count({ name: 'clicks-per-page' });
 *     await app.start();
 *     await counts.get('/home');
 */

export { streams } from './application.ts';
export { StreamsError, type StreamsErrorCode } from './streams-error.ts';
export { testDriver, type TestDriver, type TestDriverOptions, type TestRecord } from './test-driver.ts';

export type * from './api/application.ts';
export type * from './api/options.ts';
export type * from './api/processor.ts';
export type * from './api/queries.ts';
export type * from './api/streams-and-tables.ts';
