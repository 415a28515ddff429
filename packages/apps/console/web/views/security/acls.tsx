// ACLs, with the actions that add and remove them.
import {
  Badge,
  Checkbox,
  Group,
  NativeSelect,
  SegmentedControl,
  SimpleGrid,
  Text,
  TextInput,
} from '@mantine/core';
import { Plus, ShieldCheck } from 'lucide-react';
import { useState } from 'react';
import type { Acl } from '../../../src/api/security/security-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionButton, ActionDialog } from '../../components/action.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { EmptyState } from '../../components/states.tsx';
import { request } from '../../data/api.ts';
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
    title: 'ACLs',
    principal: 'Principal',
    principalHelp: 'A user name, or * for every user.',
    permission: 'Permission',
    allow: 'Allow',
    deny: 'Deny',
    operation: 'Operation',
    operations: 'Operations',
    resource: 'Resource',
    resourceType: 'Resource type',
    allTypes: 'All resource types',
    resourceName: 'Resource name',
    nameHelp: 'A name, a prefix such as orders-*, or * for all.',
    optional: 'Only for transactions. May be empty.',
    prefix: 'prefix',
    host: 'Client address',
    hostHelp: 'An IP address, or * for any.',
    none: 'No ACLs',
    noneDetail:
      'An ACL allows or denies one operation on a resource. By default, only super users can use a resource that has no ACL.',
    add: 'Add ACLs',
    added: (count: number) => (count === 1 ? 'Added 1 ACL' : `Added ${count} ACLs`),
    preset: 'Preset',
    presets: { producer: 'Producer', consumer: 'Consumer', custom: 'Custom' },
    presetHelp: {
      producer: 'Allows writing to a topic. Writing implies describing.',
      consumer: 'Allows reading a topic as a member of a group. Reading implies describing.',
      custom: 'A matching Deny overrides every Allow.',
    },
    remove: 'Remove',
    removeTitle: 'Remove ACL',
    removeWarning: 'The change applies immediately, also to connected clients.',
    removed: 'Removed the ACL',
  },
  ko: {
    title: 'ACL',
    principal: '주체',
    principalHelp: '사용자 이름을 입력하세요. *는 모든 사용자입니다.',
    permission: '권한',
    allow: '허용',
    deny: '거부',
    operation: '작업',
    operations: '작업',
    resource: '리소스',
    resourceType: '리소스 유형',
    allTypes: '모든 리소스 유형',
    resourceName: '리소스 이름',
    nameHelp: '이름, orders-* 같은 접두사, 또는 전체를 뜻하는 *.',
    optional: '트랜잭션을 쓸 때만 필요합니다.',
    prefix: '접두사',
    host: '클라이언트 주소',
    hostHelp: 'IP 주소를 입력하세요. *는 모든 주소입니다.',
    none: 'ACL이 없습니다',
    noneDetail:
      'ACL은 리소스에 대한 작업 하나를 허용하거나 거부합니다. 기본적으로 ACL이 없는 리소스는 슈퍼 유저만 사용할 수 있습니다.',
    add: 'ACL 추가',
    added: (count) => `ACL ${count}개를 추가했습니다`,
    preset: '프리셋',
    presets: { producer: '프로듀서', consumer: '컨슈머', custom: '직접 지정' },
    presetHelp: {
      producer: '토픽에 쓰기를 허용합니다. 쓰기 권한에는 조회 권한이 포함됩니다.',
      consumer: '그룹의 멤버로서 토픽 읽기를 허용합니다. 읽기 권한에는 조회 권한이 포함됩니다.',
      custom: '일치하는 거부 ACL은 모든 허용 ACL보다 우선합니다.',
    },
    remove: '삭제',
    removeTitle: 'ACL 삭제',
    removeWarning: '변경은 이미 연결된 클라이언트에도 즉시 적용됩니다.',
    removed: 'ACL을 삭제했습니다',
  },
});

type Operation = Acl['operation'];
type Preset = keyof typeof t.presets;

