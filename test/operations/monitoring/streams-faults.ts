// Faults of a stream processing application's inputs, and the endpoint that has the application's metrics.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { instrumentStreams } from '@moldau/otel';
import { PrometheusReader } from '@moldau/otel/test-support';
import { startHeldApplication } from '../../harness/held-application.ts';
import type { Fault } from './fault.ts';

const ID = 'unpaid';
const reader = new PrometheusReader();

export const STREAMS_FAULTS: readonly Fault[] = [
  {
    name: 'delayed-stream-input',
    on: ['local'],
    job: 'streams',
    fires: ['MoldauStreamsRecordsLate', 'MoldauStreamsWatermarkHeld'],
    consequences: [],
    async inject(_, { kafka }, { prometheus }) {
      // The application stays, so that the alerts must clear because it has recovered.
      const held = await startHeldApplication(kafka, ID);
      instrumentStreams(held.app, { meter: reader.meter });
      const timer = setInterval(() => void held.sendLatePayment(), prometheus.scrapeIntervalMs);
      const application = { messaging_consumer_group_name: ID };
      return {
        labels: {
          MoldauStreamsRecordsLate: application,
          MoldauStreamsWatermarkHeld: { ...application, moldau_streams_held_by: held.heldBy },
        },
        remove() {
          clearInterval(timer);
          return held.resumePayments();
        },
      };
    },
  },
];

/** Serves the metrics of the faults' applications until this process exits. Returns `host:port`. */
export async function serveStreamsMetrics(): Promise<string> {
  const server = createServer((_request, response) => {
    response.setHeader('content-type', 'text/plain; version=0.0.4');
    void reader.scrape().then((body) => response.end(body));
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
