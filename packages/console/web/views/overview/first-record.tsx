// Shows how to send the first record to an empty cluster.
import { Tabs, Text } from '@mantine/core';
import { shellQuote } from '../../../src/command-line.ts';
import { CodeBlock } from '../../components/code-block.tsx';
import { Section } from '../../components/page.tsx';
import { API_PREFIX } from '../../data/api.ts';
import { useUrlState } from '../../data/url-state.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    title: 'Send your first record',
    description:
      'Applications write records to topics, and other applications read them. Any Kafka client works.',
    waiting: 'Waiting for a record. This page updates as soon as one arrives.',
  },
  ko: {
    title: '첫 레코드 보내기',
    description:
      '애플리케이션이 토픽에 레코드를 쓰면 다른 애플리케이션이 이를 읽습니다. 모든 Kafka 클라이언트를 쓸 수 있습니다.',
    waiting: '레코드를 기다리는 중입니다. 레코드가 도착하면 이 페이지가 바로 갱신됩니다.',
  },
});

const examples = (broker: string): Readonly<Record<string, readonly string[]>> => ({
  'Node.js': [
    "import { connect } from '@moldau/client';",
    '',
    `await using kafka = connect({ brokers: [${JSON.stringify(broker)}] });`,
    "await kafka.admin.topics.apply([{ topic: 'greetings', partitions: 3 }]);",
    "await kafka.producer().send('greetings', { key: 'en', value: 'hello' });",
  ],
  CLI: [
    `moldau topics create greetings --if-not-exists -b ${shellQuote(broker)}`,
    `echo hello | moldau produce greetings -b ${shellQuote(broker)}`,
  ],
  curl: [
    `curl ${location.origin}${API_PREFIX}/topics --json '{"name":"greetings"}'`,
    `curl ${location.origin}${API_PREFIX}/topics/greetings/records --json '{"records":[{"value":"hello"}]}'`,
  ],
  Python: [
    'from confluent_kafka import Producer',
    '',
    `producer = Producer({"bootstrap.servers": ${JSON.stringify(broker)}})`,
    'producer.produce("greetings", key="en", value="hello")',
    'producer.flush()',
  ],
});

export default function FirstRecord({ broker }: { readonly broker: string }) {
  const [{ client }, update] = useUrlState({ client: 'Node.js' });
  const entries = Object.entries(examples(broker));
  return (
    <Section title={t.title} description={t.description}>
      <Tabs value={client} onChange={(value) => update({ client: value ?? undefined })}>
        <Tabs.List mb="sm">
          {entries.map(([name]) => (
            <Tabs.Tab key={name} value={name}>
              {name}
            </Tabs.Tab>
          ))}
        </Tabs.List>
        {entries.map(([name, lines]) => (
          <Tabs.Panel key={name} value={name}>
            <CodeBlock code={lines.join('\n')} />
          </Tabs.Panel>
        ))}
      </Tabs>
      <Text c="dimmed" size="sm">
        {t.waiting}
      </Text>
    </Section>
  );
}
