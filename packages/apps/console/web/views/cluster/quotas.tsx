// Client quotas, with the actions that set and remove them.
import { Group, NumberInput, SimpleGrid, Text, TextInput } from '@mantine/core';
import { Gauge, Plus } from 'lucide-react';
import { useState } from 'react';
import type { Quota } from '../../../src/api/cluster/cluster-contract.ts';
import { moldauCommand } from '../../../src/command-line.ts';
import { ActionButton, ActionDialog } from '../../components/action.tsx';
import { type Column, ListTable } from '../../components/data-table.tsx';
import { EmptyState } from '../../components/states.tsx';
import { request } from '../../data/api.ts';
import { formatByteRate, formatCount, formatRate } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    title: 'Quotas',
    none: 'No quotas are set',
    noneDetail: 'A quota slows down a client that exceeds a rate, so that it cannot crowd out the others.',
    entity: 'Applies to',
    limits: 'Limits',
    user: 'User',
    'client-id': 'Client ID',
    ip: 'IP address',
    entityHelp:
      'Enter a user, a client ID, both, or an IP address. <default> covers all that have no quota of their own.',
    producer_byte_rate: 'Produce (bytes per second)',
    consumer_byte_rate: 'Fetch (bytes per second)',
    request_percentage: 'Request time (% of a thread)',
    controller_mutation_rate: 'Partition changes per second',
    connection_creation_rate: 'New connections per second',
    unlimited: 'Unlimited',
    add: 'Add quota',
    edit: 'Edit',
    editTitle: 'Edit quota',
    save: 'Save',
    saved: 'Saved the quota',
    remove: 'Remove',
    removeTitle: 'Remove quota',
    removed: 'Removed the quota',
  },
  ko: {
    title: '쿼터',
    none: '설정된 쿼터가 없습니다',
    noneDetail: '쿼터는 정해진 속도를 넘는 클라이언트를 늦춰 다른 클라이언트에 영향을 주지 않게 합니다.',
    entity: '적용 대상',
    limits: '한도',
    user: '사용자',
    'client-id': '클라이언트 ID',
    ip: 'IP 주소',
    entityHelp:
      '사용자, 클라이언트 ID, 둘 다, 또는 IP 주소를 입력하세요. <default>는 개별 쿼터가 없는 모든 대상에 적용됩니다.',
    producer_byte_rate: '쓰기 (초당 바이트)',
    consumer_byte_rate: '읽기 (초당 바이트)',
    request_percentage: '요청 처리 시간 (스레드 하나의 %)',
    controller_mutation_rate: '초당 파티션 변경 수',
    connection_creation_rate: '초당 새 연결 수',
    unlimited: '무제한',
    add: '쿼터 추가',
    edit: '편집',
    editTitle: '쿼터 편집',
    save: '저장',
    saved: '쿼터를 저장했습니다',
    remove: '삭제',
    removeTitle: '쿼터 삭제',
    removed: '쿼터를 삭제했습니다',
  },
});

type Entity = Quota['entity'];

const DEFAULT_ENTITY = '<default>';
const ENTITY_FLAGS = { user: '--user', 'client-id': '--client', ip: '--ip' } as const;
const ENTITY_TYPES = Object.keys(ENTITY_FLAGS) as (keyof Entity)[];

const FORMATS = {
  producer_byte_rate: formatByteRate,
  consumer_byte_rate: formatByteRate,
  request_percentage: (value?: number) => `${formatCount(value)} %`,
  controller_mutation_rate: formatRate,
  connection_creation_rate: formatRate,
};
const QUOTA_NAMES = Object.keys(FORMATS) as (keyof typeof FORMATS)[];

/** Returns the type and the name of each part of an entity. */
const entityParts = (entity: Entity) =>
  ENTITY_TYPES.flatMap((type) =>
    entity[type] === undefined ? [] : { type, name: entity[type] ?? DEFAULT_ENTITY },
  );

