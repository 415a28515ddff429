// Shows what a user may do with a resource, and the reason for each decision.
import { Alert, Badge, NativeSelect, Paper, SimpleGrid, Stack, Text, TextInput } from '@mantine/core';
import { ShieldQuestionMark, TriangleAlert } from 'lucide-react';
import type { AccessCheck } from '../../../src/api/security/security-contract.ts';
import { moldauCommand } from '../../../src/command-line.ts';
import { CliEquivalent } from '../../components/code-block.tsx';
import { type Column, DataTable } from '../../components/data-table.tsx';
import { Section } from '../../components/page.tsx';
import { EmptyState, Loaded } from '../../components/states.tsx';
import { useApi } from '../../data/api.ts';
import { useUrlState } from '../../data/url-state.ts';
import { defineMessages } from '../../i18n/locale.ts';
import {
  CLUSTER_NAME,
  formatPattern,
  RESOURCE_LABELS,
  RESOURCE_OPTIONS,
  resourceFlags,
  type ResourceType,
  toPrincipal,
} from './acl-terms.ts';

const t = defineMessages({
  en: {
    title: 'Can this user do that, and why?',
    description: "The console evaluates the ACLs with the broker's rules. It attempts no operation.",
    user: 'User',
    type: 'Resource type',
    name: 'Resource name',
    host: 'Client address (optional)',
    prompt: 'Enter a user and a resource',
    promptDetail: 'To consume, a user needs read on both the topic and the group.',
    decisions: 'Decisions',
    operation: 'Operation',
    result: 'Result',
    reason: 'Reason',
    allowed: 'Allowed',
    denied: 'Denied',
    acl: (allows: boolean, principal: string, operation: string, resource: string) =>
      `An ACL ${allows ? 'allows' : 'denies'} ${principal} ${operation} on ${resource}`,
    implies: (granted: string, implied: string) => `${granted} implies ${implied}`,
    'super-user': 'Super users bypass all ACLs (super.users)',
    'no-allow-acl': 'The resource has ACLs, but none allows this',
    'no-acl-found': 'The resource has no ACL, so the default applies (allow.everyone.if.no.acl.found)',
    superUsers: 'Super users',
    hiddenPolicy:
      'The cluster does not show you super.users or allow.everyone.if.no.acl.found. Either config may allow what is shown as denied.',
    hostAcls: 'Some ACLs apply only to one client address. Enter an address to include them.',
  },
  ko: {
    title: '이 사용자는 무엇을 할 수 있고, 그 이유는 무엇일까요?',
    description: '브로커와 같은 규칙으로 ACL을 평가합니다. 실제 작업은 실행하지 않습니다.',
    user: '사용자',
    type: '리소스 유형',
    name: '리소스 이름',
    host: '클라이언트 주소 (선택)',
    prompt: '사용자와 리소스를 입력하세요',
    promptDetail: '레코드를 소비하려면 토픽과 그룹 모두에 read 권한이 필요합니다.',
    decisions: '판정',
    operation: '작업',
    result: '결과',
    reason: '이유',
    allowed: '허용됨',
    denied: '거부됨',
    acl: (allows, principal, operation, resource) =>
      `ACL이 ${resource}에 대한 ${principal}의 ${operation} 작업을 ${allows ? '허용' : '거부'}합니다`,
    implies: (granted, implied) => `${granted} 권한에 ${implied} 권한이 포함됩니다`,
    'super-user': '슈퍼 유저에게는 ACL이 적용되지 않습니다 (super.users)',
    'no-allow-acl': '리소스에 ACL이 있지만 이 작업을 허용하는 ACL은 없습니다',
    'no-acl-found': '리소스에 ACL이 없어 기본값이 적용됩니다 (allow.everyone.if.no.acl.found)',
    superUsers: '슈퍼 유저',
    hiddenPolicy:
      'super.users 또는 allow.everyone.if.no.acl.found 설정을 볼 수 없습니다. 거부됨으로 표시된 작업이 이 설정에 따라 허용될 수 있습니다.',
    hostAcls: '특정 클라이언트 주소에만 적용되는 ACL이 있습니다. 함께 평가하려면 주소를 입력하세요.',
  },
});

