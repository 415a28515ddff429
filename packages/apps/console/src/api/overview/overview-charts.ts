// The charts of the overview, in order. The page omits a chart if the cluster reports none of its metrics.
// Apache Kafka reports only recordsInPerSecond.

export const OVERVIEW_CHARTS: readonly Chart[] = [
  {
    title: { en: 'Throughput', ko: '처리량' },
    description: {
      en: 'The bytes that clients write and read.',
      ko: '클라이언트가 쓰고 읽는 바이트 수입니다.',
    },
    unit: 'bytesPerSecond',
    lines: {
      bytesInPerSecond: { en: 'Produced', ko: '쓰기' },
      bytesOutPerSecond: { en: 'Consumed', ko: '읽기' },
    },
  },
  {
    title: { en: 'Produce latency', ko: '쓰기 지연 시간' },
    description: {
      en: 'The time until a write is durable and acknowledged.',
      ko: '쓰기가 영구 저장되고 응답될 때까지 걸린 시간입니다.',
    },
    unit: 'milliseconds',
    lines: { produceP50Ms: { en: 'p50', ko: 'p50' }, produceP99Ms: { en: 'p99', ko: 'p99' } },
  },
  {
    title: { en: 'Record rate', ko: '레코드 유입 속도' },
    description: { en: 'The records that clients write.', ko: '클라이언트가 쓰는 레코드 수입니다.' },
    unit: 'perSecond',
    lines: { recordsInPerSecond: { en: 'Produced', ko: '쓰기' } },
  },
  {
    title: { en: 'Connections', ko: '연결' },
    description: { en: 'The open connections of all brokers.', ko: '모든 브로커에 열려 있는 연결 수입니다.' },
    unit: 'count',
    lines: { connections: { en: 'Open', ko: '열림' } },
  },
];

export interface Chart {
  readonly title: Text;
  readonly description: Text;
  readonly unit: 'count' | 'perSecond' | 'bytes' | 'bytesPerSecond' | 'milliseconds';
  /** The label of each line, by the name of its metric in the broker's console-metrics.ts. At most five. */
  readonly lines: Readonly<Record<string, Text>>;
}

type Text = Readonly<Record<'en' | 'ko', string>>;