const COLUMNS: readonly Column<Quota>[] = [
  {
    title: t.entity,
    sort: 'name',
    cell: ({ entity }) =>
      entityParts(entity).map(({ type, name }) => (
        <Text key={type} size="sm" className="name">
          <Text span c="dimmed" inherit>
            {t[type]}
          </Text>{' '}
          {name}
        </Text>
      )),
  },
  {
    title: t.limits,
    cell: ({ values }) =>
      QUOTA_NAMES.filter((name) => name in values).map((name) => (
        <Text key={name} size="sm">
          {FORMATS[name](values[name])}{' '}
          <Text span c="dimmed" inherit>
            {t[name].replace(/ \(.*/, '')}
          </Text>
        </Text>
      )),
  },
  {
    title: '',
    cell: (quota) => (
      <Group gap="xs" justify="flex-end">
        <ActionButton
          label={t.edit}
          size="compact-xs"
          dialog={(close) => <QuotaForm existing={quota} close={close} />}
        />
        <ActionButton
          label={t.remove}
          size="compact-xs"
          dialog={(close) => (
            <ActionDialog
              title={t.removeTitle}
              submit={t.removeTitle}
              confirmName={entityParts(quota.entity)[0]?.name}
              {...changeQuota(quota.entity, {}, Object.keys(quota.values))}
              done={t.removed}
              close={close}
            />
          )}
        />
      </Group>
    ),
  },
];

export function Quotas() {
  return (
    <ListTable
      label={t.title}
      url="/quotas"
      columns={COLUMNS}
      rowKey={({ entity }) => JSON.stringify(entity)}
      filters={
        <ActionButton
          label={t.add}
          icon={Plus}
          variant="filled"
          ml="auto"
          dialog={(close) => <QuotaForm close={close} />}
        />
      }
      empty={<EmptyState icon={Gauge} title={t.none} description={t.noneDetail} />}
    />
  );
}

function QuotaForm({ existing, close }: { readonly existing?: Quota; readonly close: () => void }) {
  const [entity, setEntity] = useState<Entity>(existing?.entity ?? {});
  const [values, setValues] = useState<Readonly<Record<string, number | string>>>(existing?.values ?? {});
  // The connection rate is the only quota of an IP address, and applies to nothing else.
  const names = QUOTA_NAMES.filter(
    (name) => (name === 'connection_creation_rate') === (entity.ip !== undefined),
  );
  const set = Object.fromEntries(
    names.flatMap((name) => ((values[name] ?? '') === '' ? [] : [[name, Number(values[name])]])),
  );
  const remove = Object.keys(existing?.values ?? {}).filter((name) => !(name in set));
  return (
    <ActionDialog
      title={existing === undefined ? t.add : t.editTitle}
      submit={t.save}
      {...changeQuota(entity, set, remove)}
      isValid={entityParts(entity).length > 0 && Object.keys(set).length + remove.length > 0}
      done={t.saved}
      close={close}
    >
      <Text size="sm" c="dimmed">
        {t.entityHelp}
      </Text>
      <SimpleGrid cols={{ base: 1, sm: 3 }}>
        {ENTITY_TYPES.map((type) => (
          <TextInput
            key={type}
            label={t[type]}
            value={entity[type] === null ? DEFAULT_ENTITY : (entity[type] ?? '')}
            onChange={({ currentTarget: { value } }) =>
              setEntity({ ...entity, [type]: value === DEFAULT_ENTITY ? null : value || undefined })
            }
            readOnly={existing !== undefined}
            data-autofocus={type === 'user' || undefined}
          />
        ))}
      </SimpleGrid>
      <SimpleGrid cols={{ base: 1, sm: 2 }}>
        {names.map((name) => (
          <NumberInput
            key={name}
            label={t[name]}
            placeholder={t.unlimited}
            min={0}
            thousandSeparator
            hideControls
            value={values[name] ?? ''}
            onChange={(value) => setValues({ ...values, [name]: value })}
          />
        ))}
      </SimpleGrid>
    </ActionDialog>
  );
}

/** Returns the properties of an ActionDialog that apply a change. */
function changeQuota(entity: Entity, set: Quota['values'], remove: readonly string[]) {
  return {
    run: () => request('PATCH', '/quotas', { entity, set, remove }),
    cli: moldauCommand(
      'quotas',
      'set',
      entityParts(entity).map(({ type, name }) => [ENTITY_FLAGS[type], name]),
      Object.entries(set).map(([name, value]) => ['--quota', `${name}=${value}`]),
      remove.map((name) => ['--remove', name]),
    ),
  };
}
