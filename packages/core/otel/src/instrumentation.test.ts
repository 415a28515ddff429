// Publishes to the real diagnostics channels as the client does, and checks what the OpenTelemetry SDK
// receives.

import assert from 'node:assert/strict';
import { afterEach, beforeEach, describe, it } from 'node:test';
import {
  commitChannel,
  fetchChannel,
  processChannel,
  type ProcessContext,
  sendChannel,
  type SendContext,
} from '@moldau/client/diagnostics';
import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { W3CTraceContextPropagator } from '@opentelemetry/core';
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { inProcessSpan, instrument } from './instrumentation.ts';

const decoder = new TextDecoder();

function sendContext(): SendContext {
  return {
    clientId: 'shop',
    topic: 'orders',
    key: new TextEncoder().encode('o-1'),
    bytes: 42,
    tombstone: false,
    headers: [{ key: 'kept', value: null }],
    transactionalId: undefined,
  };
}

function processContext(headers: SendContext['headers']): ProcessContext {
  return {
    clientId: 'billing',
    group: 'bills',
    topic: 'orders',
    partition: 3,
    offset: 17,
    key: 'o-1',
    tombstone: true,
    headers: headers.map(({ key, value }) => [key, value] as const),
  };
}

/** Like the producer, fills in the context before the promise resolves. */
function send(sent: SendContext): Promise<void> {
  return sendChannel.tracePromise(async () => {
    sent.partition = 3;
    sent.offset = 17;
  }, sent);
}

describe('instrumentation', () => {
  const spans = new InMemorySpanExporter();
  const tracers = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] });
  const exported = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  const reader = new PeriodicExportingMetricReader({ exporter: exported, exportIntervalMillis: 3_600_000 });
  const meters = new MeterProvider({ readers: [reader] });
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());

  let stop: () => void = () => {};
  const start = (options = {}) => {
    stop = instrument({ tracer: tracers.getTracer('test'), meter: meters.getMeter('test'), ...options });
  };
  beforeEach(() => spans.reset());
  afterEach(() => stop());

  it("creates a producer span for a send and adds its context to the record's headers", async () => {
    start({ keys: true });
    const sent = sendContext();
    await send(sent);
    const [span] = spans.getFinishedSpans();
    assert.equal(span?.name, 'send orders');
    assert.equal(span.kind, SpanKind.PRODUCER);
    assert.deepEqual(span.attributes, {
      'messaging.system.name': 'kafka',
      'messaging.operation.name': 'send',
      'messaging.operation.type': 'send',
      'messaging.client.id': 'shop',
      'messaging.destination.name': 'orders',
      'messaging.destination.partition.id': '3',
      'messaging.message.body.size': 42,
      'kafka.message.key': 'o-1',
      'kafka.offset': 17,
    });
    assert.deepEqual(
      sent.headers.map(({ key }) => key),
      ['kept', 'traceparent'],
    );
    assert.ok(decoder.decode(sent.headers[1]?.value ?? undefined).includes(span.spanContext().traceId));
  });

  it('makes the process span a child of the send and runs the handler inside it', async () => {
    start();
    const sent = sendContext();
    await send(sent);
    let inside: string | undefined;
    const handler = inProcessSpan(async () => {
      await Promise.resolve();
      inside = trace.getActiveSpan()?.spanContext().spanId;
    });
    await processChannel.tracePromise(() => handler(), processContext(sent.headers));
    const [sending, processing] = spans.getFinishedSpans();
    assert.equal(processing?.name, 'process orders');
    assert.equal(processing.kind, SpanKind.CONSUMER);
    assert.equal(processing.parentSpanContext?.spanId, sending?.spanContext().spanId);
    assert.equal(processing.attributes['messaging.consumer.group.name'], 'bills');
    assert.equal(processing.attributes['kafka.message.key'], undefined, 'keys are recorded only if enabled');
    assert.equal(processing.attributes['kafka.message.tombstone'], true);
    assert.equal(inside, processing.spanContext().spanId);
  });

  it('links the process span to the send in link mode', async () => {
    start({ process: 'link' });
    const sent = sendContext();
    await send(sent);
    await processChannel.tracePromise(async () => {}, processContext(sent.headers));
    const [sending, processing] = spans.getFinishedSpans();
    assert.equal(processing?.parentSpanContext, undefined);
    assert.equal(processing?.links[0]?.context.spanId, sending?.spanContext().spanId);
  });

  it('records the error code on the span of a failed send', async () => {
    start();
    const failure = Object.assign(new Error('too large'), { code: 'MESSAGE_TOO_LARGE' });
    await assert.rejects(sendChannel.tracePromise(() => Promise.reject(failure), sendContext()));
    const [span] = spans.getFinishedSpans();
    assert.equal(span?.status.code, SpanStatusCode.ERROR);
    assert.equal(span.attributes['error.type'], 'MESSAGE_TOO_LARGE');
    assert.equal(span.events[0]?.name, 'exception');
  });

  it('records message counts and operation durations', async () => {
    start();
    await send(sendContext());
    await commitChannel.tracePromise(async () => {}, { clientId: 'billing', group: 'bills', offsets: [] });
    fetchChannel.publish({
      clientId: 'billing',
      group: 'bills',
      topic: 'orders',
      partition: 3,
      records: 5,
      bytes: 500,
      highWatermark: 22,
    });
    await reader.forceFlush();
    const found = new Map(
      exported
        .getMetrics()
        .at(-1)
        ?.scopeMetrics.flatMap(({ metrics }) => metrics)
        .map((metric) => [metric.descriptor.name, metric]),
    );
    assert.ok((found.get('messaging.client.sent.messages')?.dataPoints[0]?.value as number) >= 1);
    assert.equal(found.get('messaging.client.consumed.messages')?.dataPoints[0]?.value, 5);
    const operations = found.get('messaging.client.operation.duration');
    assert.equal(operations?.descriptor.unit, 's');
    const names = operations?.dataPoints.map(({ attributes }) => attributes['messaging.operation.name']);
    assert.ok(names?.includes('send') && names.includes('commit'));
  });

  it('records nothing after it is stopped', async () => {
    start();
    stop();
    const sent = sendContext();
    await send(sent);
    assert.deepEqual(spans.getFinishedSpans(), []);
    assert.equal(sent.headers.length, 1);
    assert.equal(sendChannel.hasSubscribers, false);
  });
});