/** The operations that the form offers for each resource type, in addition to `all`. */
const OPERATIONS: Readonly<Record<ResourceType, readonly Operation[]>> = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describe-configs', 'alter-configs'],
  group: ['read', 'delete', 'describe', 'describe-configs', 'alter-configs'],
  'transactional-id': ['write', 'describe'],
  cluster: [
    'create',
    'alter',
    'describe',
    'cluster-action',
    'describe-configs',
    'alter-configs',
    'idempotent-write',
  ],
  'delegation-token': ['describe'],
  user: ['create-tokens', 'describe-tokens'],
};

interface Grant {
  readonly resourceType: ResourceType;
  readonly operations: readonly Operation[];
  readonly isOptional?: boolean;
}

const PRESETS: Readonly<Record<Exclude<Preset, 'custom'>, readonly Grant[]>> = {
  producer: [
    { resourceType: 'topic', operations: ['write'] },
    { resourceType: 'transactional-id', operations: ['write'], isOptional: true },
  ],
  consumer: [
    { resourceType: 'topic', operations: ['read'] },
    { resourceType: 'group', operations: ['read'] },
  ],
};

const COLUMNS: readonly Column<Acl>[] = [
  {
    title: t.principal,
    sort: 'principal',
    cell: ({ principal }) => (
      <Text fw={500} size="sm" miw={90} className="name">
        {principal}
      </Text>
    ),
  },
  {
    title: t.operation,
    sort: 'operation',
    cell: ({ permission, operation }) => (
      <Group gap={6}>
        <Badge color={permission === 'allow' ? 'green' : 'red'}>{t[permission]}</Badge>
        {operation}
      </Group>
    ),
  },
  {
    title: t.resource,
    sort: 'resourceName',
    cell: (acl) => (
      <Text size="sm" miw={90} className="name">
        <Text span c="dimmed" inherit>
          {RESOURCE_LABELS[acl.resourceType]}
        </Text>{' '}
        {acl.resourceType !== 'cluster' && formatPattern(acl)}
        {acl.pattern === 'prefixed' && <Text span c="dimmed" inherit>{` (${t.prefix})`}</Text>}
      </Text>
    ),
  },
  { title: t.host, secondary: true, cell: ({ host }) => host },
  {
    title: '',
    cell: (acl) => (
      <ActionButton
        label={t.remove}
        size="compact-xs"
        dialog={(close) => (
          <ActionDialog
            title={t.removeTitle}
            submit={t.removeTitle}
            warning={t.removeWarning}
            confirmName={acl.resourceName}
            cli={aclCommand('remove', acl)}
            run={() => request('POST', '/acls/remove', { acls: [acl] })}
            done={t.removed}
            close={close}
          />
        )}
      />
    ),
  },
];

export function Acls() {
  const [{ resourceType }, update] = useUrlState({ resourceType: '', page: '1' });
  return (
    <ListTable
      label={t.title}
      url="/acls"
      parameters={{ resourceType }}
      columns={COLUMNS}
      rowKey={(acl) => JSON.stringify(acl)}
      filters={
        <>
          <NativeSelect
            aria-label={t.resourceType}
            data={[{ value: '', label: t.allTypes }, ...RESOURCE_OPTIONS]}
            value={resourceType}
            onChange={(event) => update({ resourceType: event.currentTarget.value, page: '1' })}
          />
          <ActionButton
            label={t.add}
            icon={Plus}
            variant="filled"
            ml="auto"
            dialog={(close) => <AclForm close={close} />}
          />
        </>
      }
      empty={<EmptyState icon={ShieldCheck} title={t.none} description={t.noneDetail} />}
    />
  );
}

