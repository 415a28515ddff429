// Shows how to send the first record to an empty cluster.
import { Alert, Tabs, Text } from '@mantine/core';
import { shellQuote } from '@moldau/primitives/shell-quote';
import { CodeBlock, WithInlineCode } from '../../components/code-block.tsx';
import { Section } from '../../components/page.tsx';
import { API_PREFIX } from '../../data/api.ts';
import { useSession } from '../../data/session.ts';
import { useUrlState } from '../../data/url-state.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    title: 'Send your first record',
    description:
      'Applications write records to topics, and other applications read them. Any Kafka client works.',
    waiting: 'Waiting for a record. This page updates as soon as one arrives.',
    secured:
      'This cluster requires authentication, so add your TLS and SASL settings. A broker started with `--secure` writes client configs and its CA, `ca.pem`, to `security` in its data directory.',
    setup: {
      'Node.js':
        'Save this as `hello.mjs` in your clone of Moldau, and run `node_modules/.bin/node hello.mjs`. Another project needs Node.js 24 and `@moldau/client`.',
      CLI: 'In a clone of Moldau, first run `export PATH=$PWD/node_modules/.bin:$PATH`.',
      curl: "These commands use the console's HTTP API.",
      Python: 'First run `pip install confluent-kafka`.',
    },
  },
  ko: {
    title: '첫 레코드 보내기',
    description:
      '애플리케이션이 토픽에 레코드를 쓰면 다른 애플리케이션이 이를 읽습니다. 모든 Kafka 클라이언트를 쓸 수 있습니다.',
    waiting: '레코드를 기다리는 중입니다. 레코드가 도착하면 이 페이지가 바로 갱신됩니다.',
    secured:
      '이 클러스터는 인증이 필요하므로 TLS와 SASL 설정을 추가하세요. `--secure`로 시작한 브로커는 클라이언트 설정과 CA 인증서(`ca.pem`)를 데이터 디렉터리의 `security`에 저장합니다.',
    setup: {
      'Node.js':
        '클론한 Moldau 디렉터리에 `hello.mjs`로 저장하고 `node_modules/.bin/node hello.mjs`를 실행하세요. 다른 프로젝트에서는 Node.js 24와 `@moldau/client`가 필요합니다.',
      CLI: '클론한 Moldau 디렉터리에서는 먼저 `export PATH=$PWD/node_modules/.bin:$PATH`를 실행하세요.',
      curl: '콘솔의 HTTP API를 사용하는 명령입니다.',
      Python: '먼저 `pip install confluent-kafka`를 실행하세요.',
    },
  },
});

type Client = keyof typeof t.setup;

const examples = (broker: string, curl: string): Readonly<Record<Client, readonly string[]>> => ({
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
    `${curl} ${location.origin}${API_PREFIX}/topics --json '{"name":"greetings"}'`,
    `${curl} ${location.origin}${API_PREFIX}/topics/greetings/records --json '{"records":[{"value":"hello"}]}'`,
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
  const user = useSession()?.user ?? null;
  const curl = user === null ? 'curl' : `curl --user ${shellQuote(user)}`;
  const entries = Object.entries(examples(broker, curl));
  return (
    <Section title={t.title} description={t.description}>
      {user !== null && (
        <Alert role="note" py="xs">
          <WithInlineCode text={t.secured} />
        </Alert>
      )}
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
            <Text size="sm" mb="xs">
              <WithInlineCode text={t.setup[name as Client]} />
            </Text>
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
