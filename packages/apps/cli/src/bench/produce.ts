// `moldau bench produce`: measures produce throughput and send-to-acknowledgement latency, like
// kafka-producer-perf-test. It runs at full speed or at a fixed rate.

import { setTimeout as pause } from 'node:timers/promises';
import type { ProducerOptions } from '@moldau/client';
import { type Command, Option } from 'commander';
import { waitOrAbort } from '../command/abort.ts';
import { commandAction } from '../command/client-command.ts';
import { EXIT } from '../command/exit-code.ts';
import { integerInRange, parseDuration, parseSize } from '../command/option-values.ts';
import { Progress } from '../output/progress.ts';
import { RateLimiter, SendWindow } from '../produce/flow-control.ts';
import {
  benchCommand,
  BenchMetrics,
  type BenchOptions,
  createPayloads,
  DEFAULT_TOPIC,
  ensureTopic,
  toBenchView,
} from './benchmark.ts';

interface ProduceBenchOptions extends BenchOptions {
  readonly rate?: number;
  readonly compression: NonNullable<ProducerOptions['compression']> & string;
  readonly acks: 'all' | '1' | '0';
  readonly batchSize?: number;
  readonly linger?: number;
}

export function addBenchProduce(parent: Command): void {
  benchCommand(parent, 'produce', 1_000_000)
    .option('--rate <n>', 'records per second (default: unlimited)', integerInRange(1))
    .addOption(
      new Option('-z, --compression <codec>', 'compression codec')
        .choices(['none', 'gzip', 'snappy', 'lz4', 'zstd'])
        .default('none'),
    )
    .addOption(
      new Option('--acks <acks>', 'acknowledgements that the producer requires')
        .choices(['all', '1', '0'])
        .default('all'),
    )
    .option('--batch-size <size>', 'producer batch size', parseSize)
    .option('--linger <duration>', 'how long the producer waits to fill a batch', parseDuration)
    .action(
      commandAction<ProduceBenchOptions>(async (context, options, topic: string | undefined) => {
        const name = topic ?? DEFAULT_TOPIC;
        const kafka = await context.kafka();
        await ensureTopic(context, kafka, name, options.partitions);
        const { batchSize, linger } = options;
        const producer = kafka.producer({
          acks: options.acks === 'all' ? 'all' : (Number(options.acks) as 0 | 1),
          compression: options.compression,
          ...(batchSize === undefined ? {} : { batchSize }),
          ...(linger === undefined ? {} : { linger }),
        });
        const values = createPayloads(options.size);
        const progress = new Progress(context.terminal, 'bench', options.count);
        const metrics = new BenchMetrics();
        const rateLimiter =
          options.rate === undefined ? undefined : new RateLimiter(options.rate, performance.now());
        const window = new SendWindow<number>((sentAt) => {
          metrics.records++;
          metrics.bytes += options.size;
          metrics.recordLatency(performance.now() - sentAt);
        });
        for (let at = 0; at < options.count && !context.signal.aborted && !window.hasFailed; at++) {
          const wait = rateLimiter?.reserveNext(performance.now()) ?? 0;
          if (wait >= 1) await pause(wait, undefined, { signal: context.signal }).catch(() => undefined);
          const sentAt = performance.now();
          const backpressure = window.add(
            producer.send(name, { key: null, value: values[at % values.length]! }).then(() => sentAt),
            options.size,
            at,
          );
          if (backpressure !== undefined) {
            metrics.sampleMemory();
            progress.update(metrics.records);
            await waitOrAbort(backpressure, context.signal);
          }
        }
        await waitOrAbort(window.idle(), context.signal);
        progress.clear();
        const result = metrics.result();
        await producer.close();
        const failure = await window.failure();
        if (failure !== undefined) throw failure.error;
        await context.output.show(toBenchView(result));
        return context.signal.aborted ? EXIT.interrupted : EXIT.ok;
      }),
    );
}
