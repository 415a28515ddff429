// The Schemas tab of a topic: its subjects, and what the broker validates.
import { Badge, Button, NativeSelect } from '@mantine/core';
import { Braces } from 'lucide-react';
import { type ChangeEvent, useState } from 'react';
import { Link } from 'wouter';
import type { TopicSchemas, Validation } from '../../../src/api/schemas/schema-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionButton, ActionDialog } from '../../components/action.tsx';
import { type Column, DataTable } from '../../components/data-table.tsx';
import { Section } from '../../components/page.tsx';
import { EmptyState, Loaded } from '../../components/states.tsx';
import { path, request, useApi, useErrorCode, withQuery } from '../../data/api.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { NoRegistry, NOT_CONFIGURED, SUBJECT_COLUMNS } from './schema-parts.tsx';
import { POLLING, terms } from './schema-terms.ts';

const t = defineMessages({
  en: {
    subjects: 'Subjects',
    none: 'No subject is named after this topic',
    noneDetail: (subject: string) => `By default, serializers use the subject ${subject} for its values.`,
    validation: 'Validation on produce',
    validationDetail:
      "The broker can check that a record's schema ID belongs to the subject, and that its payload matches that schema.",
    edit: 'Edit',
    save: 'Save',
    saved: 'The validation settings were changed',
    idHelp: 'The choice between logging and rejecting applies to both keys and values.',
    payloadHelp:
      'The broker decodes each record, which costs CPU time. Without the ID check, JSON has no ID.',
    warning: 'Producers that write invalid records will fail. To find them first, choose "Log only".',
    part: 'Part',
    payload: 'Payload',
    strategy: 'Subject name strategy',
    key: 'Key',
    value: 'Value',
    off: 'Off',
    log: 'Log only',
    reject: 'Reject invalid',
  },
  ko: {
    subjects: '서브젝트',
    none: '이 토픽의 이름을 딴 서브젝트가 없습니다',
    noneDetail: (subject) => `직렬화기는 기본적으로 이 토픽의 값에 ${subject} 서브젝트를 사용합니다.`,
    validation: '쓰기 시 검증',
    validationDetail:
      '브로커는 레코드의 스키마 ID가 서브젝트에 속하는지, 페이로드가 그 스키마에 맞는지 검사할 수 있습니다.',
    edit: '수정',
    save: '저장',
    saved: '검증 설정을 변경했습니다',
    idHelp: '기록할지 거부할지는 키와 값에 함께 적용됩니다.',
    payloadHelp:
      '브로커가 레코드를 하나씩 디코딩하므로 CPU를 더 사용합니다. ID 검사가 없으면 JSON에 ID를 붙이지 않습니다.',
    warning: '잘못된 레코드를 보내는 프로듀서는 실패합니다. 먼저 찾아보려면 "기록만"을 선택하세요.',
    part: '대상',
    payload: '페이로드',
    strategy: '서브젝트 이름 전략',
    key: '키',
    value: '값',
    off: '꺼짐',
    log: '기록만',
    reject: '위반 시 거부',
  },
});

const COLORS = { off: 'gray', log: 'yellow', reject: 'green' };
const badge = (action: Validation['id']) => <Badge color={COLORS[action]}>{t[action]}</Badge>;

const VALIDATION_COLUMNS: readonly Column<Validation>[] = [
  { title: t.part, cell: ({ part }) => t[part] },
  { title: terms.id, cell: ({ id }) => badge(id) },
  { title: t.payload, cell: ({ payload }) => badge(payload) },
  { title: t.strategy, secondary: true, cell: ({ strategy }) => strategy },
];

export default function TopicSchemasTab({ topic }: { readonly topic: string }) {
  const query = useApi<TopicSchemas>(path`/topics/${topic}/schemas`, {}, POLLING);
  if (useErrorCode(query) === NOT_CONFIGURED) return <NoRegistry />;
  const edit: Column<Validation> = {
    title: '',
    cell: (current) => (
      <ActionButton
        label={t.edit}
        size="compact-xs"
        dialog={(close) => <ChangeValidation topic={topic} current={current} close={close} />}
      />
    ),
  };
  return (
    <Loaded query={query}>
      {({ valueSubject, subjects, validation }) => (
        <>
          <Section title={t.subjects} flush>
            {subjects.length > 0 ? (
              <DataTable
                label={t.subjects}
                columns={SUBJECT_COLUMNS}
                rows={subjects}
                rowKey={({ name }) => name}
              />
            ) : (
              <EmptyState icon={Braces} title={t.none} description={t.noneDetail(valueSubject)}>
                <Button
                  component={Link}
                  href={withQuery('/schemas', { new: valueSubject })}
                  variant="default"
                >
                  {terms.register}
                </Button>
              </EmptyState>
            )}
          </Section>
          {validation !== null && (
            <Section title={t.validation} description={t.validationDetail} flush>
              <DataTable
                label={t.validation}
                columns={[...VALIDATION_COLUMNS, edit]}
                rows={validation}
                rowKey={({ part }) => part}
              />
            </Section>
          )}
        </>
      )}
    </Loaded>
  );
}

interface ChangeValidationProps {
  readonly topic: string;
  readonly current: Validation;
  readonly close: () => void;
}

function ChangeValidation({ topic, current, close }: ChangeValidationProps) {
  const [{ part, id, payload }, setDraft] = useState(current);
  const isOn = id !== 'off';
  const set = {
    [`confluent.${part}.schema.validation`]: String(isOn),
    ...(isOn && { 'moldau.schema.id.validation.action': id }),
    [`moldau.${part}.payload.validation`]: payload,
  };
  const select = (name: 'id' | 'payload') => ({
    data: (['off', 'log', 'reject'] as const).map((value) => ({ value, label: t[value] })),
    onChange: ({ currentTarget: { value } }: ChangeEvent<HTMLSelectElement>) =>
      setDraft((draft) => ({ ...draft, [name]: value })),
  });
  return (
    <ActionDialog
      title={`${t.validation}: ${t[part]}`}
      submit={t.save}
      warning={(id === 'reject' || payload === 'reject') && t.warning}
      cli={moldauCommand(
        'topics',
        'alter',
        operands(topic),
        Object.entries(set).map(([name, value]) => ['--config', `${name}=${value}`]),
      )}
      run={() => request('PATCH', path`/topics/${topic}/configs`, { set })}
      done={t.saved}
      close={close}
    >
      <NativeSelect {...select('id')} label={terms.id} description={t.idHelp} value={id} data-autofocus />
      <NativeSelect {...select('payload')} label={t.payload} description={t.payloadHelp} value={payload} />
    </ActionDialog>
  );
}