type Decision = AccessCheck['decisions'][number];

const COLUMNS: readonly Column<Decision>[] = [
  { title: t.operation, cell: ({ operation }) => operation },
  {
    title: t.result,
    cell: ({ allowed }) => <Badge color={allowed ? 'green' : 'red'}>{allowed ? t.allowed : t.denied}</Badge>,
  },
  {
    title: t.reason,
    cell: (decision) => (
      <Text size="sm" c={decision.acl === null ? 'dimmed' : undefined} className="name">
        {describeReason(decision)}
      </Text>
    ),
  },
];

export function AccessChecker() {
  const [state, update] = useUrlState({ user: '', type: 'topic', name: '', host: '' });
  const { user, host } = state;
  const resourceType = state.type as ResourceType;
  const resourceName = resourceType === 'cluster' ? CLUSTER_NAME : state.name;
  const enabled = user !== '' && resourceName !== '';
  const principal = toPrincipal(user);
  const query = useApi<AccessCheck>(
    '/acls/explain',
    { principal, resourceType, resourceName, host },
    { enabled },
  );
  // The fields are uncontrolled, because the URL changes asynchronously and would move the cursor.
  const field = (name: 'user' | 'name' | 'host') => (
    <TextInput
      label={t[name]}
      defaultValue={state[name]}
      disabled={name === 'name' && resourceType === 'cluster'}
      onChange={(event) => update({ [name]: event.currentTarget.value })}
    />
  );
  const command = moldauCommand(
    ['acls', 'explain', '--user', principal],
    resourceFlags(resourceType, resourceName),
    host !== '' && ['--from', host],
  );
  const showResult = ({ decisions, superUsers, isPolicyKnown, ignoresHostAcls }: AccessCheck) => (
    <>
      <DataTable
        label={t.decisions}
        columns={COLUMNS}
        rows={decisions}
        rowKey={({ operation }) => operation}
      />
      <Stack gap="sm" p="md" style={{ borderTop: '1px solid var(--line)' }}>
        {[!isPolicyKnown && t.hiddenPolicy, ignoresHostAcls && t.hostAcls].map(
          (note) =>
            note && (
              <Alert
                key={note}
                color="yellow"
                icon={<TriangleAlert size={18} />}
                role="note"
                className="name"
              >
                {note}
              </Alert>
            ),
        )}
        {superUsers.length > 0 && (
          <Text size="sm" c="dimmed" className="name">
            {t.superUsers}: {superUsers.join(', ')}
          </Text>
        )}
        <CliEquivalent command={command} />
      </Stack>
    </>
  );
  return (
    <>
      <Section title={t.title} description={t.description}>
        <SimpleGrid cols={{ base: 1, xs: 2, md: 4 }}>
          {field('user')}
          <NativeSelect
            label={t.type}
            data={RESOURCE_OPTIONS}
            value={resourceType}
            onChange={(event) => update({ type: event.currentTarget.value })}
          />
          {field('name')}
          {field('host')}
        </SimpleGrid>
      </Section>
      <Paper>
        {enabled ? (
          <Loaded query={query}>{showResult}</Loaded>
        ) : (
          <EmptyState icon={ShieldQuestionMark} title={t.prompt} description={t.promptDetail} />
        )}
      </Paper>
    </>
  );
}

function describeReason({ reason, acl, allowed, operation }: Decision): string {
  if (acl === null) return reason === 'acl' ? '' : t[reason];
  const principal = acl.host === '*' ? acl.principal : `${acl.principal} (${acl.host})`;
  const resource = `${RESOURCE_LABELS[acl.resourceType].toLowerCase()} ${formatPattern(acl)}`;
  const text = t.acl(allowed, principal, acl.operation, resource);
  const isImplied = acl.operation !== operation && acl.operation !== 'all';
  return isImplied ? `${text} (${t.implies(acl.operation, operation)})` : text;
}
