// `moldau bench consume`: measures consume throughput, like kafka-consumer-perf-test.

import type { Consumer } from '@moldau/client';
import type { Command } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { Progress } from '../output/progress.ts';
import { benchCommand, BenchMetrics, type BenchOptions, DEFAULT_TOPIC, toBenchView } from './benchmark.ts';

export function addBenchConsume(parent: Command): void {
  benchCommand(parent, 'consume', 1_000_000).action(
    commandAction<BenchOptions>(async (context, options, topic: string | undefined) => {
      const name = topic ?? DEFAULT_TOPIC;
      const kafka = await context.kafka();
      const { partitions } = await kafka.admin.topics.describe(name, context.call);
      const topicPartitions = partitions.map(({ partition }) => ({ topic: name, partition }));
      const sumOffsets = async (at: 'earliest' | 'latest'): Promise<number> => {
        const results = await kafka.admin.offsets.list(
          topicPartitions.map((topicPartition) => ({ ...topicPartition, at })),
          context.call,
        );
        return results.orThrow().reduce((sum, { offset }) => sum + offset, 0);
      };
      const available = (await sumOffsets('latest')) - (await sumOffsets('earliest'));
      if (available === 0)
        throw usageFailure(`Topic ${name} is empty. Fill it with "moldau bench produce ${name}".`);
      const wanted = Math.min(options.count, available);
      const progress = new Progress(context.terminal, 'bench', wanted);
      const consumer = kafka.consumer({
        assign: topicPartitions,
        from: 'earliest',
        isolation: 'read_uncommitted',
      }) as Consumer;
      const metrics = new BenchMetrics();
      try {
        for await (const { records } of consumer.batches({ signal: context.signal, max: 10_000 })) {
          metrics.records += records.length;
          for (const { key, value } of records) {
            metrics.bytes +=
              ((key as Uint8Array | null)?.length ?? 0) + ((value as Uint8Array | null)?.length ?? 0);
          }
          progress.update(metrics.records);
          metrics.sampleMemory();
          if (metrics.records >= wanted) break;
        }
      } catch (error) {
        // On interrupt, still print the metrics collected so far.
        if (!context.signal.aborted) throw error;
      } finally {
        progress.clear();
      }
      const result = metrics.result();
      await consumer.close();
      await context.output.show(toBenchView(result));
      return context.signal.aborted ? EXIT.interrupted : EXIT.ok;
    }),
  );
}
