// One topic, with tabs for its messages, partitions, consumers, schemas and configs.
import { Badge, Button, Group, Progress, Text } from '@mantine/core';
import { Eraser, Plus, SquareTerminal, Trash2, Users, Workflow } from 'lucide-react';
import { lazy, Suspense } from 'react';
import { Link } from 'wouter';
import type { TopicMirror } from '../../../src/api/mirrors/mirror-contract.ts';
import type { Partition, TopicConsumer, TopicSummary } from '../../../src/api/topics/topic-contract.ts';
import { ActionButton } from '../../components/action.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { groupColumns } from '../../components/group-lag.tsx';
import { Page, PageTabs } from '../../components/page.tsx';
import { EmptyState, Loaded, LoadingState } from '../../components/states.tsx';
import { path, useApi, withQuery } from '../../data/api.ts';
import { RUN_QUERY } from '../../data/url-state.ts';
import { formatBytes, formatCount, formatRate } from '../../i18n/format.ts';
import { defineMessages, locale } from '../../i18n/locale.ts';
import { TopicConfigs } from './topic-configs.tsx';
import { AddPartitions, DeleteRecords, DeleteTopic } from './topic-dialogs.tsx';

const Messages = lazy(() => import('../messages/messages.tsx'));
const TopicSchemas = lazy(() => import('../schemas/topic-schemas.tsx'));

const t = defineMessages({
  en: {
    facts: (partitions: number, records: string) =>
      `${formatCount(partitions)} ${partitions === 1 ? 'partition' : 'partitions'} · ${records} records`,
    mirrored: (mirror: string) => `Read-only, mirrored by ${mirror}`,
    messages: 'Messages',
    partitions: 'Partitions',
    consumers: 'Consumers',
    schemas: 'Schemas',
    configs: 'Configs',
    query: 'Query',
    flow: 'Watch',
    addPartitions: 'Add partitions',
    deleteRecords: 'Delete records',
    delete: 'Delete topic',
    partition: 'Partition',
    leader: 'Leader',
    offline: 'Offline',
    replicas: 'Replicas',
    outOfSync: (ids: string) => `${ids} out of sync`,
    offsets: 'Offsets',
    records: 'Records',
    size: 'Size',
    skew: 'Skew',
    skewDetail:
      "Skew compares a partition's records with the average. A large skew means that a few keys dominate.",
    noConsumers: 'No group reads this topic',
    noConsumersDetail: 'A group appears here after its first commit.',
  },
  ko: {
    facts: (partitions, records) => `파티션 ${formatCount(partitions)}개 · 레코드 ${records}개`,
    mirrored: (mirror) => `읽기 전용, 미러: ${mirror}`,
    messages: '메시지',
    partitions: '파티션',
    consumers: '컨슈머',
    schemas: '스키마',
    configs: '설정',
    query: '쿼리',
    flow: '흐름 보기',
    addPartitions: '파티션 추가',
    deleteRecords: '레코드 삭제',
    delete: '토픽 삭제',
    partition: '파티션',
    leader: '리더',
    offline: '오프라인',
    replicas: '복제본',
    outOfSync: (ids) => `${ids} 동기화 안 됨`,
    offsets: '오프셋',
    records: '레코드',
    size: '크기',
    skew: '편중',
    skewDetail:
      '편중은 파티션의 레코드 수를 평균과 비교한 값입니다. 편중이 크면 소수의 키에 레코드가 몰린 것입니다.',
    noConsumers: '이 토픽을 읽는 그룹이 없습니다',
    noConsumersDetail: '그룹은 첫 커밋 후에 여기에 나타납니다.',
  },
});

/** A partition with this much more than the average is highlighted. */
const NOTABLE_SKEW = 0.5;
const signedPercent = new Intl.NumberFormat(locale, { style: 'percent', signDisplay: 'exceptZero' });

