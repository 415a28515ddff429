// The list of topics.
import { Badge, Group, NumberInput, Switch, TextInput } from '@mantine/core';
import { Layers, Plus } from 'lucide-react';
import { lazy, Suspense, useState } from 'react';
import type { NewTopic, TopicSummary } from '../../../src/api/topics/topic-contract.ts';
import { ActionButton, ActionDialog } from '../../components/action.tsx';
import { moldauCommand } from '../../components/code-block.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { TopicLink } from '../../components/links.tsx';
import { Page } from '../../components/page.tsx';
import { EmptyState } from '../../components/states.tsx';
import { request } from '../../data/api.ts';
import { usePathSegments, useUrlState } from '../../data/url-state.ts';
import { formatCount } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    title: 'Topics',
    description: 'A topic stores records in one or more append-only partitions.',
    name: 'Name',
    partitions: 'Partitions',
    replicas: 'Replicas',
    internal: 'Internal',
    showInternal: 'Show internal topics',
    empty: 'No topics yet',
    create: 'Create topic',
    created: (name: string) => `Created topic ${name}`,
  },
  ko: {
    title: '토픽',
    description: '토픽은 하나 이상의 추가 전용 파티션에 레코드를 저장합니다.',
    name: '이름',
    partitions: '파티션',
    replicas: '복제본',
    internal: '내부',
    showInternal: '내부 토픽 표시',
    empty: '아직 토픽이 없습니다',
    create: '토픽 생성',
    created: (name) => `${name} 토픽을 생성했습니다`,
  },
});

const COLUMNS: readonly Column<TopicSummary>[] = [
  {
    title: t.name,
    sort: 'name',
    cell: ({ name, internal }) => (
      <Group gap="xs">
        <TopicLink name={name} />
        {internal && <Badge color="gray">{t.internal}</Badge>}
      </Group>
    ),
  },
  { title: t.partitions, sort: 'partitions', numeric: true, cell: (topic) => formatCount(topic.partitions) },
  { title: t.replicas, numeric: true, secondary: true, cell: (topic) => topic.replicationFactor },
];

const Messages = lazy(() => import('../messages/messages.tsx'));

export default function Topics() {
  const [, topic = ''] = usePathSegments();
  if (topic === '') return <TopicList />;
  return (
    <Page title={topic} parent={{ title: t.title, href: '/topics' }}>
      <Suspense>
        <Messages key={topic} topic={topic} />
      </Suspense>
    </Page>
  );
}

function TopicList() {
  const [{ internal }, update] = useUrlState({ internal: 'false', page: '1' });
  return (
    <Page
      title={t.title}
      description={t.description}
      actions={
        <ActionButton
          label={t.create}
          icon={Plus}
          variant="filled"
          dialog={(close) => <CreateTopic close={close} />}
        />
      }
    >
      <ListTable
        label={t.title}
        url="/topics"
        parameters={{ internal }}
        columns={COLUMNS}
        rowKey={({ name }) => name}
        filters={
          <Switch
            label={t.showInternal}
            checked={internal === 'true'}
            onChange={(event) => update({ internal: String(event.currentTarget.checked), page: '1' })}
          />
        }
        empty={<EmptyState icon={Layers} title={t.empty} />}
      />
    </Page>
  );
}

function CreateTopic({ close }: { readonly close: () => void }) {
  const [topic, setTopic] = useState<NewTopic>({ name: '' });
  return (
    <ActionDialog
      title={t.create}
      submit={t.create}
      cli={moldauCommand(
        'topics',
        'create',
        topic.name,
        topic.partitions !== undefined && ['--partitions', topic.partitions],
      )}
      run={() => request('POST', '/topics', topic)}
      done={t.created(topic.name)}
      isValid={topic.name !== ''}
      close={close}
    >
      <TextInput
        label={t.name}
        value={topic.name}
        onChange={(event) => setTopic({ ...topic, name: event.currentTarget.value })}
        data-autofocus
      />
      <NumberInput
        label={t.partitions}
        min={1}
        allowDecimal={false}
        value={topic.partitions ?? ''}
        onChange={(value) =>
          setTopic({ ...topic, partitions: typeof value === 'number' ? value : undefined })
        }
      />
    </ActionDialog>
  );
}
