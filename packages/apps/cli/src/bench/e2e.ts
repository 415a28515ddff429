// `moldau bench e2e`: measures produce-to-consume latency one record at a time, like Kafka's EndToEndLatency.

import type { Consumer } from '@moldau/client';
import type { Command } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { Progress } from '../output/progress.ts';
import {
  benchCommand,
  BenchMetrics,
  type BenchOptions,
  createPayloads,
  DEFAULT_TOPIC,
  ensureTopic,
  toBenchView,
} from './benchmark.ts';

export function addBenchE2e(parent: Command): void {
  benchCommand(parent, 'e2e', 1000).action(
    commandAction<BenchOptions>(async (context, options, topic: string | undefined) => {
      const name = topic ?? DEFAULT_TOPIC;
      const kafka = await context.kafka();
      await ensureTopic(context, kafka, name, options.partitions);
      const { partitions } = await kafka.admin.topics.describe(name, context.call);
      const offsetSpecs = partitions.map(({ partition }) => ({
        topic: name,
        partition,
        at: 'latest' as const,
      }));
      const endOffsets = (await kafka.admin.offsets.list(offsetSpecs, context.call)).orThrow();
      const assign = partitions.map(({ partition }, at) => ({
        topic: name,
        partition,
        offset: endOffsets[at]!.offset,
      }));
      const consumer = kafka.consumer({ assign }) as Consumer;
      const producer = kafka.producer({ linger: 0 });
      const records = consumer.records({ signal: context.signal });
      const [value] = createPayloads(options.size);
      const progress = new Progress(context.terminal, 'bench', options.count);
      const roundTrip = async (): Promise<number> => {
        const sentAt = performance.now();
        const stored = producer.send(name, { key: null, value: value! });
        // Avoid an unhandled rejection if the consumer fails before `stored` is awaited.
        stored.catch(() => {});
        const { value: read } = await records.next();
        const ms = performance.now() - sentAt;
        const { partition, offset } = await stored;
        if (read?.partition !== partition || read.offset !== offset) {
          throw new CommandFailure(
            EXIT.failed,
            `Another producer is writing to ${name}: the consumed record is not the one that was sent.`,
            'Use a dedicated topic.',
          );
        }
        return ms;
      };
      // Warm-up: the first round trip opens the connections and is not measured.
      await roundTrip();
      const metrics = new BenchMetrics();
      try {
        for (let at = 0; at < options.count; at++) {
          metrics.recordLatency(await roundTrip());
          metrics.records++;
          metrics.bytes += options.size;
          progress.update(metrics.records);
        }
      } catch (error) {
        // On interrupt, still print the metrics collected so far.
        if (!context.signal.aborted) throw error;
      } finally {
        progress.clear();
      }
      const result = metrics.result();
      await Promise.all([consumer.close(), producer.close()]);
      await context.output.show(toBenchView(result));
      return context.signal.aborted ? EXIT.interrupted : EXIT.ok;
    }),
  );
}