const PARTITION_COLUMNS: readonly Column<Partition>[] = [
  { title: t.partition, sort: 'partition', cell: ({ partition }) => partition },
  { title: t.leader, sort: 'leader', cell: ({ leader }) => leader ?? <Badge color="red">{t.offline}</Badge> },
  {
    title: t.replicas,
    secondary: true,
    cell: ({ replicas, inSyncReplicas }) => {
      const behind = replicas.filter((id) => !inSyncReplicas.includes(id));
      return (
        <Group gap="xs">
          {replicas.join(', ')}
          {behind.length > 0 && <Badge color="yellow">{t.outOfSync(behind.join(', '))}</Badge>}
        </Group>
      );
    },
  },
  {
    title: t.offsets,
    numeric: true,
    secondary: true,
    cell: ({ startOffset, endOffset }) => `${formatCount(startOffset)} → ${formatCount(endOffset)}`,
  },
  { title: t.records, sort: 'records', numeric: true, cell: ({ records }) => formatCount(records) },
  {
    title: t.size,
    sort: 'sizeBytes',
    numeric: true,
    secondary: true,
    cell: ({ sizeBytes }) => formatBytes(sizeBytes),
  },
  {
    title: t.skew,
    numeric: true,
    cell: ({ skew }) =>
      skew === null ? (
        '–'
      ) : (
        <Group gap="xs" justify="flex-end" wrap="nowrap">
          {signedPercent.format(skew)}
          <Progress
            value={Math.min(100, (1 + skew) * 50)}
            color={skew > NOTABLE_SKEW ? 'orange' : undefined}
            w={96}
            size="sm"
            visibleFrom="sm"
            aria-hidden
          />
        </Group>
      ),
  },
];

const CONSUMER_COLUMNS = groupColumns(['name', 'lag', 'lagSeconds']);

interface TopicPageProps {
  readonly name: string;
  readonly tab: string;
  readonly listTitle: string;
}

export function TopicPage({ name, tab, listTitle }: TopicPageProps) {
  const url = path`/topics/${name}`;
  const query = useApi<TopicSummary>(url);
  const topic = query.data;
  const actions = topic && (
    <>
      <Button
        renderRoot={(props) => (
          <Link {...props} href={withQuery('/sql', { topic: name })} state={RUN_QUERY} />
        )}
        variant="default"
        leftSection={<SquareTerminal size={15} />}
      >
        {t.query}
      </Button>
      <Button
        component={Link}
        href={withQuery('/flow', { topic: name })}
        variant="default"
        leftSection={<Workflow size={15} />}
      >
        {t.flow}
      </Button>
      <ActionButton
        label={t.deleteRecords}
        icon={Eraser}
        dialog={(close) => <DeleteRecords topic={topic} close={close} />}
      />
      <ActionButton
        label={t.delete}
        icon={Trash2}
        dialog={(close) => <DeleteTopic topic={topic} close={close} />}
      />
    </>
  );
  const partitions = (loaded: TopicSummary) => (
    <>
      <ListTable
        label={t.partitions}
        url={`${url}/partitions`}
        columns={PARTITION_COLUMNS}
        rowKey={({ partition }) => partition}
        filters={
          <ActionButton
            label={t.addPartitions}
            icon={Plus}
            ml="auto"
            dialog={(close) => <AddPartitions topic={loaded} close={close} />}
          />
        }
        empty={null}
      />
      <Text c="dimmed" size="xs">
        {t.skewDetail}
      </Text>
    </>
  );
  const consumers = (
    <ListTable<TopicConsumer>
      label={t.consumers}
      url={`${url}/consumers`}
      columns={CONSUMER_COLUMNS}
      rowKey={(group) => group.name}
      empty={<EmptyState icon={Users} title={t.noConsumers} description={t.noConsumersDetail} />}
    />
  );
  return (
    <Page
      title={name}
      parent={{ title: listTitle, href: '/topics' }}
      badges={topic && <MirrorBadge topic={name} />}
      description={
        topic &&
        [
          t.facts(topic.partitions, formatCount(topic.records)),
          formatBytes(topic.sizeBytes),
          formatRate(topic.recordsInPerSecond),
        ].join(' · ')
      }
      actions={actions}
    >
      <Loaded query={query}>
        {(loaded) => (
          <PageTabs
            base={url}
            current={tab}
            tabs={[
              {
                id: 'messages',
                label: t.messages,
                content: (
                  <Suspense fallback={<LoadingState />}>
                    <Messages topic={name} />
                  </Suspense>
                ),
              },
              { id: 'partitions', label: t.partitions, content: partitions(loaded) },
              { id: 'consumers', label: t.consumers, content: consumers },
              {
                id: 'schemas',
                label: t.schemas,
                content: (
                  <Suspense fallback={<LoadingState />}>
                    <TopicSchemas topic={name} />
                  </Suspense>
                ),
              },
              { id: 'configs', label: t.configs, content: <TopicConfigs topic={name} /> },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}

function MirrorBadge({ topic }: { readonly topic: string }) {
  // Polling would keep adding denials to the audit log for a user without DESCRIBE on the cluster.
  const mirror = useApi<TopicMirror>(path`/topics/${topic}/mirror`, {}, { interval: false }).data?.mirror;
  if (!mirror) return null;
  return (
    <Badge component={Link} href={path`/mirrors/${mirror}`} color="yellow" style={{ cursor: 'pointer' }}>
      {t.mirrored(mirror)}
    </Badge>
  );
}
