// The cluster section: brokers and client connections, with tabs for transactions and quotas.
import { Badge, Code, Group, Paper, Progress, Text } from '@mantine/core';
import type {
  Broker,
  Client,
  Cluster as ClusterDescription,
} from '../../../src/api/cluster/cluster-contract.ts';
import { type Column, DataTable, ListTable } from '../../components/data-table.tsx';
import { Page, PageTabs } from '../../components/page.tsx';
import { EmptyState, Loaded } from '../../components/states.tsx';
import { useApi } from '../../data/api.ts';
import { usePathSegments } from '../../data/url-state.ts';
import { formatCount, formatDuration } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { Quotas } from './quotas.tsx';
import { Transactions } from './transactions.tsx';

const t = defineMessages({
  en: {
    title: 'Cluster',
    clusterId: 'Cluster ID',
    brokers: 'Brokers',
    clients: 'Clients',
    transactions: 'Transactions',
    quotas: 'Quotas',
    broker: 'Broker',
    controller: 'Controller',
    address: 'Address',
    rack: 'Rack',
    status: 'Status',
    up: 'Up',
    unreachable: 'Unreachable',
    problems: (count: number) => (count === 1 ? '1 problem' : `${count} problems`),
    leaders: 'Leads partitions',
    replicas: 'Replicas',
    internal:
      'The partition counts include internal topics, such as the one that stores the offsets of groups.',
    lease: 'Lease',
    held: 'Held',
    expired: 'Expired',
    version: 'Version',
    uptime: 'Uptime',
    clientId: 'Client ID',
    software: 'Software',
    unknown: 'Not reported',
    user: 'User',
    host: 'Host',
    connections: 'Connections',
    noClients: 'No clients are connected',
  },
  ko: {
    title: '클러스터',
    clusterId: '클러스터 ID',
    brokers: '브로커',
    clients: '클라이언트',
    transactions: '트랜잭션',
    quotas: '쿼터',
    broker: '브로커',
    controller: '컨트롤러',
    address: '주소',
    rack: '랙(Rack)',
    status: '상태',
    up: '정상',
    unreachable: '연결 불가',
    problems: (count) => `문제 ${count}건`,
    leaders: '리더 파티션',
    replicas: '복제본',
    internal: '파티션 수에는 그룹의 오프셋을 저장하는 토픽 같은 내부 토픽도 포함됩니다.',
    lease: '리스',
    held: '유효',
    expired: '만료',
    version: '버전',
    uptime: '가동 시간',
    clientId: '클라이언트 ID',
    software: '소프트웨어',
    unknown: '보고되지 않음',
    user: '사용자',
    host: '호스트',
    connections: '연결 수',
    noClients: '연결된 클라이언트가 없습니다',
  },
});

export default function Cluster() {
  const [, tab = ''] = usePathSegments();
  const query = useApi<ClusterDescription>('/cluster');
  const brokers = (
    <>
      <Paper>
        <Loaded query={query}>
          {(cluster) => (
            <DataTable
              label={t.brokers}
              columns={brokerColumns(cluster.brokers)}
              rows={cluster.brokers}
              rowKey={({ id }) => id}
            />
          )}
        </Loaded>
      </Paper>
      <Text c="dimmed" size="xs">
        {t.internal}
      </Text>
    </>
  );
  const clients = (
    <ListTable
      label={t.clients}
      url="/cluster/clients"
      columns={CLIENT_COLUMNS}
      rowKey={({ clientId, software, principal, host }) => [clientId, software, principal, host].join('\n')}
      empty={<EmptyState title={t.noClients} />}
    />
  );
  return (
    <Page
      title={t.title}
      description={
        <>
          {t.clusterId} <Code className="name">{query.data?.clusterId ?? '–'}</Code>
        </>
      }
    >
      <PageTabs
        base="/cluster"
        current={tab}
        tabs={[
          { id: 'brokers', label: t.brokers, content: brokers },
          { id: 'clients', label: t.clients, content: clients },
          { id: 'transactions', label: t.transactions, content: <Transactions /> },
          { id: 'quotas', label: t.quotas, content: <Quotas /> },
        ]}
      />
    </Page>
  );
}

function BrokerStatus({ isReachable, process }: Broker) {
  if (!isReachable) return <Badge color="red">{t.unreachable}</Badge>;
  const count = process?.problems.length ?? 0;
  return count === 0 ? (
    <Badge color="green">{t.up}</Badge>
  ) : (
    <Badge color="yellow">{t.problems(count)}</Badge>
  );
}

/** Returns the columns for which some broker has a value. */
function brokerColumns(brokers: readonly Broker[]): Column<Broker>[] {
  const mostLeaders = Math.max(1, ...brokers.map(({ leaders }) => leaders));
  const hasProcesses = brokers.some(({ process }) => process !== null);
  const columns: readonly (Column<Broker> | false)[] = [
    {
      title: t.broker,
      cell: ({ id, isController }) => (
        <Group gap="xs" wrap="nowrap">
          <Text fw={600} size="sm">
            {id}
          </Text>
          {isController && <Badge visibleFrom="sm">{t.controller}</Badge>}
        </Group>
      ),
    },
    { title: t.status, cell: (broker) => <BrokerStatus {...broker} /> },
    { title: t.address, secondary: true, cell: ({ address }) => <span className="name">{address}</span> },
    brokers.some(({ rack }) => rack !== null) && { title: t.rack, secondary: true, cell: ({ rack }) => rack },
    {
      title: t.leaders,
      numeric: true,
      cell: ({ leaders }) => (
        <Group gap="xs" justify="flex-end" wrap="nowrap">
          {formatCount(leaders)}
          <Progress value={(100 * leaders) / mostLeaders} w={64} size="sm" aria-label={t.leaders} />
        </Group>
      ),
    },
    { title: t.replicas, numeric: true, secondary: true, cell: ({ replicas }) => formatCount(replicas) },
    brokers.some(({ process }) => process?.engine === 'cluster') && {
      title: t.lease,
      cell: ({ process }) =>
        process && (
          <Badge color={process.holdsLease ? 'green' : 'red'}>
            {process.holdsLease ? t.held : t.expired}
          </Badge>
        ),
    },
    hasProcesses && { title: t.version, secondary: true, cell: ({ process }) => process?.version },
    hasProcesses && {
      title: t.uptime,
      numeric: true,
      secondary: true,
      cell: ({ process }) => formatDuration(process && Math.max(0, Date.now() - process.startTimeMs)),
    },
  ];
  return columns.filter((column) => column !== false);
}

const CLIENT_COLUMNS: readonly Column<Client>[] = [
  {
    title: t.clientId,
    sort: 'clientId',
    cell: ({ clientId }) => (
      <Text fw={500} size="sm" className="name">
        {clientId || '–'}
      </Text>
    ),
  },
  {
    title: t.software,
    sort: 'software',
    cell: ({ software }) => (
      <Text size="sm" c={software === '' ? 'dimmed' : undefined} className="name">
        {software || t.unknown}
      </Text>
    ),
  },
  {
    title: t.user,
    sort: 'principal',
    secondary: true,
    cell: ({ principal }) => <span className="name">{principal}</span>,
  },
  { title: t.host, secondary: true, cell: ({ host }) => host },
  { title: t.brokers, secondary: true, cell: ({ brokerIds }) => brokerIds.join(', ') },
  {
    title: t.connections,
    sort: 'connections',
    numeric: true,
    cell: ({ connections }) => formatCount(connections),
  },
];
