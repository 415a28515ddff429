// The table of all benchmarks. The suite `bench` runs each with its `smoke` flags, so none breaks unnoticed.

export interface Benchmark {
  readonly description: string;
  /** The flags of a run that takes seconds. Its figures mean nothing. */
  readonly smoke: string;
  /**
   * Returns the path of the report. A benchmark that continues after a failure sets the exit code.
   * @param dataDir an empty directory, which is deleted at exit
   */
  run(args: readonly string[], dataDir: string): Promise<string>;
}

export const BENCHMARKS = {
  broker: {
    description: 'the broker, beside Apache Kafka',
    smoke: '--systems moldau --rows awaiting-1,java,durable,replay --rounds 1 --scale 0.02',
    run: async (...args) => (await import('./broker/broker-bench.ts')).brokerBench(...args),
  },
  sustained: {
    description: 'a cluster broker under a steady load, with its merge backlog and costs',
    smoke: '--rate 5 --partitions 16 --seconds 1',
    run: async (...args) => (await import('./sustained/sustained-bench.ts')).sustainedBench(...args),
  },
  bucketless: {
    description: 'a cluster without a bucket under a steady load, with its database size and WAL',
    smoke: '--rate 5 --partitions 16 --seconds 1',
    run: async (...args) => (await import('./bucketless/bucketless-bench.ts')).bucketlessBench(...args),
  },
  replicated: {
    description: 'the latency of a cluster without a bucket, beside three nodes of Kafka and of NATS',
    smoke: '--systems moldau,nats --scale 0.01',
    run: async (...args) => (await import('./bucketless/replicated-bench.ts')).replicatedBench(...args),
  },
  paired: {
    description: 'the broker, beside another checkout',
    smoke: '--before . --rounds 1 --pairs 1 --scale 0.01',
    run: async (...args) => (await import('./paired/paired-bench.ts')).pairedBench(...args),
  },
  profile: {
    description: "the broker's CPU time by function",
    smoke: '--records 10000',
    run: async (...args) => (await import('./profile.ts')).profile(...args),
  },
  history: {
    description: "the cluster engine's statements with a short and a long history",
    smoke: '--short 400 --long 800 --partitions 4 --rounds 1',
    run: async (...args) => (await import('./history-bench.ts')).historyBench(...args),
  },
  merge: {
    description: "the cluster engine's merging under a steady load, in simulation",
    smoke: '--rate 1 --partitions 4 --seconds 30',
    run: async (...args) => (await import('./merge-bench.ts')).mergeBench(...args),
  },
  client: {
    description: 'the client, beside KafkaJS and @platformatic/kafka',
    smoke:
      '--libraries moldau,kafkajs --systems moldau --loads batches,consume --sizes 1024 ' +
      '--rounds 1 --scale 0.002',
    run: async (...args) => (await import('./clients/client-bench.ts')).clientBench(...args),
  },
  queues: {
    description: 'job queues, beside BullMQ and pg-boss',
    smoke: '--rounds 1 --seconds 0.02',
    run: async (...args) => (await import('./jobs/queues-bench.ts')).queuesBench(...args),
  },
  streams: {
    description: 'stream processing, beside Kafka Streams and Quix Streams',
    smoke: '--only count,sparse --sparse-seconds 1 --keys 1000 --systems moldau --windows 3 --seconds 1',
    run: async (...args) => (await import('./streams/streams-bench.ts')).streamsBench(...args),
  },
  connect: {
    description: 'connectors, beside Kafka Connect and KafkaJS',
    smoke: '--only files,http --records 1000 --rounds 1',
    run: async (...args) => (await import('./connectors/connector-bench.ts')).connectorBench(...args),
  },
  collector: {
    description: 'the collector with and without a schema, beside a bare node:http server',
    smoke: '--requests 100 --pairs 1',
    run: async (...args) => (await import('./connectors/collector-bench.ts')).collectorBench(...args),
  },
  cdc: {
    description: 'change data capture, beside Debezium',
    smoke: '--rows 1000 --rounds 1 --no-warm-up',
    run: async (...args) => (await import('./connectors/cdc-bench.ts')).cdcBench(...args),
  },
  replica: {
    description: "a replica of a table, beside Debezium's JDBC sink and PostgreSQL's logical replication",
    smoke: '--rows 1000 --singles 5 --rounds 1 --no-warm-up',
    run: async (...args) => (await import('./connectors/replica-bench.ts')).replicaBench(...args),
  },
  sql: {
    description: 'SQL over topics, beside kcat piped into DuckDB',
    smoke: '--records 5000 --rounds 1',
    run: async (...args) => (await import('./sql/sql-bench.ts')).sqlBench(...args),
  },
  archive: {
    description: 'the archive sink beside the Parquet export, and archive() beside read_parquet()',
    smoke: '--records 5000 --rounds 1',
    run: async (...args) => (await import('./sql/archive-bench.ts')).archiveBench(...args),
  },
} as const satisfies Record<string, Benchmark>;
