// The topics section: the list of topics, or one topic.
import { Badge, Group, Switch, Text } from '@mantine/core';
import { Layers, Plus } from 'lucide-react';
import type { TopicSummary } from '../../../src/api/topics/topic-contract.ts';
import { ActionButton } from '../../components/action.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { TopicLink } from '../../components/links.tsx';
import { Page } from '../../components/page.tsx';
import { EmptyState } from '../../components/states.tsx';
import { usePathSegments, useUrlState } from '../../data/url-state.ts';
import { formatBytes, formatCount, formatRate } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { CreateTopic } from './topic-dialogs.tsx';
import { TopicPage } from './topic.tsx';

const t = defineMessages({
  en: {
    title: 'Topics',
    description: 'A topic stores records in one or more append-only partitions.',
    name: 'Name',
    partitions: 'Partitions',
    records: 'Records',
    size: 'Size',
    rate: 'Rate',
    lag: 'Largest lag',
    stalled: 'Stalled',
    groups: (count: number) => (count === 1 ? '1 group' : `${formatCount(count)} groups`),
    internal: 'Internal',
    offline: 'Offline',
    showInternal: 'Show internal topics',
    empty: 'No topics yet',
    emptyDetail: 'Create one here, or let your application create it.',
    create: 'Create topic',
  },
  ko: {
    title: '토픽',
    description: '토픽은 레코드를 하나 이상의 파티션에 나누어 도착한 순서대로 저장합니다.',
    name: '이름',
    partitions: '파티션',
    records: '레코드',
    size: '크기',
    rate: '유입 속도',
    lag: '최대 랙',
    stalled: '정체됨',
    groups: (count) => `그룹 ${formatCount(count)}개`,
    internal: '내부',
    offline: '오프라인',
    showInternal: '내부 토픽 표시',
    empty: '아직 토픽이 없습니다',
    emptyDetail: '여기서 만들거나 애플리케이션에서 만들 수 있습니다.',
    create: '토픽 만들기',
  },
});

const COLUMNS: readonly Column<TopicSummary>[] = [
  {
    title: t.name,
    sort: 'name',
    cell: ({ name, internal, offlinePartitions }) => (
      <Group gap="xs">
        <TopicLink name={name} />
        {internal && <Badge color="gray">{t.internal}</Badge>}
        {offlinePartitions > 0 && <Badge color="red">{t.offline}</Badge>}
      </Group>
    ),
  },
  {
    title: t.partitions,
    sort: 'partitions',
    numeric: true,
    secondary: true,
    cell: ({ partitions }) => formatCount(partitions),
  },
  {
    title: t.records,
    sort: 'records',
    numeric: true,
    secondary: true,
    cell: ({ records }) => formatCount(records),
  },
  { title: t.size, sort: 'sizeBytes', numeric: true, cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
  {
    title: t.rate,
    sort: 'recordsInPerSecond',
    numeric: true,
    cell: (topic) => formatRate(topic.recordsInPerSecond),
  },
  {
    title: t.lag,
    sort: 'lag',
    numeric: true,
    cell: ({ lag, groups, stalledGroups }) => (
      <>
        {stalledGroups > 0 && (
          <Badge color="red" mr="sm">
            {t.stalled}
          </Badge>
        )}
        {groups > 0 && (
          <Text span c="dimmed" size="xs" mr="sm" visibleFrom="sm">
            {t.groups(groups)}
          </Text>
        )}
        {formatCount(lag)}
      </>
    ),
  },
];

export default function Topics() {
  const [, name = '', tab = ''] = usePathSegments();
  const [{ internal }, update] = useUrlState({ internal: 'false', page: '1' });
  if (name !== '') return <TopicPage key={name} name={name} tab={tab} listTitle={t.title} />;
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
        rowKey={(topic) => topic.name}
        filters={
          <Switch
            label={t.showInternal}
            checked={internal === 'true'}
            onChange={(event) => update({ internal: String(event.currentTarget.checked), page: '1' })}
          />
        }
        empty={<EmptyState icon={Layers} title={t.empty} description={t.emptyDetail} />}
      />
    </Page>
  );
}