function AclForm({ close }: { readonly close: () => void }) {
  const [preset, setPreset] = useState<Preset>('producer');
  const [user, setUser] = useState('');
  const [host, setHost] = useState('*');
  const [names, setNames] = useState<Partial<Record<ResourceType, string>>>({ cluster: CLUSTER_NAME });
  const [custom, setCustom] = useState<Grant>({ resourceType: 'topic', operations: [] });
  const [permission, setPermission] = useState<Acl['permission']>('allow');
  const grants = preset === 'custom' ? [custom] : PRESETS[preset];
  const nameOf = ({ resourceType }: Grant): string => names[resourceType]?.trim() ?? '';
  const acls = grants.flatMap((grant) => {
    const name = nameOf(grant);
    const isPrefix = name !== '*' && name.endsWith('*');
    return (name === '' ? [] : grant.operations).map((operation): Acl => ({
      principal: toPrincipal(user.trim()),
      permission: preset === 'custom' ? permission : 'allow',
      operation,
      resourceType: grant.resourceType,
      resourceName: isPrefix ? name.slice(0, -1) : name,
      pattern: isPrefix ? 'prefixed' : 'literal',
      host: host.trim() || '*',
    }));
  });
  const hasNames = grants.every((grant) => grant.isOptional === true || nameOf(grant) !== '');
  return (
    <ActionDialog
      title={t.add}
      submit={t.add}
      cli={acls.map((acl) => aclCommand('add', acl)).join('\n') || moldauCommand('acls', 'add')}
      run={() => request('POST', '/acls', { acls })}
      isValid={user.trim() !== '' && hasNames && acls.length > 0}
      done={t.added(acls.length)}
      close={close}
    >
      <SegmentedControl
        aria-label={t.preset}
        data={Object.entries(t.presets).map(([value, label]) => ({ value, label }))}
        value={preset}
        onChange={(value) => setPreset(value as Preset)}
      />
      <Text size="sm" c="dimmed">
        {t.presetHelp[preset]}
      </Text>
      <SimpleGrid cols={{ base: 1, sm: 2 }}>
        <TextInput
          label={t.principal}
          description={t.principalHelp}
          value={user}
          onChange={(event) => setUser(event.currentTarget.value)}
          data-autofocus
        />
        <TextInput
          label={t.host}
          description={t.hostHelp}
          value={host}
          onChange={(event) => setHost(event.currentTarget.value)}
        />
        {preset === 'custom' && (
          <>
            <NativeSelect
              label={t.permission}
              data={(['allow', 'deny'] as const).map((value) => ({ value, label: t[value] }))}
              value={permission}
              onChange={(event) => setPermission(event.currentTarget.value as Acl['permission'])}
            />
            <NativeSelect
              label={t.resourceType}
              data={RESOURCE_OPTIONS}
              value={custom.resourceType}
              onChange={(event) =>
                setCustom({ resourceType: event.currentTarget.value as ResourceType, operations: [] })
              }
            />
          </>
        )}
        {grants
          .filter(({ resourceType }) => resourceType !== 'cluster')
          .map(({ resourceType, isOptional }) => (
            <TextInput
              key={resourceType}
              label={preset === 'custom' ? t.resourceName : RESOURCE_LABELS[resourceType]}
              description={isOptional === true ? t.optional : t.nameHelp}
              value={names[resourceType] ?? ''}
              onChange={(event) => setNames({ ...names, [resourceType]: event.currentTarget.value })}
            />
          ))}
      </SimpleGrid>
      {preset === 'custom' && (
        <Checkbox.Group
          label={t.operations}
          value={[...custom.operations]}
          onChange={(operations) => setCustom({ ...custom, operations })}
        >
          <SimpleGrid cols={{ base: 2, sm: 3 }} spacing="xs" mt={6}>
            {[...OPERATIONS[custom.resourceType], 'all'].map((operation) => (
              <Checkbox key={operation} value={operation} label={operation} />
            ))}
          </SimpleGrid>
        </Checkbox.Group>
      )}
    </ActionDialog>
  );
}

/** Returns the command that adds or removes exactly this ACL. */
function aclCommand(verb: 'add' | 'remove', acl: Acl): string {
  const { principal, permission, operation, resourceType, resourceName, host } = acl;
  // For `remove`, omitted options match more ACLs, whereas a sentence is exact. It cannot contain spaces.
  const fitsSentence = !/\s/.test(principal + resourceName) && !/.\*$/.test(resourceName);
  if (fitsSentence)
    return moldauCommand(
      'acls',
      verb,
      operands(
        [principal, 'may', permission === 'deny' && 'not', operation, resourceType],
        resourceType !== 'cluster' && formatPattern(acl),
        host !== '*' && ['from', host],
      ),
    );
  return moldauCommand(
    ['acls', verb, '--principal', principal, '--operation', operation, '--host', host],
    resourceFlags(resourceType, resourceName),
    acl.pattern === 'prefixed' && '--prefixed',
    permission === 'deny' && '--deny',
  );
}
