// The Security section: users, ACLs, the access check and the audit log.
import { Badge, Box, Paper, Stack } from '@mantine/core';
import { ScrollText, ShieldOff } from 'lucide-react';
import type { ReactNode } from 'react';
import type { AuditEntry } from '../../../src/activity/activity-contract.ts';
import { CodeBlock } from '../../components/code-block.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { Page, PageTabs } from '../../components/page.tsx';
import { EmptyState, LoadingState } from '../../components/states.tsx';
import { useApi, useErrorCode } from '../../data/api.ts';
import { usePathSegments } from '../../data/url-state.ts';
import { formatCount, formatTime } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { AccessChecker } from './access-check.tsx';
import { Acls } from './acls.tsx';
import { Users } from './users.tsx';

const t = defineMessages({
  en: {
    title: 'Security',
    description: 'Users prove who they are with a password. ACLs decide what each user may do.',
    users: 'Users',
    acls: 'ACLs',
    check: 'Check access',
    audit: 'Audit log',
    noAuthorizer: 'This cluster has no authorizer',
    noAuthorizerDetail:
      'Every client that can connect may do everything. The first command starts Moldau with TLS, passwords and ACLs. To enable only ACLs, or on Apache Kafka, set the broker configs below it and restart. Clients that do not authenticate are User:ANONYMOUS, and then need ACLs too.',
    time: 'Time',
    action: 'Action',
    user: 'User',
    resource: 'Resource',
    host: 'Address',
    noEntries: 'No recent entries',
    noEntriesDetail: 'Brokers keep recent changes, denied requests and failed authentications in memory.',
  },
  ko: {
    title: '보안',
    description: '사용자는 비밀번호로 신원을 증명하고, ACL은 각 사용자가 할 수 있는 작업을 정합니다.',
    users: '사용자',
    acls: 'ACL',
    check: '권한 확인',
    audit: '감사 로그',
    noAuthorizer: '이 클러스터에는 권한 검사기(authorizer)가 없습니다',
    noAuthorizerDetail:
      '연결할 수 있는 모든 클라이언트가 모든 작업을 할 수 있습니다. 첫 번째 명령은 TLS, 비밀번호, ACL을 켠 채로 Moldau를 시작합니다. ACL만 켜려는 경우나 Apache Kafka에서는 그 아래의 브로커 설정을 적용하고 재시작하세요. 인증하지 않는 클라이언트는 User:ANONYMOUS로 취급되며, 이때부터 ACL이 필요합니다.',
    time: '시각',
    action: '작업',
    user: '사용자',
    resource: '리소스',
    host: '주소',
    noEntries: '최근 항목이 없습니다',
    noEntriesDetail: '브로커는 최근의 변경, 거부된 요청, 인증 실패를 메모리에 보관합니다.',
  },
});

const AUTHORIZER_CONFIGS = `authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin`;

export default function Security() {
  const [, tab = ''] = usePathSegments();
  const withAuthorizer = (content: ReactNode) => <RequireAuthorizer>{content}</RequireAuthorizer>;
  return (
    <Page title={t.title} description={t.description}>
      <PageTabs
        base="/security"
        current={tab}
        tabs={[
          { id: 'users', label: t.users, content: <Users /> },
          { id: 'acls', label: t.acls, content: withAuthorizer(<Acls />) },
          { id: 'check', label: t.check, content: withAuthorizer(<AccessChecker />) },
          { id: 'audit', label: t.audit, content: <AuditLog /> },
        ]}
      />
    </Page>
  );
}

/** Shows its children, or how to enable ACLs if the cluster has no authorizer. */
function RequireAuthorizer({ children }: { readonly children: ReactNode }) {
  const query = useApi('/acls', { resourceType: 'cluster', pageSize: 1 }, { interval: false });
  const errorCode = useErrorCode(query);
  if (!query.isFetched) return <LoadingState />;
  if (errorCode !== 'SECURITY_DISABLED') return children;
  return (
    <Paper>
      <EmptyState icon={ShieldOff} color="yellow" title={t.noAuthorizer} description={t.noAuthorizerDetail}>
        <Stack gap="xs" ta="left" w="100%" maw={680}>
          <CodeBlock code="moldau serve --secure" />
          <CodeBlock code={AUTHORIZER_CONFIGS} />
        </Stack>
      </EmptyState>
    </Paper>
  );
}

const AUDIT_COLUMNS: readonly Column<AuditEntry>[] = [
  { title: t.time, sort: 'timeMs', cell: ({ timeMs }) => formatTime(timeMs) },
  {
    title: t.action,
    sort: 'action',
    cell: ({ action, operation, count }) => (
      <>
        <Badge color={/denied|failed/.test(action) ? 'red' : 'gray'}>{`${action} ${operation}`.trim()}</Badge>
        {count > 1 && ` × ${formatCount(count)}`}
      </>
    ),
  },
  { title: t.user, sort: 'user', cell: ({ user }) => user },
  {
    title: t.resource,
    cell: ({ resource }) => (
      <Box miw={240} className="name">
        {resource}
      </Box>
    ),
  },
  { title: t.host, secondary: true, cell: ({ host }) => host },
];

function AuditLog() {
  return (
    <ListTable
      label={t.audit}
      url="/audit"
      columns={AUDIT_COLUMNS}
      rowKey={(_entry, index) => index}
      defaultSorting={{ sort: 'timeMs', order: 'desc' }}
      empty={<EmptyState icon={ScrollText} title={t.noEntries} description={t.noEntriesDetail} />}
    />
  );
}
